//! Replicas that diverge where compaction has left a gap.

use std::sync::Arc;

use model::batch::{BatchSettings, Batches, EndTransactionMarker, patch_base_offset_and_epoch};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};

use super::keyed::*;
use super::kit::*;
use crate::log::{CopyStep, Log, LogConfig};

/// Appends a batch for each key, in its leader epoch.
fn written(dir: &tempfile::TempDir, keys: &[(&str, i32)]) -> Arc<Log> {
    let log = fresh(dir);
    for (key, epoch) in keys {
        let batch = check(keyed(&[(key, &epoch.to_string())], BatchSettings::default()));
        log.append_as_leader(&batch, LeaderEpoch(*epoch), NOW).unwrap();
        log.roll(NOW).unwrap();
    }
    log
}

fn catch_up(future: &Log, current: &Log) {
    assert!((0..100).any(|_| future.copy_from(current, 1 << 20, NOW).unwrap() == CopyStep::CaughtUp));
}

/// Returns a log that was copied after a compaction like Kafka's, which keeps nothing for the leader epochs.
fn compacted_copy(dir: &tempfile::TempDir, keys: &[(&str, i32)]) -> Arc<Log> {
    let other = tempfile::tempdir().unwrap();
    let (original, copy) = (written(&other, keys), fresh(dir));
    original.set_high_watermark(original.end_offset());
    assert!(compact(&original, NOW));
    catch_up(&copy, &original);
    copy
}

#[test]
fn no_gap_of_a_replicated_log_hides_where_a_leader_epoch_begins() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let epochs = [1, 1, 1, 2, 4, 4, 4, 5, 5, 5];
    let (original, copy) = (written(&dirs[0], &epochs.map(|epoch| ("k", epoch))), fresh(&dirs[1]));
    original.set_config(LogConfig { is_replicated: true, ..compacted() });
    original.set_high_watermark(original.end_offset());
    assert!(compact(&original, NOW));
    catch_up(&copy, &original);
    assert_eq!(one_line(&copy), "0:empty 3:empty 4:empty 7:empty 9:k=5");
    assert_eq!(copy.leader_epochs(), original.leader_epochs());
}

#[test]
fn with_a_replica_on_kafka_only_the_last_batch_of_a_producer_stays_empty() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let log = fresh(&dirs[0]);
    log.set_config(LogConfig { is_replicated: true, ..compacted() });
    let append = |log: &Log, settings, epoch| {
        let batch = check(keyed(&[("k", "v")], settings));
        let appended = log.append_as_leader(&batch, LeaderEpoch(epoch), NOW).unwrap();
        log.set_high_watermark(log.end_offset());
        appended
    };
    let compact_with_kafka = || {
        log.roll(NOW).unwrap();
        let mut cleaning = begin(&log, SETTINGS, NOW).unwrap();
        cleaning.set_has_replica_on_kafka();
        finish(cleaning).unwrap();
    };
    for (sequence, epoch) in (0..).zip([1, 1, 2, 3]) {
        append(&log, idempotent(&[], 7, 0, sequence), epoch);
    }
    for epoch in [4, 4] {
        append(&log, BatchSettings::default(), epoch);
    }
    compact_with_kafka();
    assert_eq!(one_line(&log), "3:empty 5:k=v");

    // A replica that copies the log recognizes a retry of the last batch, and notices a tail that it cannot compare.
    let copy = fresh(&dirs[1]);
    catch_up(&copy, &log);
    assert_eq!(copy.unproven_tail(LeaderEpoch(3), Offset(5)).unwrap(), Some(Offset(4)));
    assert!(append(&copy, idempotent(&[], 7, 0, 3), 5).duplicate);

    // Once all replicas run Ottla, the other empty batches stay too, but only until a replica is on Kafka again.
    append(&log, idempotent(&[], 7, 0, 4), 4);
    for epoch in [5, 5] {
        append(&log, BatchSettings::default(), epoch);
    }
    log.roll(NOW).unwrap();
    assert!(compact(&log, NOW));
    assert_eq!(one_line(&log), "3:empty 6:empty 7:empty 8:k=v");
    append(&log, BatchSettings::default(), 5);
    compact_with_kafka();
    assert_eq!(one_line(&log), "6:empty 9:k=v");
}

#[test]
fn a_header_that_stays_for_its_epoch_needs_no_marker() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    log.set_config(LogConfig { is_replicated: true, producer_expiration_ms: 1, ..compacted() });
    let append = |settings| {
        log.append_as_leader(&check(keyed(&[("k", "1")], settings)), LeaderEpoch(1), NOW).unwrap();
        log.set_high_watermark(log.end_offset());
    };
    append(in_transaction(7, 0));
    let marker = EndTransactionMarker { commit: false, coordinator_epoch: 0, timestamp: NOW };
    let mut marker = marker.batch(ProducerId(7), ProducerEpoch(0)).unwrap().to_vec();
    patch_base_offset_and_epoch(&mut marker, Offset(1), LeaderEpoch(1));
    log.append_as_follower(&marker, LeaderEpoch(1), NOW).unwrap();
    log.expire_producers(NOW.plus_ms(10));
    for round in 0..3 {
        append(BatchSettings::default());
        log.roll(NOW).unwrap();
        assert!(compact(&log, NOW.plus_ms(5_000 * round)));
    }
    assert_eq!(one_line(&log), "0:empty 4:k=1");
    let bytes = log.read_checked(Offset(0)..Offset(1), 1 << 20).unwrap().read_all().unwrap();
    let header = Batches::new(&bytes).next().unwrap().unwrap();
    assert!(!header.producer_id().is_some() && !header.is_transactional() && !header.is_control());
}

