//! Whatever happens to one file of a log, a check finds it, and a repair gives the same batches back.

mod aborted;
mod unreadable;

use std::path::PathBuf;
use std::sync::Arc;

use host::fs;
use host::simulation::{Crash, Machine, World};
use model::batch::{BatchSettings, EndTransactionMarker};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicPartition};
use replication::producers::Producers;
use replication::repair::Wanted;

use super::kit::*;
use crate::checkpoints::{self, CLEANED, DirCheckpoints};
use crate::log::{
    Beginning, Check, CheckStep, CleanError, Filling, Log, LogConfig, Mending, MendingStep, OpenOptions, Source,
};

/// Three segments of four batches. In each, a transaction is aborted that has begun in the segment before.
const END: Offset = Offset(21);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Restart {
    None,
    Clean,
    Killed,
}

fn open(dir: &str, restart: Restart) -> Arc<Log> {
    try_open(dir, restart).unwrap()
}

fn try_open(dir: &str, restart: Restart) -> Option<Arc<Log>> {
    let tier = super::tiered::tiered().tier.filter(|_| dir == "/tiered");
    let config = LogConfig { index_interval_bytes: 100, is_replicated: true, tier, ..LogConfig::default() };
    let options = OpenOptions {
        checkpoints: Some((Arc::new(DirCheckpoints::new("/".into())), TopicPartition::new(dir, 0))),
        clean: restart == Restart::Clean,
        recovery_point: if restart == Restart::Clean { END } else { Offset(14) },
        high_watermark: END,
        ..OpenOptions::new(dir, config)
    };
    Log::open(options, NOW).ok().map(Arc::new)
}

fn filled(dir: &str) -> Arc<Log> {
    let _ = fs::remove_dir_all(dir);
    let log = open(dir, Restart::None);
    for round in 0..3 {
        log.roll(NOW).unwrap();
        let (epoch, time) = (LeaderEpoch(round * 2), NOW.plus_ms(i64::from(round) * 100));
        let add = |bytes: &[u8]| {
            let mut bytes = bytes.to_vec();
            model::batch::patch_base_offset_and_epoch(&mut bytes, log.end_offset(), epoch);
            log.append_as_follower(&bytes, epoch, NOW).unwrap();
        };
        add(&batch(&["a", "b"], time, BatchSettings::default()));
        add(&abort_marker(time));
        add(&batch(
            &["c", "d"],
            time.plus_ms(10),
            BatchSettings { is_transactional: true, ..idempotent(&[], 7, 0, round * 2) },
        ));
        add(&batch(&["e", "f"], time.plus_ms(20), BatchSettings::default()));
    }
    log.set_high_watermark(END);
    log.flush(END).unwrap();
    log
}

fn append_stamped(log: &Log, time: model::Timestamp, now: model::Timestamp) {
    let mut bytes = batch(&["a"], time, BatchSettings::default()).to_vec();
    model::batch::patch_base_offset_and_epoch(&mut bytes, log.end_offset(), EPOCH);
    log.append_as_follower(&bytes, EPOCH, now).unwrap();
}

fn abort_marker(timestamp: model::Timestamp) -> bytes::Bytes {
    EndTransactionMarker { commit: false, coordinator_epoch: 0, timestamp }
        .batch(ProducerId(7), ProducerEpoch(0))
        .unwrap()
}

fn file(base: i64, suffix: &str) -> PathBuf {
    format!("/bad/{base:020}.{suffix}").into()
}

fn flip(path: &PathBuf, bit: u64) {
    let byte = fs::read(path).unwrap()[bit as usize / 8] ^ 1 << (bit % 8);
    let file = fs::File::open_rw(path).unwrap();
    file.write_all_at(&[byte], bit / 8).and_then(|()| file.sync_data()).unwrap();
}

