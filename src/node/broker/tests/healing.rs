//! A cluster gets over crashes and lost disks without an operator, and without bringing anything back.

use client::protocol::topic_name;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, ElectLeadersRequest};
use model::batch::BatchSettings;
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};

use crate::lab::{DIRS, Lab, SECOND, batch, offset_commit, produce};

fn replicas(lab: &Lab, topic: &str) -> Vec<i32> {
    lab.topic(3, topic).partitions[0].replica_nodes.iter().map(|id| id.0).collect()
}

/// Commits a record, kills the brokers so that 1 is the last leader, wipes some, and starts those in `back`.
fn after_outage(wiped: &[i32], back: &[i32], configs: &[(&str, &str)]) -> Lab {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2, 3], configs);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    for id in [3, 2, 1] {
        lab.node(id).kill();
        lab.world.run_for(12 * SECOND);
    }
    wiped.iter().for_each(|id| lab.wipe(*id));
    back.iter().for_each(|id| lab.restart(*id));
    lab.world.run_for(5 * SECOND);
    lab
}

#[test]
fn the_most_complete_replica_is_elected_if_the_last_leader_returns_empty() {
    let lab = after_outage(&[1], &[1, 2, 3], &[]);
    assert_eq!(lab.leader(3, "t"), Some(2));
    lab.within(5 * SECOND, "all have the record", || (1..=3).all(|id| lab.fetch(id, "t") == (0, 1)));
}

#[test]
fn a_replica_that_stays_down_is_awaited_only_if_it_may_be_needed() {
    let lab = after_outage(&[], &[1, 2], &[]);
    assert_eq!(lab.leader(2, "t"), Some(-1));
    lab.within(10 * SECOND, "the last leader leads", || lab.leader(2, "t") == Some(1));
    let lab = after_outage(&[1], &[1, 2], &[]);
    lab.world.run_for(30 * SECOND);
    assert_eq!(lab.leader(2, "t"), Some(-1));
}

#[test]
fn a_last_leader_that_returns_alone_without_its_log_is_not_elected() {
    let lab = after_outage(&[], &[2], &[]);
    lab.node(2).kill();
    assert!(lab.node(1).inspect(|| DIRS.iter().any(|dir| host::fs::remove_dir_all(format!("{dir}/t-0")).is_ok())));
    lab.restart(1);
    lab.world.run_for(40 * SECOND);
    assert_eq!(lab.leader(1, "t"), Some(-1));
}

#[test]
fn after_the_loss_of_two_disks_the_election_must_be_ordered_and_takes_the_third() {
    let lab = after_outage(&[1, 2], &[1, 2, 3], &[]);
    lab.world.run_for(30 * SECOND);
    assert_eq!(lab.leader(3, "t"), Some(-1));
    lab.call(3, 2, &ElectLeadersRequest::default().with_election_type(1).with_topic_partitions(None));
    lab.within(5 * SECOND, "all have the record", || (1..=3).all(|id| lab.fetch(id, "t") == (0, 1)));
}

#[test]
fn a_configured_unclean_election_does_not_take_the_empty_replica_that_starts_first() {
    let lab = after_outage(&[1, 2], &[1], &[("unclean.leader.election.enable", "true")]);
    (2..=3).for_each(|id| lab.restart(id));
    lab.world.run_for(5 * SECOND);
    lab.within(5 * SECOND, "all have the record", || (1..=3).all(|id| lab.fetch(id, "t") == (0, 1)));
}

fn trim(lab: &Lab, offset: i64) {
    let partitions = vec![DeleteRecordsPartition::default().with_offset(offset)];
    let topic = DeleteRecordsTopic::default().with_name(topic_name("t")).with_partitions(partitions);
    let response = lab.call(1, 2, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(2_900));
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

#[test]
fn deleted_records_stay_deleted_after_a_power_cut() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2, 3], &[("flush.messages", "1")]);
    (0..3).for_each(|offset| assert_eq!(lab.write(1, "t", 0, -1), (0, offset)));
    trim(&lab, 2);
    (1..=3).for_each(|id| lab.node(id).power_off());
    lab.wipe(1);
    (1..=3).for_each(|id| lab.restart(id));
    lab.world.run_for(20 * SECOND);
    assert_eq!([1, 2, 3].map(|id| lab.batch_at(id, "t", 2).log_start_offset), [2; 3]);
}