/// Returns a log in which compaction has removed the transaction of producer 7, whose marker lay after a producer
/// snapshot. That of producer 8 has the offsets 3 and 5, and keeps both.
fn with_compacted_transaction(dir: &tempfile::TempDir) -> Arc<Log> {
    let log = fresh(dir);
    log.set_config(LogConfig { producer_expiration_ms: 1, ..compacted() });
    // The first two segments are too large to be merged, so the snapshot between them stays.
    let large = "v".repeat(1_200);
    put(&log, &[("a", &large)]);
    put_as(&log, &[("k", "0")], in_transaction(7, 0));
    log.roll(NOW).unwrap();
    end(&log, 7, true);
    put_as(&log, &[("b", &large)], in_transaction(8, 0));
    put(&log, &[("c", "0")]);
    end(&log, 8, true);
    log.expire_producers(NOW.plus_ms(10));
    for round in 0..3 {
        put(&log, &[("k", "1")]);
        log.roll(NOW).unwrap();
        assert!(compact(&log, NOW.plus_ms(5_000 * round)));
    }
    let offsets = Vec::from_iter(read_contents(&log, Offset(0), 1 << 20).into_iter().map(|(offset, _)| offset));
    assert_eq!(offsets, [0, 3, 4, 5, 8]);
    log
}

#[test]
fn a_truncation_reopens_only_a_transaction_whose_marker_it_removes() {
    for (cut, stable) in [(6, 6), (5, 3)] {
        let dir = tempfile::tempdir().unwrap();
        let log = with_compacted_transaction(&dir);
        log.truncate_to(Offset(cut), NOW).unwrap();
        assert_eq!(log.last_stable_offset(), Offset(stable));
    }
}

#[test]
fn a_replay_from_an_old_snapshot_reopens_no_compacted_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let log = with_compacted_transaction(&dir);
    for file in host::fs::list_dir(dir.path()).unwrap() {
        if file.name.ends_with(".snapshot") && file.name != format!("{:020}.snapshot", 2) {
            host::fs::remove_file(file.path).unwrap();
        }
    }
    assert_eq!(reopen(dir.path(), true, &log).last_stable_offset(), Offset(9));
}

#[test]
fn a_tail_is_unproven_only_in_a_gap_at_the_end_of_its_epoch() {
    let dir = tempfile::tempdir().unwrap();
    let log = compacted_copy(&dir, &[("a", 1), ("a", 1), ("b", 1), ("c", 2), ("c", 2), ("c", 2), ("d", 3)]);
    assert_eq!(one_line(&log), "1:a=1 2:b=1 5:c=2 6:d=3");
    let tail = |epoch, end| log.unproven_tail(LeaderEpoch(epoch), Offset(end)).unwrap().map(|offset| offset.0);
    assert_eq!([0, 1, 2, 3, 4, 5].map(|end| tail(1, end)), [None, None, None, None, Some(3), Some(3)]);
    assert_eq!([tail(2, 4), tail(2, 6), tail(3, 7)], [None; 3]);
}

#[test]
fn a_future_log_drops_uncommitted_records_in_a_gap_of_the_current_log() {
    let cases: [(&[_], &[_], _); 2] = [
        (&[("a", 1), ("b", 2), ("b", 2), ("b", 2)], &[("a", 1), ("lost", 1)], "0:a=1 3:b=2"),
        (&[("b", 2), ("b", 2), ("b", 2)], &[("lost", 1)], "2:b=2"),
    ];
    for (committed, diverging, expected) in cases {
        let (current_dir, future_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (current, future) = (compacted_copy(&current_dir, committed), written(&future_dir, diverging));
        catch_up(&future, &current);
        assert_eq!(one_line(&future), expected);
    }
}

#[test]
fn a_future_log_drops_uncommitted_records_below_the_start_of_the_current_log() {
    for diverging in [&[("a", 1), ("lost", 1)][..], &[("a", 1), ("lost", 1), ("lost", 1)]] {
        let (current_dir, future_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (current, future) =
            (written(&current_dir, &[("a", 1), ("b", 2), ("c", 2)]), written(&future_dir, diverging));
        current.set_high_watermark(Offset(3));
        current.increment_log_start_offset(Offset(2)).unwrap();
        catch_up(&future, &current);
        assert_eq!((future.first_segment_base(), one_line(&future).as_str()), (Offset(2), "2:c=2"));
    }
}

#[test]
fn a_future_log_follows_the_replacement_of_a_mirrored_tail() {
    let keys = [("a", 1), ("b", 1), ("b", 1), ("c", 1), ("c", 1)];
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (leader, current, future) = (compacted_copy(&dirs[0], &keys), written(&dirs[1], &keys), fresh(&dirs[2]));
    current.set_mirrored_tail(true).unwrap();
    catch_up(&future, &current);
    let bytes = leader.read_checked(Offset(0)..Offset(5), 1 << 20).unwrap().read_all().unwrap();
    let (from, rest) = current.skip_equal(Offset(0), &bytes).unwrap();
    assert_eq!(from, Offset(1));
    current.replace_tail(from, rest, LeaderEpoch(1), NOW).unwrap();
    current.set_high_watermark(Offset(5));
    current.set_mirrored_tail(false).unwrap();
    catch_up(&future, &current);
    assert_eq!([one_line(&current), one_line(&future)], ["0:a=1 2:b=1 4:c=1"; 2]);
    assert!(!future.repair().has_mirrored_tail());
}

#[test]
fn a_log_that_has_started_over_has_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let log = written(&dir, &[("a", 1), ("b", 1)]);
    log.begin_epoch(LeaderEpoch(2)).unwrap();
    log.reset(crate::log::Beginning::at(Offset(9)), NOW).unwrap();
    assert_eq!(log.unproven_tail(LeaderEpoch(1), Offset(2)).unwrap(), None);
}
