//! Retention, DeleteRecords, truncation, and the removal of deleted files.

use model::{LeaderEpoch, Offset, Timestamp};

use super::kit::*;
use crate::log::{Beginning, Log, LogConfig, OpenOptions};

fn filled(dir: &tempfile::TempDir, config: LogConfig, count: i64) -> Log {
    let log = unclean(dir, config);
    for i in 0..count {
        log.append_as_leader(&plain(&["0123456789"], Timestamp(i)), LeaderEpoch((i / 50) as i32), NOW).unwrap();
    }
    log
}

#[test]
fn retention_by_size_deletes_only_committed_segments() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir, LogConfig { retention_bytes: 3000, retention_ms: -1, ..small() }, 200);
    assert_eq!(log.enforce_retention(NOW).unwrap(), 0, "nothing should be deleted while the high watermark is 0");
    let second_segment_base = log.read(Offset(0), 1 << 20, log.end_offset(), true).unwrap().next_offset;
    log.set_high_watermark(second_segment_base);
    assert_eq!(log.enforce_retention(NOW).unwrap(), 1);
    assert_eq!(log.start_offset(), second_segment_base);
    log.set_high_watermark(log.end_offset());
    assert!(log.enforce_retention(NOW).unwrap() > 2);
    assert!((3000..5000).contains(&log.size()), "{}", log.size());
    assert_eq!(
        log.end_offset_for_epoch(LeaderEpoch(0)),
        (LeaderEpoch(0), log.start_offset()),
        "the leader epoch cache should start at the new log start offset"
    );
    assert_eq!(records(&log, log.start_offset(), 1000).len() as i64, 200 - log.start_offset().0);
}

#[test]
fn retention_by_time_deletes_even_the_active_segment() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { retention_ms: 1000, file_delete_delay_ms: 500, ..small() };
    let log = filled(&dir, config.clone(), 100);
    log.set_high_watermark(log.end_offset());
    let count = log.segment_count();
    assert_eq!(log.enforce_retention(Timestamp(1030)).unwrap(), 1);
    assert_eq!(log.enforce_retention(NOW).unwrap(), count - 1);
    assert_eq!((log.start_offset(), log.end_offset(), log.size()), (Offset(100), Offset(100), 0));
    assert_eq!(log.enforce_retention(NOW).unwrap(), 0, "an empty active segment should not be deleted");
    assert!(names(&dir).iter().any(|name| name.ends_with(".log.deleted")));
    assert!(log.remove_due_files(Timestamp(1500)).unwrap() == 0 && log.files_to_remove() > 0);
    log.remove_due_files(NOW.plus_ms(500)).unwrap();
    let left = ["0100.index", "0100.log", "0100.snapshot", "0100.timeindex", "leader-epoch-checkpoint"];
    assert_eq!((names(&dir), log.files_to_remove()), (left.map(str::to_owned).to_vec(), 0));
    append(&log, &["x"]);
    log.close().unwrap();
    assert_eq!(clean(&dir, config).start_offset(), Offset(100));
}

#[test]
fn delete_records_raises_the_log_start_offset() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { delete: false, compact: true, retention_bytes: 0, retention_ms: 0, ..small() };
    let log = filled(&dir, config.clone(), 100);
    log.set_high_watermark(Offset(90));
    assert!(log.increment_log_start_offset(Offset(91)).is_err());
    log.increment_log_start_offset(Offset(77)).unwrap();
    log.increment_log_start_offset(Offset(5)).unwrap();
    assert_eq!(log.start_offset(), Offset(77));
    let before = log.segment_count();
    let gone = log.enforce_retention(NOW).unwrap();
    assert!(gone > 0 && gone == before - log.segment_count(), "segments below the start offset should be deleted");
    assert_eq!(records(&log, Offset(77), 100).first().unwrap().0, 77);
    log.close().unwrap();
    let options = OpenOptions { clean: true, log_start: Offset(77), ..OpenOptions::new(dir.path(), config) };
    let log = Log::open(options, NOW).unwrap();
    assert_eq!((log.start_offset(), log.end_offset(), log.high_watermark()), (Offset(77), Offset(100), Offset(77)));
}

#[test]
fn a_trim_to_the_end_deletes_the_active_segment_whether_or_not_an_append_follows() {
    for has_append in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let log = filled(&dir, LogConfig { retention_ms: -1, ..LogConfig::default() }, 3);
        log.set_high_watermark(Offset(3));
        log.increment_log_start_offset(Offset(2)).unwrap();
        assert_eq!((log.enforce_retention(NOW).unwrap(), log.segment_count()), (0, 1), "one record is left");
        log.increment_log_start_offset(Offset(3)).unwrap();
        if has_append {
            append(&log, &["new"]);
        }
        assert_eq!(log.enforce_retention(NOW).unwrap(), 1, "{has_append}");
        assert_eq!((log.first_segment_base(), log.size() > 0), (Offset(3), has_append));
    }
}

