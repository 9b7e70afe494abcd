//! Rules for topics, the cap on partitions, and what the audit log is told.

use metadata::{ConfigResource, ResourceType};

use super::kit::*;
use crate::*;

fn set(script: &mut Script, kind: i8, name: &str, key: &str, value: &str) -> String {
    reply(script, alter(kind, name, &[(key, 0, Some(value))]))
}

fn reply(script: &mut Script, event: Event) -> String {
    send(script, "", event);
    script.text()
}

/// Returns a cluster with the topic `t`, which has three replicas, and the rule `r`.
fn with_rule(rule: &str) -> Script {
    let mut script = cluster(3);
    reply(&mut script, create(vec![topic("t", 1, 1, 3)]));
    assert!(set(&mut script, 4, "", "ottla.rule.r", rule).contains("+ Config"));
    script
}

#[track_caller]
fn assert_refused(text: &str) {
    assert!(text.contains("The rule r forbids") && !text.contains("\n+ "), "{text}");
}

fn delete(name: &str) -> Event {
    Event::DeleteTopics(DeleteTopics { topics: vec![TopicRef { name: Some(name.into()), id: Default::default() }] })
}

fn grow(name: &str, count: i32) -> Event {
    let topics = vec![NewPartitions { topic: name.into(), count, assignments: None }];
    Event::CreatePartitions(CreatePartitions { topics, validate_only: false, seed: 1 })
}

fn replace_configs(kind: i8, name: &str) -> Event {
    let resources =
        vec![(ConfigResource::new(ResourceType(kind), name), vec![("min.insync.replicas".into(), Some("1".into()))])];
    Event::AlterConfigs(AlterConfigs { resources, may_alter_logins: true, validate_only: false })
}

#[test]
fn a_protected_topic_is_kept_on_every_route_until_the_rule_goes() {
    let script = &mut with_rule("topics=t*;protected=true");
    assert_refused(&reply(script, delete("t")));
    let by_id = DeleteTopics { topics: vec![TopicRef { name: None, id: id(1) }] };
    assert_refused(&reply(script, Event::DeleteTopics(by_id)));
    assert_refused(&set(script, 2, "t", "retention.ms", "1000"));
    assert_refused(&reply(script, alter(2, "t", &[("cleanup.policy", 2, Some("compact"))])));
    assert_refused(&set(script, 4, "", "log.retention.ms", "1000"));
    assert_refused(&set(script, 4, "2", "log.retention.bytes", "1000"));
    assert!(rules::check_trim(script.shard.latest(), "t").is_err());

    assert!(set(script, 2, "t", "retention.ms", "-1").contains("+ Config"));
    assert_refused(&reply(script, alter(2, "t", &[("retention.ms", 1, None)])));
    assert_refused(&reply(script, replace_configs(2, "t")));
    reply(script, replace_configs(4, ""));
    assert_refused(&reply(script, delete("t")));

    assert!(reply(script, alter(4, "", &[("ottla.rule.r", 1, None)])).contains("Only `ottla rule delete r`"));
    set(script, 4, "", "ottla.rule.r", "");
    assert!(reply(script, delete("t")).contains("+ RemoveTopic"));
}

#[test]
fn two_changes_of_one_request_are_judged_together() {
    let script = &mut with_rule("topics=t;protected=true");
    set(script, 2, "t", "retention.ms", "604800000");
    let mut resources = Vec::new();
    for event in [alter(4, "", &[("log.retention.ms", 0, Some("1"))]), alter(2, "t", &[("retention.ms", 1, None)])] {
        let Event::IncrementalAlterConfigs(request) = event else { unreachable!() };
        resources.extend(request.resources);
    }
    let request = IncrementalAlterConfigs { resources, may_alter_logins: true, validate_only: false };
    assert!(reply(script, Event::IncrementalAlterConfigs(request)).contains("The rule r forbids"));
    assert_eq!(script.shard.latest().topic_config("t", "retention.ms"), Some("604800000"));
}

#[test]
fn the_longer_retention_of_one_broker_is_protected_too() {
    let script = &mut with_rule("topics=t;protected=true");
    assert!(set(script, 4, "2", "log.retention.ms", "-1").contains("+ Config"));
    assert_refused(&set(script, 2, "t", "retention.ms", "999999999999"));
}

#[test]
fn a_default_that_only_a_new_broker_would_inherit_is_judged() {
    let script = &mut with_rule("topics=t;protected=true");
    (1..=3).for_each(|id| _ = set(script, 4, &id.to_string(), "log.retention.ms", "604800000"));
    assert_refused(&set(script, 4, "", "log.retention.ms", "1000"));
}

