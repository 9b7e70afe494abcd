//! Simulates a crash at every step of a compaction, and checks that the log recovers without losing records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use model::Offset;

use super::keyed::*;
use super::kit::*;
use crate::log::segment_files::SegmentFiles;
use crate::log::{CleanError, CleanStep, Cleaning, Log, LogConfig, StorageError};

/// Creates a log of several segments with keyed records and transactions, all below the high watermark. Its oldest
/// records have been compacted once.
fn filled(dir: &tempfile::TempDir) -> Arc<Log> {
    let log = fresh(dir);
    for n in 0..40 {
        let key = format!("k{}", n % 7);
        match n % 8 {
            3 => {
                put_as(&log, &[(&key, "aborted")], in_transaction(1, n / 8));
                end(&log, 1, false);
            }
            5 => {
                put_as(&log, &[(&key, &format!("{n}"))], in_transaction(2, n / 8));
                end(&log, 2, true);
            }
            _ => drop(put(&log, &[(&key, &format!("{n}{}", "x".repeat(n as usize * 5))), ("gone", "")])),
        }
        if n == 10 {
            log.roll(NOW).unwrap();
            compact(&log, NOW);
        }
    }
    log.roll(NOW).unwrap();
    put(&log, &[("active", "1")]);
    log.remove_due_files(NOW.plus_ms(1 << 40)).unwrap();
    log
}

fn copy(from: &Path) -> tempfile::TempDir {
    let to = tempfile::tempdir().unwrap();
    for entry in host::fs::list_dir(from).unwrap().into_iter().filter(|entry| !entry.is_dir) {
        let bytes = host::fs::read(&entry.path).unwrap();
        host::fs::File::create_new(to.path().join(&entry.name)).unwrap().write_all_at(&bytes, 0).unwrap();
    }
    to
}

/// The last value of each key, for a read_committed reader.
fn committed(log: &Log) -> Vec<(String, String)> {
    let aborted = log.aborted_txns(Offset(0), log.end_offset()).unwrap();
    assert!(aborted.windows(2).all(|pair| pair[0].last_offset < pair[1].last_offset), "{aborted:?}");
    let mut table = BTreeMap::new();
    for (offset, record) in read_contents(log, log.start_offset(), 1 << 20) {
        let Some((key, value)) = record.split_once('=') else { continue };
        let is_aborted = aborted.iter().any(|txn| {
            // Identify the producer by the record's value: only producer 1 aborts transactions, and it writes
            // "aborted".
            value == "aborted" && (txn.first_offset.0..=txn.last_offset.0).contains(&offset)
        });
        if !is_aborted {
            table.insert(key.to_owned(), value.to_owned());
        }
    }
    assert!(table.values().all(|value| value != "aborted"), "{table:?}");
    table.into_iter().collect()
}

/// Opens a copy of a crashed log several times, and checks its content; then compacts it.
fn survives(dir: &Path, original: &Log, expected: &[(String, String)], when: &str) {
    let dir = copy(dir);
    for round in 0..3 {
        let log = reopen(dir.path(), round == 2, original);
        assert_eq!(committed(&log), expected, "{when}, round {round}");
        assert_eq!(log.end_offset(), original.end_offset(), "{when}, round {round}");
        assert!(left_over(dir.path()).is_empty(), "{when}");
        let bases: Vec<_> = log.view.segments().iter().map(|segment| (segment.base, segment.size())).collect();
        assert!(bases.windows(2).all(|pair| pair[0].0 < pair[1].0), "{when}: {bases:?}");
        let offsets: Vec<i64> = read_contents(&log, Offset(0), 1 << 20).iter().map(|(offset, _)| *offset).collect();
        assert!(offsets.windows(2).all(|pair| pair[0] < pair[1]), "{when}: offsets should strictly increase");
        if round == 1 {
            compact(&log, NOW);
            assert_eq!(committed(&log), expected, "{when}, then compacted again");
            log.close().unwrap();
        }
    }
}

/// Returns three configurations. They make the compaction write one segment, a few segments, or as many segments as the
/// log had before. The second element of each pair overrides the size at which a compacted segment is rolled.
fn shapes() -> [(LogConfig, Option<u64>); 3] {
    let large = LogConfig { segment_bytes: 1 << 20, ..compacted() };
    [(large.clone(), None), (large, Some(600)), (compacted(), None)]
}

fn begin_as(log: &Arc<Log>, (config, max_segment_bytes): &(LogConfig, Option<u64>)) -> Cleaning {
    log.set_config(config.clone());
    let mut cleaning = begin(log, SETTINGS, NOW).unwrap();
    cleaning.max_segment_bytes = max_segment_bytes.unwrap_or(cleaning.max_segment_bytes);
    cleaning
}

fn bases(log: &Log) -> BTreeSet<i64> {
    log.view.segments().iter().map(|segment| segment.base.0).collect()
}