/// Returns the error code and the offset.
fn write_sequence(lab: &Lab, id: i32, producer: i64, sequence: i32) -> (i16, i64) {
    let (producer_id, producer_epoch, base_sequence) = (ProducerId(producer), ProducerEpoch(0), Sequence(sequence));
    let batch = batch(BatchSettings { producer_id, producer_epoch, base_sequence, ..BatchSettings::default() });
    let written = &lab.call(id, 9, &produce("t", [0], -1, &batch)).responses[0].partition_responses[0];
    (written.error_code, written.base_offset)
}

#[test]
fn a_first_batch_that_a_dead_leader_has_lost_can_still_be_written() {
    let (lab, retry) = (Lab::start(), (ErrorCode::NotEnoughReplicas.code(), -1));
    lab.create("t", 1, &[1, 2, 3], &[]);
    assert_eq!(write_sequence(&lab, 1, 6, 50), (0, 0), "the producer of a recreated topic should go on");
    lab.node(1).kill();
    lab.within(15 * SECOND, "broker 2 leads", || lab.leader(2, "t") == Some(2));
    assert_eq!([1, 2, 0, 1].map(|sequence| write_sequence(&lab, 2, 7, sequence)), [retry, retry, (0, 1), (0, 2)]);
    assert_eq!([50, 51, 50].map(|sequence| write_sequence(&lab, 2, 8, sequence)), [retry, retry, (0, 3)]);
}

#[test]
fn a_replica_that_never_had_a_deleted_batch_recognizes_its_retry() {
    let lab = Lab::start();
    lab.create("t", 1, &[1, 2, 3], &[]);
    lab.wipe(2);
    lab.world.run_for(12 * SECOND);
    assert_eq!(write_sequence(&lab, 1, 7, 0), (0, 0));
    trim(&lab, 1);
    lab.restart(2);
    lab.world.run_for(10 * SECOND);
    lab.node(1).kill();
    lab.within(15 * SECOND, "broker 2 leads", || lab.leader(2, "t") == Some(2));
    assert_eq!(write_sequence(&lab, 2, 7, 0), (0, 0));
}

#[test]
fn an_internal_topic_gets_the_configured_replicas_and_never_fewer() {
    let cases = [
        ("offsets.topic.replication.factor=3", 3),
        ("offsets.topic.replication.factor=1", 2),
        ("offsets.topic.replication.factor=4", 2),
        ("ottla.internal.topics.add.replicas.enable=false", 2),
    ];
    for (settings, expected) in cases {
        let lab = Lab::with(&[4], settings);
        ["__consumer_offsets", "t"].into_iter().for_each(|topic| lab.create(topic, 1, &[1, 2], &[]));
        lab.world.run_for(10 * SECOND);
        assert_eq!(lab.topic(3, "__consumer_offsets").partitions[0].isr_nodes.len(), expected, "{settings}");
        assert_eq!(replicas(&lab, "t"), [1, 2]);
    }
}

#[test]
fn commits_go_on_while_a_single_replica_gets_more_but_not_past_an_eligible_one() {
    const OFFSETS: &str = "__consumer_offsets";
    let lab = Lab::start();
    let commits = || lab.call(1, 8, &offset_commit()).topics[0].partitions[0].error_code == 0;
    let in_sync = || lab.topic(1, OFFSETS).partitions[0].isr_nodes.len();
    lab.create("t", 1, &[1], &[]);
    lab.node(2).kill();
    lab.world.run_for(12 * SECOND);
    lab.create(OFFSETS, 1, &[1], &[]);
    // Broker 3 still counts as running when the replicas are added, and never copies.
    lab.node(3).pause();
    lab.node(2).cut_to(lab.node(1));
    lab.restart(2);
    lab.within(15 * SECOND, "replicas are added", || lab.topic(1, OFFSETS).partitions[0].replica_nodes.len() == 3);
    assert!(commits() && in_sync() == 1);
    lab.world.heal();
    lab.within(45 * SECOND, "broker 2 is in sync", || {
        assert!(commits());
        in_sync() == 2
    });
    lab.node(2).kill();
    lab.within(15 * SECOND, "broker 2 is only eligible", || in_sync() == 1);
    assert!(!commits());
}

#[test]
fn a_dead_broker_is_replaced_when_its_time_is_up() {
    let lab = Lab::with(&[4], "ottla.broker.replace.after.ms=30000");
    lab.create("t", 1, &[1, 2], &[]);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    lab.node(1).kill();
    lab.world.run_for(25 * SECOND);
    assert_eq!(replicas(&lab, "t"), [1, 2]);
    lab.within(25 * SECOND, "broker 3 takes its place", || replicas(&lab, "t") == [2, 3]);
    lab.within(SECOND, "with the record", || lab.fetch(3, "t") == (0, 1));
}
