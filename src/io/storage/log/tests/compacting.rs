//! Compaction of whole logs, with concurrent changes.

use model::batch::{BatchSettings, Compression};
use model::{Offset, ProducerId, Timestamp};

use super::keyed::*;
use super::kit::*;
use crate::log::{Beginning, CleanError, CleanStep, CleanerConfig, Cleaning, Log, LogConfig, RecordRemoval};

/// Appends `count` batches of two records each, cycling through ten keys. Then rolls a new segment.
fn fill(log: &Log, count: usize) {
    for n in 0..count {
        let (one, two) = (format!("k{}", n % 5), format!("l{}", n % 5));
        let value = format!("{n}-{}", "x".repeat(60));
        put(log, &[(&one, &value), (&two, &value)]);
    }
    log.roll(NOW).unwrap();
}

#[test]
fn compaction_retains_the_last_record_of_each_key() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    put(&log, &[("a", "1"), ("b", "1")]);
    put(&log, &[("a", "2"), ("c", "1")]);
    log.roll(NOW).unwrap();
    put(&log, &[("a", "3")]);
    assert!(compact(&log, NOW));
    assert_eq!(one_line(&log), "1:b=1 2:a=2 3:c=1 4:a=3", "the active segment should not be compacted");
    assert_eq!((log.compaction().checkpoint(), log.end_offset()), (Some(Offset(4)), Offset(5)));
    assert!(!compact(&log, NOW), "no second compaction should be due");
    log.roll(NOW).unwrap();
    assert!(compact(&log, NOW));
    assert_eq!(one_line(&log), "1:b=1 3:c=1 4:a=3");
}

#[test]
fn small_segments_are_merged_and_offsets_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 100);
    let (before, segments, all) = (table(&log), log.segment_count(), read_contents(&log, Offset(0), 1 << 20));
    assert!(segments > 8, "{segments}");
    let cleaning = begin(&log, SETTINGS, NOW).unwrap();
    assert!(
        Cleaning::begin(&log, cleaning.range(), SETTINGS, NOW).is_none(),
        "only one compaction should run at a time"
    );
    assert!(finish(cleaning).unwrap() > 20, "the compaction should take many small steps");
    assert_eq!(table(&log), before);
    let after = read_contents(&log, Offset(0), 1 << 20);
    assert!(after.len() == 10 && after.iter().all(|record| all.contains(record)), "{after:?}");
    // Read from every offset: if its record was removed, the read should start at the next remaining one.
    for from in 0..=log.end_offset().0 {
        for max in [1, 200, 1 << 20] {
            let expected: Vec<_> = after.iter().filter(|(offset, _)| *offset >= from).cloned().collect();
            assert_eq!(read_contents(&log, Offset(from), max), expected, "{from} {max}");
        }
    }
    assert_eq!(log.offset_for_timestamp(NOW).unwrap().unwrap().1, Offset(190));
    assert!(log.files_to_remove() > 0 && left_over(dir.path()).is_empty());
    assert!(log.remove_due_files(NOW.plus_ms(60_000)).unwrap() > 0);
    // A second compaction merges the small segments that the first one left.
    fill(&log, 100);
    let before = table(&log);
    assert!(compact(&log, NOW) && !compact(&log, NOW));
    assert_eq!((table(&log), read_contents(&log, Offset(0), 1 << 20).len()), (before, 10));
    assert!(log.segment_count() < segments + 3, "compacted segments should be merged: {}", log.segment_count());
}

#[test]
fn a_compacted_log_survives_any_shutdown() {
    for clean_shutdown in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let log = fresh(&dir);
        fill(&log, 60);
        compact(&log, NOW);
        fill(&log, 20);
        compact(&log, NOW);
        put(&log, &[("k1", "last")]);
        let (shown_before, by_timestamp) = (one_line(&log), log.offset_for_timestamp(NOW).unwrap());
        if clean_shutdown {
            log.close().unwrap();
        }
        let log = reopen(dir.path(), clean_shutdown, &log);
        assert_eq!((one_line(&log), log.offset_for_timestamp(NOW).unwrap()), (shown_before, by_timestamp));
        assert!(log.compaction().checkpoint().is_some());
    }
}

#[test]
fn several_compactions_are_needed_if_the_offset_map_is_small() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 100);
    let expected = table(&log);
    let tiny = CleanerConfig { map_bytes: 24 * 4, load_factor: 1.0, ..SETTINGS };
    let mut rounds = 0;
    let mut upto = Offset(0);
    while let Some(cleaning) = begin(&log, tiny, NOW) {
        assert!(finish(cleaning).unwrap() > 1);
        assert!(log.compaction().checkpoint().unwrap() > upto, "every compaction should make progress");
        upto = log.compaction().checkpoint().unwrap();
        assert_eq!(table(&log), expected);
        rounds += 1;
    }
    assert_eq!((rounds, upto, log.end_offset()), (50, Offset(200), Offset(200)), "each round should cover four keys");
}

