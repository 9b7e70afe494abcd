//! The metadata records written when topics and dynamic configs change.

use expect_test::expect;

use super::kit::*;
use crate::*;

#[test]
fn new_topics_have_the_records_that_kafka_writes() {
    let mut script = cluster(1);
    let configs = [("retention.ms", "5000"), ("cleanup.policy", "compact"), ("min.insync.replicas", "1")];
    let configs = configs.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))).to_vec();
    send(&mut script, "create", create(vec![NewTopic { configs, ..topic("t1", 1, 2, 1) }]));
    let more = CreatePartitions {
        topics: vec![NewPartitions { topic: "t1".into(), count: 3, assignments: None }],
        validate_only: false,
        seed: 1,
    };
    send(
        &mut script,
        "add partitions, validate only",
        Event::CreatePartitions(CreatePartitions { validate_only: true, ..more.clone() }),
    );
    send(&mut script, "add partitions", Event::CreatePartitions(more));
    let by_name = TopicRef { name: Some("t1".into()), id: model::Uuid::ZERO };
    send(&mut script, "delete", Event::DeleteTopics(DeleteTopics { topics: vec![by_name] }));
    expect![[r#"
        > create
        + TopicRecord { name: "t1", topic_id: AQEBAQEBAQEBAQEBAQEBAQ }
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "cleanup.policy", value: "compact" }
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "min.insync.replicas", value: "1" }
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "retention.ms", value: "5000" }
        + ClearElrRecord { topic_name: "t1" }
        + PartitionRecord { partition_id: 0, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, replicas: [1], isr: [1], leader: 1, leader_epoch: 0, partition_epoch: 0, directories: [ZWVlZWVlZWVlZWVlZWVlZQ] }
        + PartitionRecord { partition_id: 1, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, replicas: [1], isr: [1], leader: 1, leader_epoch: 0, partition_epoch: 0, directories: [ZWVlZWVlZWVlZWVlZWVlZQ] }
        < Reply { to: Token(7), body: CreateTopics(Ok([CreateTopicResult { name: "t1", result: Ok(CreatedTopic { id: AQEBAQEBAQEBAQEBAQEBAQ, partitions: 2, replication_factor: 1, configs: None }) }])) }
        > add partitions, validate only
        < Reply { to: Token(7), body: CreatePartitions([("t1", Ok(()))]) }
        > add partitions
        + PartitionRecord { partition_id: 2, topic_id: AQEBAQEBAQEBAQEBAQEBAQ, replicas: [1], isr: [1], leader: 1, leader_epoch: 0, partition_epoch: 0, directories: [ZWVlZWVlZWVlZWVlZWVlZQ] }
        < Reply { to: Token(7), body: CreatePartitions([("t1", Ok(()))]) }
        > delete
        + RemoveTopicRecord { topic_id: AQEBAQEBAQEBAQEBAQEBAQ }
        < Reply { to: Token(7), body: DeleteTopics(Ok([DeleteTopicResult { name: "t1", id: AQEBAQEBAQEBAQEBAQEBAQ, result: Ok(()) }])) }
    "#]].assert_eq(&script.text());
}

#[test]
fn the_create_topics_response_includes_the_topic_configs() {
    let mut script = cluster(1);
    send(&mut script, "", alter(4, "", &[("log.retention.ms", 0, Some("3600000"))]));
    let described = NewTopic {
        configs: vec![("segment.ms".into(), Some("77".into()))],
        describable: true,
        ..topic("t", 1, -1, -1)
    };
    let (to, event) =
        (Token(1), Event::CreateTopics(CreateTopics { topics: vec![described], validate_only: true, seed: 1 }));
    let step = script.shard.on_event(script.now, Request { to, event });
    assert!(step.append.is_none(), "validate_only should write no records");
    let [Effect::Reply { body: Reply::CreateTopics(Ok(topics)), .. }] = &step.effects[..] else { panic!() };
    let created = topics[0].result.as_ref().unwrap();
    let configs = created.configs.as_ref().unwrap();
    let non_default: Vec<_> =
        configs.iter().filter(|it| it.source != 5).map(|it| (&*it.name, it.value.as_deref(), it.source)).collect();
    assert_eq!(configs.len(), 37);
    assert_eq!(
        non_default,
        [("min.insync.replicas", Some("1"), 3), ("retention.ms", Some("3600000"), 3), ("segment.ms", Some("77"), 1)]
    );
}

