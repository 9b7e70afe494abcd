//! Disks that fill up: who is refused, what goes on, and how it ends. The lab fails a test in which a node exits.

mod automatic_work;

use client::protocol::topic_name;
use host::simulation::DiskFaults;
use host::troubles::Trouble;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteTopicsRequest, WriteTxnMarkersRequest};
use model::ErrorCode;
use model::batch::{BatchBuilder, BatchSettings};

use crate::lab::{Lab, Pending, SECOND, offset_commit, produce};

const DIR: &str = "/a";
const KIB: u64 = 1 << 10;
const RECORD_BYTES: u64 = 16 * KIB;
/// All producers are refused at 128 KiB, the fastest at 256 KiB, and copies wait at 320 KiB.
const MIN_FREE: &str = "ottla.disk.min.free.bytes=131072";

fn refused() -> i16 {
    ErrorCode::NotEnoughReplicas.code()
}

fn lab_with(settings: &str) -> Lab {
    Lab::with(&[4], &format!("log.dirs={DIR}\n{MIN_FREE}\n{settings}"))
}

/// Starts a cluster in which broker 1 leads `t`, `flood` and the offsets.
fn with_topics() -> Lab {
    let lab = lab_with("");
    for topic in ["t", "flood", "__consumer_offsets"] {
        lab.create(topic, 1, &[1, 2, 3], &[]);
    }
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    lab
}

fn leave_free(lab: &Lab, nodes: &[i32], bytes: u64) {
    nodes.iter().for_each(|id| leave_free_in(lab, *id, DIR, bytes));
}

fn leave_free_in(lab: &Lab, id: i32, dir: &str, bytes: u64) {
    let capacity = Some(lab.node(id).disk_used(dir) + bytes);
    lab.node(id).set_disk_faults(DiskFaults { under: Some(dir.into()), capacity, ..DiskFaults::default() });
}

fn write_bytes(lab: &Lab, id: i32, topic: &str, key: u64, bytes: u64) -> PartitionProduceResponse {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(Some(&key.to_be_bytes()), Some(&vec![7; bytes as usize]), &[], model::Timestamp(1_800_000_000_000));
    let mut response = lab.call(id, 9, &produce(topic, [0], -1, &batch.build().unwrap()));
    response.responses.remove(0).partition_responses.remove(0)
}

/// Writes to `flood` on broker 1 until it is refused. Returns the number of records and the message.
fn flood(lab: &Lab) -> (i64, String) {
    for count in 0..200 {
        let written = write_bytes(lab, 1, "flood", 0, RECORD_BYTES);
        if written.error_code != 0 {
            assert_eq!(written.error_code, refused());
            lab.world.run_for(SECOND);
            return (count, written.error_message.unwrap().to_string());
        }
        lab.world.run_for(SECOND / 20);
    }
    panic!("the producer is never refused");
}

fn leader(lab: &Lab, topic: &str) -> i32 {
    lab.leader(3, topic).unwrap()
}

fn isr(lab: &Lab, topic: &str) -> Vec<i32> {
    let mut isr = Vec::from_iter(lab.topic(3, topic).partitions[0].isr_nodes.iter().map(|id| id.0));
    isr.sort_unstable();
    isr
}

fn commit(lab: &Lab) -> i16 {
    lab.call(leader(lab, "__consumer_offsets"), 8, &offset_commit()).topics[0].partitions[0].error_code
}

fn trim(lab: &Lab, topic: &str, offset: i64) {
    let partitions = vec![DeleteRecordsPartition::default().with_offset(offset)];
    let topics = vec![DeleteRecordsTopic::default().with_name(topic_name(topic)).with_partitions(partitions)];
    let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(2_900);
    assert_eq!(lab.call(leader(lab, topic), 2, &request).topics[0].partitions[0].error_code, 0);
}

/// Returns the causes that a node gives health for one kind of trouble.
fn reported(lab: &Lab, id: i32, kind: Trouble) -> String {
    let causes = Pending::default();
    let slot = causes.clone();
    lab.node(id).spawn(async move {
        let lasting = host::troubles::lasting().into_iter().filter(|it| it.kind == kind);
        *slot.lock() = Some(String::from_iter(lasting.map(|it| it.cause)));
    });
    lab.world.run_until(SECOND, || causes.lock().is_some());
    causes.lock().take().unwrap()
}

fn assert_resumes(lab: &Lab, topic: &str, offset: i64) {
    lab.within(10 * SECOND, "writes go on", || lab.write(leader(lab, topic), topic, 0, -1) == (0, offset));
}