#[test]
fn a_truncation_invalidates_an_earlier_cleanable_range() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 60);
    let range = log.compaction().cleanable(NOW).unwrap();
    assert!(range.first_uncleanable > Offset(70));
    log.truncate_to(Offset(70), NOW).unwrap();
    assert!(Cleaning::begin(&log, range, SETTINGS, NOW).is_none());
    assert!(compact(&log, NOW), "a range computed after the truncation should be compacted");
}

#[test]
fn a_batch_larger_than_the_buffer_is_compacted() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    log.set_config(LogConfig { segment_bytes: 1 << 20, ..compacted() });
    let large = "y".repeat(5000);
    for codec in [Compression::None, Compression::Zstd, Compression::Gzip] {
        let settings = BatchSettings { compression: codec, ..BatchSettings::default() };
        put_as(&log, &[("a", &large), ("b", "1"), ("c", &large)], settings);
    }
    log.roll(NOW).unwrap();
    let tiny = CleanerConfig { buffer_bytes: 1, ..SETTINGS };
    finish(begin(&log, tiny, NOW).unwrap()).unwrap();
    assert_eq!(one_line(&log), format!("6:a={large} 7:b=1 8:c={large}"));
}

#[test]
fn tombstones_are_removed_after_delete_retention_ms() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    put(&log, &[("a", "1"), ("b", "1")]);
    put(&log, &[("a", ""), ("c", "1")]);
    log.roll(NOW).unwrap();
    compact(&log, NOW);
    assert_eq!(one_line(&log), "1:b=1 2:a=- 3:c=1");
    let another_round = |after_ms: i64| {
        put(&log, &[("d", "1")]);
        log.roll(NOW).unwrap();
        compact(&log, NOW.plus_ms(after_ms));
        one_line(&log)
    };
    assert_eq!(another_round(999), "1:b=1 2:a=- 3:c=1 4:d=1");
    assert_eq!(another_round(1000), "1:b=1 3:c=1 5:d=1");
}

/// Offsets 0 to 4 initially hold: a=1, its abort marker, b=1, its commit marker, and a non-transactional b=2.
#[test]
fn markers_are_removed_once_their_transactions_are_compacted_away() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    put_as(&log, &[("a", "1")], in_transaction(1, 0));
    end(&log, 1, false);
    put_as(&log, &[("b", "1")], in_transaction(2, 0));
    end(&log, 2, true);
    put(&log, &[("b", "2")]);
    log.roll(NOW).unwrap();
    let aborted = |log: &Log| log.aborted_txns(Offset(0), log.end_offset()).unwrap().len();
    compact(&log, NOW);
    // Compaction removes a=1 and b=1. It keeps the two empty batches, because each is its producer's last batch.
    assert_eq!((one_line(&log).as_str(), aborted(&log)), ("0:empty 1:marker 2:empty 3:marker 4:b=2", 1));
    let log = reopen(dir.path(), false, &log);
    assert_eq!((one_line(&log).as_str(), aborted(&log)), ("0:empty 1:marker 2:empty 3:marker 4:b=2", 1), "recovered");
    put_as(&log, &[("c", "1")], in_transaction(1, 1));
    end(&log, 1, true);
    put_as(&log, &[("c", "2")], in_transaction(2, 1));
    end(&log, 2, true);
    log.roll(NOW).unwrap();
    compact(&log, NOW);
    // The empty batches at offsets 0 and 2 are gone now. Their markers become obsolete in the next compaction, and are
    // removed `delete.retention.ms` (1000 ms) later.
    let text = "1:marker 3:marker 4:b=2 5:empty 6:marker 7:c=2 8:marker";
    assert_eq!((one_line(&log).as_str(), aborted(&log)), (text, 1));
    for (after_ms, text, txns) in [
        (0, "1:marker 3:marker 4:b=2 5:empty 6:marker 7:c=2 8:marker 9:d=1", 0),
        (999, "1:marker 3:marker 4:b=2 5:empty 6:marker 7:c=2 8:marker 10:d=1", 0),
        (1000, "4:b=2 5:empty 6:marker 7:c=2 8:marker 11:d=1", 0),
    ] {
        put(&log, &[("d", "1")]);
        log.roll(NOW).unwrap();
        compact(&log, NOW.plus_ms(after_ms));
        assert_eq!((one_line(&log).as_str(), aborted(&log)), (text, txns), "{after_ms}");
    }
    assert_eq!(log.last_stable_offset(), log.end_offset());
}

