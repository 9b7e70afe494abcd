//! Who may move a log's start, and what a log remembers of records that it lacks.

use std::path::Path;
use std::sync::Arc;

use model::batch::{BatchSettings, patch_base_offset_and_epoch};
use model::{LeaderEpoch, Offset, TopicPartition};
use replication::head::{Dropped, Origin};

use super::kit::*;
use crate::checkpoints::DirCheckpoints;
use crate::log::{Beginning, Check, CheckStep, Log, LogConfig, Mending, MendingStep, OpenOptions, Source};

/// The options of a replica that was killed with this high watermark in its checkpoint.
pub(super) fn killed_at(root: &Path, high_watermark: i64) -> OpenOptions {
    OpenOptions {
        checkpoints: Some((Arc::new(DirCheckpoints::new(root.into())), TopicPartition::new("t", 0))),
        high_watermark: Offset(high_watermark),
        ..OpenOptions::new(root.join("t-0"), LogConfig { is_replicated: true, ..LogConfig::default() })
    }
}

pub(super) fn closed_at(root: &Path, end: i64) -> OpenOptions {
    OpenOptions { clean: true, recovery_point: Offset(end), ..killed_at(root, end) }
}

pub(super) fn open(options: OpenOptions) -> Arc<Log> {
    Log::open(options, NOW).unwrap().into()
}

/// Three segments, each with three batches of one record.
fn nine_records(root: &Path) -> Arc<Log> {
    let log = open(killed_at(root, 0));
    for offset in 0..9 {
        if offset % 3 == 0 {
            log.roll(NOW).unwrap();
        }
        append(&log, &["a"]);
    }
    log
}

fn edit(root: &Path, base: i64, change: impl FnOnce(&mut Vec<u8>)) {
    let path = root.join(format!("t-0/{base:020}.log"));
    let mut bytes = std::fs::read(&path).unwrap();
    change(&mut bytes);
    std::fs::write(path, bytes).unwrap();
}

fn scrub(log: &Arc<Log>) {
    for base in [0, 3, 6] {
        let mut check = Check::begin(log, Offset(base), Source::PageCache).unwrap();
        while let CheckStep::More(_) = check.step(|_| {}).unwrap() {}
    }
    while let Some(mut mending) = Mending::begin(log, NOW).unwrap() {
        while let MendingStep::More(_) = mending.step().unwrap() {}
    }
}

#[test]
fn a_follower_deletes_only_what_its_leader_has_deleted() {
    let root = tempfile::tempdir().unwrap();
    let log = nine_records(root.path());
    log.set_config(LogConfig { retention_bytes: 0, ..LogConfig::clone(&log.config()) });
    assert_eq!(log.enforce_retention(NOW.plus_ms(1 << 40)).unwrap(), 0);
    for (start, deleted) in [(4, 1), (9, 2)] {
        log.follow(Offset(start), Offset(9)).unwrap();
        assert_eq!(log.enforce_retention(NOW).unwrap(), deleted);
        assert_eq!(log.start_offset(), Offset(start));
    }
    append(&log, &["a"]);
    log.set_leading(true, NOW);
    assert_eq!(log.enforce_retention(NOW).unwrap(), 1);
}

#[test]
fn a_log_stays_short_until_it_has_caught_up_or_leads() {
    for leads in [false, true] {
        let root = tempfile::tempdir().unwrap();
        drop(nine_records(root.path()));
        assert_eq!(open(closed_at(root.path(), 11)).lost_end(), Some(Offset(11)));
        let log = open(killed_at(root.path(), 9));
        assert_eq!(log.lost_end(), Some(Offset(11)));
        log.set_leading(leads, NOW);
        append(&log, &["a"]);
        assert_eq!(log.lost_end().is_none(), leads);
        append(&log, &["a"]);
        log.close().unwrap();
        let log = open(closed_at(root.path(), 11));
        assert_eq!(log.lost_end(), None);
        assert_eq!(log.head().dropped.pop(), leads.then_some(Dropped { offsets: Offset(9)..Offset(11), at: NOW }));
    }
}

#[test]
fn the_stored_head_outvotes_a_wrong_checkpoint() {
    let root = tempfile::tempdir().unwrap();
    let log = nine_records(root.path());
    log.increment_log_start_offset(Offset(4)).unwrap();
    log.store_head().unwrap();
    for (checkpoint, is_replicated) in [(0, true), (8, true), (400, true), (8, false), (400, false)] {
        let config = LogConfig { is_replicated, ..LogConfig::default() };
        let log = open(OpenOptions { log_start: Offset(checkpoint), config, ..killed_at(root.path(), 9) });
        assert_eq!((log.start_offset(), log.end_offset()), (Offset(4), Offset(9)));
    }
    let restored =
        open(OpenOptions { log_start: Offset(8), config: LogConfig::default(), ..killed_at(root.path(), 20) });
    assert_eq!(restored.start_offset(), Offset(8), "only the checkpoint knows what was deleted since the backup");
}

