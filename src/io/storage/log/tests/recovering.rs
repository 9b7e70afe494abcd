//! Recovery after any kind of shutdown: incomplete batches, corrupt and missing indexes, interrupted swaps.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::fs::File;
use model::{ErrorCode, LeaderEpoch, Offset, ProducerId, TopicPartition};

use super::keyed;
use super::kit::*;
use crate::checkpoints::{self, DirCheckpoints};
use crate::log::{Log, LogConfig, OpenError, OpenOptions};

fn filled(dir: &tempfile::TempDir) -> Log {
    let log = unclean(dir, small());
    for i in 0..60 {
        let sent = batch(&["one", "two"], NOW.plus_ms(i64::from(i)), idempotent(&[], i64::from(i % 3), 0, i / 3 * 2));
        log.append_as_leader(&check(sent), EPOCH, NOW).unwrap();
    }
    log
}

/// Returns the content of all files except producer snapshots. A snapshot's content depends on when it was taken.
fn content(dir: &tempfile::TempDir) -> BTreeMap<String, Vec<u8>> {
    let entries = host::fs::list_dir(dir.path()).unwrap();
    let files = entries.into_iter().filter(|entry| !entry.name.ends_with(".snapshot"));
    files.map(|entry| (entry.name, host::fs::read(&entry.path).unwrap())).collect()
}

fn last_log(dir: &tempfile::TempDir) -> (std::path::PathBuf, u64) {
    let entries = host::fs::list_dir(dir.path()).unwrap();
    let last = entries.into_iter().rfind(|entry| entry.name.ends_with(".log")).unwrap();
    (last.path, last.len)
}

#[test]
fn a_reopened_log_is_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let (all, producers) = (records(&log, Offset(0), 1000), log.active_producers());
    assert!(log.segment_count() > 2);
    log.close().unwrap();
    let files = content(&dir);
    for round in 0..2 {
        for open in [clean, unclean] {
            let log = open(&dir, small());
            assert_eq!(content(&dir), files, "{round}");
            assert_eq!((records(&log, Offset(0), 1000), log.active_producers()), (all.clone(), producers.clone()));
            assert_eq!(log.offset_for_timestamp(NOW.plus_ms(40)).unwrap().unwrap().1, Offset(79));
        }
    }
}

#[test]
fn recovery_writes_the_same_files_as_a_clean_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(&dir));
    drop(unclean(&dir, small()));
    let crashed = (content(&dir), names(&dir));
    let other = tempfile::tempdir().unwrap();
    filled(&other).close().unwrap();
    assert_eq!(crashed, (content(&other), names(&other)));
}

#[test]
fn duplicates_are_detected_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(&dir));
    let log = unclean(&dir, LogConfig { segment_bytes: 1 << 20, ..small() });
    let again = batch(&["one", "two"], NOW, idempotent(&[], 2, 0, 38));
    let appended = log.append_as_leader(&check(again), EPOCH, NOW).unwrap();
    assert_eq!((appended.duplicate, appended.first_offset), (true, Offset(118)));
    assert_eq!(log.active_producers().iter().map(|p| p.producer_id).collect::<Vec<_>>(), [0, 1, 2].map(ProducerId));
}

/// Leaves only the last row of a snapshot with one producer, as Apache Kafka writes it.
fn as_kafka_writes(snapshot: &[u8]) -> Vec<u8> {
    let covered = [&1_i32.to_be_bytes(), &snapshot[snapshot.len() - 46..]].concat();
    [&snapshot[..2], &model::batch::crc32c(&covered).to_be_bytes(), &covered].concat()
}

#[test]
fn a_retry_is_recognized_although_kafkas_snapshot_omits_its_batch() {
    let send = |log: &Log, epoch: i16, sequence: i32| {
        let sent = check(batch(&["x", "y"], NOW, idempotent(&[], 9, epoch, sequence)));
        let appended = log.append_as_leader(&sent, EPOCH, NOW).map_err(|error| error.code())?;
        Ok((appended.duplicate, appended.first_offset))
    };
    // In the second case, the sequence numbers wrap.
    for first in [10, i32::MAX - 3] {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, small());
        let sequence = |step: i32| first.wrapping_add(step * 2) & i32::MAX;
        for step in 0..5 {
            send(&log, 1, sequence(step)).unwrap();
            for _ in 0..3 {
                append(&log, &["0123456789"; 10]);
            }
        }
        assert!(log.segment_count() > 1);
        log.close().unwrap();
        let path = dir.path().join(format!("{:020}.snapshot", 160));
        let snapshot = as_kafka_writes(&host::fs::read(&path).unwrap());
        host::fs::write_whole(&path, &snapshot).unwrap();

        let log = clean(&dir, small());
        for step in 0..5 {
            assert_eq!(send(&log, 1, sequence(step)), Ok((true, Offset(i64::from(step) * 32))));
        }
        // The log never had these, so they must not be acknowledged.
        assert_eq!(send(&log, 1, sequence(-1)), Err(ErrorCode::OutOfOrderSequenceNumber));
        assert_eq!(send(&log, 1, first + 1), Err(ErrorCode::OutOfOrderSequenceNumber));
        assert_eq!(send(&log, 2, sequence(3)), Err(ErrorCode::OutOfOrderSequenceNumber));
        assert_eq!(send(&log, 1, sequence(5)), Ok((false, Offset(160))));
    }
}