#[test]
fn an_open_transaction_is_not_compacted() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    put(&log, &[("a", "1")]);
    log.roll(NOW).unwrap();
    put_as(&log, &[("a", "2")], in_transaction(1, 0));
    log.roll(NOW).unwrap();
    put(&log, &[("a", "3")]);
    log.roll(NOW).unwrap();
    compact(&log, NOW);
    assert_eq!(one_line(&log), "0:a=1 1:a=2 2:a=3");
    end(&log, 1, false);
    log.roll(NOW).unwrap();
    compact(&log, NOW);
    assert_eq!(one_line(&log), "1:empty 2:a=3 3:marker");
}

#[test]
fn idempotent_producers_continue_after_a_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    for n in 0..30 {
        put_as(&log, &[("a", "x"), ("b", "y")], idempotent(&[], n % 3, 0, (n / 3 * 2) as i32));
    }
    put(&log, &[("a", "z"), ("b", "z")]);
    log.roll(NOW).unwrap();
    compact(&log, NOW);
    assert_eq!(one_line(&log), "55:empty 57:empty 59:empty 60:a=z 61:b=z");
    let log = reopen(dir.path(), false, &log);
    // Delete the producer snapshots, so that recovery has to rebuild the producer state from the batches.
    for entry in host::fs::list_dir(dir.path()).unwrap().iter().filter(|entry| entry.name.ends_with(".snapshot")) {
        host::fs::remove_file(&entry.path).unwrap();
    }
    let log = reopen(dir.path(), false, &log);
    assert_eq!(log.active_producers().iter().map(|p| p.producer_id).collect::<Vec<_>>(), [0, 1, 2].map(ProducerId));
    let retry = put_as(&log, &[("a", "x"), ("b", "y")], idempotent(&[], 1, 0, 18));
    assert_eq!((retry.duplicate, retry.first_offset), (true, Offset(56)));
    let gap = check(keyed(&[("a", "x")], idempotent(&[], 1, 0, 21)));
    assert!(log.append_as_leader(&gap, EPOCH, NOW).is_err());
    assert!(!put_as(&log, &[("a", "x")], idempotent(&[], 1, 0, 20)).duplicate);
}

#[test]
fn truncating_closing_deleting_or_moving_the_log_aborts_a_compaction() {
    type Disturb = fn(&Log, &tempfile::TempDir);
    let disturbances: [(&str, Disturb); 5] = [
        ("truncated", |log, _| assert!(log.truncate_to(Offset(70), NOW).unwrap())),
        ("fully truncated", |log, _| log.reset(Beginning::at(Offset(500)), NOW).unwrap()),
        ("closed", |log, _| log.close().unwrap()),
        ("deleted", |log, _| log.delete().unwrap()),
        ("moved", |log, dir| log.rename_dir(dir.path().join("elsewhere")).unwrap()),
    ];
    for (name, disturb) in disturbances {
        let mut steps = 0;
        loop {
            let root = tempfile::tempdir().unwrap();
            let dir = tempfile::tempdir_in(root.path()).unwrap();
            let log = fresh(&dir);
            fill(&log, 60);
            let mut cleaning = begin(&log, SETTINGS, NOW).unwrap();
            let is_done = (0..steps).any(|_| matches!(cleaning.step().unwrap(), CleanStep::Done(_)));
            if is_done {
                break;
            }
            disturb(&log, &root);
            assert!(matches!(cleaning.step(), Err(CleanError::Interrupted)), "{name} after {steps} steps");
            drop(cleaning);
            assert!(log.failure().is_none(), "{name} after {steps} steps");
            assert!(!log.compaction().is_blocked());
            if name != "deleted" {
                assert!(left_over(&log.dir()).is_empty(), "{name} after {steps} steps: {:?}", left_over(&log.dir()));
            }
            if name == "truncated" {
                // The log ends at the base offset of its segment once the cleaner has emptied that one.
                assert!(matches!(log.end_offset().0, 54 | 70) && log.compaction().checkpoint().is_none());
                fill(&log, 5);
                let expected = table(&log);
                assert!(compact(&log, NOW));
                assert_eq!((table(&log), expected.len()), (expected, 10));
            }
            steps += 7;
        }
        assert!(steps > 20, "{name}: {steps}");
    }
}

#[test]
fn compaction_does_not_restore_segments_deleted_by_retention() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 60);
    let mut cleaning = begin(&log, SETTINGS, NOW).unwrap();
    while cleaning.stats().records_read == 0 {
        cleaning.step().unwrap();
    }
    log.increment_log_start_offset(Offset(100)).unwrap();
    log.enforce_retention(NOW).unwrap();
    let first = log.first_segment_base();
    assert!(first > Offset(0));
    assert!(matches!(finish(cleaning), Err(CleanError::Interrupted)));
    assert_eq!((log.first_segment_base(), log.start_offset()), (first, Offset(100)));
    assert!(left_over(dir.path()).is_empty());
    assert!(compact(&log, NOW));
    assert_eq!(read_contents(&log, Offset(100), 1 << 20).len(), 10);
}