/// Does what the scrubber, the repairs and the fetcher of a broker do.
fn heal(log: &Arc<Log>, good: &Log) -> Result<(), CleanError> {
    let read = |from| good.read(from, 1 << 20, END, true).unwrap().read_all().unwrap();
    for offset in 0..END.0 {
        let mut check = Check::begin(log, Offset(offset), Source::Disk)?;
        while check.offsets().start.0 == offset && matches!(check.step(|_| {})?, CheckStep::More(_)) {}
    }
    loop {
        while let Some(mut mending) = Mending::begin(log, NOW)? {
            while let MendingStep::More(_) = mending.step()? {}
        }
        let Some(offsets) = log.repair().holes().first().map(|hole| hole.offsets.clone()) else { break };
        let (bytes, epochs) = (read(offsets.start), log.leader_epochs());
        let mut filling = Filling::begin(log, offsets.clone(), log.truncations(), NOW)?;
        let trusted_below = epochs.earliest().map_or(Offset(0), |(_, from)| from);
        let wanted = Wanted { offsets, may_begin_earlier: false, allows_gaps: false, trusted_below, epochs };
        filling.append(&bytes[..wanted.usable(&bytes).unwrap().bytes])?;
        filling.finish(false)?;
    }
    log.repair().restore_producers(&Producers::default(), None, NOW)?;
    if log.end_offset() < END {
        log.append_as_follower(&read(log.end_offset()), LeaderEpoch(9), NOW).unwrap();
    }
    Ok(())
}

/// Returns all that readers can find out.
fn content(log: &Log) -> impl PartialEq + std::fmt::Debug + use<> {
    let batches = (0..END.0).map(|from| log.read(Offset(from), 1, END, true).ok().map(|it| it.read_all().unwrap()));
    let aborted = (0..END.0).map(|from| {
        let found = log.aborted_txns(Offset(from), Offset(from + 1)).unwrap();
        Vec::from_iter(found.iter().map(|txn| (txn.producer_id, txn.first_offset, txn.last_offset)))
    });
    let times = (0..23).map(|time| log.offset_for_timestamp(NOW.plus_ms(time * 10)).unwrap());
    (
        Vec::from_iter(batches),
        Vec::from_iter(aborted),
        Vec::from_iter(times),
        log.leader_epochs(),
        log.active_producers(),
    )
}

fn machine() -> (World, Machine) {
    let world = World::new(seed::get());
    let machine = world.add_machine("node");
    (world, machine)
}

fn in_memory<T>(work: impl FnOnce() -> T) -> T {
    let (_world, machine) = machine();
    machine.inspect(work)
}

fn assert_heals(restart: Restart, what: &str, harm: impl FnOnce()) {
    in_memory(|| {
        let (good, mut log) = (filled("/good"), filled("/bad"));
        if restart == Restart::Clean {
            log.close().unwrap();
        }
        harm();
        if restart != Restart::None {
            log = open("/bad", restart);
        }
        assert!(log.end_offset() >= END.plus(if restart == Restart::Killed { -2 } else { 0 }), "{what}, {restart:?}");
        heal(&log, &good).unwrap();
        assert_eq!(content(&log), content(&good), "{what}, {restart:?}");
        assert_eq!(content(&open("/bad", Restart::Killed)), content(&good), "{what}, {restart:?}, opened again");
    });
}

fn assert_heals_each_byte(restart: Restart, base: i64, suffix: &str) {
    let path = file(base, suffix);
    let size = in_memory(|| (filled("/bad"), fs::metadata_len(&path).unwrap()).1);
    let mut dice = seed::Dice::new(seed::get());
    // Every third byte still reaches nearly each field of a header.
    let step = if suffix == "log" { seed::short_or_long(3, 1) } else { 1 };
    for bit in (0..size).step_by(step).map(|byte| byte * 8 + dice.next_u64() % 8) {
        assert_heals(restart, &format!("bit {bit} of {path:?}"), || flip(&path, bit));
    }
}

