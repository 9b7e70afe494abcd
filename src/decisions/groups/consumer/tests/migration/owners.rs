//! Who owns the partitions after a group is converted in the middle of a rebalance.

use super::*;

const INSTANCE: &str = "b";

/// A classic group in its second generation, before any SyncGroup. The cooperative member `a` still reads all four
/// partitions, and the static member `b` has just joined.
fn rebalancing() -> Scenario {
    let mut scenario = one_classic("bidirectional");
    let join = JoinGroup { member: String::new(), ..classic("b", Some(INSTANCE), &[]) };
    scenario.send(2, "", Request::JoinGroup(join));
    scenario.joins(1, "a", &[0, 1, 2, 3]);
    scenario
}

/// The first join of a static member that uses the consumer protocol.
fn static_consumer() -> ConsumerGroupHeartbeat {
    ConsumerGroupHeartbeat { instance: Some(INSTANCE.into()), ..join("c", &["a"]) }
}

impl Scenario {
    /// Returns the partitions that are assigned to a member of the consumer group, and those that it has to revoke.
    fn partitions_of(&self, member: &str) -> (Vec<i32>, Vec<i32>) {
        let group = self.kit.group().unwrap();
        let member = group.member(member).unwrap();
        (held(&member.assigned), held(&member.revoking))
    }

    /// Returns the response to the last request.
    fn last_response(&self) -> &str {
        self.text.lines().last().unwrap()
    }
}

/// KAFKA-21647.
#[test]
fn a_moving_partition_stays_with_its_old_owner_until_that_member_rejoins_without_it() {
    let mut scenario = rebalancing();
    scenario.syncs(1, "a", 2, &[("a", &[0, 1]), ("b", &[])]);
    let joined = scenario.kit.beat(join("c", &["a"])).unwrap();
    assert_eq!(count(&joined), 0);
    assert_eq!(scenario.partitions_of(&id("a")), (vec![0, 1], vec![2, 3]));
    scenario.joins(1, "a", &[0, 1]);
    assert_eq!(count(&scenario.kit.beat(beat("c", joined.epoch, None)).unwrap()), 1);
}

/// KAFKA-21645.
#[test]
fn members_keep_their_assignments_if_a_rebalance_starts_before_the_leader_has_sent_a_new_one() {
    let mut scenario = one_classic("bidirectional");
    scenario.joins(1, "a", &[]);
    scenario.send(2, "", Request::JoinGroup(JoinGroup { member: String::new(), ..classic("b", None, &[]) }));
    assert_eq!(count(&scenario.kit.beat(join("c", &["a"])).unwrap()), 0);
    assert_eq!(scenario.partitions_of(&id("a")), (vec![0, 1, 2, 3], vec![]));
}

/// KAFKA-21684.
#[test]
fn a_static_member_that_upgrades_the_group_gets_the_partitions_that_were_between_owners() {
    let mut scenario = rebalancing();
    scenario.syncs(1, "a", 2, &[("a", &[0, 1]), ("b", &[])]);
    let joined = scenario.kit.beat(static_consumer()).unwrap();
    scenario.joins(1, "a", &[0, 1]);
    scenario.kit.beat(beat("c", joined.epoch, None)).unwrap();
    assert_eq!(scenario.partitions_of("c"), (vec![2, 3], vec![]));
}

#[test]
fn a_static_member_upgrades_a_stable_group_without_a_rebalance() {
    let mut scenario = rebalancing();
    scenario.syncs(1, "a", 2, &[("a", &[0]), ("b", &[1, 2, 3])]);
    let joined = scenario.kit.beat(static_consumer()).unwrap();
    assert_eq!((joined.epoch, count(&joined)), (2, 3));
    scenario.heartbeats(1, "a", 2);
    assert_eq!(scenario.last_response(), "< 1 NONE");
}

/// KAFKA-21649.
#[test]
fn an_upgrade_drops_partitions_that_are_assigned_twice_or_do_not_exist() {
    for wrong in [1, 4, -1] {
        let mut scenario = rebalancing();
        scenario.syncs(1, "a", 2, &[("a", &[0, 1]), ("b", &[wrong, 2, 3])]);
        let joined = scenario.kit.beat(static_consumer()).unwrap();
        assert_eq!(joined.epoch, 3, "the members should get a new assignment");
        assert_eq!(scenario.partitions_of(&id("a")), (vec![0, 1], vec![]));
        assert_eq!(scenario.partitions_of("c"), (vec![2, 3], vec![]));
    }
}

