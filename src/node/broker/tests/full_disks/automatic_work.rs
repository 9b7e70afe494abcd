//! Work that needs room waits for it, says so, and goes on by itself.

use client::protocol::{string, topic_name};
use host::troubles::Trouble;
use kafka_protocol::messages::AlterReplicaLogDirsRequest;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};

use super::{
    KIB, MIN_FREE, RECORD_BYTES, assert_resumes, isr, lab_with, leave_free, leave_free_in, reported, write_bytes,
};
use crate::damage::TIERS;
use crate::lab::{Lab, SECOND};

const FIRST_SEGMENT: &str = "/a/t-0/00000000000000000000.log";

/// Writes a little more than a segment of 1 MiB to a new topic `t`. Each key comes twice.
fn fill(lab: &Lab, replicas: &[i32], policy: &str) {
    lab.create("t", 1, replicas, &[("segment.bytes", "1048576"), ("cleanup.policy", policy)]);
    for number in 0..70 {
        assert_eq!(write_bytes(lab, 1, "t", number / 2, RECORD_BYTES).error_code, 0);
    }
}

#[track_caller]
fn assert_waits(lab: &Lab, id: i32, kind: Trouble) {
    lab.within(60 * SECOND, "health says what the work needs", || reported(lab, id, kind).contains("free at least"));
}

#[test]
fn segments_that_an_operator_has_deleted_return_only_when_they_fit() {
    let lab = lab_with("");
    fill(&lab, &[1, 2, 3], "delete");
    lab.node(2).kill();
    lab.node(2).inspect(|| host::fs::remove_file(FIRST_SEGMENT)).unwrap();
    leave_free(&lab, &[2], 1_100 * KIB);
    lab.restart(2);
    assert_waits(&lab, 2, Trouble::Repair);
    assert_eq!(lab.node(2).disk_used(FIRST_SEGMENT), 0);
    lab.node(2).lift_disk_capacity();
    lab.within(10 * SECOND, "it is repaired", || isr(&lab, "t") == [1, 2, 3]);
    assert_eq!(lab.node(2).disk_used(FIRST_SEGMENT), lab.node(1).disk_used(FIRST_SEGMENT));
}

#[test]
fn the_recovery_of_a_damaged_log_waits_and_the_node_serves_the_others() {
    let lab = lab_with("log.initial.task.delay.ms=3600000");
    lab.create("other", 1, &[2], &[]);
    fill(&lab, &[1, 2, 3], "delete");
    lab.world.run_for(6 * SECOND);
    lab.node(2).kill();
    lab.node(2).inspect(|| host::fs::File::open_rw(FIRST_SEGMENT)?.write_all_at(b"rot", 100 * KIB)).unwrap();
    leave_free(&lab, &[2], 500 * KIB);
    lab.restart(2);
    assert_waits(&lab, 2, Trouble::Log);
    assert_resumes(&lab, "other", 0);
    lab.node(2).lift_disk_capacity();
    lab.within(15 * SECOND, "it is repaired", || isr(&lab, "t") == [1, 2, 3]);
    assert!((0..70).all(|offset| lab.batch_at(2, "t", offset).records == lab.batch_at(1, "t", offset).records));
}

#[test]
fn a_compaction_waits_until_its_output_fits() {
    let lab = lab_with("");
    fill(&lab, &[1], "compact");
    leave_free(&lab, &[1], 400 * KIB);
    assert_waits(&lab, 1, Trouble::Compaction);
    lab.node(1).lift_disk_capacity();
    lab.within(20 * SECOND, "it is compacted", || lab.node(1).disk_used(FIRST_SEGMENT) < 600 * KIB);
}

#[test]
fn an_added_replica_is_not_copied_to_a_disk_that_is_too_small() {
    use kafka_protocol::messages::AlterPartitionReassignmentsRequest;
    use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};

    let lab = lab_with("replica.fetch.max.bytes=1");
    fill(&lab, &[1, 2], "delete");
    leave_free(&lab, &[3], 1_200 * KIB);
    lab.world.run_for(SECOND);
    let partitions = vec![ReassignablePartition::default().with_replicas(Some(vec![1.into(), 3.into()]))];
    let topic = ReassignableTopic::default().with_name(topic_name("t")).with_partitions(partitions);
    lab.call(1, 0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]));
    assert_waits(&lab, 3, Trouble::Follower);
    assert!(lab.node(3).disk_used("/a/t-0") < 400 * KIB);
    lab.node(3).lift_disk_capacity();
    lab.within(10 * SECOND, "it has moved", || isr(&lab, "t") == [1, 3]);
}

#[test]
fn a_move_to_another_disk_waits_until_the_log_fits() {
    let lab = Lab::with(&[4], MIN_FREE);
    fill(&lab, &[1], "delete");
    leave_free_in(&lab, 1, "/b", 1_200 * KIB);
    lab.world.run_for(SECOND);
    let before = lab.node(1).disk_used("/b");
    let topic = AlterReplicaLogDirTopic::default().with_name(topic_name("t")).with_partitions(vec![0]);
    let dir = AlterReplicaLogDir::default().with_path(string("/b")).with_topics(vec![topic]);
    lab.call(1, 2, &AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]));
    assert_waits(&lab, 1, Trouble::DirectoryMove);
    assert!(lab.node(1).disk_used("/b") < before + RECORD_BYTES);
    lab.node(1).lift_disk_capacity();
    lab.world.run_for(10 * SECOND);
    assert_eq!((lab.dir_of("t", 0), lab.fetch(1, "t")), ("/b", (0, 70)));
}

