//! A power cut takes acks=1 records that groups have consumed. The groups skip none of the records that replace them.

use client::protocol::{string, topic_name};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{OffsetFetchRequest, TxnOffsetCommitRequest};
use model::{LeaderEpoch, Offset, PartitionIndex, ProducerId};
use wire::messages::{initialize_share_group_state as initialize, read_share_group_state as read};
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

use crate::careless_clients::commit;
use crate::lab::{Lab, SECOND};

const SETTINGS: &str =
    "ottla.internal.topics.add.replicas.enable=false\ntransaction.partition.verification.enable=false";
const OFFSETS: &str = "__consumer_offsets";
const ONE_IS_ENOUGH: [(&str, &str); 1] = [("min.insync.replicas", "1")];
const FAR_AHEAD: i64 = 1_000_000;

/// Starts a cluster in which broker 1 has the only replica of `t`, and coordinates all groups.
fn start(offsets_replicas: &[i32]) -> Lab {
    let lab = Lab::with(&[4], SETTINGS);
    lab.create(OFFSETS, 1, offsets_replicas, &ONE_IS_ENOUGH);
    lab.create("__share_group_state", 1, &[1], &ONE_IS_ENOUGH);
    lab.create("t", 1, &[1], &ONE_IS_ENOUGH);
    lab
}

/// Writes records with acks=1, and returns the end of the log.
fn write(lab: &Lab, count: i64) -> i64 {
    for _ in 0..count {
        assert_eq!(lab.write(1, "t", 0, 1).0, 0);
    }
    lab.fetch(1, "t").1
}

/// Starts broker 1, and returns the end of its log.
fn restart(lab: &Lab) -> i64 {
    lab.restart(1);
    lab.world.run_for(20 * SECOND);
    let (error, end) = lab.fetch(1, "t");
    assert_eq!(error, 0);
    end
}

/// Writes records, passes the end of the log to `consume`, and cuts the power of broker 1. A power cut may spare the
/// records, so this is repeated until some are lost. Returns the ends of the log before and after the loss.
fn lose_records(lab: &Lab, consume: impl Fn(i64)) -> (i64, i64) {
    for _ in 0..50 {
        let consumed = write(lab, 20);
        consume(consumed);
        lab.node(1).power_off();
        let recovered = restart(lab);
        if recovered < consumed {
            return (consumed, recovered);
        }
    }
    panic!("a power cut should lose unsynced records");
}

/// Returns a group's offset, or `None` if the broker does not serve it.
fn try_committed(lab: &Lab, id: i32, group: &str) -> Option<i64> {
    let response =
        lab.call(id, 7, &OffsetFetchRequest::default().with_group_id(string(group).into()).with_topics(None));
    (response.error_code == 0).then(|| response.topics[0].partitions[0].committed_offset)
}

fn committed(lab: &Lab, id: i32, group: &str) -> i64 {
    lab.within(20 * SECOND, "the group is served", || try_committed(lab, id, group).is_some());
    try_committed(lab, id, group).unwrap()
}

#[test]
fn a_power_cut_lowers_a_commit_to_the_recovered_end_and_no_other_restart_does() {
    let lab = start(&[1]);
    assert_eq!(commit(&lab, 1, "ahead", FAR_AHEAD), 0);
    let (_, recovered) = lose_records(&lab, |end| assert_eq!(commit(&lab, 1, "reader", end), 0));
    let end = write(&lab, 30);
    assert_eq!(commit(&lab, 1, "newer", end), 0);
    let offsets = || ["reader", "newer", "ahead"].map(|group| committed(&lab, 1, group));
    assert_eq!(offsets(), [recovered, end, FAR_AHEAD]);

    lab.node(1).kill();
    restart(&lab);
    assert_eq!(offsets(), [recovered, end, FAR_AHEAD]);
    lab.stop(1);
    restart(&lab);
    assert_eq!(offsets(), [recovered, end, FAR_AHEAD]);
}

#[test]
fn a_coordinator_that_returns_after_new_records_and_restarts_lowers_only_the_old_commit() {
    let lab = start(&[1, 2]);
    let (consumed, recovered) = lose_records(&lab, |end| {
        // An earlier round has moved the coordinator to broker 2.
        if lab.leader(3, OFFSETS) == Some(2) {
            lab.stop(2);
            lab.restart(2);
            lab.world.run_for(20 * SECOND);
        }
        assert_eq!(commit(&lab, 1, "reader", end), 0);
    });
    assert_eq!(committed(&lab, 2, "reader"), consumed, "broker 2 should know nothing about the log");
    let end = write(&lab, 30);
    assert_eq!(commit(&lab, 2, "newer", end), 0);
    lab.stop(1);
    restart(&lab);

    lab.stop(2);
    assert_eq!([committed(&lab, 1, "reader"), committed(&lab, 1, "newer")], [recovered, end]);
    lab.restart(2);
    lab.world.run_for(20 * SECOND);
    lab.stop(1);
    assert_eq!(committed(&lab, 2, "reader"), recovered, "the lowered offset should be stored");
}

