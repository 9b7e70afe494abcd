//! Tests of moving a log between log directories, including every state that a crash can leave.

use super::*;
use crate::log::{CleanerConfig, CopyStep};

/// A log in directory 0, and its future log in directory 1. The log has ten records, of which the first three are
/// deleted.
struct LogMove {
    root: tempfile::TempDir,
    logs: LogManager,
    at: TopicPartition,
    id: TopicId,
    current: Arc<Log>,
    future: Arc<Log>,
}

impl LogMove {
    fn begin() -> Self {
        let root = tempfile::tempdir().unwrap();
        let (logs, at, id) = (open(root.path(), 2), at("t", 0), host::random::uuid());
        let first = logs.dirs().next().unwrap().id();
        let current = logs.get_or_create(&at, id, Some(first), &LogConfig::default()).unwrap();
        (0..10).for_each(|_| append(&current));
        current.increment_log_start_offset(Offset(3)).unwrap();
        let target = logs.dirs().nth(1).unwrap().clone();
        let future = logs.create_future_log(&at, id, &target, &LogConfig::default()).unwrap();
        Self { root, logs, at, id, current, future }
    }

    fn dir(&self, number: usize) -> Arc<LogDir> {
        self.logs.dirs().nth(number).unwrap().clone()
    }

    fn there(&self) -> [Vec<String>; 2] {
        ["0", "1"].map(|dir| partitions(&self.root.path().join(dir)))
    }

    fn checkpoint(&self, dir: &str, name: &str) -> Option<i64> {
        checkpoints::read(&self.root.path().join(dir), name).unwrap().get(&self.at).map(|offset| offset.0)
    }

    /// Restarts after a SIGKILL. `assigned` is the log directory that the metadata assigns to the partition.
    fn restart(self, assigned: Option<DirectoryId>) -> (tempfile::TempDir, LogManager, LoadSummary) {
        let Self { root, logs, current, future, .. } = self;
        drop((logs, current, future));
        let logs = try_open(config(root.path(), 2), now()).unwrap();
        let loaded = logs.load(|_| LogConfig::default(), |_, _| false, |_| assigned, now());
        (root, logs, loaded)
    }
}

fn catch_up(future: &Log, current: &Log) {
    while future.copy_from(current, 100, now()).unwrap() != CopyStep::CaughtUp {}
    future.finish_copy(current).unwrap();
}

fn range(log: &Log) -> (i64, i64, i64) {
    (log.start_offset().0, log.high_watermark().0, log.end_offset().0)
}

fn bytes(log: &Log) -> Vec<u8> {
    let (mut from, mut all) = (log.start_offset(), Vec::new());
    while from < log.end_offset() {
        let slice = log.read(from, 1 << 20, log.end_offset(), true).unwrap();
        all.extend_from_slice(&slice.read_all().unwrap());
        from = slice.next_offset;
    }
    all
}