#[test]
fn a_truncation_lowers_the_cleaner_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 60);
    compact(&log, NOW);
    assert_eq!(log.compaction().checkpoint(), Some(Offset(120)));
    log.truncate_to(Offset(115), NOW).unwrap();
    let checkpoint = log.compaction().checkpoint().unwrap();
    assert!(checkpoint < Offset(115), "the whole active segment should be dirty: {checkpoint}");
    log.reset(Beginning::at(Offset(7)), NOW).unwrap();
    assert_eq!(log.compaction().checkpoint(), Some(Offset(7)));
}

#[test]
fn a_corrupt_log_is_not_compacted() {
    for (at, len) in [(61 + 8, 1), (8, 4), (16, 1), (3, 2), (23, 2)] {
        let dir = tempfile::tempdir().unwrap();
        let log = fresh(&dir);
        fill(&log, 60);
        let path = dir.path().join("00000000000000000000.log");
        let second_batch_at = model::batch::Batch::first(&host::fs::read(&path).unwrap()).unwrap().len() as u64;
        host::fs::File::open_rw(&path).unwrap().write_all_at(&vec![0x7f; len], second_batch_at + at).unwrap();
        let result = finish(begin(&log, SETTINGS, NOW).unwrap());
        assert!(matches!(result, Err(CleanError::Uncleanable(_))), "{at}: {result:?}");
        assert!(log.failure().is_none() && left_over(dir.path()).is_empty());
        assert_eq!(log.compaction().checkpoint(), None);
    }
}

#[test]
fn a_compacted_segment_keeps_the_modification_time() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 5);
    let path = dir.path().join("00000000000000000000.log");
    let old = Timestamp(1_600_000_000_123);
    host::fs::File::open_rw(&path).unwrap().set_modified(old).unwrap();
    compact(&log, NOW);
    assert_eq!(host::fs::File::open_read(&path).unwrap().modified().unwrap(), old);
}

#[test]
fn reads_continue_after_an_empty_segment() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    log.set_config(LogConfig { segment_bytes: 200, ..compacted() });
    for n in 0..20 {
        put(&log, &[("a", &format!("{n}{}", "x".repeat(90)))]);
    }
    log.roll(NOW).unwrap();
    compact(&log, NOW);
    put(&log, &[("b", "1")]);
    let last = format!("19:a=19{} 20:b=1", "x".repeat(90));
    assert_eq!(one_line(&log), last);
    for clean_stop in [false, true] {
        if clean_stop {
            log.close().unwrap();
        }
        assert_eq!(one_line(&reopen(dir.path(), clean_stop, &log)), last);
    }
}

#[test]
fn switching_compaction_off_aborts_a_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 10);
    let before = one_line(&log);
    let mut cleaning = begin(&log, SETTINGS, NOW).unwrap();
    log.set_config(compacted());
    assert!(cleaning.step().is_ok(), "the compaction should continue while the policy is unchanged");
    log.set_config(small());
    assert!(matches!(finish(cleaning), Err(CleanError::Interrupted)));
    assert_eq!(one_line(&log), before);
    assert!(Cleaning::begin(&log, log.compaction().cleanable(NOW).unwrap(), SETTINGS, NOW).is_none());
}

#[test]
fn a_hole_below_the_log_start_offset_does_not_stop_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    fill(&log, 40);
    let (first, next) = log.view.segment_with(Offset(0));
    first.set_missing_from(Some(Offset(2)));
    log.repair().announce_damage();
    log.increment_log_start_offset(next.unwrap()).unwrap();
    let before = table(&log);
    assert!(compact(&log, NOW));
    assert_eq!(table(&log), before);
}

#[test]
fn a_removal_takes_only_the_given_records_and_keeps_transactions_as_they_are() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    put(&log, &[("a", "1"), ("b", "1")]);
    put_as(&log, &[("c", "1")], in_transaction(1, 0));
    put_as(&log, &[("d", "1")], in_transaction(1, 1));
    end(&log, 1, false);
    let aborted = log.aborted_txns(Offset(0), Offset(5)).unwrap();
    let removed = [Offset(0)..Offset(1), Offset(2)..Offset(3)];
    let mut removal = RecordRemoval::begin(&log, &removed, NOW).unwrap().unwrap();
    assert!(RecordRemoval::begin(&log, &removed, NOW).unwrap().is_none(), "only one rewrite should run at a time");
    while removal.step().unwrap() != CleanStep::Done(Offset(5)) {}
    drop(removal);
    let log = reopen(dir.path(), false, &log);
    assert_eq!(one_line(&log), "1:b=1 2:empty 3:d=1 4:marker");
    assert_eq!(log.aborted_txns(Offset(0), Offset(5)).unwrap(), aborted);
}