#[test]
fn a_crash_after_a_repair_cannot_leave_the_new_batches_below_the_cleaner_checkpoint() {
    in_memory(|| {
        let good = filled("/good");
        let log = filled("/bad");
        let at = TopicPartition::new("/bad", 0);
        let stored = Arc::new(DirCheckpoints::new("/".into()));
        stored.write(CLEANED, |_| [(at.clone(), Offset(14))].into()).unwrap();
        let options = OpenOptions {
            checkpoints: Some((stored, at.clone())),
            recovery_point: END,
            high_watermark: END,
            cleaner_checkpoint: Some(Offset(14)),
            ..OpenOptions::new("/bad", LogConfig::clone(&log.config()))
        };
        let log = Arc::new(Log::open(options, NOW).unwrap());
        // The first record of the segment with the offsets 7 to 13.
        flip(&file(7, "log"), 8 * 65);
        heal(&log, &good).unwrap();
        assert_eq!(checkpoints::read("/".as_ref(), CLEANED).unwrap()[&at], Offset(7));
    });
}

#[test]
fn a_flipped_bit_in_a_sealed_segment_is_repaired() {
    [Restart::None, Restart::Killed].into_iter().for_each(|restart| assert_heals_each_byte(restart, 7, "log"));
}

#[test]
fn a_flipped_bit_in_the_active_segment_is_repaired() {
    [Restart::None, Restart::Clean].into_iter().for_each(|restart| assert_heals_each_byte(restart, 14, "log"));
    assert_heals(Restart::Killed, "the marker", || flip(&file(14, "log"), 140 * 8));
}

#[test]
fn a_flipped_bit_in_an_index_is_repaired() {
    for suffix in ["index", "timeindex", "txnindex"] {
        [Restart::None, Restart::Clean].into_iter().for_each(|restart| assert_heals_each_byte(restart, 7, suffix));
    }
}

#[test]
fn a_missing_or_short_file_is_repaired() {
    for (restart, base) in [Restart::None, Restart::Clean].into_iter().flat_map(|it| [(it, 0), (it, 7), (it, 14)]) {
        for suffix in ["log", "index", "timeindex", "txnindex", "snapshot"] {
            assert_heals(restart, &format!("no {base}.{suffix}"), || drop(fs::remove_file(file(base, suffix))));
        }
        for size in [0, 77, 100] {
            let cut = || fs::File::open_rw(file(base, "log")).unwrap().set_len(size).unwrap();
            assert_heals(restart, &format!("{size} bytes of {base}.log"), cut);
        }
    }
}

#[test]
fn a_wrong_leader_epoch_file_is_repaired() {
    for text in ["0\n3\n0 0\n3 7\n4 14\n", "0\n3\n0 0\n2 3\n4 14\n", "0\n3\n0 0\n2 7\n4 18\n", "0\n3\n0 0\n2 7\n6 14\n"]
    {
        assert_heals(Restart::Clean, text, || fs::replace("/bad/leader-epoch-checkpoint", text.as_bytes()).unwrap());
    }
}

#[test]
fn a_repair_survives_a_power_cut_at_each_of_its_writes() {
    for changes in 0..1_000 {
        let (world, machine) = machine();
        machine.inspect(|| (filled("/good"), filled("/bad"), flip(&file(7, "log"), 140 * 8)));
        machine.start(async {
            let opened = try_open("/bad", Restart::Killed).zip(try_open("/good", Restart::Killed));
            drop(opened.map(|(log, good)| heal(&log, &good)));
            std::future::pending().await
        });
        machine.crash_in(changes, Crash::PowerOff);
        world.run_for(std::time::Duration::from_secs(60));
        if machine.awaits_crash() {
            return assert!(changes > 30);
        }
        machine.power_on();
        machine.inspect(|| {
            let (log, good) = (open("/bad", Restart::Killed), open("/good", Restart::Killed));
            heal(&log, &good).unwrap();
            assert_eq!(content(&log), content(&good), "after {changes} changes");
            assert!(!log.repair().files_set_aside().is_empty());
        });
    }
    panic!("the repair should come to an end");
}