/// Sends a batch with one record in a transaction of producer 9. Returns the offset in the response.
fn send_in_transaction(log: &Log, epoch: LeaderEpoch, sequence: i32) -> Result<i64, ErrorCode> {
    let sent = check(batch(&["x"], NOW, keyed::in_transaction(9, sequence)));
    let appended = log.append_as_leader(&sent, epoch, NOW).map_err(|error| error.code())?;
    Ok(appended.first_offset.0)
}

#[test]
fn only_the_open_transaction_has_retries_after_a_restart_or_a_change_of_leader() {
    const REFUSED: Result<i64, ErrorCode> = Err(ErrorCode::OutOfOrderSequenceNumber);
    // Each case has the number of batches in the open transaction, and the responses to the sequence numbers from 0 on.
    // The last sequence number is a new one.
    let cases: [(i32, &[_]); 2] =
        [(0, &[REFUSED, REFUSED, Ok(3)]), (3, &[REFUSED, REFUSED, Ok(3), Ok(4), Ok(5), Ok(6)])];
    for (open, expected) in cases {
        for event in ["crash", "stop", "Kafka's stop", "change of leader"] {
            let dir = tempfile::tempdir().unwrap();
            let follower_dir = tempfile::tempdir().unwrap();
            let log = unclean(&dir, small());
            for sequence in 0..2 + open {
                send_in_transaction(&log, EPOCH, sequence).unwrap();
                if sequence == 1 {
                    keyed::end(&log, 9, false);
                }
            }
            let log = match event {
                "crash" => {
                    drop(log);
                    unclean(&dir, small())
                }
                "change of leader" => {
                    let follower = unclean(&follower_dir, small());
                    let fetched = log.read(Offset(0), 1 << 20, log.end_offset(), true).unwrap().read_all().unwrap();
                    follower.append_as_follower(&fetched, EPOCH, NOW).unwrap();
                    follower
                }
                _ => {
                    log.close().unwrap();
                    if event == "Kafka's stop" {
                        let path = dir.path().join(format!("{:020}.snapshot", log.end_offset().0));
                        host::fs::write_whole(&path, &as_kafka_writes(&host::fs::read(&path).unwrap())).unwrap();
                    }
                    clean(&dir, small())
                }
            };
            let responses = (0..=2 + open).map(|sequence| send_in_transaction(&log, LeaderEpoch(1), sequence));
            assert_eq!(Vec::from_iter(responses), expected, "{event}");
        }
    }
}

#[test]
fn an_incomplete_batch_at_the_end_is_truncated() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let all = records(&log, Offset(0), 1000);
    drop(log);
    let (path, len) = last_log(&dir);
    let whole = host::fs::read(&path).unwrap();
    let mut start = 0;
    for batch in model::batch::Batches::new(&whole) {
        start = len - batch.unwrap().len() as u64;
    }
    for cut_at in start..len {
        let file = File::open_rw(&path).unwrap();
        file.set_len(cut_at).unwrap();
        let log = unclean(&dir, small());
        assert_eq!(log.end_offset(), Offset(118), "{cut_at}");
        assert_eq!(records(&log, Offset(100), 1000), all[100..118]);
        assert_eq!(file.len().unwrap(), start);
        // Fill the rest of the batch with garbage or zeros, as a file system may do in a crash.
        file.write_all_at(&vec![(cut_at % 2 * 0xa5) as u8; (len - cut_at) as usize], cut_at).unwrap();
        let kept = (cut_at - start) as usize;
        file.write_all_at(&whole[start as usize..start as usize + kept], start).unwrap();
        assert_eq!(unclean(&dir, small()).end_offset(), Offset(118), "{cut_at}");
        file.write_all_at(&whole, 0).unwrap();
        assert_eq!(unclean(&dir, small()).end_offset(), Offset(120));
    }
}

