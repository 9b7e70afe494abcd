//! Examples of what is read, copied and deleted.

use model::{LeaderEpoch, Offset, Timestamp};

use super::{finished, leader_log, segment, set_state};
use crate::copy::{CopyLag, LocalSegments, SealedSegment};
use crate::expiry::{LeaderLog, Retention, deletable, first_lost, retained_start};
use crate::{Record, RemoteSegments, SegmentMetadata, SegmentState, Sighting};

fn deleted(segments: &RemoteSegments, log: &LeaderLog) -> Vec<u8> {
    expired(segments, log, -1, -1)
}

fn expired(segments: &RemoteSegments, log: &LeaderLog, ms: i64, bytes: i64) -> Vec<u8> {
    deletable(segments, log, Retention { ms, bytes }, 50, Timestamp(100))
        .iter()
        .map(|it| it.id.id.as_bytes()[15])
        .collect()
}

fn start(segments: &RemoteSegments, log: &LeaderLog, ms: i64, bytes: i64) -> i64 {
    retained_start(segments, log, Retention { ms, bytes }, 50, Timestamp(100)).0
}

fn three() -> RemoteSegments {
    finished((0..3).map(|n| segment(n as u64, 10 * n, 10 * n + 9, &[(0, 10 * n)])))
}

#[test]
fn retention_covers_both_tiers_and_moves_the_start_before_anything_is_deleted() {
    let (segments, log) = (three(), leader_log(&[(0, 0)], 0, 20, 35));
    assert_eq!([-1, 91, 90, 0].map(|ms| start(&segments, &log, ms, -1)), [0, 0, 10, 30]);
    assert_eq!([251, 250, 150, 0].map(|bytes| start(&segments, &log, -1, bytes)), [0, 10, 20, 30]);
    assert_eq!(deleted(&segments, &log), []);
    assert_eq!(deleted(&segments, &leader_log(&[(0, 0)], 19, 20, 35)), [0]);
}

#[test]
fn records_in_two_segments_count_once() {
    let segments =
        finished([segment(1, 0, 9, &[(0, 0)]), segment(2, 10, 19, &[(0, 10)]), segment(3, 11, 29, &[(0, 11)])]);
    assert_eq!(start(&segments, &leader_log(&[(0, 0)], 0, 30, 35), -1, 251), 0);
}

#[test]
fn a_new_leader_learns_what_its_predecessor_deleted() {
    let mut segments = three();
    set_state(&mut segments, &segment(0, 0, 9, &[(0, 0)]), SegmentState::DeleteStarted);
    assert_eq!(start(&segments, &leader_log(&[(0, 0), (1, 35)], 0, 20, 35), -1, -1), 10);
    assert_eq!(start(&segments, &leader_log(&[(0, 0), (1, 35)], 0, 0, 35), -1, -1), 0, "the disk still has them");
}

#[test]
fn offsets_without_metadata_are_reported_and_not_expired() {
    let log = leader_log(&[(0, 0)], 0, 20, 35);
    for segments in [RemoteSegments::default(), finished([segment(1, 10, 19, &[(0, 10)])])] {
        assert_eq!((start(&segments, &log, -1, -1), first_lost(&segments, &log)), (0, Some(Offset(0))));
    }
    assert_eq!(first_lost(&three(), &log), None);
}

#[test]
fn after_an_unclean_election_only_the_shared_records_count() {
    let (segments, mut log) = (three(), leader_log(&[(0, 0), (1, 15)], 0, 12, 40));
    assert_eq!(segments.find(&log.lineage, Offset(12)).unwrap().last_offset, Offset(14));
    assert_eq!(segments.find(&log.lineage, Offset(15)), None);
    assert_eq!(segments.highest_offset(&log.lineage, log.local_start), Some(Offset(11)));
    assert_eq!(segments.highest_offset(&log.lineage, Offset(5)), Some(Offset(9)), "no follower could start at 15");
    assert_eq!(expired(&segments, &log, 0, -1), [2]);
    log.is_fully_replicated = false;
    assert_eq!(expired(&segments, &log, 0, -1), [], "another election may bring the old lineage back");
}