#[test]
fn the_fastest_topic_is_refused_alone_until_some_or_all_of_it_is_trimmed() {
    for kept in [0, 20] {
        let lab = with_topics();
        leave_free(&lab, &[1, 2, 3], 1_000 * KIB);
        let (count, message) = flood(&lab);
        assert!(count > 40 && message.contains("is full"), "{count}: {message}");
        lab.world.run_for(10 * SECOND);
        assert_eq!(lab.write(1, "flood", 0, 1).0, refused());
        assert_eq!((lab.write(1, "t", 0, -1), commit(&lab), lab.fetch(1, "flood")), ((0, 1), 0, (0, count)));
        assert_eq!(isr(&lab, "flood"), [1, 2, 3]);
        assert!(reported(&lab, 2, Trouble::DiskFull).contains("refuses the producers of flood,"));

        trim(&lab, "flood", count - kept);
        assert_resumes(&lab, "flood", count);
        lab.within(2 * SECOND, "health has no complaint", || reported(&lab, 2, Trouble::DiskFull).is_empty());
    }
}

#[test]
fn health_says_when_a_disk_will_be_full_and_which_topic_fills_it() {
    let lab = with_topics();
    leave_free(&lab, &[1], 5_000 * KIB);
    for _ in 0..50 {
        write_bytes(&lab, 1, "flood", 0, RECORD_BYTES);
        lab.world.run_for(SECOND);
    }
    let warning = reported(&lab, 1, Trouble::DiskFilling);
    let has_time = ["in about 3 min", "in about 4 min"].iter().any(|time| warning.contains(time));
    assert!(has_time && warning.contains("filled by flood"), "{warning}");
}

#[test]
fn nodes_start_and_serve_on_disks_that_are_filled_to_the_last_byte() {
    let lab = with_topics();
    assert_eq!(write_bytes(&lab, 1, "flood", 0, 600 * KIB).error_code, 0);
    (1..=4).for_each(|id| lab.node(id).kill());
    leave_free(&lab, &[1, 2, 3, 4], 0);
    (1..=4).for_each(|id| lab.restart(id));
    lab.world.run_for(25 * SECOND);
    assert_eq!((lab.fetch(leader(&lab, "t"), "t"), commit(&lab)), ((0, 1), 0));
    assert_eq!(lab.write(leader(&lab, "t"), "t", 0, -1).0, refused());

    let topic = WritableTxnMarkerTopic::default().with_name(topic_name("t")).with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default().with_topics(vec![topic]);
    let written = lab.call(leader(&lab, "t"), 1, &WriteTxnMarkersRequest::default().with_markers(vec![marker]));
    assert_eq!(written.markers[0].topics[0].partitions[0].error_code, 0);

    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("flood")]).with_timeout_ms(1000);
    assert_eq!(lab.call(3, 5, &deletion).responses[0].error_code, 0);
    assert_resumes(&lab, "t", 2);
}

#[test]
fn a_write_that_meets_the_end_of_the_disk_is_refused_and_leaves_no_trace() {
    let lab = lab_with("");
    lab.create("t", 1, &[1], &[]);
    leave_free(&lab, &[1], 50 * KIB);
    assert_eq!(write_bytes(&lab, 1, "t", 0, 100 * KIB).error_code, refused());
    assert_eq!(lab.node(1).disk_used("/a/t-0/00000000000000000000.log"), 0);
    lab.node(1).lift_disk_capacity();
    assert_resumes(&lab, "t", 0);
}

#[test]
fn a_filler_that_takes_whatever_is_freed_ends_commits_but_not_the_node() {
    let lab = with_topics();
    for _ in 0..100 {
        leave_free(&lab, &[1, 2, 3], 0);
        lab.send(1, 8, &offset_commit());
        lab.world.run_for(SECOND);
    }
    assert_eq!((lab.fetch(1, "t"), commit(&lab)), ((0, 1), ErrorCode::CoordinatorNotAvailable.code()));
    (1..=3).for_each(|id| lab.node(id).lift_disk_capacity());
    assert_resumes(&lab, "t", 1);
    lab.within(10 * SECOND, "commits go on", || commit(&lab) == 0);
    assert_eq!(lab.node(1).disk_used("/a/ottla-reserve"), 256 * KIB);
}

#[test]
fn a_partition_goes_on_without_one_full_leader_or_follower() {
    for (full, others) in [(1, [2, 3]), (2, [1, 3])] {
        let lab = with_topics();
        leave_free(&lab, &[full], 0);
        let takes_a_write = || write_bytes(&lab, leader(&lab, "t"), "t", 0, 100 * KIB).error_code == 0;
        lab.within(6 * SECOND, "writes go on", takes_a_write);
        lab.world.run_for(5 * SECOND);
        assert_eq!(isr(&lab, "t"), others);
        trim(&lab, "t", 1);
        lab.node(full).lift_disk_capacity();
        lab.within(10 * SECOND, "it catches up", || isr(&lab, "t") == [1, 2, 3]);
    }
}