#[test]
fn recovery_truncates_the_log_at_the_first_corrupt_batch() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let second_segment_base = log.read(Offset(0), 1 << 20, log.end_offset(), true).unwrap().next_offset;
    drop(log);
    let path = dir.path().join(format!("{:020}.log", second_segment_base.0));
    let mut bytes = host::fs::read(&path).unwrap();
    bytes[300] ^= 1;
    File::open_rw(&path).unwrap().write_all_at(&bytes, 0).unwrap();
    let options = OpenOptions { recovery_point: Offset(100), ..OpenOptions::new(dir.path(), small()) };
    assert_eq!(Log::open(options, NOW).unwrap().end_offset(), Offset(120), "recovery should skip flushed segments");
    let log = unclean(&dir, small());
    let end = log.end_offset();
    assert!(end > second_segment_base && end.0 < second_segment_base.0 + 8, "{end}");
    assert_eq!((log.segment_count(), records(&log, Offset(0), 100).len() as i64), (2, end.0));
    assert_eq!(log.files_to_remove(), 4, "the files of the third segment and its snapshot should await removal");
}

#[test]
fn missing_and_corrupt_indexes_are_rebuilt() {
    type Corruption = fn(&File);
    let corruptions: [Corruption; 5] = [
        |file| file.set_len(0).unwrap(),
        |file| file.set_len(13).unwrap(),
        |file| file.set_len(10 << 20).unwrap(),
        |file| file.write_all_at(&[0xff; 24], 0).unwrap(),
        |file| file.write_all_at(&[0x7f; 24], file.len().unwrap() / 24 * 24).unwrap(),
    ];
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let all = records(&log, Offset(0), 1000);
    log.close().unwrap();
    let good = content(&dir);
    let indexes = || good.keys().filter(|name| name.ends_with("index")).map(|name| dir.path().join(name));
    for path in indexes() {
        host::fs::remove_file(&path).unwrap();
        assert_eq!(records(&clean(&dir, small()), Offset(0), 1000), all);
        assert_eq!(content(&dir), good, "{path:?}");
    }
    for (number, corruption) in corruptions.iter().enumerate() {
        for path in indexes() {
            corruption(&File::open_rw(&path).unwrap());
            drop(unclean(&dir, small()));
            assert_eq!(content(&dir), good, "{number} {path:?}");
        }
    }
    // After a clean shutdown, only the end of each index is checked. Corrupt that part by appending zeros.
    for path in indexes() {
        File::open_rw(&path).unwrap().set_len(10 << 20).unwrap();
        assert_eq!(records(&clean(&dir, small()), Offset(0), 1000), all);
        assert_eq!(content(&dir), good, "{path:?}");
    }
}

#[test]
fn trailing_garbage_is_truncated_even_after_a_clean_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    filled(&dir).close().unwrap();
    let (path, len) = last_log(&dir);
    File::open_rw(&path).unwrap().write_all_at(&[1; 70], len).unwrap();
    assert_eq!(clean(&dir, small()).end_offset(), Offset(120));
    assert_eq!(last_log(&dir).1, len);
}

#[test]
fn a_corrupt_leader_epoch_checkpoint_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    filled(&dir).close().unwrap();
    let path = dir.path().join("leader-epoch-checkpoint");
    let good = host::fs::read(&path).unwrap();
    host::fs::write_atomically(&path, b"nonsense").unwrap();
    drop(clean(&dir, small()));
    assert_eq!(host::fs::read(&path).unwrap(), good);
}

#[test]
fn a_log_that_ends_below_its_start_offset_is_emptied() {
    let dir = tempfile::tempdir().unwrap();
    filled(&dir).close().unwrap();
    let options = OpenOptions { clean: true, log_start: Offset(500), ..OpenOptions::new(dir.path(), small()) };
    let log = Log::open(options, NOW).unwrap();
    assert_eq!((log.start_offset(), log.end_offset(), log.segment_count()), (Offset(500), Offset(500), 1));
}

