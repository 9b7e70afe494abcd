//! The replication factor and the minimum ISR that topics get if nobody sets them.

use config::automatic::{MIN_ISR, MIN_ISR_MARK, TOPIC_MIN_ISR};
use metadata::records::ControllerFeature;
use metadata::{ConfigResource, Record, ResourceType};
use model::NodeId;

use super::kit::*;
use crate::configs::{cluster_default, cluster_default_record, config_record};
use crate::*;

/// Returns a cluster without brokers, as this release founds it with so many voters and nothing in their files.
pub(super) fn founded(voters: usize) -> Script {
    let mut records = [default_features(), first_min_isr_records(true, None)].concat();
    records.extend(await_brokers_record(voters, model::Timestamp(0)));
    let mut script = empty();
    send(&mut script, "", Event::Bootstrap(Bootstrap { records }));
    script
}

/// Starts a broker whose file has these defaults.
fn join_with(script: &mut Script, broker: i32, file: &str) {
    let mut request = registration(broker);
    request.features.extend(rules::file_defaults_feature(file.as_bytes()));
    send(script, "", Event::Audited(Box::new(Event::RegisterBroker(request))));
    send_heartbeat(script, broker);
}

fn join(script: &mut Script, brokers: &[i32]) {
    brokers.iter().for_each(|broker| join_with(script, *broker, ""));
}

/// Returns a cluster of four brokers, with the automatic minimum of 2.
fn settled() -> Script {
    let mut script = founded(1);
    join(&mut script, &[1, 2, 3, 4]);
    script
}

/// Hands the cluster to a new controller with these lines in its file, after another one has written `records`.
pub(super) fn fail_over(script: &mut Script, file: &str, records: &[Record]) {
    let mut image = script.shard.latest().clone();
    records.iter().for_each(|record| image.replay(record));
    script.shard = machine::Shard::resume(machine_with(file), image, script.shard.next_offset());
}

fn cluster_minimum(script: &Script) -> Option<&str> {
    cluster_default(script.shard.latest(), MIN_ISR)
}

fn own_minimum<'a>(script: &'a Script, topic: &str) -> Option<&'a str> {
    script.shard.latest().config(&ConfigResource::topic(topic))?.get(MIN_ISR).map(String::as_str)
}

/// Sets or deletes the minimum of a topic, or that of the cluster if `topic` is empty.
pub(super) fn set_minimum(script: &mut Script, topic: &str, value: Option<&str>) {
    let kind = if topic.is_empty() { ResourceType::BROKER } else { ResourceType::TOPIC };
    send(script, "", alter(kind.0, topic, &[(MIN_ISR, i8::from(value.is_none()), value)]));
}

/// Creates a topic without naming a factor. Returns its replicas in ascending order, or none if it is refused.
fn default_replicas(script: &mut Script) -> Vec<i32> {
    let number = script.shard.latest().topic_count() as u8 + 1;
    let name = format!("d{number}");
    send(script, "", create(vec![topic(&name, number, 1, -1)]));
    if script.shard.latest().topic(&name).is_none() {
        return Vec::new();
    }
    let replicas = &partition(script.shard.latest(), &name, 0).replicas;
    Vec::from_iter((1..=9).filter(|id| replicas.contains(&NodeId(*id))))
}

/// Lets all replicas of `t-0` catch up, which completes a reassignment.
fn catch_up(script: &mut Script) {
    let state = partition(script.shard.latest(), "t", 0).clone();
    let isr = new_isr(script, &Vec::from_iter(state.replicas.iter().map(|id| id.0)));
    alter_isr(script, state.leader.0, isr);
    assert!(!partition(script.shard.latest(), "t", 0).is_reassigning());
}

#[test]
fn a_topic_gets_a_replica_on_each_uncordoned_broker_up_to_three() {
    let mut script = founded(1);
    for (broker, expected) in [(1, 1), (2, 2), (3, 3), (4, 3)] {
        join(&mut script, &[broker]);
        assert_eq!(default_replicas(&mut script).len(), expected);
    }
    for broker in [1, 2] {
        let cordoned_log_dirs = Some(registration(broker).log_dirs);
        let request = BrokerHeartbeat { cordoned_log_dirs, ..heartbeat(&script, broker) };
        send(&mut script, "", Event::BrokerHeartbeat(request));
    }
    assert_eq!(default_replicas(&mut script), [3, 4]);
}

