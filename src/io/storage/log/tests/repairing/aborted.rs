//! A batch and its `.txnindex` are damaged together. At no step of the repair may an aborted record look committed.

use std::time::Duration;

use super::*;

/// The position of a byte in each batch of segment 7. The marker at offset 9 aborts the offsets 3 and 4. The offsets 10
/// and 11 are aborted in the next segment.
const BATCHES_OF_7: [u64; 4] = [65, 140, 220, 297];

/// What happens to a `.txnindex`.
#[derive(Clone, Copy, Debug)]
enum Index {
    Intact,
    Malformed,
    Emptied,
}

impl Index {
    fn inflict(self, path: &PathBuf) {
        match self {
            Self::Intact => {}
            Self::Malformed => flip(path, 0),
            Self::Emptied => fs::write_atomically(path, &[]).unwrap(),
        }
    }
}

fn add(log: &Log, bytes: &[u8]) {
    let mut bytes = bytes.to_vec();
    model::batch::patch_base_offset_and_epoch(&mut bytes, log.end_offset(), EPOCH);
    log.append_as_follower(&bytes, EPOCH, NOW).unwrap();
}

/// Returns a log with one batch for each offset, and with the segments that [`filled`] has. In segment 7, a transaction
/// has the offsets 8 and 10, and is aborted at 12. Also returns the position of each batch in its segment.
fn with_transaction(dir: &str) -> (Arc<Log>, Vec<u64>) {
    let log = open(dir, Restart::None);
    let mut positions = Vec::new();
    for offset in 0..END.0 {
        if offset % 7 == 0 {
            log.roll(NOW).unwrap();
        }
        positions.push(log.view.active().size());
        let in_transaction = |sequence| BatchSettings { is_transactional: true, ..idempotent(&[], 7, 0, sequence) };
        match offset {
            8 => add(&log, &batch(&["aborted"], NOW, in_transaction(0))),
            10 => add(&log, &batch(&["aborted"], NOW, in_transaction(1))),
            12 => add(&log, &abort_marker(NOW)),
            _ => add(&log, &batch(&["plain"], NOW, BatchSettings::default())),
        }
    }
    log.set_high_watermark(END);
    log.flush(END).unwrap();
    (log, positions)
}

/// Returns such a log, after damage to the batches at `offsets` and to their index.
fn damaged(dir: &str, offsets: &[usize], index: Index) -> Arc<Log> {
    let (log, positions) = with_transaction(dir);
    for offset in offsets {
        flip(&format!("{dir}/{:020}.log", 7).into(), (positions[*offset] + 65) * 8);
    }
    index.inflict(&format!("{dir}/{:020}.txnindex", 7).into());
    log
}

fn mend(log: &Arc<Log>) {
    log.repair().suspect(&log.view.segment_with(Offset(7)).0);
    mend_suspects(log);
}

fn mend_suspects(log: &Arc<Log>) {
    while let Some(mut mending) = Mending::begin(log, NOW).unwrap() {
        while let MendingStep::More(_) = mending.step().unwrap() {}
    }
}

fn fill(log: &Arc<Log>, good: &Log, offset: i64) {
    mend_suspects(log);
    let offsets = Offset(offset)..Offset(offset + 1);
    let mut filling = Filling::begin(log, offsets.clone(), log.truncations(), NOW).unwrap();
    filling.append(&good.read(offsets.start, 1, offsets.end, true).unwrap().read_all().unwrap()).unwrap();
    filling.finish(true).unwrap();
}

/// Checks that a `read_committed` consumer gets an error for each offset, or learns whether it is aborted.
fn assert_hides_aborted(log: &Log, good: &Log, when: &str) {
    for offset in (log.local_start_offset().0..END.0).map(Offset) {
        let is_aborted = |log: &Log| Some(!log.aborted_txns(offset, offset.plus(1)).ok()?.is_empty());
        let is_shown = log.read(offset, 1, END, true).is_ok() && is_aborted(log) == Some(false);
        assert!(!is_shown || is_aborted(good) == Some(false), "offset {offset} looks committed {when}");
    }
}