#[test]
fn an_interrupted_swap_is_completed_or_reverted() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    let all = records(&log, Offset(0), 1000);
    log.close().unwrap();
    let good = names(&dir);
    let put = |name: &str, bytes: &[u8]| host::fs::write_atomically(dir.path().join(name), bytes).unwrap();
    put("00000000000000000000.log.deleted", b"old");
    put("00000000000000000000.timeindex.cleaned", b"half");
    put("00000000000000000000.log.swap", b"left by an interrupted split");
    put("00000000000000000777.index", b"12345678");
    assert_eq!(records(&clean(&dir, small()), Offset(0), 1000), all);
    assert_eq!(names(&dir), good);
    // Write a full set of `.swap` files, so that opening the log completes the swap. The new first segment has only the
    // last batch of the old one.
    let first = host::fs::read(dir.path().join("00000000000000000000.log")).unwrap();
    let last = model::batch::Batches::new(&first).map(Result::unwrap).last().unwrap();
    put("00000000000000000000.log.swap", last.bytes());
    put("00000000000000000000.index.swap", b"");
    put("00000000000000000000.timeindex.swap", b"");
    let log = clean(&dir, small());
    let from = last.base_offset().0 as usize;
    assert_eq!(records(&log, Offset(0), 1000), all[from..]);
    assert!(names(&dir).iter().all(|name| !name.ends_with(".swap")));
}

#[test]
fn a_segment_in_an_old_record_format_is_rejected_and_left_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    filled(&dir).close().unwrap();
    let path = dir.path().join("00000000000000000000.log");
    File::open_rw(&path).unwrap().write_all_at(&[1], 16).unwrap();
    let before = host::fs::read(&path).unwrap();
    let opened = Log::open(OpenOptions::new(dir.path(), small()), NOW);
    assert!(matches!(opened, Err(OpenError::Format(_, 1))), "{opened:?}");
    assert_eq!(host::fs::read(&path).unwrap(), before);
}

#[test]
fn a_torn_first_batch_is_not_taken_for_a_message_of_format_0() {
    let open = |content: &[u8], recovery_point| {
        let dir = tempfile::tempdir().unwrap();
        host::fs::write_atomically(dir.path().join("00000000000000000000.log"), content).unwrap();
        let opened = Log::open(OpenOptions { recovery_point, ..OpenOptions::new(dir.path(), small()) }, NOW);
        opened.map(|log| log.size()).map_err(|error| matches!(error, OpenError::Format(_, 0)))
    };
    let mut torn = batch(&["a"], NOW, Default::default()).to_vec();
    torn[14..].fill(0);
    assert_eq!((open(&torn, Offset(0)), open(&torn, Offset(1))), (Ok(0), Err(true)));
    // The magic byte, the attributes, no key, and a value of 60 bytes.
    let body = [&[0, 0, 255, 255, 255, 255, 0, 0, 0, 60][..], &[7; 60]].concat();
    let old = [&[0; 8][..], &74u32.to_be_bytes(), &crc32fast::hash(&body).to_be_bytes(), &body].concat();
    assert_eq!(open(&old, Offset(0)), Err(true));
}

#[test]
fn a_flush_advances_the_recovery_point() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    assert_eq!(log.recovery_point(), Offset(0));
    assert!(!log.flush_if_due(NOW).unwrap());
    assert!(log.flush_sealed().unwrap());
    let sealed = log.recovery_point();
    assert!(sealed > Offset(90) && sealed < Offset(120), "only the sealed segments should be flushed: {sealed}");
    assert!(!log.flush_sealed().unwrap());
    log.flush(Offset(120)).unwrap();
    assert_eq!(log.recovery_point(), Offset(120));
    log.truncate_to(Offset(110), NOW).unwrap();
    assert_eq!(log.recovery_point(), Offset(110));
    log.set_config(LogConfig { flush_messages: 3, ..small() });
    append(&log, &["a", "b"]);
    assert_eq!(log.recovery_point(), Offset(110));
    append(&log, &["c"]);
    assert_eq!(log.recovery_point(), Offset(113));
    log.set_config(LogConfig { flush_ms: 100, ..small() });
    append(&log, &["d"]);
    assert!(!log.flush_if_due(NOW.plus_ms(99)).unwrap());
    assert!(log.flush_if_due(NOW.plus_ms(100)).unwrap());
    assert_eq!(log.recovery_point(), Offset(114));
}

#[test]
fn the_recovery_point_does_not_advance_while_an_earlier_flush_is_running() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(&dir);
    std::thread::scope(|scope| {
        // Simulate a flush that is in progress and has not yet synced the leader epochs and the directory. A second
        // flush must wait for the first.
        let flushing = log.durability.begin_flush();
        let unsynced = log.writer.lock().take_unsynced();
        assert!(unsynced.epochs && unsynced.files);
        let (done, second_flush) = std::sync::mpsc::channel();
        let log = &log;
        scope.spawn(move || done.send(log.flush(Offset(120))).unwrap());
        second_flush.recv_timeout(std::time::Duration::from_millis(100)).unwrap_err();
        assert_eq!(log.recovery_point(), Offset(0));
        append(log, &["appends continue"]);
        drop(flushing);
        second_flush.recv().unwrap().unwrap();
        assert_eq!(log.recovery_point(), Offset(121));
    });
}