#[test]
fn a_stopping_broker_gets_a_replica_only_if_no_other_can_take_it() {
    let mut script = cluster(3);
    send(&mut script, "", create(vec![assigned("t", 99, &[(0, &[3, 1])])]));
    let request = BrokerHeartbeat { want_shut_down: true, ..heartbeat(&script, 3) };
    send(&mut script, "", Event::BrokerHeartbeat(request));
    let stopping = &script.shard.latest().brokers[&NodeId(3)];
    assert!(stopping.in_controlled_shutdown && !stopping.fenced);
    fence(&mut script, 2);

    assert_eq!(default_replicas(&mut script), [1, 2, 3]);
    assert_eq!(partition(script.shard.latest(), "d2", 0).isr, [NodeId(1)]);
    register(&mut script, 4);
    assert_eq!(default_replicas(&mut script), [1, 2, 4]);
}

#[test]
fn a_factor_in_a_file_wins_and_that_of_the_controller_comes_first() {
    let mut script = founded(3);
    join_with(&mut script, 1, "default.replication.factor=1");
    assert_eq!(default_replicas(&mut script), [1], "a named factor should not wait for brokers");
    join(&mut script, &[2, 3]);
    assert_eq!(default_replicas(&mut script).len(), 1);
    fail_over(&mut script, "default.replication.factor=2", &[]);
    assert_eq!(default_replicas(&mut script).len(), 2);
}

#[test]
fn a_new_cluster_with_three_voters_waits_for_three_brokers() {
    let mut script = founded(3);
    join(&mut script, &[1, 2]);
    fail_over(&mut script, "", &[]);
    pass_seconds(&mut script, 5, &[1, 2]);
    script.text();
    assert!(default_replicas(&mut script).is_empty());
    assert!(script.text().contains("LEADER_NOT_AVAILABLE"));
    send(&mut script, "", create(vec![topic("named", 99, 1, 2)]));
    assert!(script.shard.latest().topic("named").is_some());

    join(&mut script, &[3]);
    assert_eq!(default_replicas(&mut script), [1, 2, 3]);
    pass_seconds(&mut script, 1, &[1, 2, 3]);
    send(&mut script, "", Event::UnregisterBroker(NodeId(3)));
    assert_eq!(default_replicas(&mut script), [1, 2], "the wait should not begin again");
}

#[test]
fn the_wait_for_brokers_ends_after_a_minute_whatever_the_clock_of_the_next_controller_says() {
    for (lag_ms, seconds_left) in [(0, 30), (86_400_000, 61)] {
        let mut script = founded(3);
        join(&mut script, &[1]);
        pass_seconds(&mut script, 30, &[1]);
        fail_over(&mut script, "", &[]);
        script.now.0 -= lag_ms;
        pass_seconds(&mut script, seconds_left - 1, &[1]);
        assert!(default_replicas(&mut script).is_empty());
        pass_seconds(&mut script, 1, &[1]);
        assert_eq!(default_replicas(&mut script), [1]);
    }
}

#[test]
fn the_third_broker_settles_the_minimum_also_after_a_failover() {
    let mut script = founded(1);
    join(&mut script, &[1, 2]);
    let configs = vec![(MIN_ISR.to_owned(), Some("2".to_owned()))];
    let strict = NewTopic { configs, ..topic("strict", 3, 1, 2) };
    send(&mut script, "", create(vec![topic("one", 1, 1, 1), topic("two", 2, 1, 2), strict]));
    fail_over(&mut script, "", &[]);
    assert_eq!((cluster_minimum(&script), own_minimum(&script, "two")), (Some("1"), None));

    script.text();
    join(&mut script, &[3]);
    assert_eq!(cluster_minimum(&script), Some("2"));
    assert_eq!(
        ["one", "two", "strict"].map(|it| own_minimum(&script, it)),
        [Some(TOPIC_MIN_ISR), Some(TOPIC_MIN_ISR), Some("2")]
    );
    let text = script.text();
    assert_eq!(text.matches("+ ConfigRecord").count(), 4, "{text}");
    assert!(text.contains("broker defaults"), "the audit log should be told: {text}");

    join_with(&mut script, 4, "min.insync.replicas=3");
    assert_eq!(cluster_minimum(&script), Some("2"), "the minimum should be settled only once");
}