#[test]
fn a_start_within_the_first_batch_never_goes_back() {
    let root = tempfile::tempdir().unwrap();
    let log = open(killed_at(root.path(), 0));
    log.reset(Beginning::at(Offset(11)).skipped(), NOW).unwrap();
    let mut bytes = batch(&["a", "b"], NOW, BatchSettings::default()).to_vec();
    patch_base_offset_and_epoch(&mut bytes, Offset(10), EPOCH);
    log.append_fetched(&bytes, Offset(11), EPOCH, NOW).unwrap();
    for log in [log, open(killed_at(root.path(), 0))] {
        assert_eq!((log.start_offset(), log.head().origin), (Offset(11), Origin::Skipped));
        assert_eq!(records(&log, Offset(11), 1), [(11, "b".to_owned())]);
    }
}

#[test]
fn the_only_copy_keeps_the_committed_records_behind_damage() {
    let root = tempfile::tempdir().unwrap();
    drop(nine_records(root.path()));
    edit(root.path(), 0, |bytes| bytes[66] ^= 1);
    let log = open(OpenOptions { config: LogConfig::default(), ..killed_at(root.path(), 9) });
    assert_eq!(
        Vec::from_iter(log.repair().holes().iter().map(|hole| (hole.offsets.start.0, hole.offsets.end.0))),
        [(0, 1)]
    );
    assert_eq!(records(&log, Offset(1), 1).len(), 8);
}

#[test]
fn the_higher_epochs_of_restored_segments_stay_out_of_the_cache() {
    let root = tempfile::tempdir().unwrap();
    let log = nine_records(root.path());
    let epochs = log.leader_epochs();
    edit(root.path(), 3, |bytes| {
        let batch_len = bytes.len() / 3;
        for (offset, batch) in (3..).zip(bytes.chunks_mut(batch_len)) {
            patch_base_offset_and_epoch(batch, Offset(offset), LeaderEpoch(20));
        }
    });
    scrub(&log);
    assert_eq!(log.leader_epochs(), epochs);
}

#[test]
fn a_segment_in_an_old_format_expires() {
    let root = tempfile::tempdir().unwrap();
    nine_records(root.path()).close().unwrap();
    let message = [&[1, 0][..], &NOW.0.to_be_bytes(), &[0xff; 8]].concat();
    let crc = crc32fast::hash(&message).to_be_bytes();
    edit(root.path(), 0, |bytes| *bytes = [&[0; 8][..], &22i32.to_be_bytes(), &crc, &message].concat());
    let log = open(closed_at(root.path(), 9));
    log.set_leading(true, NOW);
    scrub(&log);
    assert!(Check::begin(&log, Offset(0), Source::PageCache).unwrap().is_old_format());
    assert_eq!(log.enforce_retention(NOW).unwrap(), 0);
    assert_eq!(log.enforce_retention(NOW.plus_ms(1 << 40)).unwrap(), 3);
}

#[test]
fn a_replica_does_not_take_a_zeroed_last_segment_for_an_old_format() {
    let root = tempfile::tempdir().unwrap();
    drop(nine_records(root.path()));
    edit(root.path(), 6, |bytes| bytes[12..].fill(0));
    let log = open(OpenOptions { recovery_point: Offset(9), ..killed_at(root.path(), 9) });
    assert_eq!((log.end_offset(), log.lost_end()), (Offset(6), Some(Offset(9))));
    assert_eq!(log.repair().files_set_aside().len(), 1);
}

#[test]
fn the_only_copy_says_which_of_its_first_records_are_gone() {
    for clean in [true, false] {
        let root = tempfile::tempdir().unwrap();
        let log = nine_records(root.path());
        log.set_config(LogConfig::default());
        if clean {
            log.close().unwrap();
        } else {
            log.flush_sealed().unwrap();
        }
        std::fs::remove_file(root.path().join(format!("t-0/{:020}.log", 0))).unwrap();
        let log = open(OpenOptions { config: LogConfig::default(), clean, ..closed_at(root.path(), 9) });
        assert_eq!(log.head().dropped, [Dropped { offsets: Offset(0)..Offset(3), at: NOW }]);
    }
}

#[test]
fn a_replica_misses_its_first_segment_although_a_power_cut_has_emptied_its_epochs() {
    let root = tempfile::tempdir().unwrap();
    let log = nine_records(root.path());
    log.flush(log.end_offset()).unwrap();
    drop(log);
    std::fs::remove_file(root.path().join(format!("t-0/{:020}.log", 0))).unwrap();
    std::fs::write(root.path().join("t-0/leader-epoch-checkpoint"), "").unwrap();
    let log = open(OpenOptions { recovery_point: Offset(9), ..killed_at(root.path(), 9) });
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(0), Offset(9)));
    assert_eq!(Vec::from_iter(log.repair().holes().iter().map(|hole| hole.offsets.clone())), [Offset(0)..Offset(3)]);
}

#[test]
fn a_leader_expires_a_part_of_a_segment_for_a_follower_without_space() {
    for is_by_size in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let log = open(killed_at(root.path(), 0));
        log.set_leading(true, NOW);
        for age_ms in (0..10).rev() {
            log.append_as_leader(&plain(&[&"x".repeat(5000)], NOW.plus_ms(-age_ms)), EPOCH, NOW).unwrap();
        }
        log.set_high_watermark(log.end_offset());
        let (retention_bytes, retention_ms) = if is_by_size { (12_000, -1) } else { (-1, 2) };
        log.set_config(LogConfig { retention_bytes, retention_ms, ..LogConfig::clone(&log.config()) });
        for expected in [0, 7] {
            log.enforce_retention(NOW).unwrap();
            assert_eq!(log.start_offset(), Offset(expected));
            log.ask_for_retention();
        }
    }
}
