//! Deleting many segments at once must not exceed the limit on open files.
//!
//! These tests have their own binary because they start child processes. In a shared binary, a child would briefly
//! inherit the file descriptors of other tests.

use std::process::Command;
use std::sync::Arc;

use model::batch::{BatchBuilder, BatchSettings};
use model::{LeaderEpoch, Offset, Timestamp};
use storage::log::{Beginning, CleanStep, CleanerConfig, Cleaning, Log, LogConfig, OpenOptions};

const NOW: Timestamp = Timestamp(1_700_000_000_000);
/// The number of sealed segments, and also the limit on open files.
const SEGMENTS: usize = 40;
/// An environment variable that is set in the child process.
const IS_CHILD: &str = "OPEN_FILES_TEST_CHILD";

/// Runs the current test again in a child process with a low limit on open files, and calls `test` there.
fn with_few_open_files(test: impl FnOnce(Arc<Log>)) {
    if std::env::var_os(IS_CHILD).is_some() {
        let dir = tempfile::tempdir().unwrap();
        test(filled(&dir));
        return;
    }
    let mut child = Command::new("sh");
    child.arg("-c").arg(format!("ulimit -n {SEGMENTS} && exec \"$0\" --exact \"$1\""));
    child.arg(std::env::current_exe().unwrap()).arg(std::thread::current().name().unwrap());
    let output = child.env(IS_CHILD, "1").output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
}

/// Returns a log with one record in each sealed segment.
fn filled(dir: &tempfile::TempDir) -> Arc<Log> {
    let config = LogConfig { compact: true, delete: true, retention_bytes: 0, ..LogConfig::default() };
    let log = Log::open(OpenOptions::new(dir.path(), config), NOW).unwrap();
    for _ in 0..SEGMENTS {
        let (base_offset, leader_epoch) = (log.end_offset(), LeaderEpoch(0));
        let mut batch = BatchBuilder::new(BatchSettings { base_offset, leader_epoch, ..BatchSettings::default() });
        batch.append(Some(b"key"), Some(b"value"), &[], NOW);
        log.append_as_follower(&batch.build().unwrap(), leader_epoch, NOW).unwrap();
        log.roll(NOW).unwrap();
    }
    log.set_high_watermark(log.end_offset());
    Arc::new(log)
}

#[test]
fn retention_needs_few_open_files() {
    with_few_open_files(|log| assert_eq!(log.enforce_retention(NOW).unwrap(), SEGMENTS));
}

#[test]
fn a_truncation_needs_few_open_files() {
    with_few_open_files(|log| assert!(log.truncate_to(Offset(1), NOW).unwrap()));
}

#[test]
fn a_full_truncation_needs_few_open_files() {
    with_few_open_files(|log| log.reset(Beginning::at(Offset(1000)), NOW).unwrap());
}

#[test]
fn a_compaction_needs_few_open_files() {
    with_few_open_files(|log| {
        let config = CleanerConfig { map_bytes: 1 << 20, load_factor: 0.9, buffer_bytes: 700 };
        let mut cleaning = Cleaning::begin(&log, log.compaction().cleanable(NOW).unwrap(), config, NOW).unwrap();
        while matches!(cleaning.step().unwrap(), CleanStep::More(_)) {}
        assert_eq!(log.segment_count(), 2);
    });
}

#[test]
fn recovery_needs_few_open_files() {
    with_few_open_files(|log| {
        let dir = log.dir();
        drop(log);
        // Cut the last byte off the first batch, so that recovery deletes all later segments.
        let first = std::fs::File::options().write(true).open(dir.join("00000000000000000000.log")).unwrap();
        first.set_len(first.metadata().unwrap().len() - 1).unwrap();
        let log = Log::open(OpenOptions::new(dir, LogConfig::default()), NOW).unwrap();
        assert_eq!(log.end_offset(), Offset(0));
    });
}

#[test]
fn readers_that_hold_their_files_take_half_of_the_limit() {
    with_few_open_files(|_| {
        let dirs: Vec<_> = (0..SEGMENTS).map(|_| tempfile::tempdir().unwrap()).collect();
        let logs: Vec<_> = dirs.iter().map(filled).collect();
        let read = |log: &Arc<Log>| log.read(Offset(0), 1 << 20, log.end_offset(), true).unwrap();
        let held: Vec<_> = logs.iter().map(read).filter(|_| !storage::log::are_files_scarce()).collect();
        logs.iter().for_each(|log| drop(read(log)));
        assert!(held.len() > SEGMENTS / 3 && host::fs::File::open_count() <= SEGMENTS / 2 + 1);
    });
}

#[test]
fn a_file_is_reopened_when_others_have_taken_all_descriptors() {
    with_few_open_files(|log| {
        let read = |offset| log.read(Offset(offset), 1 << 20, log.end_offset(), true).map(drop);
        read(0).unwrap();
        let _others: Vec<_> = std::iter::from_fn(|| std::fs::File::open("/dev/null").ok()).collect();
        read(1).unwrap();
    });
}