#[test]
fn a_command_wins_over_the_files_and_the_files_over_the_automatic_minimum() {
    for (command, own_file, controllers_file, brokers_files, expected) in [
        (Some("1"), "min.insync.replicas=3", "", ["", "min.insync.replicas=2"], "1"),
        (None, "min.insync.replicas=1", "min.insync.replicas=3", ["", ""], "1"),
        (None, "", "min.insync.replicas=1", ["min.insync.replicas=3", ""], "1"),
        (None, "", "", ["min.insync.replicas=1", ""], "1"),
        (None, "", "", ["min.insync.replicas=2", "min.insync.replicas=1"], "2"),
        (None, "", "", ["", "min.insync.replicas=3"], "3"),
    ] {
        let mut script = founded(1);
        fail_over(&mut script, own_file, &[]);
        let name = rules::file_defaults_feature(controllers_file.as_bytes()).unwrap().name;
        let features = vec![ControllerFeature { name, ..Default::default() }];
        let other = RegisterController { controller: NodeId(8), incarnation: id(8), endpoints: vec![], features };
        send(&mut script, "", Event::RegisterController(other));
        join(&mut script, &[1]);
        join_with(&mut script, 2, brokers_files[0]);
        if command.is_some() {
            set_minimum(&mut script, "", command);
        }
        send(&mut script, "", create(vec![topic("before", 1, 1, 2)]));
        join_with(&mut script, 3, brokers_files[1]);
        send(&mut script, "", create(vec![topic("after", 2, 1, 2)]));
        assert_eq!(cluster_minimum(&script), Some(expected));
        assert_eq!(["before", "after"].map(|it| own_minimum(&script, it)), [None, None]);
    }
}

#[test]
fn a_cluster_that_another_controller_has_founded_grown_or_configured_keeps_its_minimum() {
    assert_eq!(cluster_minimum(&cluster(4)), Some("1"));

    let mut grown = founded(1);
    join(&mut grown, &[1, 2]);
    let third = metadata::records::RegisterBrokerRecord { broker_id: NodeId(3), fenced: true, ..Default::default() };
    fail_over(&mut grown, "", &[third.into()]);
    join(&mut grown, &[3]);
    assert_eq!((cluster_minimum(&grown), cluster_default(grown.shard.latest(), MIN_ISR_MARK)), (Some("1"), None));

    let mut configured = founded(1);
    fail_over(&mut configured, "", &[cluster_default_record(MIN_ISR, Some("3")).into()]);
    join(&mut configured, &[1, 2, 3]);
    assert_eq!(cluster_minimum(&configured), Some("3"));
}

#[test]
fn without_eligible_leader_replicas_a_minimum_is_stored_only_if_all_files_are_known() {
    for (is_third_known, expected) in [(true, Some("2")), (false, None)] {
        let mut script = empty();
        let records = [default_features()[..1].to_vec(), first_min_isr_records(false, None)].concat();
        send(&mut script, "", Event::Bootstrap(Bootstrap { records }));
        join(&mut script, &[1, 2]);
        assert_eq!(cluster_minimum(&script), None);
        if is_third_known {
            join(&mut script, &[3])
        } else {
            register(&mut script, 3)
        }
        assert_eq!(cluster_minimum(&script), expected);
    }
}

