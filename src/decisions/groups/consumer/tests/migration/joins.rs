//! Upgrades in the middle of a rebalance, and what a consumer group takes from the JoinGroup of a classic member.

use super::*;

fn first_join(name: &str) -> JoinGroup {
    JoinGroup { member: String::new(), ..classic(name, None, &[]) }
}

/// A classic group that waits for more members than `a`, and has selected no protocol.
fn in_first_rebalance() -> Scenario {
    let mut scenario = Scenario { kit: Kit::new(), text: String::new() };
    scenario.send(1, "a joins", Request::JoinGroup(first_join("a")));
    scenario
}

/// KAFKA-21467.
#[test]
fn a_consumer_joins_a_classic_group_in_its_first_rebalance() {
    let mut scenario = in_first_rebalance();
    let joined = scenario.kit.beat(join("c", &["a"])).unwrap();
    assert_eq!((joined.epoch, count(&joined)), (2, 2));
    scenario.joins(1, "a", &[]);
    scenario.syncs(1, "a", 2, &[]);
    assert!(scenario.text.contains("< 1 assigned ["), "{}", scenario.text);
    let group = scenario.kit.group().unwrap();
    assert_eq!(held(&group.member(&id("a")).unwrap().assigned).len(), 2);
}

#[test]
fn a_rebalance_outlasts_the_upgrade_by_a_consumer_whose_regex_matches_nothing() {
    let mut scenario = in_first_rebalance();
    let joined = scenario.kit.beat(ConsumerGroupHeartbeat { regex: Some("nothing".into()), ..join("c", &[]) });
    assert_eq!(joined.unwrap().epoch, 1, "a heartbeat with epoch 0 would be another join");
    scenario.joins(1, "a", &[]);
    scenario.syncs(1, "a", 1, &[]);
    assert!(scenario.text.ends_with("< 1 assigned [0, 1, 2, 3]\n"), "{}", scenario.text);
}

#[test]
fn a_consumer_joins_a_classic_group_that_is_changing_its_assignor() {
    let mut scenario = one_classic("upgrade");
    let mut both = classic("a", None, &[]);
    let sticky = Protocol { name: "sticky".into(), ..both.protocols[0].clone() };
    both.protocols.push(sticky.clone());
    scenario.send(1, "a offers both", Request::JoinGroup(both));
    scenario.send(2, "b lacks range", Request::JoinGroup(JoinGroup { protocols: vec![sticky], ..first_join("b") }));
    scenario.kit.beat(join("c", &["a"])).unwrap();
    assert_eq!(scenario.kit.group().unwrap().len(), 3);
}

/// KAFKA-20662.
#[test]
fn a_malformed_subscription_is_an_inconsistent_protocol() {
    let mut scenario = one_of_each("upgrade");
    let protocols = vec![Protocol { name: "range".into(), metadata: Bytes::from_static(b"?") }];
    scenario.send(3, "b joins", Request::JoinGroup(JoinGroup { protocols, ..first_join("b") }));
    assert_eq!(scenario.text, "> b joins\n< 3 INCONSISTENT_GROUP_PROTOCOL\n");
}

/// KAFKA-21303.
#[test]
fn a_classic_member_keeps_its_session_timeout_on_a_new_coordinator() {
    for session_timeout_ms in [10_000, 120_000] {
        let mut scenario = one_of_each("upgrade");
        scenario.send(2, "a joins", Request::JoinGroup(JoinGroup { session_timeout_ms, ..classic("a", None, &[]) }));
        let consumer = ConsumerSettings { migration: MigrationPolicy::parse("upgrade"), ..Default::default() };
        scenario.kit.move_coordinator(Settings { consumer, ..Settings::default() });
        scenario.pass(i64::from(session_timeout_ms) - 1);
        assert!(scenario.kit.group().unwrap().member(&id("a")).is_some());
        scenario.pass(1);
        assert!(scenario.kit.group().unwrap().member(&id("a")).is_none());
    }
}