#[test]
fn a_stale_leader_keeps_the_segments_of_its_successor() {
    let segments = finished([segment(1, 0, 9, &[(0, 0), (1, 5)])]);
    assert_eq!(deleted(&segments, &leader_log(&[(0, 0)], 20, 20, 30)), []);
}

#[test]
fn a_log_that_has_lost_its_epochs_deletes_nothing() {
    let (segments, log) = (three(), leader_log(&[(0, 30), (1, 35)], 0, 30, 35));
    assert_eq!((start(&segments, &log, -1, -1), deleted(&segments, &log)), (0, vec![]));
    let log = leader_log(&[(1, 30), (2, 35)], 0, 30, 35);
    assert_eq!((start(&segments, &log, 0, 0), expired(&segments, &log, 0, 0)), (0, vec![]));
}

#[test]
fn an_unfinished_upload_is_left_to_retention() {
    let (mut segments, log) = (three(), leader_log(&[(0, 0), (1, 50)], 0, 20, 50));
    // In a clone, the original cluster may have finished either upload.
    segments.apply(Record::Segment(segment(8, 15, 29, &[(0, 15)])));
    segments.apply(Record::Segment(segment(9, 25, 30, &[(0, 25)])));
    assert_eq!(deleted(&segments, &log), []);
    assert_eq!(segments.highest_offset(&log.lineage, log.local_start), Some(Offset(29)));
    assert_eq!(deleted(&segments, &leader_log(&[(0, 0), (1, 50)], 30, 30, 50)), [0, 1, 2, 8]);
}

#[test]
fn an_unfinished_upload_of_dropped_records_expires_although_the_log_never_reaches_it() {
    let (mut segments, log) = (RemoteSegments::default(), leader_log(&[(0, 0), (1, 5)], 0, 0, 5));
    segments.apply(Record::Segment(segment(8, 10, 19, &[(0, 10)])));
    assert_eq!([-1, 81, 80].map(|ms| expired(&segments, &log, ms, -1)), [vec![], vec![], vec![8]]);
}

#[test]
fn local_retention_stops_at_a_gap_in_the_store() {
    let (mut segments, log) = (three(), leader_log(&[(0, 0)], 0, 0, 50));
    let middle = segment(1, 10, 19, &[(0, 10)]);
    set_state(&mut segments, &middle, SegmentState::DeleteStarted);
    set_state(&mut segments, &middle, SegmentState::CopyFinished);
    assert_eq!(segments.highest_offset(&log.lineage, log.local_start), Some(Offset(9)));
    assert_eq!(start(&segments, &log, 0, -1), 10);
}

#[test]
fn segments_are_copied_below_the_last_stable_offset_and_after_their_lag() {
    let sealed = |n: i64| SealedSegment {
        base_offset: Offset(10 * n),
        next_offset: Offset(10 * n + 10),
        size: 100,
        max_timestamp: Timestamp(10 * n),
    };
    let local = LocalSegments { sealed: (0..4).map(sealed).collect(), active_size: 5, last_stable_offset: Offset(39) };
    let due = |from, ms, bytes| -> Vec<i64> {
        local.due(Offset(from), CopyLag { ms, bytes }, Timestamp(100)).iter().map(|it| it.base_offset.0).collect()
    };
    assert_eq!(due(0, 0, -1), [0, 10, 20]);
    assert_eq!(due(19, -1, 0), [10, 20]);
    assert_eq!(due(0, 90, -1), [0, 10]);
    assert_eq!(due(0, 1_000, 305), [0]);
    assert!(due(0, -1, -1).is_empty());
}

#[test]
fn only_an_abandoned_upload_waits_for_its_last_deletion() {
    let (whole, abandoned) = (segment(1, 0, 9, &[(0, 0)]), segment(2, 10, 19, &[(0, 10)]));
    let mut segments = finished([whole.clone()]);
    segments.apply(Record::Segment(abandoned.clone()));
    assert!(!segments.is_settling(&abandoned, 100, Timestamp(0)));
    set_state(&mut segments, &whole, SegmentState::DeleteStarted);
    set_state(&mut segments, &abandoned, SegmentState::DeleteStarted);
    assert!(!segments.is_settling(&whole, 100, Timestamp(0)));
    let is_settling = |now| segments.is_settling(&abandoned, 100, Timestamp(now));
    assert_eq!([-100, 0, 99, 100].map(is_settling), [false, true, true, false]);
}

