//! Appends: offsets, files, leader epochs, duplicates and rolls.

use model::batch::{Batch, BatchSettings};
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};

use super::kit::*;
use crate::log::{AppendError, Log, LogConfig, OpenOptions};

#[test]
fn a_new_log_has_the_same_files_as_in_kafka() {
    let dir = tempfile::tempdir().unwrap();
    let id = host::random::uuid();
    let options = || OpenOptions { topic_id: Some(id), ..OpenOptions::new(dir.path(), LogConfig::default()) };
    let log = Log::open(options(), NOW).unwrap();
    let all = ["0000.index", "0000.log", "0000.timeindex", "leader-epoch-checkpoint", "partition.metadata"];
    assert_eq!(names(&dir), all);
    assert_eq!((log.start_offset(), log.end_offset(), log.topic_id()), (Offset(0), Offset(0), Some(id)));
    drop(log);
    Log::open(options(), NOW).unwrap();
    assert_eq!(names(&dir), all);
    assert!(Log::open(OpenOptions { topic_id: Some(host::random::uuid()), ..options() }, NOW).is_err());
}

#[test]
fn only_offset_and_epoch_of_a_batch_are_rewritten() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, LogConfig::default());
    append(&log, &["a", "b", "c"]);
    let sent = plain(&["d", "e"], NOW);
    let appended = log.append_as_leader(&sent, LeaderEpoch(4), NOW).unwrap();
    assert_eq!((appended.first_offset, appended.last_offset, appended.duplicate), (Offset(3), Offset(4), false));
    assert_eq!(appended.append_time, Timestamp::NONE);
    let stored = log.read(Offset(3), 4096, Offset(5), true).unwrap().read_all().unwrap();
    let batch = Batch::first(&stored).unwrap();
    assert_eq!((batch.base_offset(), batch.leader_epoch()), (Offset(3), LeaderEpoch(4)));
    assert_eq!(stored[16..], sent.bytes[16..]);
    batch.check_crc().unwrap();
    assert_eq!(log.end_offset_for_epoch(LeaderEpoch(0)), (LeaderEpoch(0), Offset(3)));
    assert_eq!(log.end_offset_for_epoch(LeaderEpoch(2)), (LeaderEpoch(0), Offset(3)));
    assert_eq!(log.end_offset_for_epoch(LeaderEpoch(5)), (LeaderEpoch::NONE, Offset::NONE));
    let text = host::fs::read_to_string(dir.path().join("leader-epoch-checkpoint")).unwrap();
    assert_eq!(text, "0\n2\n0 0\n4 3\n");
}

#[test]
fn a_duplicate_returns_the_original_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    let send = |sequence: i32| {
        let sent = check(batch(&["x", "y"], NOW, idempotent(&[], 9, 0, sequence)));
        log.append_as_leader(&sent, EPOCH, NOW)
    };
    for round in 0..7 {
        assert_eq!(send(round * 2).unwrap().first_offset, Offset(i64::from(round) * 2));
    }
    let again = send(4).unwrap();
    assert_eq!((again.first_offset, again.last_offset, again.duplicate), (Offset(4), Offset(5), true));
    assert_eq!(log.end_offset(), Offset(14));
    for wrong in [0, 2, 16] {
        let error = send(wrong).unwrap_err();
        assert_eq!(error.code(), ErrorCode::OutOfOrderSequenceNumber, "{error}");
    }
    assert_eq!(log.active_producers().len(), 1);
}

#[test]
fn segments_roll_by_size_by_time_and_by_index_size() {
    let segment_count = |config: LogConfig, last_timestamp: Timestamp| {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, config);
        for _ in 0..3 {
            append(&log, &["0123456789"; 10]);
        }
        log.append_as_leader(&plain(&["late"], last_timestamp), EPOCH, NOW).unwrap();
        log.segment_count()
    };
    let large = LogConfig { index_interval_bytes: 0, ..LogConfig::default() };
    assert_eq!(segment_count(large.clone(), NOW), 1);
    assert_eq!(segment_count(LogConfig { segment_bytes: 400, ..large.clone() }, NOW), 3);
    let by_time = LogConfig { segment_ms: 1000, ..large.clone() };
    assert_eq!(segment_count(by_time.clone(), NOW.plus_ms(1000)), 1);
    assert_eq!(
        segment_count(by_time.clone(), NOW.plus_ms(1010)),
        2,
        "the segment's age should be measured by batch timestamps, not by the clock"
    );
    assert_eq!(segment_count(LogConfig { segment_index_bytes: 24, ..large }, NOW), 2);
    let compacted = LogConfig { compact: true, max_compaction_lag_ms: 10, segment_ms: 1000, ..by_time };
    assert_eq!(segment_count(compacted, NOW.plus_ms(500)), 2);
}

