//! The last stable offset and the aborted transactions, before and after recovery.

use model::batch::{BatchSettings, EndTransactionMarker};
use model::{Offset, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence, TransactionCheck};
use replication::AppendOrigin;
use replication::validate::{Rules, validate};

use super::kit::*;
use crate::log::{Log, LogConfig};

fn write(log: &Log, id: i64, sequence: i32) {
    let settings = BatchSettings { is_transactional: true, ..idempotent(&[], id, 0, sequence) };
    log.append_as_leader(&check(batch(&["in a transaction"], NOW, settings)), EPOCH, NOW).unwrap();
}

fn end(log: &Log, id: i64, commit: bool) {
    let marker = EndTransactionMarker { commit, coordinator_epoch: 0, timestamp: NOW };
    let bytes = marker.batch(ProducerId(id), ProducerEpoch(0)).unwrap();
    let rules = Rules { origin: AppendOrigin::Coordinator, ..Rules::default() };
    log.append_as_leader(&validate(&bytes, &rules, NOW).unwrap(), EPOCH, NOW).unwrap();
}

/// Appends three interleaved transactions. Producer 1 writes offsets 0 and 2, and aborts at 3. Producer 2 writes offset
/// 1 and commits at 5. Producer 3 writes offset 4 and aborts at 6. Offset 7 is not transactional.
fn append_transactions(log: &Log) {
    for (id, sequence) in [(1, 0), (2, 0), (1, 1)] {
        write(log, id, sequence);
    }
    end(log, 1, false);
    write(log, 3, 0);
    end(log, 2, true);
    end(log, 3, false);
    append(log, &["x"]);
}

fn aborted(log: &Log, from: i64, upto: i64) -> Vec<(i64, i64, i64, i64)> {
    let found = log.aborted_txns(Offset(from), Offset(upto)).unwrap();
    found.iter().map(|t| (t.producer_id.0, t.first_offset.0, t.last_offset.0, t.last_stable_offset.0)).collect()
}

#[test]
fn an_open_transaction_limits_the_last_stable_offset() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    append(&log, &["x"]);
    write(&log, 1, 0);
    append(&log, &["y"]);
    assert_eq!((log.last_stable_offset(), log.high_watermark()), (Offset(1), Offset(3)));
    let producer = ProducerIdAndEpoch { id: ProducerId(1), epoch: ProducerEpoch(0) };
    assert_eq!(log.start_verification(producer, Sequence(1), true, NOW), Ok(TransactionCheck::Ongoing));
    end(&log, 1, true);
    assert_eq!(log.last_stable_offset(), Offset(1), "the LSO should not advance until the marker is replicated");
    log.set_high_watermark(Offset(4));
    assert_eq!(log.last_stable_offset(), Offset(4));
}

#[test]
fn other_brokers_learn_only_of_committed_batches() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    let told = |below| log.sure_producers_below(Offset(below)).map(|it| Vec::from_iter(it.last_offsets()));
    write(&log, 1, 0);
    write(&log, 1, 1);
    log.set_high_watermark(Offset(1));
    assert_eq!((told(1), told(9)), (Some(vec![Offset(0)]), None));
    log.set_high_watermark(Offset(2));
    assert_eq!(told(9), Some(vec![Offset(0), Offset(1)]));
}

#[test]
fn aborted_transactions_are_found_before_and_after_a_restart() {
    let expected = [(1, 0, 3, 1), (3, 4, 6, 7)];
    for config in [LogConfig::default(), LogConfig { segment_bytes: 90, ..LogConfig::default() }] {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, config.clone());
        append_transactions(&log);
        let assert_aborted = |log: &Log| {
            assert_eq!(aborted(log, 0, 8), expected);
            assert_eq!(aborted(log, 0, 1), expected[..1], "a transaction that ends after the range should be found");
            assert_eq!(aborted(log, 4, 8), expected[1..]);
            assert_eq!(aborted(log, 7, 8), []);
            let slice = log.read(Offset(5), 1, log.end_offset(), true).unwrap();
            assert_eq!(log.aborted_in(&slice).unwrap().len(), 1);
        };
        assert_aborted(&log);
        drop(log);
        let log = unclean(&dir, config.clone());
        assert_aborted(&log);
        log.close().unwrap();
        let log = clean(&dir, config.clone());
        assert_aborted(&log);
        log.truncate_to(Offset(6), NOW).unwrap();
        assert_eq!(aborted(&log, 0, 8), expected[..1]);
        assert_eq!(log.last_stable_offset(), Offset(4), "truncating a marker should reopen its transaction");
    }
}

