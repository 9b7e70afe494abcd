//! The choice of the next log to compact, and the cleaner checkpoint.

use crate::log::CleanerConfig;

use super::*;

const SETTINGS: CleanerConfig = CleanerConfig { map_bytes: 1 << 20, load_factor: 0.9, buffer_bytes: 4096 };

fn compacted(delete: bool) -> LogConfig {
    LogConfig { compact: true, delete, ..LogConfig::default() }
}

/// Appends a record and advances the high watermark past it.
fn put(log: &Log, key: &str, value: &str) {
    let base_offset = log.end_offset();
    let mut batch =
        BatchBuilder::new(BatchSettings { base_offset, leader_epoch: LeaderEpoch(0), ..BatchSettings::default() });
    batch.append(Some(key.as_bytes()), Some(value.as_bytes()), &[], now());
    log.append_as_follower(&batch.build().unwrap(), model::LeaderEpoch(100), now()).unwrap();
    log.set_high_watermark(log.end_offset());
}

/// A log with `dirty` records of one key, in a sealed segment.
fn filled(logs: &LogManager, topic: &str, dirty: usize, config: LogConfig) -> Arc<Log> {
    let log = logs.get_or_create(&at(topic, 0), host::random::uuid(), None, &config).unwrap();
    (0..dirty).for_each(|n| put(&log, "k", &n.to_string()));
    log.roll(now()).unwrap();
    log
}

/// Compacts the log with the highest dirty ratio; returns its partition.
fn compact(logs: &LogManager) -> Option<String> {
    let mut job = logs.clean_filthiest(SETTINGS, now())?;
    while logs.clean_step(&mut job).is_some() {}
    Some(job.partition().to_string())
}

/// Returns the entries of the `cleaner-offset-checkpoint` file in the first log directory.
fn written(root: &Path) -> Vec<(String, i64)> {
    let found = checkpoints::read(&root.join("0"), checkpoints::CLEANED).unwrap();
    found.into_iter().map(|(at, offset)| (at.to_string(), offset.0)).collect()
}

#[test]
fn the_log_with_the_highest_dirty_ratio_is_compacted_first() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    filled(&logs, "plain", 9, LogConfig::default());
    let half = filled(&logs, "half", 8, compacted(false));
    assert_eq!(compact(&logs).as_deref(), Some("half-0"));
    for n in 0..9 {
        put(&half, &format!("key{n}"), "v");
    }
    half.roll(now()).unwrap();
    filled(&logs, "all", 3, compacted(true));
    assert_eq!(compact(&logs).as_deref(), Some("all-0"), "the entirely dirty log should be compacted first");
    assert_eq!(compact(&logs).as_deref(), Some("half-0"));
    assert_eq!(compact(&logs), None);
    assert_eq!(written(root.path()), [("all-0".to_owned(), 3), ("half-0".to_owned(), 17)]);
    let text = host::fs::read_to_string(root.path().join("0").join(checkpoints::CLEANED)).unwrap();
    assert_eq!(text, "0\n2\nall 0 3\nhalf 0 17\n");

    for clean_shutdown in [false, true] {
        if clean_shutdown {
            logs.shutdown(BrokerEpoch(1));
        }
        drop(logs.dirs[0].lock.lock().take());
        let again = try_open(config(root.path(), 1), now()).unwrap();
        again.load(|topic| compacted(topic.as_str() == "all"), |_, _| false, |_| None, now());
        assert_eq!(again.get(&at("half", 0)).unwrap().compaction().checkpoint(), Some(Offset(17)));
        again.dirs[0].lock.lock().take();
    }
}

/// In a broker, several cleaner threads and the periodic housekeeping all write `cleaner-offset-checkpoint`.
#[test]
fn concurrent_writes_of_a_checkpoint_are_serialized() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    for n in 0..20 {
        filled(&logs, &format!("t{n}"), 2, compacted(false));
    }
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while compact(&logs).is_some() {
                    for dir in logs.dirs() {
                        let _ = logs.write_checkpoint(dir, checkpoints::CLEANED);
                    }
                }
            });
        }
    });
    while compact(&logs).is_some() {}
    assert!(!logs.has_offline());
    assert_eq!(written(root.path()).len(), 20);
}

#[test]
fn a_log_below_the_minimum_dirty_ratio_is_not_compacted() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let log = filled(&logs, "t", 4, compacted(false));
    (0..20).for_each(|n| put(&log, &format!("key{n}"), "a longer value"));
    log.roll(now()).unwrap();
    assert_eq!(compact(&logs).as_deref(), Some("t-0"));
    put(&log, "k", "dirty");
    log.roll(now()).unwrap();
    assert_eq!(compact(&logs), None);
    log.set_config(LogConfig { min_cleanable_ratio: 0.01, ..compacted(false) });
    assert_eq!(compact(&logs).as_deref(), Some("t-0"));
    put(&log, "k", "dirty again");
    log.roll(now()).unwrap();
    log.set_config(LogConfig { min_cleanable_ratio: 1.0, max_compaction_lag_ms: 1000, ..compacted(false) });
    assert!(logs.clean_filthiest(SETTINGS, now().plus_ms(500)).is_none());
    assert!(logs.clean_filthiest(SETTINGS, now().plus_ms(2000)).is_some(), "max.compaction.lag.ms should apply");
}