#[test]
fn an_empty_leader_leaves_the_tier_to_retention() {
    let (segments, log) = (three(), leader_log(&[(1, 0)], 0, 0, 0));
    assert_eq!(deleted(&segments, &log), []);
    assert_eq!([91, 90, 0].map(|ms| expired(&segments, &log, ms, -1)), [vec![], vec![0], vec![2, 1, 0]]);
    assert_eq!([251, 250, 50].map(|bytes| expired(&segments, &log, -1, bytes)), [vec![], vec![0], vec![2, 1, 0]]);
}

#[test]
fn replicas_that_copied_the_log_before_and_after_a_compaction_use_each_others_segments() {
    // Compaction has left the offsets 7, 8, and those from 25 on.
    let older = leader_log(&[(0, 0), (1, 5), (2, 10), (3, 20)], 0, 0, 40);
    let younger = leader_log(&[(1, 7), (3, 25)], 0, 0, 40);
    for (uploader, reader) in [(&older, &younger), (&younger, &older)] {
        for cut in 8..30 {
            let copies = [(1, 0, cut - 1), (2, cut, 34)].map(|(id, first, last)| SegmentMetadata {
                leader_epochs: uploader.lineage.epochs_between(Offset(first), Offset(last)),
                later_epoch: Some(LeaderEpoch(3)),
                ..segment(id, first, last, &[])
            });
            let segments = finished(copies);
            assert_eq!(segments.highest_offset(&reader.lineage, Offset(0)), Some(Offset(34)), "cut at {cut}");
            assert_eq!(start(&segments, reader, 0, -1), 35, "cut at {cut}");
        }
    }
    let of_kafka = finished([segment(1, 0, 22, &[(0, 0), (1, 5), (2, 10), (3, 20)])]);
    assert_eq!(of_kafka.highest_offset(&younger.lineage, Offset(0)), Some(Offset(22)));
}

#[test]
fn a_copy_frees_the_disk_only_once_it_is_seen_and_one_that_is_absent_is_replaced() {
    let (mut segments, log) = (three(), leader_log(&[(0, 0)], 0, 0, 35));
    let unseen = Vec::from_iter(segments.unseen(&log.lineage, Offset(0)));
    assert_eq!((segments.seen_end(&log.lineage, Offset(0)), unseen.len()), (Offset(0), 3));
    for (copy, sighting) in unseen.iter().zip([Sighting::Present, Sighting::Absent(Timestamp(1)), Sighting::Present]) {
        segments.set_sighting(copy.id.id, sighting);
    }
    assert_eq!(segments.seen_end(&log.lineage, Offset(0)), Offset(10));
    assert_eq!(segments.highest_offset(&log.lineage, Offset(0)), Some(Offset(9)));

    let again = segment(9, 10, 15, &[(0, 10)]);
    segments.apply(Record::Segment(again.clone()));
    assert_eq!(deleted(&segments, &log), [], "the new upload is needed, and the absent copy may come back");
    set_state(&mut segments, &again, SegmentState::CopyFinished);
    assert_eq!(segments.find(&log.lineage, Offset(12)).unwrap().metadata.id, again.id);
}

#[test]
fn one_long_segment_does_not_widen_the_search_among_short_ones() {
    let short = (0..1_000).map(|n| segment(n as u64, 3 * n, 3 * n + 2, &[(0, 3 * n)]));
    let segments = finished(short.chain([segment(1_000, 3_000, 9_999_999, &[(0, 3_000)])]));
    let log = leader_log(&[(0, 0)], 0, 0, 10_000_000);
    for offset in (0..3_001).chain([9_999_999]).map(Offset) {
        assert!(segments.find(&log.lineage, offset).is_some());
        assert!(segments.finished.around(offset).count() <= 3);
    }
}