#[test]
fn a_future_log_rolls_if_it_learns_of_a_trim_together_with_the_next_record() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [current, future] = dirs.each_ref().map(|dir| unclean(dir, LogConfig::default()));
    append(&current, &["trimmed"]);
    future.copy_from(&current, 1 << 20, NOW).unwrap();
    current.set_high_watermark(Offset(1));
    current.increment_log_start_offset(Offset(1)).unwrap();
    append(&current, &["new"]);
    future.copy_from(&current, 1 << 20, NOW).unwrap();
    future.delete_before_start(NOW).unwrap();
    assert_eq!((future.first_segment_base(), future.end_offset()), (Offset(1), Offset(2)));
}

#[test]
fn a_truncated_log_ends_at_the_requested_offset() {
    for to in [0, 1, 23, 24, 25, 60, 99, 100, 120] {
        let dir = tempfile::tempdir().unwrap();
        let log = filled(&dir, small(), 100);
        log.set_high_watermark(log.end_offset());
        let before = records(&log, Offset(0), 1000);
        assert_eq!(log.truncate_to(Offset(to), NOW).unwrap(), to < 100);
        let end = to.min(100);
        assert_eq!((log.end_offset(), log.high_watermark()), (Offset(end), Offset(end)));
        assert_eq!(records(&log, Offset(0), 1000), before[..end as usize]);
        assert!(log.latest_epoch().is_none_or(|epoch| i64::from(epoch.0) * 50 < end.max(1)));
        append(&log, &["new"]);
        assert_eq!(records(&log, Offset(end), 1000), [(end, "new".to_owned())]);
        log.close().unwrap();
        for reopened in [clean(&dir, small()), unclean(&dir, small())] {
            assert_eq!(reopened.end_offset(), Offset(end + 1), "{to}");
            assert_eq!(records(&reopened, Offset(0), 1000)[..end as usize], before[..end as usize]);
        }
    }
}

#[test]
fn a_fully_truncated_log_starts_at_the_given_offset() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir, small(), 100);
    log.reset(Beginning::at(Offset(5000)), NOW).unwrap();
    assert_eq!(
        (log.start_offset(), log.end_offset(), log.high_watermark()),
        (Offset(5000), Offset(5000), Offset(5000))
    );
    assert_eq!(append(&log, &["x"]).first_offset, Offset(5000));
    drop(log);
    let log = unclean(&dir, small());
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(5000), Offset(5001)));
    assert!(names(&dir).iter().all(|name| !name.ends_with(".deleted")), "{:?}", names(&dir));
}

#[test]
fn retention_raises_the_log_start_offset_before_it_deletes_segments() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir, LogConfig { retention_bytes: 0, ..small() }, 100);
    log.set_high_watermark(log.end_offset());
    // Make the deletion fail: create a directory under the name that the first segment would be renamed to.
    host::fs::create_dir_all(dir.path().join("00000000000000000000.log.deleted")).unwrap();
    assert!(log.enforce_retention(NOW).is_err());
    assert_eq!((log.start_offset(), log.first_segment_base()), (Offset(100), Offset(100)));
}

#[test]
fn a_future_log_that_diverges_below_the_start_offset_is_copied_again() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [current, future] = dirs.each_ref().map(|dir| unclean(dir, small()));
    append(&future, &["truncated"]);
    append(&current, &["a", "b", "c"]);
    current.set_high_watermark(Offset(3));
    current.increment_log_start_offset(Offset(1)).unwrap();
    future.copy_from(&current, 1 << 20, NOW).unwrap();
    assert_eq!((future.start_offset(), future.end_offset()), (Offset(1), Offset(3)));
}

#[test]
fn the_used_retention_reaches_100_when_a_segment_is_deleted() {
    let by_time = LogConfig { retention_ms: 1_000, ..small() };
    let by_size = LogConfig { retention_ms: -1, retention_bytes: 3_000, ..small() };
    for config in [by_time, by_size] {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, config);
        let mut now = NOW;
        let mut used = Vec::new();
        while log.start_offset() == Offset(0) {
            append(&log, &["value"]);
            now = now.plus_ms(7);
            used.push(log.retention_used(Offset(0), now));
            log.enforce_retention(now).unwrap();
        }
        assert!(used.is_sorted() && used[used.len() - 2] < 100 && used[used.len() - 2] > 90, "{used:?}");
        assert_eq!((used[0], used.last()), (0, Some(&100)));
    }
}

#[test]
fn the_retention_of_a_mirrors_copy_waits_for_its_source() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir, LogConfig { retention_bytes: 0, is_mirrored: true, ..small() }, 200);
    log.set_high_watermark(log.end_offset());
    for start in [Offset(0), Offset(50)] {
        log.set_source_start(start);
        log.enforce_retention(NOW).unwrap();
        assert_eq!(log.start_offset(), start);
    }
}