#[test]
fn retention_does_not_believe_a_time_index_that_no_batch_confirms() {
    in_memory(|| {
        filled("/bad").close().unwrap();
        let entry = [&1i64.to_be_bytes()[..], &6i32.to_be_bytes()].concat();
        fs::replace(file(0, "timeindex"), &entry).unwrap();
        let log = open("/bad", Restart::Clean);
        assert_eq!(log.enforce_retention(NOW).unwrap(), 0);
    });
}

#[test]
fn damage_does_not_look_like_a_gap_to_a_follower() {
    for bit in [0, 77, 155, 232].into_iter().flat_map(|batch| (batch + 7) * 8..(batch + 8) * 8) {
        in_memory(|| {
            let log = filled("/bad");
            let mut later = batch(&["x"; 300], NOW, BatchSettings::default()).to_vec();
            model::batch::patch_base_offset_and_epoch(&mut later, END, LeaderEpoch(6));
            log.append_as_follower(&later, LeaderEpoch(6), NOW).unwrap();
            flip(&file(14, "log"), bit);
            assert_eq!(log.unproven_tail(LeaderEpoch(4), END).unwrap(), None, "bit {bit}");
        });
    }
}

#[test]
fn a_batch_does_not_take_the_offsets_of_a_damaged_one() {
    in_memory(|| {
        let (good, log) = (filled("/good"), filled("/bad"));
        log.set_config(LogConfig { compact: true, ..LogConfig::clone(&log.config()) });
        fs::File::open_rw(file(0, "log")).unwrap().write_all_at(&[0; 55], 30).unwrap();
        heal(&log, &good).unwrap();
        assert_eq!(content(&log), content(&good));
    });
}

#[test]
fn an_aborted_batch_that_a_repair_brings_back_stays_aborted() {
    in_memory(|| {
        let (good, log) = (filled("/good"), filled("/bad"));
        log.set_config(LogConfig { compact: true, segment_bytes: 400, ..LogConfig::clone(&log.config()) });
        assert!(super::keyed::compact(&log, NOW));
        // What is left once the producer's batches are gone altogether.
        log.view.segment_with(Offset(7)).0.replace_aborted(&[]).unwrap();
        fs::File::open_rw(file(0, "log")).unwrap().set_len(0).unwrap();
        heal(&log, &good).unwrap();
        assert_eq!(log.aborted_txns(Offset(3), Offset(5)).unwrap().len(), 1);
    });
}

#[test]
fn a_late_event_does_not_expire_a_damaged_segment_before_it() {
    in_memory(|| {
        let (log, now) = (open("/bad", Restart::None), host::clock::now());
        for time in [now, model::Timestamp(1)] {
            append_stamped(&log, time, now);
            log.roll(now).unwrap();
        }
        log.set_high_watermark(Offset(2));
        log.set_leading(true, NOW);
        log.repair().suspect(&log.view.segment_with(Offset(0)).0);
        assert_eq!(log.enforce_retention(now).unwrap(), 0);
        assert_eq!(log.enforce_retention(now.plus_ms(2 * log.config().retention_ms)).unwrap(), 2);
    });
}

#[test]
fn a_last_batch_that_was_copied_after_a_gap_survives_a_kill() {
    in_memory(|| {
        let mut later = batch(&["x"], NOW, BatchSettings::default()).to_vec();
        model::batch::patch_base_offset_and_epoch(&mut later, END.plus(3), LeaderEpoch(4));
        filled("/bad").append_as_follower(&later, LeaderEpoch(4), NOW).unwrap();
        assert_eq!(open("/bad", Restart::Killed).end_offset(), END.plus(4));
    });
}