#[test]
fn config_changes_write_config_records() {
    let mut script = cluster(1);
    send(&mut script, "", create(vec![topic("t1", 1, 1, 1)]));
    script.text();
    for (title, event) in [
        ("set", alter(2, "t1", &[("retention.ms", 0, Some("6000")), ("segment.ms", 0, Some("7000"))])),
        ("set the same value", alter(2, "t1", &[("retention.ms", 0, Some("6000"))])),
        ("append", alter(2, "t1", &[("cleanup.policy", 2, Some("compact"))])),
        ("subtract", alter(2, "t1", &[("cleanup.policy", 3, Some("delete"))])),
        ("delete", alter(2, "t1", &[("segment.ms", 1, None)])),
        ("min ISR", alter(2, "t1", &[("min.insync.replicas", 0, Some("1"))])),
        ("all brokers", alter(4, "", &[("log.cleaner.threads", 0, Some("2"))])),
        ("one broker", alter(4, "1", &[("log.cleaner.threads", 0, Some("3"))])),
        ("one broker, same value again", alter(4, "1", &[("log.cleaner.threads", 0, Some("3"))])),
        ("client metrics", alter(16, "m1", &[("interval.ms", 0, Some("1000"))])),
        ("group", alter(32, "g1", &[("consumer.session.timeout.ms", 0, Some("50000"))])),
    ] {
        send(&mut script, title, event);
    }
    let resource = metadata::ConfigResource::topic("t1");
    let resources = vec![(resource, vec![("segment.ms".to_owned(), Some("9999".to_owned()))])];
    send(
        &mut script,
        "replace all",
        Event::AlterConfigs(AlterConfigs { resources, may_alter_logins: true, validate_only: false }),
    );
    expect![[r#"
        > set
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "retention.ms", value: "6000" }
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "segment.ms", value: "7000" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(2), name: "t1" }, Ok(()))]) }
        > set the same value
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(2), name: "t1" }, Ok(()))]) }
        > append
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "cleanup.policy", value: "delete,compact" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(2), name: "t1" }, Ok(()))]) }
        > subtract
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "cleanup.policy", value: "compact" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(2), name: "t1" }, Ok(()))]) }
        > delete
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "segment.ms" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(2), name: "t1" }, Ok(()))]) }
        > min ISR
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "min.insync.replicas", value: "1" }
        + ClearElrRecord { topic_name: "t1" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(2), name: "t1" }, Ok(()))]) }
        > all brokers
        + ConfigRecord { resource_type: 4, name: "log.cleaner.threads", value: "2" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(4), name: "" }, Ok(()))]) }
        > one broker
        + ConfigRecord { resource_type: 4, resource_name: "1", name: "log.cleaner.threads", value: "3" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(4), name: "1" }, Ok(()))]) }
        > one broker, same value again
        + ConfigRecord { resource_type: 4, resource_name: "1", name: "log.cleaner.threads", value: "3" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(4), name: "1" }, Ok(()))]) }
        > client metrics
        + ConfigRecord { resource_type: 16, resource_name: "m1", name: "interval.ms", value: "1000" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(16), name: "m1" }, Ok(()))]) }
        > group
        + ConfigRecord { resource_type: 32, resource_name: "g1", name: "consumer.session.timeout.ms", value: "50000" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(32), name: "g1" }, Ok(()))]) }
        > replace all
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "cleanup.policy" }
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "min.insync.replicas" }
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "retention.ms" }
        + ConfigRecord { resource_type: 2, resource_name: "t1", name: "segment.ms", value: "9999" }
        + ClearElrRecord { topic_name: "t1" }
        < Reply { to: Token(7), body: AlterConfigs([(ConfigResource { kind: ResourceType(2), name: "t1" }, Ok(()))]) }
    "#]]
    .assert_eq(&script.text());
}

