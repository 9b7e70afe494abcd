//! A throttle slows a move down, and never the producers.

use client::protocol::{string, topic_name};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, IncrementalAlterConfigsRequest};

use crate::lab::{Lab, SECOND};

const BROKER_RESOURCE: i8 = 4;

/// Moves a short and a long topic to broker 3, under a throttle on one side, `leader` or `follower`.
fn assert_only_the_move_waits(side: &str) {
    // Each response has one batch of each topic, and a single batch uses up the quota of more than a minute.
    let lab = Lab::with(&[4], "replica.fetch.max.bytes=1\n");
    for (topic, batches) in [("short", 1), ("long", 5)] {
        lab.create(topic, 1, &[1, 2], &[(&format!("{side}.replication.throttled.replicas"), "*")]);
        for _ in 0..batches {
            assert_eq!(lab.write(1, topic, 0, -1).0, 0);
        }
    }
    let rate = AlterableConfig::default()
        .with_name(string(&format!("{side}.replication.throttled.rate")))
        .with_value(Some(string("1")));
    let all_brokers = AlterConfigsResource::default().with_resource_type(BROKER_RESOURCE).with_configs(vec![rate]);
    let throttle = IncrementalAlterConfigsRequest::default().with_resources(vec![all_brokers]);
    assert_eq!(lab.call(1, 1, &throttle).responses[0].error_code, 0);
    lab.world.run_for(SECOND);

    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1), BrokerId(3)]));
    let moved =
        |name| ReassignableTopic::default().with_name(topic_name(name)).with_partitions(vec![partition.clone()]);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![moved("short"), moved("long")]);
    assert_eq!(lab.call(1, 0, &request).error_code, 0);
    lab.within(100 * SECOND, "the short move ends", || lab.leader_and_isr(3, "short") == (1, vec![1, 3]));

    for _ in 0..10 {
        for topic in ["short", "long"] {
            let began = lab.world.elapsed();
            assert_eq!(lab.write(1, topic, 0, -1).0, 0);
            assert!(lab.world.elapsed() - began < SECOND / 4, "a write to {topic} has waited for the throttle");
        }
        lab.world.run_for(SECOND / 2);
    }
    assert_eq!(lab.leader_and_isr(1, "long"), (1, vec![1, 2]), "the long move should still wait for the throttle");
}

#[test]
fn a_followers_throttle_holds_up_no_write_when_a_move_ends() {
    assert_only_the_move_waits("follower");
}

#[test]
fn a_leaders_throttle_holds_up_no_write_when_a_move_ends() {
    assert_only_the_move_waits("leader");
}