#[test]
fn a_crash_at_any_write_of_a_repair_shows_no_aborted_record() {
    let cases = [
        (8, Index::Malformed, Restart::None, Crash::PowerOff),
        (8, Index::Malformed, Restart::Killed, Crash::Kill),
        (9, Index::Emptied, Restart::None, Crash::Kill),
        (11, Index::Malformed, Restart::Killed, Crash::PowerOff),
    ];
    for (offset, index, restart, crash) in cases {
        for changes in (0..).step_by(seed::short_or_long(3, 1)) {
            let (world, machine) = machine();
            let (good, running) = machine.inspect(|| (with_transaction("/good").0, damaged("/bad", &[offset], index)));
            let source = good.clone();
            // The running log has not noticed the damage. A log that is opened after it does so at once.
            let running = (restart == Restart::None).then_some(running);
            running.iter().for_each(|log| log.view.segments().iter().for_each(|segment| segment.close_file()));
            machine.start(async move {
                if let Some(log) = running.or_else(|| try_open("/bad", restart)) {
                    drop(heal(&log, &source));
                }
                std::future::pending().await
            });
            machine.crash_in(changes, crash);
            world.run_for(Duration::from_secs(60));
            if machine.awaits_crash() {
                assert!(changes > 30);
                break;
            }
            machine.power_on();
            machine.inspect(|| {
                let when = format!("after {changes} changes, {offset} {index:?} {restart:?} {crash:?}");
                let mut log = open("/bad", Restart::Killed);
                let is_mended = !log.repair().files_set_aside().is_empty() && !log.repair().holes().is_empty();
                if is_mended {
                    fill(&log, &good, offset as i64);
                    log = open("/bad", Restart::Killed);
                }
                // An emptied index is believed until its segment is checked.
                if log.view.segments().len() > 3 || !matches!(index, Index::Emptied) {
                    assert_hides_aborted(&log, &good, &when);
                }
                heal(&log, &good).unwrap();
                assert_eq!(content(&log), content(&good), "{when}");
            });
        }
    }
}

#[test]
fn a_restart_after_each_step_of_a_repair_shows_no_aborted_record() {
    for index in [Index::Intact, Index::Malformed, Index::Emptied] {
        // The later hole is filled first.
        for offsets in [&[8][..], &[9], &[10], &[11], &[12], &[10, 8], &[12, 8], &[12, 10, 8]] {
            in_memory(|| {
                let good = with_transaction("/good").0;
                mend(&damaged("/bad", offsets, index));
                for offset in offsets {
                    let log = open("/bad", Restart::Killed);
                    assert_hides_aborted(&log, &good, &format!("before {offset} of {offsets:?}, {index:?}"));
                    fill(&log, &good, *offset as i64);
                }
                let log = open("/bad", Restart::Killed);
                assert_hides_aborted(&log, &good, &format!("after {offsets:?}, {index:?}"));
                log.repair().restore_producers(&Producers::default(), None, NOW).unwrap();
                assert_eq!(content(&open("/bad", Restart::Killed)), content(&good), "{offsets:?}, {index:?}");
            });
        }
    }
}

#[test]
fn a_damaged_batch_beside_an_intact_index_holds_up_no_producer() {
    for position in BATCHES_OF_7 {
        in_memory(|| {
            let log = filled("/bad");
            flip(&file(7, "log"), position * 8);
            mend(&log);
            assert_eq!((log.repair().holes().len(), log.repair().producers_invalid_from()), (1, None));
        });
    }
    for offset in 7..14 {
        in_memory(|| {
            let log = damaged("/bad", &[offset], Index::Intact);
            mend(&log);
            fill(&log, &with_transaction("/good").0, offset as i64);
            assert_eq!(log.repair().producers_invalid_from(), None, "{offset}");
        });
    }
}

#[test]
fn an_incomplete_index_is_not_uploaded_after_local_retention_has_removed_the_hole() {
    in_memory(|| {
        let (good, log) = (with_transaction("/good").0, damaged("/tiered", &[11], Index::Malformed));
        mend(&log);
        log.set_highest_remote_offset(EPOCH, Offset(11));
        assert_eq!(log.delete_uploaded(Offset(12), NOW).unwrap(), 2);
        assert!(log.repair().holes().is_empty());
        assert!(log.aborted_txns(Offset(12), END).is_err());
        assert!(log.segment_data(Offset(12), NOW).is_err());

        mend(&log);
        assert_eq!(log.repair().producers_needed_from_tier(NOW).unwrap(), Some(Offset(12)));
        let mut in_tier = Producers::default();
        crate::log::producer_replay::advance(&mut in_tier, &good.view.segments(), Offset(12), |_| Ok(())).unwrap();
        log.repair().restore_producers(&Producers::default(), Some(in_tier), NOW).unwrap();
        let uploaded = log.segment_data(Offset(12), NOW).unwrap().unwrap().txn_index.unwrap();
        assert_eq!(uploaded, fs::read(format!("/good/{:020}.txnindex", 7)).unwrap());
    });
}

#[test]
fn records_that_return_after_they_were_given_up_stay_aborted() {
    in_memory(|| {
        let (good, log) = (with_transaction("/good").0, damaged("/bad", &[8], Index::Malformed));
        mend(&log);
        // No replica has the batch for now, so the producer state is restored without it.
        log.repair().restore_producers(&Producers::default(), None, NOW).unwrap();
        fill(&open("/bad", Restart::Killed), &good, 8);
        let log = open("/bad", Restart::Killed);
        assert_hides_aborted(&log, &good, "after its return");
        log.repair().restore_producers(&Producers::default(), None, NOW).unwrap();
        assert_eq!(content(&log), content(&good));
        assert!(!fs::exists(log.dir().join(crate::log::damage::REPLAYED_HOLES)));
    });
}