/// KAFKA-21648.
#[test]
fn only_a_stable_classic_group_is_described_with_assignments() {
    let has_assignments = |scenario: &mut Scenario| {
        let request = Request::DescribeGroup(DescribeGroup { group: "g".into(), knows_missing_groups: true });
        match scenario.kit.event(Event::Request { to: Token(9), request }).pop() {
            Some((_, Response::DescribeGroup(group))) => group.members.iter().any(|it| !it.assignment.is_empty()),
            other => panic!("expected a DescribeGroups response, got {other:?}"),
        }
    };
    let mut scenario = one_classic("bidirectional");
    assert!(has_assignments(&mut scenario));
    scenario.send(2, "", Request::JoinGroup(JoinGroup { member: String::new(), ..classic("b", None, &[]) }));
    assert!(!has_assignments(&mut scenario), "while the members join");
    scenario.joins(1, "a", &[]);
    assert!(!has_assignments(&mut scenario), "while the leader assigns");
}

/// Returns a JoinGroup that prefers `sticky` to `range`.
fn preferring_sticky(mut join: JoinGroup) -> Request {
    join.protocols.insert(0, Protocol { name: "sticky".into(), ..join.protocols[0].clone() });
    Request::JoinGroup(join)
}

/// KAFKA-21719.
#[test]
fn after_an_upgrade_a_member_may_sync_with_the_protocol_that_the_classic_group_selected() {
    for (consumer, expected) in [(join("c", &["a"]), "REBALANCE_IN_PROGRESS"), (static_consumer(), "assigned [0, 1]")] {
        let mut scenario = rebalancing();
        scenario.send(1, "", preferring_sticky(classic("a", None, &[])));
        scenario.send(2, "", Request::JoinGroup(classic("b", Some(INSTANCE), &[])));
        scenario.syncs(1, "a", 3, &[("a", &[0, 1]), ("b", &[2, 3])]);
        scenario.kit.beat(consumer).unwrap();
        scenario.syncs(1, "a", 3, &[]);
        assert_eq!(scenario.last_response(), format!("< 1 {expected}"));
    }
}

/// A consumer group in which the static consumer `c` owns all partitions, and the classic member `a` waits for two.
fn with_static_consumer() -> Scenario {
    let mut scenario = Scenario::of("bidirectional");
    scenario.kit.beat(static_consumer()).unwrap();
    scenario.joins(1, "a", &[]);
    scenario.syncs(1, "a", 3, &[]);
    scenario
}

/// The first join of the classic member that replaces [`static_consumer`].
fn static_classic_member() -> JoinGroup {
    JoinGroup { member: String::new(), ..classic("b", Some(INSTANCE), &[]) }
}

#[test]
fn a_static_member_that_downgrades_the_group_starts_a_rebalance_if_a_member_waits_for_partitions() {
    let mut scenario = with_static_consumer();
    scenario.kit.beat(ConsumerGroupHeartbeat { member_epoch: -2, ..static_consumer() }).unwrap();
    scenario.send(2, "", Request::JoinGroup(static_classic_member()));
    scenario.heartbeats(1, "a", 3);
    assert_eq!(scenario.last_response(), "< 1 REBALANCE_IN_PROGRESS");
}

#[test]
fn after_a_downgrade_a_member_may_sync_with_the_protocol_that_the_consumer_group_named() {
    for is_upgraded_again in [false, true] {
        let mut scenario = with_static_consumer();
        scenario.kit.beat(ConsumerGroupHeartbeat { member_epoch: 2, ..static_consumer() }).unwrap();
        scenario.joins(1, "a", &[]);
        scenario.kit.beat(ConsumerGroupHeartbeat { member_epoch: -2, ..static_consumer() }).unwrap();
        scenario.send(2, "", preferring_sticky(static_classic_member()));
        if is_upgraded_again {
            scenario.kit.beat(join("d", &["a"])).unwrap();
        }
        let sync = SyncGroup {
            group: "g".into(),
            member: Uuid::ZERO.to_string(),
            instance: Some(INSTANCE.into()),
            generation: 3,
            protocol_type: Some("consumer".into()),
            protocol_name: Some("sticky".into()),
            assignments: vec![],
        };
        scenario.send(2, "", Request::SyncGroup(sync));
        assert_eq!(scenario.last_response(), "< 2 REBALANCE_IN_PROGRESS");
    }
}

#[test]
fn a_new_coordinator_resumes_the_rebalance_that_a_downgrade_started() {
    let mut scenario = one_of_each("bidirectional");
    scenario.kit.beat(beat("c", -1, None)).unwrap();
    scenario.kit.move_coordinator(Settings::default());
    scenario.heartbeats(2, "a", 3);
    assert_eq!(scenario.last_response(), "< 2 REBALANCE_IN_PROGRESS");
}

#[test]
fn a_member_keeps_its_partitions_through_a_downgrade_and_another_upgrade() {
    let mut scenario = one_classic("bidirectional");
    scenario.kit.beat(join("c", &["a"])).unwrap();
    scenario.kit.beat(beat("c", -1, None)).unwrap();
    assert_eq!(count(&scenario.kit.beat(join("d", &["a"])).unwrap()), 0);
    assert_eq!(scenario.partitions_of(&id("a")), (vec![0, 1, 2, 3], vec![]));
}