#[test]
fn an_uncleanable_log_does_not_block_the_others() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    filled(&logs, "bad", 9, compacted(false));
    filled(&logs, "good", 3, compacted(false));
    let path = root.path().join("0/bad-0/00000000000000000000.log");
    host::fs::File::open_rw(path).unwrap().write_all_at(&[0xff], 65).unwrap();
    let chosen: Vec<_> = std::iter::from_fn(|| compact(&logs)).collect();
    assert_eq!(chosen, ["bad-0", "good-0"], "each log should be chosen once");
    assert!(logs.get(&at("bad", 0)).unwrap().compaction().is_blocked());
    assert!(!logs.has_offline());
    assert_eq!(written(root.path()), [("good-0".to_owned(), 3)]);
}

#[test]
fn only_retention_by_time_goes_on_in_an_uncleanable_log_and_makes_it_cleanable() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let log = filled(&logs, "t", 9, LogConfig { retention_ms: 100_000, retention_bytes: 0, ..compacted(true) });
    host::fs::File::open_rw(log.dir().join("00000000000000000000.log")).unwrap().write_all_at(&[0xff], 65).unwrap();
    compact(&logs).unwrap();
    logs.delete_from_compacted(now());
    assert_eq!((log.start_offset(), log.compaction().is_blocked()), (Offset(0), true));
    logs.delete_from_compacted(now().max(host::clock::now()).plus_ms(400_000));
    assert_eq!((log.start_offset(), log.compaction().is_blocked()), (Offset(9), false));
}

#[test]
fn a_job_reports_its_failure() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let path = filled(&logs, "t", 9, compacted(false)).dir().join("00000000000000000000.log");
    host::fs::File::open_rw(path).unwrap().write_all_at(&[0xff], 65).unwrap();
    let mut job = logs.clean_filthiest(SETTINGS, now()).unwrap();
    while logs.clean_step(&mut job).is_some() {}
    assert!(job.has_failed());
}

#[test]
fn a_deleted_topic_is_removed_from_the_cleaner_checkpoint() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    filled(&logs, "t", 3, compacted(false));
    assert!(compact(&logs).is_some());
    put(&logs.get(&at("t", 0)).unwrap(), "k", "v");
    logs.get(&at("t", 0)).unwrap().roll(now()).unwrap();
    logs.get(&at("t", 0)).unwrap().set_config(LogConfig { min_cleanable_ratio: 0.0, ..compacted(false) });
    let mut job = logs.clean_filthiest(SETTINGS, now()).unwrap();
    assert!(logs.clean_filthiest(SETTINGS, now()).is_none(), "a log being compacted should not be chosen again");
    logs.delete(&at("t", 0)).unwrap();
    assert_eq!(logs.clean_step(&mut job), None);
    assert!(!job.has_failed(), "an aborted compaction should not count as failed");
    assert!(!logs.has_offline());
    logs.tick(now());
    assert_eq!(written(root.path()), []);
    let another = filled(&logs, "t", 5, compacted(false));
    assert_eq!(another.compaction().checkpoint(), None);
    assert!(compact(&logs).is_some());
}

#[test]
fn a_truncation_lowers_the_cleaner_checkpoint_on_disk() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let log = filled(&logs, "t", 5, compacted(false));
    assert!(compact(&logs).is_some());
    assert_eq!(written(root.path()), [("t-0".to_owned(), 5)]);
    log.truncate_to(Offset(4), now()).unwrap();
    logs.tick(now());
    assert_eq!(written(root.path()), [("t-0".to_owned(), 0)]);
}

#[test]
fn the_cleaner_deletes_old_segments_of_compacted_logs() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let config = |delete| LogConfig { retention_ms: 1000, ..compacted(delete) };
    let (both, kept) = (filled(&logs, "both", 3, config(true)), filled(&logs, "kept", 3, config(false)));
    let later = now().plus_ms(400_000);
    logs.tick(later);
    assert_eq!(both.start_offset(), Offset(0), "housekeeping should not apply retention to a compacted log");
    logs.delete_from_compacted(later);
    assert_eq!((both.start_offset(), kept.start_offset()), (Offset(3), Offset(0)));
}