#[test]
fn new_logs_wait_for_room() {
    let lab = lab_with("");
    leave_free(&lab, &[1], 0);
    lab.world.run_for(SECOND);
    lab.create("t", 3, &[1], &[]);
    assert_waits(&lab, 1, Trouble::Log);
    lab.node(1).lift_disk_capacity();
    assert_resumes(&lab, "t", 0);
}

#[test]
fn a_full_disk_has_active_segments_compacted() {
    let lab = lab_with("");
    fill(&lab, &[1], "delete");
    lab.create("state", 1, &[1], &[("cleanup.policy", "compact")]);
    for _ in 0..10 {
        assert_eq!(write_bytes(&lab, 1, "state", 0, RECORD_BYTES).error_code, 0);
    }
    leave_free(&lab, &[1], 120 * KIB);
    lab.within(40 * SECOND, "it is compacted", || lab.node(1).disk_used("/a/state-0") < 2 * RECORD_BYTES);
    assert_resumes(&lab, "state", 10);
}

#[test]
fn a_compaction_runs_with_less_than_twice_its_output() {
    let lab = lab_with("");
    fill(&lab, &[1], "compact");
    leave_free(&lab, &[1], 650 * KIB);
    lab.within(20 * SECOND, "it is compacted", || lab.node(1).disk_used(FIRST_SEGMENT) < 600 * KIB);
}

#[test]
fn updates_go_on_behind_a_segment_that_has_no_room_for_its_compaction() {
    let lab = lab_with("");
    fill(&lab, &[1], "compact");
    leave_free(&lab, &[1], 350 * KIB);
    for _ in 0..60 {
        lab.within(20 * SECOND, "writes go on", || write_bytes(&lab, 1, "t", 0, RECORD_BYTES).error_code == 0);
        lab.world.run_for(SECOND / 2);
    }
    assert!(lab.node(1).disk_used(FIRST_SEGMENT) > 1_000 * KIB);
    // The segment has stayed dirty.
    lab.node(1).lift_disk_capacity();
    lab.within(20 * SECOND, "it is compacted", || lab.node(1).disk_used(FIRST_SEGMENT) < 700 * KIB);
}

#[test]
fn the_copy_of_a_compaction_refuses_no_producer_and_gives_way_to_them() {
    const COPY: &str = "/a/t-0/00000000000000000000.log.cleaned";
    // The copy has 520 KiB. It fits beside the small records, but not beside the large ones.
    for (record_bytes, fits) in [(1, true), (3 * KIB, false)] {
        let lab = lab_with("log.cleaner.io.max.bytes.per.second=100000\nlog.cleaner.io.buffer.size=32768\n");
        lab.create("other", 1, &[1], &[]);
        fill(&lab, &[1], "compact");
        leave_free(&lab, &[1], 650 * KIB);
        let copied = || lab.node(1).disk_used(COPY);
        lab.within(90 * SECOND, "the copy is under way", || copied() > 100 * KIB);
        let mut largest = 0;
        for _ in 0..80 {
            assert_eq!(write_bytes(&lab, 1, "other", 0, record_bytes).error_code, 0);
            largest = largest.max(copied());
            lab.world.run_for(SECOND / 5);
        }
        assert!(largest > 350 * KIB, "the copy should have passed the producers' marks: {largest}");
        assert_eq!((copied(), lab.node(1).disk_used(FIRST_SEGMENT) < 600 * KIB), (0, fits));
    }
}

#[test]
fn a_compaction_runs_early_only_if_it_frees_a_fair_share() {
    for (updates, is_worth_it) in [(4, false), (16, true)] {
        let lab = lab_with("ottla.disk.min.free.bytes=1048576\nlog.segment.delete.delay.ms=0\n");
        lab.create("t", 1, &[1], &[("segment.bytes", "1048576"), ("cleanup.policy", "compact")]);
        let write = |key| assert_eq!(write_bytes(&lab, 1, "t", key, RECORD_BYTES).error_code, 0);
        (0..64).for_each(write);
        lab.world.run_for(20 * SECOND);
        (0..updates).for_each(write);
        let before = lab.node(1).disk_used(FIRST_SEGMENT);
        leave_free(&lab, &[1], 1_900 * KIB);
        lab.world.run_for(30 * SECOND);
        assert_eq!(lab.node(1).disk_used(FIRST_SEGMENT) < before, is_worth_it);
    }
}

#[test]
fn uploaded_segments_leave_a_full_disk_before_their_time_unless_the_store_has_lost_them() {
    for is_stored in [true, false] {
        let lab = lab_with(TIERS);
        lab.create("t", 1, &[1], &[("segment.bytes", "1048576"), ("remote.storage.enable", "true")]);
        for key in 0..70 {
            assert_eq!(write_bytes(&lab, 1, "t", key, RECORD_BYTES).error_code, 0);
        }
        lab.world.run_for(30 * SECOND);
        assert!(lab.node(1).disk_used(FIRST_SEGMENT) > 0);
        if !is_stored {
            lab.node(1).inspect(|| {
                for topic in host::fs::list_dir("/store").unwrap().into_iter().filter(|entry| entry.is_dir) {
                    host::fs::remove_dir_all(topic.path).unwrap();
                }
            });
        }
        leave_free(&lab, &[1], 200 * KIB);
        lab.within(10 * SECOND, "the segment leaves the disk", || {
            !is_stored || lab.node(1).disk_used(FIRST_SEGMENT) == 0
        });
        lab.world.run_for(10 * SECOND);
        assert!(!lab.first_batch(1, "t").records.unwrap_or_default().is_empty(), "the first record should be served");
    }
}