#[test]
fn a_crash_while_segments_are_copied_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let expected = committed(&log);
    let mut cleaning = begin(&log, SETTINGS, NOW).unwrap();
    let mut steps = 0;
    loop {
        let step = cleaning.step().unwrap();
        steps += 1;
        survives(dir.path(), &log, &expected, &format!("after step {steps}"));
        if matches!(step, CleanStep::Done(_)) {
            break;
        }
    }
    assert!(steps > 20, "the compaction should take more than 20 steps, but took {steps}");
    assert_eq!(committed(&log), expected);
}

/// Creates a directory called `name`, so that no file can be renamed to `name`. Then runs a compaction, and returns
/// true if it failed.
fn obstructed(name: &str, shape: &(LogConfig, Option<u64>)) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let expected = committed(&log);
    host::fs::create_dir_all(dir.path().join(name).join("x")).unwrap();
    let result = finish(begin_as(&log, shape));
    let removed = host::fs::remove_dir_all(dir.path().join(name));
    match result {
        // Do not check `removed` here: the compaction may have mistaken the directory for an index file and renamed it.
        Ok(_) => return false,
        Err(error) => assert!(matches!(error, CleanError::Storage(StorageError::Io(_))), "{name}: {error:?}"),
    }
    removed.unwrap();
    assert!(log.failure().is_some(), "the log should be offline after a failed swap");
    survives(dir.path(), &log, &expected, name);
    true
}

#[test]
fn a_crash_while_segments_are_swapped_loses_nothing() {
    for shape in &shapes() {
        let dir = tempfile::tempdir().unwrap();
        let log = filled(&dir);
        let old = bases(&log);
        finish(begin_as(&log, shape)).unwrap();
        let new = bases(&log);
        let mut failed = 0;
        for (bases, stage) in [(&new, ".swap"), (&old, ".deleted")] {
            for base in bases {
                for suffix in ["log", "index", "timeindex", "txnindex"] {
                    failed += usize::from(obstructed(&format!("{base:020}.{suffix}{stage}"), shape));
                }
            }
        }
        assert!(failed > 16, "more than 16 obstructed compactions should fail, but only {failed} did");
    }
}

#[test]
fn a_crash_while_swap_files_are_renamed_loses_nothing() {
    for shape in &shapes()[..2] {
        let dir = tempfile::tempdir().unwrap();
        let log = filled(&dir);
        let (expected, active) = (committed(&log), log.view.active().base.0);
        finish(begin_as(&log, shape)).unwrap();
        log.remove_due_files(NOW.plus_ms(1 << 40)).unwrap();
        let new = bases(&log).into_iter().filter(|base| *base != active);
        let names: Vec<String> = new.flat_map(|base| SegmentFiles::names(Offset(base), "")).collect();
        assert_eq!(names.len() > 4, shape.1.is_some());
        // Recreate the state in which only the first `done` files have lost their `.swap` suffix.
        for done in 0..names.len() {
            let dir = copy(dir.path());
            for name in names.iter().skip(done).filter(|name| host::fs::exists(dir.path().join(name))) {
                host::fs::rename(dir.path().join(name), dir.path().join(format!("{name}.swap"))).unwrap();
            }
            survives(dir.path(), &log, &expected, &format!("after {done} renames"));
        }
    }
}

#[test]
fn a_second_crash_during_recovery_loses_nothing() {
    // Set up an interrupted swap of two new segments: the second is already `.swap`, the first is still `.cleaned`.
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let expected = committed(&log);
    let first_segment = host::fs::read(dir.path().join("00000000000000000000.log")).unwrap();
    let last = model::batch::Batches::new(&first_segment).map(Result::unwrap).last().unwrap();
    let put = |name: String, bytes: &[u8]| {
        host::fs::File::create_new(dir.path().join(name)).unwrap().write_all_at(bytes, 0).unwrap();
    };
    let base = last.base_offset().0;
    for suffix in ["index", "timeindex"] {
        put(format!("{:020}.{suffix}.cleaned", 0), b"");
        put(format!("{base:020}.{suffix}.swap"), b"");
    }
    put(format!("{:020}.log.cleaned", 0), &first_segment);
    put(format!("{base:020}.log.swap"), last.bytes());
    let is_swap = |name: &str| name.ends_with(".swap");
    survives(dir.path(), &log, &expected, "after one of two segments was renamed to .swap");
    // Simulate a crash after each file that recovery removes. Recovery removes the `.swap` files first, so sort them to
    // the front.
    let mut leftovers = left_over(dir.path());
    leftovers.sort_by_key(|name| !is_swap(name));
    for name in leftovers {
        host::fs::remove_file(dir.path().join(&name)).unwrap();
        survives(dir.path(), &log, &expected, &format!("without {name}"));
    }
}