#[test]
fn a_transaction_whose_commit_marker_is_damaged_does_not_join_the_next_abort() {
    in_memory(|| {
        let log = filled("/bad");
        let position = fs::metadata_len(file(14, "log")).unwrap();
        let commit = EndTransactionMarker { commit: true, coordinator_epoch: 0, timestamp: NOW };
        for marker in [commit.batch(ProducerId(7), ProducerEpoch(0)).unwrap(), abort_marker(NOW)] {
            let mut bytes = marker.to_vec();
            model::batch::patch_base_offset_and_epoch(&mut bytes, log.end_offset(), LeaderEpoch(4));
            log.append_as_follower(&bytes, LeaderEpoch(4), NOW).unwrap();
        }
        flip(&file(14, "log"), (position + 65) * 8);
        log.repair().suspect(&log.view.segment_with(END).0);
        let mut mending = Mending::begin(&log, NOW).unwrap().unwrap();
        while let MendingStep::More(_) = mending.step().unwrap() {}
        let (after, _) = log.view.segment_with(END.plus(1));
        assert_eq!(after.base, END.plus(1));
        assert!(after.aborted().unwrap().iter().all(|txn| txn.first_offset > END));
    });
}

#[test]
fn a_snapshot_and_a_transaction_index_are_repaired_together() {
    for restart in [Restart::None, Restart::Clean, Restart::Killed] {
        assert_heals(restart, "both", || ["snapshot", "txnindex"].iter().for_each(|it| flip(&file(7, it), 0)));
    }
}

#[test]
fn the_producer_state_of_a_lost_first_snapshot_comes_from_the_tier() {
    for (restart, also) in
        [Restart::None, Restart::Killed].into_iter().flat_map(|it| [(it, None), (it, Some("txnindex"))])
    {
        in_memory(|| {
            let (good, mut log) = (filled("/good"), filled("/tiered"));
            log.set_highest_remote_offset(LeaderEpoch(2), Offset(13));
            assert_eq!(super::tiered::retain_locally(&log), 2);
            also.into_iter().chain(["snapshot"]).for_each(|it| flip(&format!("/tiered/{:020}.{it}", 14).into(), 0));
            if restart == Restart::Killed {
                log = open("/tiered", restart);
            }
            heal(&log, &good).unwrap();
            assert!(log.aborted_txns(Offset(10), END).is_err(), "{restart:?}, {also:?}");
            assert_eq!(log.repair().producers_needed_from_tier(NOW).unwrap(), Some(Offset(14)));
            let snapshot = good.producer_snapshot_at(Offset(14), NOW).unwrap().unwrap();
            let in_tier = Producers::from_snapshot(&snapshot, Offset(14), NOW, i64::MAX).ok();
            log.repair().restore_producers(&Producers::default(), in_tier, NOW).unwrap();
            assert_eq!(log.aborted_txns(Offset(10), END).unwrap(), good.aborted_txns(Offset(10), END).unwrap());
            assert!(!log.repair().has_damage());
        });
    }
}

#[test]
fn an_index_of_the_active_segment_that_points_past_its_end_is_repaired() {
    for (suffix, bytes_from_end) in [("index", 3), ("timeindex", 2)] {
        in_memory(|| {
            filled("/bad").close().unwrap();
            let (good, log, path) = (filled("/good"), open("/bad", Restart::Clean), file(14, suffix));
            flip(&path, (fs::metadata_len(&path).unwrap() - bytes_from_end) * 8);
            heal(&log, &good).unwrap();
            assert_eq!(content(&log), content(&good), "{suffix}");
        });
    }
}

#[test]
fn a_search_by_time_has_the_damage_that_it_meets_examined() {
    in_memory(|| {
        let log = filled("/bad");
        fs::remove_file(file(7, "timeindex")).unwrap();
        assert!(log.offset_for_timestamp(NOW.plus_ms(110)).is_err());
        assert!(log.repair().has_suspects());
    });
}

#[test]
fn damage_that_appears_during_a_truncation_does_not_stop_it() {
    for suffix in ["index", "timeindex", "txnindex"] {
        in_memory(|| {
            let (segment, _) = filled("/bad").view.segment_with(Offset(7));
            let tail = segment.end_below(Offset(12)).unwrap();
            fs::File::open_rw(file(7, suffix)).unwrap().set_len(3).unwrap();
            assert!(!segment.truncate(tail).unwrap(), "{suffix}");
            assert_eq!(segment.scan_tail().unwrap().next_offset, Offset(12));
        });
    }
}

