//! The local part of a tiered log: local retention, restarts, and copies.

use std::sync::Arc;

use model::batch::{BatchSettings, EndTransactionMarker, LEADER_EPOCH_AT};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicPartition};

use super::kit::*;
use crate::checkpoints::{DirCheckpoints, LOG_START};
use crate::log::{Beginning, CopyStep, Log, LogConfig, OpenError, OpenOptions, ReadError, TierConfig, remote_index};

pub(super) fn tiered() -> LogConfig {
    let tier = TierConfig {
        local_retention_bytes: 0,
        local_retention_ms: -1,
        is_copy_disabled: false,
        copy_lag_ms: 0,
        copy_lag_bytes: 0,
    };
    LogConfig { tier: Some(tier), index_interval_bytes: 1, ..small() }
}

/// Runs local retention as a broker does whose store has all that was uploaded. Returns the number of deleted segments.
pub(super) fn retain_locally(log: &Log) -> usize {
    log.enforce_retention(NOW).unwrap();
    log.take_local_expiry().map_or(0, |end| log.delete_locally_expired(end, NOW).unwrap())
}

/// Returns a log with segments at 0, 3 and 6, in the epochs 0, 1 and 2, and an empty one at 9.
fn filled(dir: &tempfile::TempDir) -> Log {
    let log = unclean(dir, tiered());
    for offset in 0..9 {
        let batch = check(batch(&["x"], NOW.plus_ms(offset.into()), idempotent(&[], 7, 0, offset)));
        log.append_as_leader(&batch, LeaderEpoch(offset / 3), NOW).unwrap();
        if offset % 3 == 2 {
            log.roll(NOW).unwrap();
        }
    }
    log.set_high_watermark(log.end_offset());
    log
}

/// As [`filled`], with the first two segments only in remote storage.
fn offloaded(dir: &tempfile::TempDir) -> Log {
    let log = filled(dir);
    log.set_highest_remote_offset(LeaderEpoch(1), Offset(5));
    assert_eq!(retain_locally(&log), 2);
    log
}

fn offsets(log: &Log) -> [i64; 3] {
    [log.start_offset().0, log.local_start_offset().0, log.end_offset().0]
}

#[test]
fn local_retention_deletes_only_what_is_copied_from_this_history() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    assert_eq!(retain_locally(&log), 0);
    log.set_highest_remote_offset(LeaderEpoch(0), Offset(5));
    assert_eq!(retain_locally(&log), 0, "offset 5 of this log has epoch 1");
    log.set_highest_remote_offset(LeaderEpoch(1), Offset(4));
    assert_eq!(retain_locally(&log), 1);
    assert_eq!((offsets(&log), log.epoch_at(Offset(0))), ([0, 3, 9], Some(LeaderEpoch(0))));
    let read = log.read(Offset(2), 100, log.end_offset(), true);
    assert!(matches!(read, Err(ReadError::OutOfRange { start: Offset(3), .. })), "{read:?}");
}

#[test]
fn local_retention_deletes_only_what_the_caller_has_confirmed() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    log.set_highest_remote_offset(LeaderEpoch(1), Offset(5));
    assert_eq!((log.enforce_retention(NOW).unwrap(), offsets(&log)), (0, [0, 0, 9]));
    assert_eq!([log.take_local_expiry(), log.take_local_expiry()], [Some(Offset(6)), None]);
    assert_eq!((log.delete_locally_expired(Offset(5), NOW).unwrap(), offsets(&log)), (1, [0, 3, 9]));
    assert_eq!((log.delete_locally_expired(Offset(9), NOW).unwrap(), offsets(&log)), (1, [0, 6, 9]));
}

#[test]
fn a_running_copy_keeps_its_last_committed_records_unless_the_disk_is_short_of_space() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    log.set_config(LogConfig { is_mirrored: true, ..tiered() });
    let marker = EndTransactionMarker { commit: true, coordinator_epoch: 0, timestamp: NOW };
    let mut marker = marker.batch(ProducerId(8), ProducerEpoch(0)).unwrap().to_vec();
    marker[..8].copy_from_slice(&9_i64.to_be_bytes());
    marker[LEADER_EPOCH_AT..][..4].copy_from_slice(&2_i32.to_be_bytes());
    log.append_as_follower(&marker, LeaderEpoch(2), NOW).unwrap();
    log.roll(NOW).unwrap();
    log.set_high_watermark(Offset(10));
    log.append_as_leader(&plain(&["uncommitted"], NOW), LeaderEpoch(2), NOW).unwrap();
    log.set_highest_remote_offset(LeaderEpoch(2), Offset(9));
    assert_eq!((retain_locally(&log), offsets(&log)), (2, [0, 6, 11]));
    log.enforce_retention(NOW).unwrap();
    assert_eq!(log.take_local_expiry(), None);
    assert_eq!((log.delete_uploaded(Offset(9), NOW).unwrap(), offsets(&log)), (1, [0, 9, 11]));
}

#[test]
fn the_active_segment_is_rolled_for_its_copy() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, tiered());
    append(&log, &["x"]);
    assert_eq!(retain_locally(&log), 0);
    assert_eq!(log.sealed_segments(Offset(0)).len(), 1);
}