#[test]
fn the_file_of_each_broker_counts_and_not_that_of_the_controller() {
    let script = &mut cluster_with(0, "log.retention.hours=1000");
    let mut broker = registration(1);
    broker.features.extend(rules::file_defaults_feature(b"log.retention.hours=1"));
    send(script, "", Event::RegisterBroker(broker));
    send_heartbeat(script, 1);
    set(script, 4, "", "ottla.rule.r", "topics=*;protected=true;retention.ms=..7200000");
    assert!(reply(script, create(vec![topic("t", 1, 1, 1)])).contains("+ Topic"));
    assert_refused(&set(script, 2, "t", "retention.ms", "3599999"));
    assert!(set(script, 2, "t", "retention.ms", "3600000").contains("+ Config"));
}

#[test]
fn a_broker_with_a_shorter_default_leaves_a_protected_topic_its_retention() {
    let register = |id, defaults: &[u8]| {
        let mut broker = registration(id);
        broker.features.extend(rules::file_defaults_feature(defaults));
        Event::RegisterBroker(broker)
    };
    let script = &mut cluster(0);
    send(script, "", register(1, b"log.retention.hours=168"));
    send_heartbeat(script, 1);
    set(script, 4, "", "ottla.rule.r", "topics=*;protected=true");
    reply(script, create(vec![topic("t", 1, 1, 1)]));
    let text = reply(script, Event::Audited(Box::new(register(2, b"log.retention.hours=1"))));
    assert!(text.contains("+ Config") && text.contains("topic t") && text.contains("retention.ms=604800000"), "{text}");
}

#[test]
fn sizes_and_configs_of_new_and_growing_topics_are_judged() {
    let script = &mut with_rule("topics=*;min-replicas=2;max-partitions=4;max.message.bytes=..2000000");
    assert_refused(&reply(script, create(vec![topic("u", 2, 1, 1)])));
    assert_refused(&reply(script, create(vec![assigned("u", 2, &[(0, &[1])])])));
    let only_asks = CreateTopics { topics: vec![topic("u", 2, 5, 2)], validate_only: true, seed: 1 };
    assert_refused(&reply(script, Event::CreateTopics(only_asks)));
    let configs = vec![("max.message.bytes".to_owned(), Some("3000000".to_owned()))];
    assert_refused(&reply(script, create(vec![NewTopic { configs, ..topic("u", 2, 1, 2) }])));
    assert_refused(&reply(script, grow("t", 5)));
    reassign(script, Some(&[1]));
    assert_refused(&script.text());
    assert!(reply(script, grow("t", 4)).contains("+ Partition"));
    assert!(reply(script, create(vec![topic("__consumer_offsets", 3, 50, 1)])).contains("+ Topic"));
}

#[test]
fn an_invalid_or_misplaced_rule_is_not_stored() {
    let script = &mut cluster(1);
    assert!(set(script, 4, "", "ottla.rule.r", "topics=t;protect=true").contains("Invalid rule r"));
    assert!(set(script, 4, "1", "ottla.rule.r", "topics=t;protected=true").contains("defaults of all brokers"));
    assert!(!rules::has_rules(script.shard.latest()));
}

#[test]
fn an_internal_topic_gets_no_more_partitions() {
    let script = &mut cluster(1);
    reply(script, create(vec![topic("__consumer_offsets", 1, 2, 1)]));
    assert!(reply(script, grow("__consumer_offsets", 3)).contains("cannot get more partitions"));
}

#[test]
fn the_cap_counts_the_whole_request_and_spares_internal_topics() {
    let script = &mut cluster(1);
    set(script, 4, "", "ottla.max.partitions", "5");
    let text = reply(script, create(vec![topic("a", 1, 3, 1), topic("b", 2, 3, 1)]));
    assert!(text.contains("has 3 partitions, and 3 more would exceed"), "{text}");
    assert!(reply(script, grow("a", 6)).contains("would exceed"));
    assert!(reply(script, grow("a", 5)).contains("+ Partition"));
    assert!(reply(script, create(vec![topic("__consumer_offsets", 3, 50, 1)])).contains("+ Topic"));
}

#[test]
fn the_audit_has_old_and_new_values_but_no_secret() {
    let script = &mut with_rule("topics=t;protected=true");
    let mut audit = |event| {
        let text = reply(script, Event::Audited(Box::new(event)));
        text.split_once("changes").unwrap().1.to_owned()
    };
    let text = audit(alter(2, "t", &[("retention.ms", 0, Some("-1"))]));
    assert!(
        text.contains("topic t") && text.contains("retention.ms=(unset)") && text.contains("retention.ms=-1"),
        "{text}"
    );
    let text = audit(alter(4, "1", &[("listener.name.a.ssl.key.password", 0, Some("hunter2"))]));
    assert!(text.contains("password=(secret)") && !text.contains("hunter2"), "{text}");
    let text = audit(grow("t", 2));
    assert!(text.contains("partitions=1") && text.contains("partitions=2"), "{text}");
    let text = audit(delete("t"));
    assert!(text.contains("topic t") && text.contains("The rule r forbids"), "{text}");
}