#[test]
fn a_compacted_log_keeps_its_records_when_it_is_moved_to_a_new_disk_by_hand() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    // Each record gets its own segment, so the compaction leaves the first two segments empty.
    filled(&logs, "t", 3, LogConfig { segment_bytes: 100, ..compacted(false) });
    assert_eq!(compact(&logs).as_deref(), Some("t-0"));
    logs.shutdown(BrokerEpoch(1));
    host::fs::create_dir_all(root.path().join("1")).unwrap();
    host::fs::rename(root.path().join("0/t-0"), root.path().join("1/t-0")).unwrap();
    for when in ["after the move", "after a crash"] {
        let logs = try_open(config(root.path(), 2), now()).unwrap();
        logs.load(|_| compacted(false), |_, _| false, |_| None, now());
        assert_eq!(logs.get(&at("t", 0)).unwrap().end_offset(), Offset(3), "{when}");
        assert!(logs.dirs().all(|dir| logs.write_checkpoints(dir)));
    }
}

#[test]
fn recovery_does_not_mistake_lost_records_in_a_new_log_for_a_compaction_gap() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let path = filled(&logs, "t", 3, compacted(false)).dir().join("00000000000000000000.log");
    drop(logs);
    host::fs::File::open_rw(path).unwrap().set_len(0).unwrap();
    let logs = try_open(config(root.path(), 1), now()).unwrap();
    logs.load(|_| compacted(false), |_, _| false, |_| None, now());
    assert_eq!(logs.get(&at("t", 0)).unwrap().end_offset(), Offset(0));
}

#[test]
fn the_log_of_a_coordinator_stays_near_the_size_of_its_live_state() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let blocked = LogConfig { min_compaction_lag_ms: i64::MAX / 2, ..compacted(false) };
    let offsets = filled(&logs, "__consumer_offsets", 0, compacted(false));
    let transactions = filled(&logs, "__transaction_state", 0, blocked);
    let table = filled(&logs, "table", 0, compacted(false));
    let value = "v".repeat(128 << 10);
    for _ in 0..70 {
        for log in [&offsets, &transactions, &table] {
            put(log, "k", &value);
        }
        logs.roll_for_compaction(now());
        while compact(&logs).is_some() {}
        assert!(offsets.size() < 3 << 19, "{}", offsets.size());
    }
    assert_eq!(transactions.segment_count(), 5, "it should roll at 1, 2, 4 and 8 MiB");
    assert_eq!(table.segment_count(), 1);
}

#[test]
fn a_maximum_lag_has_all_committed_offsets_compacted_without_a_write() {
    let root = tempfile::tempdir().unwrap();
    let lagged = LogConfig { max_compaction_lag_ms: 1000, ..compacted(false) };
    let logs = open(root.path(), 1);
    filled(&logs, "__consumer_offsets", 3, compacted(false));
    assert!(compact(&logs).is_some());
    logs.shutdown(BrokerEpoch(1));
    drop(logs);

    let logs = try_open(config(root.path(), 1), now()).unwrap();
    logs.load(|_| compacted(false), |_, _| false, |_| None, now());
    let log = logs.get(&at("__consumer_offsets", 0)).unwrap();
    assert_eq!(compact(&logs), None);
    log.set_config(lagged);
    let mut job = logs.clean_filthiest(SETTINGS, now()).expect("a clean log should be compacted once");
    let bytes: u64 = std::iter::from_fn(|| logs.clean_step(&mut job)).sum();
    drop(job);
    assert_eq!((bytes, compact(&logs)), (2 * log.size(), None));

    put(&log, "k", "active");
    logs.roll_for_compaction(now().plus_ms(-60_000));
    assert!(log.active_bytes() > 0);
    logs.roll_for_compaction(now().plus_ms(2000));
    assert_eq!(log.active_bytes(), 0);
}

#[test]
fn a_maximum_lag_erases_a_replaced_value_from_an_idle_topic() {
    let root = tempfile::tempdir().unwrap();
    let logs = open(root.path(), 1);
    let lagged = filled(&logs, "lagged", 0, LogConfig { max_compaction_lag_ms: 60_000, ..compacted(false) });
    let usual = filled(&logs, "usual", 0, compacted(false));
    for log in [&lagged, &usual] {
        put(log, "k", "secret");
        put(log, "k", "erased");
    }
    let has_secret = |log: &Log| {
        let bytes = std::fs::read(log.dir().join("00000000000000000000.log")).unwrap();
        bytes.windows(6).any(|window| window == b"secret")
    };
    logs.roll_for_compaction(now());
    assert_eq!((compact(&logs), has_secret(&lagged)), (None, true));

    let later = now().plus_ms(61_000);
    logs.roll_for_compaction(later);
    assert_eq!(compact(&logs).as_deref(), Some("lagged-0"));
    assert_eq!((has_secret(&lagged), usual.segment_count()), (false, 1));

    // Seen from `later`, this record is overdue when it arrives.
    put(&lagged, "k", "backfilled");
    logs.roll_for_compaction(later.plus_ms(59_000));
    assert!(lagged.active_bytes() > 0, "a backfill should not cause a compaction for each record");
    logs.roll_for_compaction(later.plus_ms(60_000));
    assert_eq!(lagged.active_bytes(), 0);

    let segments = lagged.segment_count();
    logs.roll_for_compaction(later.plus_ms(600_000));
    assert_eq!(lagged.segment_count(), segments, "an empty segment should not be rolled");
}