#[test]
fn a_failover_does_not_lower_an_offset_that_was_set_above_the_high_watermark() {
    let lab = Lab::with(&[4], SETTINGS);
    lab.create(OFFSETS, 1, &[1], &ONE_IS_ENOUGH);
    lab.create("t", 1, &[1, 2], &[]);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    lab.stop(2);
    assert_eq!(write(&lab, 5), 1);
    assert_eq!(commit(&lab, 1, "ahead", 6), 0);
    lab.node(1).kill();
    lab.restart(2);
    lab.within(90 * SECOND, "broker 2 leads", || lab.leader(3, "t") == Some(2));
    lab.restart(1);
    lab.within(30 * SECOND, "broker 1 is in sync", || lab.leader_and_isr(3, "t").1 == [1, 2]);
    lab.stop(2);
    assert_eq!(lab.write(1, "t", 0, 1), (0, 1), "the failover should have removed the records");
    assert_eq!(committed(&lab, 1, "ahead"), 6);
}

#[test]
fn a_missing_log_lowers_nothing_until_its_offsets_are_reused() {
    let lab = start(&[1]);
    let end = write(&lab, 20);
    assert_eq!(commit(&lab, 1, "reader", end), 0);
    let folder = format!("{}/t-0", lab.dir_of("t", 0));
    lab.stop(1);
    lab.node(1).inspect(|| host::fs::remove_dir_all(&folder)).unwrap();
    assert_eq!((restart(&lab), committed(&lab, 1, "reader")), (0, end));
    write(&lab, 30);
    assert_eq!(committed(&lab, 1, "reader"), 0);
}

#[test]
fn an_offset_in_a_transaction_is_lowered_when_the_transaction_commits() {
    let lab = start(&[1]);
    let (_, recovered) = lose_records(&lab, |end| {
        let partitions = vec![TxnOffsetCommitRequestPartition::default().with_committed_offset(end)];
        let topic = TxnOffsetCommitRequestTopic::default().with_name(topic_name("t")).with_partitions(partitions);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(string("id").into())
            .with_group_id(string("reader").into())
            .with_producer_id(7.into())
            .with_topics(vec![topic]);
        assert_eq!(lab.call(1, 3, &request).topics[0].partitions[0].error_code, 0);
    });
    write(&lab, 30);
    let partition_indexes = vec![PartitionIndex(0)];
    let topics = vec![WritableTxnMarkerTopic { name: OFFSETS.into(), partition_indexes, ..Default::default() }];
    let marker =
        WritableTxnMarker { producer_id: ProducerId(7), transaction_result: true, topics, ..Default::default() };
    let response = lab.call(1, 1, &WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() });
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, 0);
    assert_eq!(committed(&lab, 1, "reader"), recovered);
}

#[test]
fn a_power_cut_lowers_the_start_offset_of_a_share_group() {
    let lab = start(&[1]);
    let topic_id = lab.topic(1, "t").topic_id.into();
    let (_, recovered) = lose_records(&lab, |end| {
        let partitions = vec![initialize::PartitionData { start_offset: Offset(end), ..Default::default() }];
        let topics = vec![initialize::InitializeStateData { topic_id, partitions, ..Default::default() }];
        let request =
            initialize::InitializeShareGroupStateRequest { group_id: "g".into(), topics, ..Default::default() };
        assert_eq!(lab.call(1, 0, &request).results[0].partitions[0].error_code, 0);
    });
    write(&lab, 30);
    let leader_epoch = LeaderEpoch(lab.topic(1, "t").partitions[0].leader_epoch);
    let partitions = vec![read::PartitionData { leader_epoch, ..Default::default() }];
    let topics = vec![read::ReadStateData { topic_id, partitions, ..Default::default() }];
    let request = read::ReadShareGroupStateRequest { group_id: "g".into(), topics, ..Default::default() };
    assert_eq!(lab.call(1, 0, &request).results[0].partitions[0].start_offset, Offset(recovered));
}