#[test]
fn a_new_topic_with_two_replicas_needs_one_in_sync_unless_it_or_a_rule_says_otherwise() {
    let mut script = settled();
    send(&mut script, "", alter(4, "", &[("ottla.rule.r", 0, Some("topics=ruled;min-isr=2"))]));
    send(&mut script, "", create(vec![topic("three", 2, 1, 3), topic("ruled", 3, 1, 2)]));
    send(&mut script, "", create_with_min_isr_2(4, &[(0, &[1, 2])]));
    script.text();
    send(&mut script, "", create(vec![NewTopic { describable: true, ..topic("two", 1, 1, 2) }]));
    assert!(script.text().contains(r#"CreatedConfig { name: "min.insync.replicas", value: "1", source: 5"#));
    assert_eq!(script.shard.latest().topic_count(), 4);
    let minimums = ["two", "three", "ruled", "t"].map(|it| own_minimum(&script, it));
    assert_eq!(minimums, [Some(TOPIC_MIN_ISR), None, None, Some("2")]);

    for name in ["t", "two", "ruled"] {
        set_minimum(&mut script, name, Some("2"));
        set_minimum(&mut script, name, None);
    }
    let minimums = ["t", "two", "ruled"].map(|it| own_minimum(&script, it));
    assert_eq!(minimums, [Some(TOPIC_MIN_ISR), Some(TOPIC_MIN_ISR), None]);
}

#[test]
fn the_automatic_minimum_of_a_topic_follows_its_reassignments() {
    let mut script = settled();
    send(&mut script, "", create(vec![assigned("t", 1, &[(0, &[1])])]));
    let lowered = Some(TOPIC_MIN_ISR);
    assert_eq!(own_minimum(&script, "t"), lowered);
    let steps: [(&[i32], _, _); 7] = [
        (&[1, 2, 3], None, None),
        (&[4], None, lowered),
        (&[1, 2], lowered, lowered),
        (&[3, 4], lowered, lowered),
        (&[3, 4, 1], lowered, None),
        (&[3, 4, 2], None, None),
        (&[3, 1], lowered, lowered),
    ];
    for (target, during, after) in steps {
        reassign(&mut script, Some(target));
        assert_eq!(own_minimum(&script, "t"), during, "on the way to {target:?}");
        catch_up(&mut script);
        assert_eq!(own_minimum(&script, "t"), after, "on {target:?}");
    }

    reassign(&mut script, Some(&[3, 1, 2]));
    catch_up(&mut script);
    reassign(&mut script, Some(&[3, 4]));
    reassign(&mut script, None);
    assert_eq!(own_minimum(&script, "t"), None, "a cancelled move should leave nothing behind");
}

#[test]
fn a_minimum_that_a_client_has_set_outlasts_a_reassignment() {
    for value in ["1", TOPIC_MIN_ISR] {
        let mut script = settled();
        send(&mut script, "", create(vec![assigned("t", 1, &[(0, &[1, 2])])]));
        set_minimum(&mut script, "t", Some(value));
        reassign(&mut script, Some(&[1, 2, 3]));
        catch_up(&mut script);
        assert_eq!(own_minimum(&script, "t"), Some("1"));
    }
}

#[test]
fn a_lowered_minimum_ends_the_eligibility_of_the_replicas_that_will_miss_records() {
    let mut script = settled();
    send(&mut script, "", create(vec![assigned("t", 1, &[(0, &[1, 2, 3])])]));
    fence(&mut script, 3);
    fence(&mut script, 2);
    assert_eq!(partition(script.shard.latest(), "t", 0).elr, [NodeId(2)]);
    reassign(&mut script, Some(&[1, 2]));
    assert_eq!(own_minimum(&script, "t"), Some(TOPIC_MIN_ISR));
    assert!(partition(script.shard.latest(), "t", 0).elr.is_empty());
}

#[test]
fn a_command_for_the_cluster_also_applies_to_topics_with_two_replicas() {
    let mut script = settled();
    send(&mut script, "", create(vec![topic("before", 1, 1, 2)]));
    send(&mut script, "", alter(4, "", &[(MIN_ISR_MARK, 1, None)]));
    script.text();
    send(&mut script, "", alter(4, "", &[(MIN_ISR_MARK, 0, Some("1"))]));
    assert!(script.text().contains("INVALID_CONFIG"));
    assert_eq!(own_minimum(&script, "before"), Some(TOPIC_MIN_ISR), "a client should not change the mark");

    set_minimum(&mut script, "", Some("2"));
    send(&mut script, "", create(vec![topic("after", 2, 1, 2)]));
    assert_eq!(["before", "after"].map(|it| own_minimum(&script, it)), [None, None]);
}

#[test]
fn a_new_controller_gives_the_minimum_to_topics_that_lack_it_but_not_for_a_single_partition() {
    let mut script = settled();
    send(&mut script, "", create(vec![assigned("t", 1, &[(0, &[1]), (1, &[2])]), topic("one", 2, 1, 1)]));
    reassign(&mut script, Some(&[1, 2, 3]));
    catch_up(&mut script);
    fail_over(&mut script, "", &[config_record(&ConfigResource::topic("one"), MIN_ISR, None).into()]);
    assert_eq!(own_minimum(&script, "one"), None);
    pass_seconds(&mut script, 1, &[1, 2, 3, 4]);
    assert_eq!(["one", "t"].map(|it| own_minimum(&script, it)), [Some(TOPIC_MIN_ISR), None]);
}

#[test]
fn replacing_all_configs_keeps_the_automatic_minimums_unless_it_changes_one() {
    let replace = |script: &mut Script, resource: ConfigResource, configs: &[(&str, &str)]| {
        let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned())));
        let resources = vec![(resource, configs.collect())];
        send(script, "", Event::AlterConfigs(AlterConfigs { resources, may_alter_logins: true, validate_only: false }));
    };
    let cluster = || ConfigResource::new(ResourceType::BROKER, "");
    let script = &mut settled();
    send(script, "", create(vec![topic("two", 1, 1, 2)]));
    script.text();
    replace(script, ConfigResource::topic("two"), &[("retention.ms", "5")]);
    replace(script, cluster(), &[(MIN_ISR, "2"), ("log.retention.ms", "7")]);
    let text = script.text();
    assert!(text.matches("+ ConfigRecord").count() == 2 && !text.contains(MIN_ISR), "{text}");

    replace(script, cluster(), &[(MIN_ISR, "3")]);
    assert_eq!((cluster_minimum(script), own_minimum(script, "two")), (Some("3"), None));
}