#[test]
fn a_future_log_replaces_the_current_one() {
    let log_move = LogMove::begin();
    let LogMove { logs, at, current, future, .. } = &log_move;
    assert_eq!(log_move.there(), [["t-0"], ["t-0.*-future"]]);
    assert_eq!(
        future.copy_from(current, 1, now()).unwrap(),
        CopyStep::Copied(0),
        "the first step should only set the log start offset"
    );
    let lags = |logs: &LogManager| -> Vec<(bool, i64)> {
        logs.describe(None).iter().flat_map(|dir| dir.logs.iter().map(|log| (log.is_future, log.offset_lag))).collect()
    };
    assert_eq!(lags(logs), [(false, 0), (true, 7)]);
    current.begin_epoch(LeaderEpoch(5)).unwrap();
    current.flush(Offset(8)).unwrap();
    catch_up(future, current);
    assert_eq!((range(future), bytes(future)), ((3, 10, 10), bytes(current)));
    current.increment_log_start_offset(Offset(4)).unwrap();
    catch_up(future, current);
    assert_eq!((range(future), bytes(future)), ((4, 10, 10), bytes(current)), "the start offset should be copied");
    assert!(future.recovery_point() >= Offset(8), "flushed records should stay flushed");
    assert_eq!(lags(logs), [(false, 0), (true, 0)]);
    let slice = current.read(Offset(5), 1 << 20, Offset(10), true).unwrap();

    let replaced = logs.replace_current_with_future_log(at).unwrap();
    assert!(Arc::ptr_eq(&replaced, future) && Arc::ptr_eq(&logs.get(at).unwrap(), future));
    assert!(logs.future_log(at).is_none());
    assert_eq!(logs.dir_of(at).unwrap().path(), log_move.root.path().join("1"));
    assert_eq!(log_move.there(), [["t-0.*-delete"], ["t-0"]]);
    assert_eq!(slice.read_all().unwrap().len(), slice.len as usize, "an earlier slice should stay readable");
    assert_eq!(future.latest_epoch(), Some(LeaderEpoch(5)), "an epoch without records should be copied too");
    logs.write_stale_checkpoints();
    for (name, expected) in [
        (checkpoints::RECOVERY_POINT, future.recovery_checkpoint().0),
        (checkpoints::LOG_START, 4),
        (checkpoints::HIGH_WATERMARK, 10),
    ] {
        assert_eq!((log_move.checkpoint("0", name), log_move.checkpoint("1", name)), (None, Some(expected)), "{name}");
    }
    append(future);
    logs.tick(now().plus_ms(61_000));
    assert_eq!(log_move.there(), [[].as_slice(), &["t-0".to_owned()]]);
    let target = log_move.dir(1).id();
    let (_root, logs, loaded) = log_move.restart(Some(target));
    assert_eq!((loaded.logs, loaded.future_logs), (1, 0));
    assert_eq!(range(&logs.get(&super::at("t", 0)).unwrap()), (4, 11, 11));
}

#[test]
fn copying_to_a_future_log_resumes_after_a_crash() {
    let log_move = LogMove::begin();
    let _ = log_move.future.copy_from(&log_move.current, 100, now()).unwrap();
    let _ = log_move.future.copy_from(&log_move.current, 300, now()).unwrap();
    let copied = log_move.future.end_offset();
    assert!(copied > Offset(3) && copied < Offset(10));
    // Restart with metadata that already assigns the new directory, although the future log has not caught up yet.
    let (target, partition) = (log_move.dir(1).id(), log_move.at.clone());
    let (_root, logs, loaded) = log_move.restart(Some(target));
    assert_eq!((loaded.logs, loaded.future_logs), (1, 1));
    let ((future, _), current) = (logs.future_log(&partition).unwrap(), logs.get(&partition).unwrap());
    assert_eq!((future.end_offset(), current.end_offset()), (copied, Offset(10)));
    assert!(current.compaction().is_blocked());
    catch_up(&future, &current);
    assert_eq!(bytes(&future), bytes(&current));
    logs.replace_current_with_future_log(&partition).unwrap();
    assert_eq!(range(&logs.get(&partition).unwrap()).2, 10);
}

#[test]
fn a_crash_between_renaming_the_current_log_and_renaming_the_future_log_loses_nothing() {
    for assigned in [true, false] {
        let log_move = LogMove::begin();
        catch_up(&log_move.future, &log_move.current);
        let expected = bytes(&log_move.current);
        let deleted = log_move.root.path().join("0/t-0.6a1c3b6f45e84d1d8a5d7f4d7f3b2a10-delete");
        log_move.current.rename_dir(deleted).unwrap();
        assert_eq!(log_move.there(), [["t-0.*-delete"], ["t-0.*-future"]]);
        let (target, partition, id) = (log_move.dir(1).id(), log_move.at.clone(), log_move.id);
        let (root, logs, loaded) = log_move.restart(assigned.then_some(target));
        assert_eq!((loaded.logs, loaded.future_logs), (1, 0));
        let log = logs.get_or_create(&partition, id, Some(target), &LogConfig::default()).unwrap();
        assert_eq!((log.end_offset(), bytes(&log)), (Offset(10), expected));
        assert_eq!(partitions(&root.path().join("1")), ["t-0"]);
    }
}

