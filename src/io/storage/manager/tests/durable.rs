//! The checkpoints and the clean shutdown marker are valid at every moment, even when a deleted log is recreated.

use std::os::unix::fs::MetadataExt;

use host::fs::power::{Disk, Names};

use super::*;
use crate::log::Beginning;

/// Simulates a SIGKILL and a restart. `ids` lists the partitions in the metadata, with their topic ids.
fn kill(root: &Path, logs: LogManager, ids: &[(TopicPartition, TopicId)]) -> LogManager {
    drop(logs);
    let logs = try_open(config(root, 1), now()).unwrap();
    let is_stray = |at: &TopicPartition, id| !ids.iter().any(|(known, known_id)| known == at && id == Some(*known_id));
    logs.load(|_| LogConfig::default(), is_stray, |_| None, now());
    logs
}

fn on_disk(root: &Path, name: &str, at: &TopicPartition) -> Option<i64> {
    checkpoints::read(&root.join("0"), name).unwrap().get(at).map(|offset| offset.0)
}

#[test]
fn a_recreated_topic_ignores_the_checkpoints_of_the_deleted_one() {
    let root = tempfile::tempdir().unwrap();
    let (logs, at) = (open(root.path(), 1), at("t", 0));
    let (old, _) = make(&logs, &at);
    (0..10).for_each(|_| append(&old));
    old.increment_log_start_offset(Offset(8)).unwrap();
    old.flush(Offset(10)).unwrap();
    logs.tick(now().plus_ms(31_000));
    assert_eq!(on_disk(root.path(), checkpoints::LOG_START, &at), Some(8));
    assert!(logs.delete(&at).unwrap());
    let (new, id) = make(&logs, &at);
    (0..3).for_each(|_| append(&new));
    let logs = kill(root.path(), logs, &[(at.clone(), id)]);
    let log = logs.get(&at).unwrap();
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(0), Offset(3)));
}

#[test]
fn recreating_many_partitions_writes_each_checkpoint_only_once() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let partitions: Vec<_> = (0..50).map(|n| at("t", n)).collect();
    partitions.iter().for_each(|at| append(&make(&logs, at).0));
    logs.tick(now().plus_ms(31_000));
    let inodes =
        || checkpoints::ALL.map(|name| std::fs::metadata(root.path().join("0").join(name)).map(|it| it.ino()).ok());
    let before = inodes();
    partitions.iter().for_each(|at| assert!(logs.delete(at).unwrap()));
    assert_eq!(inodes(), before, "a deletion should write no checkpoint");
    make(&logs, &partitions[0]);
    let after = inodes();
    assert_ne!(after, before);
    partitions[1..].iter().for_each(|at| drop(make(&logs, at)));
    assert_eq!(inodes(), after);
}

#[test]
fn the_recovery_point_is_back_on_disk_once_an_index_is_repaired() {
    let root = tempfile::tempdir().unwrap();
    let (logs, at) = (open(root.path(), 1), at("t", 0));
    let (log, id) = make(&logs, &at);
    (0..10).for_each(|_| append(&log));
    log.roll(now()).unwrap();
    logs.flush_sealed();
    logs.tick(now().plus_ms(31_000));
    std::fs::remove_file(root.path().join("0/t-0/00000000000000000000.index")).unwrap();
    let _logs = kill(root.path(), logs, &[(at.clone(), id)]);
    assert_eq!(on_disk(root.path(), checkpoints::RECOVERY_POINT, &at), Some(10));
}

#[test]
fn a_truncation_lowers_the_checkpoints() {
    let root = tempfile::tempdir().unwrap();
    let (logs, at) = (open(root.path(), 1), at("t", 0));
    let (log, _) = make(&logs, &at);
    (0..10).for_each(|_| append(&log));
    log.increment_log_start_offset(Offset(7)).unwrap();
    log.roll(now()).unwrap();
    logs.flush_sealed();
    logs.tick(now().plus_ms(31_000));
    // In order: recovery point, log start offset, high watermark, cleaner checkpoint.
    let offsets = || checkpoints::ALL.map(|name| on_disk(root.path(), name, &at));
    assert_eq!(offsets(), [Some(10), Some(7), Some(10), None]);
    log.truncate_to(Offset(8), now()).unwrap();
    assert_eq!(offsets(), [Some(7), Some(7), Some(8), None], "the recovery point should be below the new log end");
    log.reset(Beginning::at(Offset(5)), now()).unwrap();
    assert_eq!(offsets(), [Some(4), Some(5), Some(5), None]);
}

#[test]
fn a_clean_shutdown_syncs_the_leader_epochs_of_an_idle_partition() {
    let root = tempfile::tempdir().unwrap();
    let (logs, at) = (open(root.path(), 1), at("t", 0));
    let (log, id) = make(&logs, &at);
    (0..3).for_each(|_| append(&log));
    log.flush(Offset(3)).unwrap();
    let disk = Disk::watch(root.path()).unwrap();
    log.increment_log_start_offset(Offset(1)).unwrap();
    logs.shutdown(BrokerEpoch(1));
    for seed in seed::series(20) {
        let after_power_cut = tempfile::tempdir().unwrap();
        disk.leave(after_power_cut.path(), Names::Journaled, seed).unwrap();
        assert!(host::fs::exists(after_power_cut.path().join("0").join(CLEAN_SHUTDOWN_FILE)));
        let logs = try_open(config(after_power_cut.path(), 1), now()).unwrap();
        logs.load(|_| LogConfig::default(), |_, found| found != Some(id), |_| None, now());
        assert_eq!(logs.get(&at).unwrap().latest_epoch(), Some(LeaderEpoch(0)), "seed {seed}");
    }
}

#[test]
fn the_recovery_point_advances_with_every_sealed_segment() {
    let root = tempfile::tempdir().unwrap();
    let (logs, at) = (open(root.path(), 1), at("t", 0));
    let (log, _) = make(&logs, &at);
    for minute in 1..10 {
        append(&log);
        log.roll(now()).unwrap();
        assert!(log.has_unflushed_segments());
        logs.flush_sealed();
        assert!(!log.has_unflushed_segments());
        logs.tick(now().plus_ms(minute * 61_000));
        assert_eq!(on_disk(root.path(), checkpoints::RECOVERY_POINT, &at), Some(minute));
    }
}

#[test]
fn a_deleted_log_does_not_change_the_checkpoints_of_a_recreated_topic() {
    let root = tempfile::tempdir().unwrap();
    let (logs, at) = (open(root.path(), 1), at("t", 0));
    let (old, _) = make(&logs, &at);
    old.set_config(LogConfig { compact: true, ..LogConfig::default() });
    (0..10).for_each(|_| append(&old));
    old.flush(Offset(10)).unwrap();
    assert!(logs.delete(&at).unwrap());
    let (new, _) = make(&logs, &at);
    let offsets = || checkpoints::ALL.map(|name| on_disk(root.path(), name, &at));
    old.roll(now()).unwrap();
    assert_eq!(offsets(), [None; 4], "rolling the deleted log should write no recovery point");

    (0..3).for_each(|_| append(&new));
    logs.tick(now().plus_ms(31_000));
    let before = offsets();
    old.truncate_to(Offset(1), now()).unwrap();
    assert_eq!(offsets(), before, "truncating the deleted log should not lower any checkpoint");
}