#[test]
fn the_start_offset_survives_a_crash_without_a_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let log = offloaded(&dir);
    log.increment_log_start_offset(Offset(2)).unwrap();
    drop(log);
    let log = unclean(&dir, tiered());
    assert_eq!((offsets(&log), log.high_watermark()), ([2, 6, 9], Offset(6)));
    log.set_config(small());
    assert_eq!(offsets(&log), [6, 6, 9], "without a tier the log should start at its first segment");
}

#[test]
fn a_log_that_lost_the_epochs_of_its_remote_part_is_not_opened() {
    let (dir, parent) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    drop(offloaded(&dir));
    std::fs::write(dir.path().join("leader-epoch-checkpoint"), "").unwrap();
    let (checkpoints, at) = (Arc::new(DirCheckpoints::new(parent.path().into())), TopicPartition::new("t", 0));
    checkpoints.write(LOG_START, |_| [(at.clone(), Offset(0))].into()).unwrap();
    let options = OpenOptions { checkpoints: Some((checkpoints, at)), ..OpenOptions::new(dir.path(), tiered()) };
    assert!(matches!(Log::open(options, NOW), Err(OpenError::Corrupt(_))));
}

#[test]
fn a_truncation_into_the_remote_part_keeps_the_start_offset() {
    let dir = tempfile::tempdir().unwrap();
    let log = offloaded(&dir);
    log.truncate_to(Offset(4), NOW).unwrap();
    assert_eq!((offsets(&log), log.highest_remote_offset()), ([0, 0, 0], Offset::NONE));
}

#[test]
fn a_replica_restarts_behind_a_copied_segment() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let leader = filled(&dir);
    let data = leader.segment_data(Offset(3), NOW).unwrap().unwrap();
    assert_eq!(
        remote_index::position_before(&data.offset_index, Offset(3), Offset(5)).unwrap(),
        data.segment.size / 3 * 2
    );
    assert_eq!(remote_index::offset_before(&data.time_index, Offset(3), NOW.plus_ms(5)).unwrap(), Offset(5));
    let epochs = data.leader_epochs.to_checkpoint();
    let parse = |snapshot: bytes::Bytes| Beginning::behind_tier(Offset(1)..Offset(6), epochs.as_bytes(), &snapshot);
    assert!(parse(data.producer_snapshot.slice(1..)).is_err());
    let log = unclean(&other, tiered());
    log.reset(parse(data.producer_snapshot.clone()).unwrap(), NOW).unwrap();
    let assert_restarted = |log: Log| {
        assert_eq!((offsets(&log), log.high_watermark()), ([1, 6, 6], Offset(6)));
        assert_eq!((log.epoch_at(Offset(1)), log.latest_epoch()), (Some(LeaderEpoch(0)), Some(LeaderEpoch(1))));
        assert_eq!(log.active_producers().len(), 1);
    };
    assert_restarted(log);
    assert_restarted(unclean(&other, tiered()));
}

#[test]
fn a_restarted_replica_starts_no_earlier_than_its_epochs() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let uploader = filled(&dir);
    uploader.increment_log_start_offset(Offset(2)).unwrap();
    let data = uploader.segment_data(Offset(3), NOW).unwrap().unwrap();
    let epochs = data.leader_epochs.to_checkpoint();
    let state = Beginning::behind_tier(Offset(0)..Offset(6), epochs.as_bytes(), &data.producer_snapshot);
    let log = unclean(&other, tiered());
    log.reset(state.unwrap(), NOW).unwrap();
    assert_eq!(offsets(&log), [2, 6, 6]);
}

#[test]
fn a_missing_snapshot_is_rebuilt_for_a_copy() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let snapshot = || log.segment_data(Offset(3), NOW).unwrap().unwrap().producer_snapshot;
    let expected = snapshot();
    std::fs::write(dir.path().join("00000000000000000006.snapshot"), "damaged").unwrap();
    assert_eq!(snapshot(), expected);
}

#[test]
fn a_future_log_copies_only_the_local_part() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (current, future) = (offloaded(&dir), unclean(&other, tiered()));
    assert!((0..10).any(|_| future.copy_from(&current, 1000, NOW).unwrap() == CopyStep::CaughtUp));
    future.finish_copy(&current).unwrap();
    assert_eq!((offsets(&future), future.highest_remote_offset()), ([0, 6, 9], Offset(5)));
    assert_eq!(future.leader_epochs(), current.leader_epochs());
    assert_eq!(records(&future, Offset(6), 1000), records(&current, Offset(6), 1000));
}

#[test]
fn a_replica_of_a_compacted_log_has_an_epoch_for_each_offset_and_keeps_its_start() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, tiered());
    let settings = BatchSettings { base_offset: Offset(7), leader_epoch: LeaderEpoch(2), ..Default::default() };
    log.append_as_follower(&batch(&["x"], NOW, settings), LeaderEpoch(2), NOW).unwrap();
    log.roll(NOW).unwrap();
    log.set_high_watermark(log.end_offset());
    let data = log.segment_data(Offset(0), NOW).unwrap().unwrap();
    assert_eq!(data.leader_epochs.earliest(), Some((LeaderEpoch(2), Offset(0))));
    log.set_highest_remote_offset(LeaderEpoch(2), Offset(7));
    retain_locally(&log);
    drop(log);
    assert_eq!(offsets(&unclean(&dir, tiered())), [0, 8, 8]);
}