#[test]
fn a_batch_larger_than_a_segment_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, LogConfig { segment_bytes: 100, ..LogConfig::default() });
    let error = log.append_as_leader(&plain(&[&"x".repeat(100)], NOW), EPOCH, NOW).unwrap_err();
    assert_eq!(error.code(), ErrorCode::RecordListTooLarge);
    assert_eq!(log.end_offset(), Offset(0));
}

#[test]
fn a_follower_keeps_the_offsets_and_epochs_of_the_leader() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (leader, follower) = (unclean(&from, small()), unclean(&to, small()));
    for i in 0..40 {
        leader.append_as_leader(&plain(&["a", "b"], NOW), LeaderEpoch(i / 10), NOW).unwrap();
    }
    while follower.end_offset() < leader.end_offset() {
        let slice = leader.read(follower.end_offset(), 700, leader.end_offset(), true).unwrap();
        follower.append_as_follower(&slice.read_all().unwrap(), LeaderEpoch(100), NOW).unwrap();
    }
    assert_eq!(records(&follower, Offset(0), 500), records(&leader, Offset(0), 500));
    for epoch in 0..5 {
        let epoch = LeaderEpoch(epoch);
        assert_eq!(follower.end_offset_for_epoch(epoch), leader.end_offset_for_epoch(epoch));
    }
    let old = leader.read(Offset(3), 100, leader.end_offset(), true).unwrap().read_all().unwrap();
    assert!(matches!(follower.append_as_follower(&old, LeaderEpoch(100), NOW), Err(AppendError::OutOfOrder { .. })));
    let mut corrupt = old.to_vec();
    corrupt[70] ^= 1;
    assert!(matches!(follower.append_as_follower(&corrupt, LeaderEpoch(100), NOW), Err(AppendError::Batch(_))));
}

#[test]
fn a_follower_rejects_a_batch_that_ends_before_it_begins() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    append(&log, &["a", "b", "c"]);
    for delta in [-1, -3] {
        let settings = BatchSettings { base_offset: Offset(3), last_offset_delta: Some(delta), ..Default::default() };
        let appended = log.append_as_follower(&batch(&["d"], NOW, settings), EPOCH, NOW);
        assert!(matches!(appended, Err(AppendError::Batch(_))), "{appended:?}");
    }
    assert_eq!((log.end_offset(), log.high_watermark()), (Offset(3), Offset(3)));
}

#[test]
fn a_leader_epoch_can_start_without_a_record() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    append(&log, &["a"]);
    log.begin_epoch(LeaderEpoch(7)).unwrap();
    assert_eq!(log.end_offset_for_epoch(EPOCH), (EPOCH, Offset(1)));
    assert_eq!((log.latest_epoch(), log.epoch_at(Offset(0))), (Some(LeaderEpoch(7)), Some(EPOCH)));
}

#[test]
fn a_closed_log_rejects_appends() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    append(&log, &["a"]);
    log.close().unwrap();
    log.close().unwrap();
    let error = log.append_as_leader(&plain(&["b"], NOW), EPOCH, NOW).unwrap_err();
    assert_eq!(error.code(), ErrorCode::KafkaStorageError);
    assert_eq!(records(&log, Offset(0), 100), [(0, "a".to_owned())], "reads should still succeed");
}

#[test]
fn a_follower_accepts_a_batch_larger_than_a_segment() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (leader, follower) = (unclean(&from, small()), unclean(&to, LogConfig { segment_bytes: 100, ..small() }));
    for _ in 0..2 {
        append(&leader, &[&"x".repeat(100)]);
        let slice = leader.read(follower.end_offset(), 1000, leader.end_offset(), true).unwrap();
        follower.append_as_follower(&slice.read_all().unwrap(), EPOCH, NOW).unwrap();
    }
    assert_eq!(records(&follower, Offset(0), 500), records(&leader, Offset(0), 500));
    assert_eq!(follower.segment_count(), 2);
}

#[test]
fn a_preallocated_segment_is_trimmed_after_preallocation_is_switched_off() {
    for roll in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, LogConfig { preallocate: true, ..small() });
        append(&log, &["a"]);
        log.set_config(small());
        let done = if roll { log.roll(NOW) } else { log.close() };
        done.unwrap();
        assert_eq!(host::fs::metadata_len(dir.path().join("00000000000000000000.log")).unwrap(), log.size());
    }
}

#[test]
fn complete_parts_are_written_back_once_and_count_as_unsynced() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, crate::log::LogConfig::default());
    let write_back = &log.disk().write_back;
    write_back.set_part_bytes(4096);
    for len in [3000, 3000, 100, 10_000] {
        append(&log, &[&"x".repeat(len)]);
    }
    assert_eq!(write_back.due(), [0..4096, 4096..log.size() / 4096 * 4096]);
    write_back.start_due().unwrap();
    assert_eq!((write_back.due().len(), log.recovery_point()), (0, Offset(0)));
}