#[test]
fn replicas_are_striped_over_racks() {
    let mut script = empty();
    send(&mut script, "", Event::Bootstrap(Bootstrap { records: default_features() }));
    for broker in 1..=6 {
        let rack = Some(["a", "b", "c"][broker as usize % 3].to_owned());
        send(&mut script, "", Event::RegisterBroker(RegisterBroker { rack, ..registration(broker) }));
        if broker != 6 {
            send_heartbeat(&mut script, broker);
        }
    }
    send(&mut script, "", create(vec![topic("t", 1, 30, 3)]));
    let image = script.shard.latest();
    let mut leaders = [0; 7];
    for partition in image.topic("t").unwrap().partitions.values() {
        let mut racks: Vec<_> = partition.replicas.iter().map(|id| id.0 % 3).collect();
        racks.sort();
        assert_eq!(racks, [0, 1, 2], "{partition:?}");
        leaders[partition.leader.0 as usize] += 1;
    }
    assert_eq!(leaders[6], 0, "a fenced broker should lead no partition");
    assert!(leaders[1..6].iter().all(|n| (3..=12).contains(n)), "{leaders:?}");
}

#[test]
fn a_new_replica_gets_no_directory_if_its_broker_has_several_log_directories() {
    let mut script = cluster(0);
    send(
        &mut script,
        "",
        Event::RegisterBroker(RegisterBroker { log_dirs: vec![id(101), id(102)], ..registration(1) }),
    );
    send_heartbeat(&mut script, 1);
    send(&mut script, "", create(vec![topic("t", 1, 1, 1)]));
    assert_eq!(partition(script.shard.latest(), "t", 0).directories, [model::Uuid::UNASSIGNED_DIR]);
}

#[test]
fn altering_the_configs_of_too_many_topics_is_a_policy_violation() {
    let mut script = cluster(1);
    let topic = |n: u32| (metadata::ConfigResource::new(metadata::ResourceType::TOPIC, n.to_string()), Vec::new());
    let request =
        AlterConfigs { resources: (0..10_001).map(topic).collect(), may_alter_logins: true, validate_only: false };
    send(&mut script, "alter", Event::AlterConfigs(request));
    assert_eq!(script.text().matches("POLICY_VIOLATION").count(), 10_001);
}

#[test]
fn an_obsolete_topic_config_does_not_block_changes_to_other_configs() {
    let mut script = cluster(1);
    send(&mut script, "", create(vec![topic("t", 1, 1, 1)]));
    let record = metadata::records::ConfigRecord {
        resource_type: 2,
        resource_name: "t".into(),
        name: "message.format.version".into(),
        value: Some("3.0".into()),
        ..Default::default()
    };
    let (mut image, next) = (script.shard.latest().clone(), script.shard.next_offset());
    image.replay(&record.into());
    script.shard = machine::Shard::resume(empty_machine(), image, next);

    send(&mut script, "", alter(2, "t", &[("retention.ms", 0, Some("5"))]));
    assert_eq!(script.shard.latest().topic_config("t", "retention.ms"), Some("5"));
    send(&mut script, "", alter(2, "t", &[("message.format.version", 0, Some("2.8"))]));
    assert!(script.text().contains("Unknown topic config name"));
}

#[test]
fn trailing_commas_of_appended_values_are_ignored() {
    let topic = metadata::ConfigResource::topic("t1");
    for (value, expected) in [("compact,", "delete,compact"), ("compact,,", "delete,compact"), (",", "delete")] {
        let append = crate::ConfigChange { name: "cleanup.policy".into(), operation: 2, value: Some(value.into()) };
        let configs = crate::altered_configs(&topic, config::Settings::new(), &[append]).unwrap();
        assert_eq!(configs["cleanup.policy"], expected);
    }
}