#[test]
fn a_future_log_without_a_current_one_is_not_promoted_while_a_directory_is_offline() {
    let log_move = LogMove::begin();
    let _ = log_move.future.copy_from(&log_move.current, 1, now()).unwrap();
    let (partition, id, target) = (log_move.at.clone(), log_move.id, log_move.dir(1).id());
    let LogMove { root, logs, current, future, .. } = log_move;
    drop((logs, current, future));
    // Take directory 0 offline by replacing it with a regular file.
    host::fs::rename(root.path().join("0"), root.path().join("elsewhere")).unwrap();
    host::fs::write_atomically(root.path().join("0"), b"").unwrap();
    let logs =
        try_open(LogManagerConfig { metadata_dir: root.path().join("1"), ..config(root.path(), 2) }, now()).unwrap();
    let loaded = logs.load(|_| LogConfig::default(), |_, _| false, |_| Some(target), now());
    assert_eq!((loaded.logs, loaded.future_logs), (0, 1));
    let made = logs.get_or_create(&partition, id, Some(target), &LogConfig::default());
    assert!(matches!(made, Err(CreateError::Offline(_))), "no empty log should replace the offline one");
}

#[test]
fn if_a_partition_has_two_current_logs_the_one_in_the_assigned_directory_is_kept() {
    // Reproduce the state after Apache Kafka is killed while swapping the two logs: it has renamed the future log, but
    // not yet the current one.
    let log_move = LogMove::begin();
    catch_up(&log_move.future, &log_move.current);
    log_move.future.rename_dir(log_move.root.path().join("1/t-0")).unwrap();
    append(&log_move.future);
    let (target, partition) = (log_move.dir(1).id(), log_move.at.clone());
    let (root, logs, loaded) = log_move.restart(Some(target));
    assert_eq!((loaded.logs, loaded.future_logs), (1, 0));
    assert_eq!(logs.get(&partition).unwrap().end_offset(), Offset(11));
    assert_eq!(["0", "1"].map(|dir| partitions(&root.path().join(dir))), [["t-0.*-stray"], ["t-0"]]);
}

#[test]
fn a_cancelled_move_deletes_the_future_log() {
    let log_move = LogMove::begin();
    let LogMove { logs, at, id, current, .. } = &log_move;
    assert!(current.compaction().is_blocked());
    logs.discard_future_log(at);
    logs.discard_future_log(at);
    assert!(!current.compaction().is_blocked());
    assert_eq!(log_move.there(), [["t-0"], ["t-0.*-delete"]]);
    let again = logs.create_future_log(at, *id, &log_move.dir(1), &LogConfig::default()).unwrap();
    assert_eq!(again.end_offset(), Offset(0));
    assert_eq!(
        log_move.checkpoint("1", checkpoints::RECOVERY_POINT),
        None,
        "the discarded future log should leave no recovery point"
    );
    assert!(logs.delete(at).unwrap(), "there should be a log to delete");
    assert_eq!(log_move.there(), [["t-0.*-delete"].as_slice(), &["t-0.*-delete", "t-0.*-delete"]]);
    assert!(logs.future_log(at).is_none());
}

#[test]
fn a_failed_target_directory_does_not_affect_the_current_log() {
    let log_move = LogMove::begin();
    let LogMove { logs, at, current, future, .. } = &log_move;
    logs.future_log_failed(at, &StorageError::Failed("no such disk".into()));
    assert!(future.is_offline() && !current.is_offline());
    assert!(matches!(logs.replace_current_with_future_log(at), Err(ReplaceError::Gone)));
    logs.discard_future_log(at);
    assert_eq!(log_move.there(), [["t-0"], ["t-0.*-future"]], "a failed directory should be left untouched");
    assert!(!current.compaction().is_blocked());
    let same_topic = at.topic.clone();
    let refused = logs.create_future_log(
        &TopicPartition { topic: same_topic, ..at.clone() },
        log_move.id,
        &log_move.dir(1),
        &LogConfig::default(),
    );
    assert!(matches!(refused, Err(CreateError::Offline(_))));
}