#[test]
fn readers_do_not_open_a_transaction_index_before_it_exists() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    // Remove the directory, so that `add_aborted` fails to create the `.txnindex` file.
    host::fs::remove_dir_all(dir.path()).unwrap();
    let txn = crate::log::AbortedTxn {
        producer_id: ProducerId(1),
        first_offset: Offset(0),
        last_offset: Offset(1),
        last_stable_offset: Offset(2),
    };
    assert!(log.view.active().add_aborted(txn).is_err());
    assert_eq!(aborted(&log, 0, 2), []);
}

#[test]
fn looking_up_aborted_transactions_fails_once_retention_has_deleted_the_segment() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, LogConfig { retention_bytes: 0, ..small() });
    append_transactions(&log);
    let slice = log.read(Offset(0), 1000, log.end_offset(), true).unwrap();
    assert_eq!(log.enforce_retention(NOW).unwrap(), 1);
    assert_eq!(log.aborted_in(&slice).unwrap_err().code(), model::ErrorCode::OffsetOutOfRange);
}

#[test]
fn losing_an_index_of_a_compacted_segment_keeps_open_transactions() {
    use super::keyed;
    for suffix in ["index", "timeindex"] {
        let dir = tempfile::tempdir().unwrap();
        let log = keyed::fresh(&dir);
        for key in ["a", "k"] {
            keyed::put(&log, &[(key, "old")]);
        }
        log.roll(NOW).unwrap();
        keyed::put(&log, &[("k", &"new".repeat(630))]);
        log.roll(NOW).unwrap();
        keyed::finish(keyed::begin(&log, keyed::SETTINGS, NOW).unwrap()).unwrap();
        keyed::put_as(&log, &[("open", "x")], keyed::in_transaction(1, 0));
        assert_eq!(log.segment_count(), 3);
        log.close().unwrap();
        host::fs::remove_file(dir.path().join(format!("{:020}.{suffix}", 0))).unwrap();
        let log = keyed::reopen(dir.path(), true, &log);
        assert_eq!(log.last_stable_offset(), Offset(3), "{suffix}");
        end(&log, 1, false);
        assert_eq!(aborted(&log, 0, 5), [(1, 3, 4, 5)], "{suffix}");
    }
}

#[test]
fn losing_an_offset_index_keeps_aborted_transactions_that_began_in_a_deleted_segment() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    write(&log, 1, 0);
    log.roll(NOW).unwrap();
    write(&log, 1, 1);
    end(&log, 1, false);
    log.roll(NOW).unwrap();
    log.set_high_watermark(Offset(3));
    log.increment_log_start_offset(Offset(1)).unwrap();
    log.enforce_retention(NOW).unwrap();
    log.close().unwrap();
    host::fs::remove_file(dir.path().join(format!("{:020}.index", 1))).unwrap();
    assert_eq!(aborted(&super::keyed::reopen(dir.path(), true, &log), 1, 3), [(1, 0, 2, 3)]);
}

#[test]
fn aborted_transactions_are_found_after_all_indexes_were_removed() {
    for suffixes in [&["index"][..], &["index", "snapshot"]] {
        let (dir, config) = (tempfile::tempdir().unwrap(), LogConfig { segment_bytes: 90, ..LogConfig::default() });
        let log = unclean(&dir, config.clone());
        append_transactions(&log);
        log.close().unwrap();
        let files = host::fs::list_dir(dir.path()).unwrap();
        for file in files.iter().filter(|file| suffixes.iter().any(|suffix| file.name.ends_with(suffix))) {
            host::fs::remove_file(&file.path).unwrap();
        }
        assert_eq!(aborted(&clean(&dir, config), 0, 8), [(1, 0, 3, 1), (3, 4, 6, 7)], "{suffixes:?}");
    }
}

#[test]
fn a_truncation_keeps_a_transaction_open_that_began_below_the_log_start() {
    for rolls in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, small());
        write(&log, 1, 0);
        if rolls {
            log.roll(NOW).unwrap();
        }
        append(&log, &["kept"]);
        append(&log, &["truncated"]);
        log.increment_log_start_offset(Offset(1)).unwrap();
        log.truncate_to(Offset(2), NOW).unwrap();
        assert_eq!(log.last_stable_offset(), Offset(1));
        end(&log, 1, false);
        assert_eq!(aborted(&log, 0, 3), [(1, 0, 2, 3)]);
    }
}

#[test]
fn markers_and_aborted_records_are_not_unread() {
    use crate::log::Unread;

    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, small());
    append_transactions(&log);
    let unread = |from, upto| log.first_unread(Offset(from)..Offset(upto)).unwrap();
    assert_eq!(unread(0, 8), Unread::At(Offset(1)));
    assert_eq!(unread(2, 8), Unread::At(Offset(7)));
    assert_eq!(unread(2, 7), Unread::NoneBefore(Offset(7)));
}