#[test]
fn the_producers_of_deleted_batches_survive_a_damaged_first_snapshot() {
    for restart in [Restart::None, Restart::Killed] {
        in_memory(|| {
            let (good, mut log) = (filled("/good"), filled("/bad"));
            log.increment_log_start_offset(Offset(14)).unwrap();
            assert_eq!(log.enforce_retention(NOW).unwrap(), 2);
            flip(&file(14, "snapshot"), 0);
            if restart == Restart::Killed {
                log = open("/bad", restart);
                log.repair().restore_producers(&good.producers_below(Offset(14)), None, NOW).unwrap();
            }
            heal(&log, &good).unwrap();
            let retried = open("/bad", Restart::Killed).producers_below(Offset(14));
            assert_eq!(Vec::from_iter(retried.last_offsets()), [Offset(4), Offset(11)], "{restart:?}");
        });
    }
}

#[test]
fn the_mark_of_a_mirrored_tail_outlasts_a_crash() {
    in_memory(|| {
        let mut log = filled("/copy");
        for is_mirrored in [true, false] {
            log.set_mirrored_tail(is_mirrored).unwrap();
            log = open("/copy", Restart::Killed);
            assert_eq!(log.repair().has_mirrored_tail(), is_mirrored);
        }
    });
}

#[test]
fn a_hole_does_not_expire_by_files_that_were_written_while_the_clock_was_behind() {
    for has_later_records in [true, false] {
        in_memory(|| {
            let log = open("/bad", Restart::None);
            let retention_ms = log.config().retention_ms;
            let real = NOW.max(host::clock::now()).plus_ms(2 * retention_ms);
            for _ in 0..=u8::from(has_later_records) {
                append_stamped(&log, real, NOW);
            }
            log.set_high_watermark(log.end_offset());
            log.roll(NOW).unwrap();
            flip(&file(0, "log"), 65 * 8);
            log.set_leading(true, NOW);
            log.repair().suspect(&log.view.segment_with(Offset(0)).0);
            while let Some(mut mending) = Mending::begin(&log, NOW).unwrap() {
                while let MendingStep::More(_) = mending.step().unwrap() {}
            }
            log.enforce_retention(real).unwrap();
            assert_eq!((log.start_offset(), log.repair().holes().len()), (Offset(0), 1), "{has_later_records}");
            log.enforce_retention(real.plus_ms(2 * retention_ms)).unwrap();
            assert_eq!(log.repair().holes().is_empty(), has_later_records);
        });
    }
}

#[test]
fn a_flipped_bit_below_the_high_watermark_is_no_torn_write() {
    // The batches begin and end with zeros, which some of these sizes put next to the border of a sector.
    for (size, byte) in (355..445).flat_map(|size| [(size, 10), (size, 30)]) {
        in_memory(|| {
            let log = open("/bad", Restart::None);
            log.reset(Beginning::at(Offset(14)), NOW).unwrap();
            append(&log, &[&"a".repeat(size)]);
            let position = log.size();
            // A wrong length is most like a torn write in the last batch of a file.
            for _ in 0..if byte == 10 { 1 } else { 2 } {
                append(&log, &["b"]);
            }
            log.roll(NOW).unwrap();
            append(&log, &["c"]);
            flip(&file(14, "log"), (position + byte) * 8 + 7);
            assert_eq!(open("/bad", Restart::Killed).end_offset(), log.end_offset(), "{size}, {byte}");
        });
    }
}

#[test]
fn a_repair_gives_the_first_batch_its_leader_epoch_back() {
    assert_heals(Restart::Killed, "the first batch and the epochs", || {
        flip(&file(0, "log"), 65 * 8);
        flip(&"/bad/leader-epoch-checkpoint".into(), 6);
    });
}