fn write_in_epoch(log: &Log, epoch: i32) {
    let (mut bytes, epoch) = (batch(&["a"], NOW, Default::default()).to_vec(), model::LeaderEpoch(epoch));
    model::batch::patch_base_offset_and_epoch(&mut bytes, log.end_offset(), epoch);
    log.append_as_follower(&bytes, epoch, NOW).unwrap();
}

#[test]
fn a_new_epoch_of_a_replica_is_stored_later_and_survives_a_kill_before_that() {
    let (dir, config) = (tempfile::tempdir().unwrap(), LogConfig { is_replicated: true, ..LogConfig::default() });
    let stored = || host::fs::read_to_string(dir.path().join("leader-epoch-checkpoint")).unwrap();
    let log = unclean(&dir, config.clone());
    write_in_epoch(&log, 1);
    log.begin_epoch(model::LeaderEpoch(2)).unwrap();
    assert!(!log.has_unstored_epochs());
    write_in_epoch(&log, 2);
    assert_eq!((&*stored(), log.has_unstored_epochs()), ("0\n1\n1 0\n", true));
    log.store_epochs().unwrap();
    assert_eq!(stored(), "0\n2\n1 0\n2 1\n");
    write_in_epoch(&log, 3);
    log.flush(log.end_offset()).unwrap();
    write_in_epoch(&log, 4);
    assert_eq!(stored(), "0\n3\n1 0\n2 1\n3 2\n");
    let epochs = log.leader_epochs();
    drop(log);
    assert_eq!(unclean(&dir, config).leader_epochs(), epochs);
}

#[test]
fn the_remains_of_a_killed_replica_have_the_epochs_that_it_has_not_stored() {
    let (dir, config) = (tempfile::tempdir().unwrap(), LogConfig { is_replicated: true, ..LogConfig::default() });
    let log = Log::open(OpenOptions::new(dir.path().join("t-0"), config), NOW).unwrap();
    (1..=2).for_each(|epoch| write_in_epoch(&log, epoch));
    log.roll(NOW).unwrap();
    assert_eq!(
        crate::remains::read(dir.path()).unwrap()[0].summary.epochs,
        Vec::from_iter(log.leader_epochs().entries())
    );
}

#[test]
fn a_recovery_brings_back_about_twice_the_budget_of_producers_at_most() {
    let dir = tempfile::tempdir().unwrap();
    let log = unclean(&dir, LogConfig::default());
    for id in 0..500 {
        let appended = log.append_as_leader(&check(batch(&["x"], NOW, idempotent(&[], id, 0, 0))), EPOCH, NOW);
        assert_eq!(appended.unwrap().new_producer, Some(ProducerId(id)));
    }
    let disk = log.disk().clone();
    assert_eq!(disk.producers.held(), 500);
    drop(log);
    assert_eq!(disk.producers.held(), 0);

    disk.producers.set(20, 20, 1_000);
    let options = OpenOptions { disk: disk.clone(), ..OpenOptions::new(dir.path(), LogConfig::default()) };
    let log = Log::open(options, NOW).unwrap();
    assert!((40..=50).contains(&disk.producers.held()), "{}", disk.producers.held());
    let retry = log.append_as_leader(&check(batch(&["x"], NOW, idempotent(&[], 470, 0, 0))), EPOCH, NOW).unwrap();
    assert!(retry.duplicate && retry.new_producer.is_none());
}

#[test]
fn a_recovery_that_deletes_every_segment_checkpoints_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let log_dir = tempfile::tempdir().unwrap();
    drop(filled(&dir));

    let partition = TopicPartition::new("t", 0);
    let checkpoints = Some((Arc::new(DirCheckpoints::new(log_dir.path().into())), partition.clone()));
    let options = OpenOptions { log_start: Offset(500), checkpoints, ..OpenOptions::new(dir.path(), small()) };
    let log = Log::open(options, NOW).unwrap();
    assert_eq!(log.segment_count(), 1);
    let stored = checkpoints::read(log_dir.path(), checkpoints::LOG_START).unwrap();
    assert_eq!(stored.get(&partition), Some(&Offset(500)));
}