#[test]
fn a_leader_with_room_refuses_before_its_isr_would_become_too_small() {
    let lab = with_topics();
    leave_free(&lab, &[2, 3], 1_000 * KIB);
    let (count, message) = flood(&lab);
    assert!(message.contains("broker 2"), "{message}");
    lab.world.run_for(40 * SECOND);
    assert_eq!((isr(&lab, "flood"), lab.fetch(1, "flood")), (vec![1, 2, 3], (0, count)));
    trim(&lab, "flood", -1);
    assert_resumes(&lab, "flood", count);
}

#[test]
fn retention_frees_a_full_disk_without_waiting_for_its_intervals() {
    let lab = lab_with("log.initial.task.delay.ms=3600000");
    lab.create("flood", 1, &[1], &[("retention.bytes", "100000")]);
    leave_free(&lab, &[1], 1_000 * KIB);
    // An idle disk with plenty of room is measured only about every two seconds.
    lab.world.run_for(3 * SECOND);
    for _ in 0..150 {
        lab.within(7 * SECOND, "writes go on", || write_bytes(&lab, 1, "flood", 0, RECORD_BYTES).error_code == 0);
    }
}

#[test]
fn a_full_follower_stays_in_sync_while_it_lacks_nothing() {
    let lab = with_topics();
    leave_free(&lab, &[2], 0);
    lab.world.run_for(40 * SECOND);
    assert_eq!(isr(&lab, "t"), [1, 2, 3]);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 1));
    lab.within(SECOND, "it has left", || isr(&lab, "t") == [1, 3]);
}

#[test]
fn full_disks_do_not_turn_three_copies_into_one() {
    let lab = lab_with("");
    lab.create("flood", 1, &[1, 2, 3], &[("min.insync.replicas", "1")]);
    leave_free(&lab, &[2, 3], 1_000 * KIB);
    flood(&lab);
    assert_eq!(isr(&lab, "flood"), [1, 2, 3]);
}

#[test]
fn a_full_broker_gets_its_leaderships_back_only_with_room() {
    let lab = lab_with("auto.leader.rebalance.enable=true\nleader.imbalance.check.interval.seconds=1");
    lab.create("t", 1, &[1, 2, 3], &[]);
    leave_free(&lab, &[1], 100 * KIB);
    lab.world.run_for(15 * SECOND);
    for _ in 0..20 {
        assert_eq!((leader(&lab, "t"), isr(&lab, "t")), (2, vec![1, 2, 3]));
        lab.world.run_for(SECOND / 2);
    }
    lab.node(1).lift_disk_capacity();
    lab.within(20 * SECOND, "it leads again", || leader(&lab, "t") == 1);
}

#[test]
fn a_partial_trim_frees_space_among_many_small_logs() {
    let lab = lab_with("");
    let topics = Vec::from_iter((0..20).map(|number| format!("t{number}")));
    for topic in &topics {
        lab.create(topic, 1, &[1], &[]);
    }
    leave_free(&lab, &[1], 8_000 * KIB);
    for _ in 0..2 {
        for topic in &topics {
            assert_eq!(write_bytes(&lab, 1, topic, 0, 120 * KIB).error_code, 0);
        }
        lab.world.run_for(12 * SECOND);
    }
    leave_free(&lab, &[1], 100 * KIB);
    lab.world.run_for(SECOND);
    assert_eq!(lab.write(1, "t0", 0, -1).0, refused());
    topics.iter().for_each(|topic| trim(&lab, topic, 1));
    assert_resumes(&lab, "t0", 2);
}

#[test]
fn a_failover_passes_over_a_replica_without_room() {
    let lab = with_topics();
    leave_free(&lab, &[2], 100 * KIB);
    lab.world.run_for(5 * SECOND);
    assert_eq!(isr(&lab, "t"), [1, 2, 3]);
    lab.node(1).kill();
    lab.within(5 * SECOND, "broker 3 leads", || lab.leader(3, "t") == Some(3));
}

#[test]
fn a_leadership_stays_away_from_the_full_one_of_two_disks() {
    let lab = lab_with("log.dirs=/a,/b\nauto.leader.rebalance.enable=true\nleader.imbalance.check.interval.seconds=1");
    lab.create("t", 1, &[1, 2, 3], &[]);
    assert_eq!(lab.write(1, "t", 0, -1), (0, 0));
    leave_free_in(&lab, 1, if lab.node(1).disk_used("/a/t-0") > 0 { "/a" } else { "/b" }, 100 * KIB);
    lab.world.run_for(15 * SECOND);
    for _ in 0..20 {
        assert_eq!(leader(&lab, "t"), 2);
        lab.world.run_for(SECOND / 2);
    }
}