#[test]
fn a_new_log_is_created_in_its_preferred_directory() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 3);
    let last = logs.dirs().nth(2).unwrap().clone();
    let first = logs.dirs().next().unwrap().id();
    logs.set_preferred_dir(&at("t", 0), &last);
    logs.get_or_create(&at("t", 0), host::random::uuid(), Some(first), &LogConfig::default()).unwrap();
    assert!(Arc::ptr_eq(&logs.dir_of(&at("t", 0)).unwrap(), &last));
    assert!(logs.dir_at(last.path().to_str().unwrap()).is_some());
    assert!(logs.dir_at(&format!("{}/", last.path().display())).is_none(), "the path must match exactly");
}

#[test]
fn a_moving_log_is_not_compacted_and_keeps_its_cleaner_checkpoint() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 2);
    let (partition, id) = (at("c", 0), host::random::uuid());
    let compacted = LogConfig { compact: true, delete: false, ..LogConfig::default() };
    let first = logs.dirs().next().unwrap().id();
    let current = logs.get_or_create(&partition, id, Some(first), &compacted).unwrap();
    let put = |key: &str| {
        let base_offset = current.end_offset();
        let mut batch =
            BatchBuilder::new(BatchSettings { base_offset, leader_epoch: LeaderEpoch(0), ..BatchSettings::default() });
        batch.append(Some(key.as_bytes()), Some(b"v"), &[], now());
        current.append_as_follower(&batch.build().unwrap(), LeaderEpoch(100), now()).unwrap();
        current.set_high_watermark(current.end_offset());
    };
    let settings = CleanerConfig { map_bytes: 1 << 20, load_factor: 0.9, buffer_bytes: 4096 };
    (0..9).for_each(|_| put("k"));
    current.roll(now()).unwrap();
    let mut job = logs.clean_filthiest(settings, now()).unwrap();
    while logs.clean_step(&mut job).is_some() {}
    drop(job);
    assert_eq!(current.compaction().checkpoint(), Some(Offset(9)));
    (0..9).for_each(|_| put("k"));
    current.roll(now()).unwrap();
    let mut job = logs.clean_filthiest(settings, now()).unwrap();
    let target = logs.dirs().nth(1).unwrap().clone();
    let future = logs.create_future_log(&partition, id, &target, &compacted).unwrap();
    while logs.clean_step(&mut job).is_some() {}
    drop(job);
    assert_eq!(current.compaction().checkpoint(), Some(Offset(9)), "the running compaction should have been aborted");
    assert!(logs.clean_filthiest(settings, now()).is_none());
    catch_up(&future, &current);
    assert_eq!(bytes(&future), bytes(&current), "the copy should be identical, including offset gaps");
    let replaced = logs.replace_current_with_future_log(&partition).unwrap();
    logs.write_stale_checkpoints();
    let written = |dir: &str| checkpoints::read(&root.path().join(dir), checkpoints::CLEANED).unwrap();
    assert_eq!((written("0").len(), written("1").get(&partition).copied()), (0, Some(Offset(9))));
    assert!(!replaced.compaction().is_blocked(), "compaction should be allowed again after the move");
}

#[test]
fn a_recreated_topic_does_not_inherit_a_future_log_or_a_preferred_directory() {
    let log_move = LogMove::begin();
    let LogMove { logs, at, .. } = &log_move;
    logs.failed(at, &StorageError::Failed("pulled out".into()));
    // Recreate the topic with a new id while its old log is offline. The old topic's future log must not be reused.
    let new = logs.get_or_create(at, host::random::uuid(), None, &LogConfig::default()).unwrap();
    assert_eq!((range(&new), logs.future_log(at).is_none()), ((0, 0, 0), true));

    let root = tempfile::tempdir().unwrap();
    let (logs, at) = (open(root.path(), 2), super::at("t", 0));
    let [first, second] = [0, 1].map(|number| logs.dirs().nth(number).unwrap().clone());
    logs.set_preferred_dir(&at, &second);
    assert!(!logs.delete(&at).unwrap());
    logs.get_or_create(&at, host::random::uuid(), Some(first.id()), &LogConfig::default()).unwrap();
    assert!(Arc::ptr_eq(&logs.dir_of(&at).unwrap(), &first));
}
