//! The disk refuses reads, for a while or for good.

use std::time::Duration;

use model::batch::Batch;

use super::*;
use crate::log::tests::keyed::{compact, compacted, keyed, put};
use crate::log::{Filling, Mending, OpenError, Salvaged, StorageError};

/// Runs a test as a process, which meets the disk's faults.
fn exposed(test: impl FnOnce(&Machine) + Send + 'static) {
    let (world, machine) = machine();
    let own = machine.clone();
    let ended = world.run(&machine, Duration::from_secs(60), async move { test(&own) });
    assert!(world.panics().is_empty());
    ended.unwrap();
}

/// The options of a log without a second replica, whose checkpoints know nothing.
fn only_copy() -> OpenOptions {
    let checkpoints = Some((Arc::new(DirCheckpoints::new("/".into())), TopicPartition::new("bad", 0)));
    OpenOptions { checkpoints, ..OpenOptions::new("/bad", LogConfig::default()) }
}

/// Returns such a log with 20 batches in one segment.
fn with_batches_of(bytes: usize) -> Arc<Log> {
    let log = Log::open(only_copy(), NOW).unwrap();
    for _ in 0..20 {
        append(&log, &[&"x".repeat(bytes)]);
    }
    Arc::new(log)
}

fn mend(log: &Arc<Log>) -> Result<(), CleanError> {
    while let Some(mut mending) = Mending::begin(log, NOW)? {
        while let MendingStep::More(_) = mending.step()? {}
    }
    Ok(())
}

/// Plans a read of the first segment, and then reads without the log, as a response that is being sent does.
fn send(log: &Log) -> std::io::Result<bytes::Bytes> {
    log.read(Offset(0), 1 << 30, log.end_offset(), true).unwrap().read_all()
}

#[test]
fn each_unreadable_file_is_repaired() {
    let mut paths = vec![file(7, "snapshot"), file(14, "snapshot"), "/bad/leader-epoch-checkpoint".into()];
    for suffix in ["log", "index", "timeindex", "txnindex"] {
        paths.extend([0, 7, 14].map(|base| file(base, suffix)));
    }
    for restart in [Restart::None, Restart::Clean, Restart::Killed] {
        for path in paths.clone() {
            // The end of a log after a crash has its own test. Only a start reads the epochs.
            let is_end = restart == Restart::Killed && path == file(14, "log");
            if is_end || (restart == Restart::None && path.extension().is_none()) {
                continue;
            }
            exposed(move |machine| {
                let good = filled("/good");
                let mut log = filled("/bad");
                if restart == Restart::Clean {
                    log.close().unwrap();
                }
                // The indexes of the active segment may still be in memory, and not each segment has a `.txnindex`.
                if fs::metadata_len(&path).unwrap_or(0) == 0 {
                    return assert!(path.to_string_lossy().ends_with("index"));
                }
                drop(machine.spoil(&path, 1).unwrap());
                if restart != Restart::None {
                    log = open("/bad", restart);
                }
                assert_eq!(log.end_offset(), END, "{path:?}, {restart:?}");
                heal(&log, &good).unwrap();
                assert_eq!(content(&log), content(&good), "{path:?}, {restart:?}");
                assert!(!machine.is_spoiled(&path) && !log.repair().has_damage(), "{path:?}, {restart:?}");
            });
        }
    }
}

#[test]
fn an_error_that_passes_before_the_repair_changes_nothing() {
    exposed(|machine| {
        let log = with_batches_of(1_000);
        let lift = machine.spoil(&file(0, "log"), 10_000).unwrap();
        assert!(send(&log).unwrap_err().to_string().contains("/bad/00000000000000000000.log"));
        assert!(log.repair().has_suspects() && log.disk().take_damage_hint());
        lift();
        mend(&log).unwrap();
        assert!(!log.repair().has_damage() && log.repair().files_set_aside().is_empty());
        assert_eq!(log.segment_count(), 1);
    });
}

#[test]
fn the_only_copy_returns_when_the_error_passes() {
    for is_met_by_recovery in [false, true] {
        exposed(move |machine| {
            let log = with_batches_of(1_000);
            let written = records(&log, Offset(0), 1);
            let lift = machine.spoil(&file(0, "log"), 10_000).unwrap();
            if !is_met_by_recovery {
                send(&log).unwrap_err();
                mend(&log).unwrap();
            }
            let log = Arc::new(Log::open(only_copy(), NOW).unwrap());
            mend(&log).unwrap();
            let hole = log.repair().holes()[0].offsets.clone();
            assert_eq!(hole, Offset(7)..Offset(12), "only the batches in the block should be missing");
            assert!(log.repair().expects_salvage(hole.clone()));
            assert!(matches!(log.repair().salvage(hole.clone()), Salvaged::NotYet(_)));
            assert!(log.repair().expects_salvage(hole.clone()));
            lift();
            let Salvaged::Batches(bytes) = log.repair().salvage(hole.clone()) else {
                panic!("the file can be read again")
            };
            let mut filling = Filling::begin(&log, hole, log.truncations(), NOW).unwrap();
            filling.append(&bytes).unwrap();
            filling.finish(false).unwrap();
            assert_eq!(records(&log, Offset(0), 1), written);
            assert_eq!((log.repair().unreadable_files().len(), log.repair().files_set_aside().len()), (0, 1));
        });
    }
}

#[test]
fn recovery_gives_up_an_unreadable_end_only_if_another_replica_is_in_sync() {
    exposed(|machine| {
        let last_byte = with_batches_of(1_000).size() - 1;
        let lift = machine.spoil(&file(0, "log"), last_byte).unwrap();
        let refused = Log::open(only_copy(), NOW).unwrap_err();
        assert!(matches!(&refused, OpenError::Corrupt(reason) if reason.contains("0000.log")), "{refused}");
        lift();
        assert_eq!(Log::open(only_copy(), NOW).unwrap().end_offset(), Offset(20));

        drop(machine.spoil(&file(0, "log"), last_byte).unwrap());
        let log = Log::open(OpenOptions { is_in_sync_elsewhere: true, ..only_copy() }, NOW).unwrap();
        assert_eq!((log.end_offset(), log.repair().files_set_aside().len()), (Offset(19), 1));
    });
}

#[test]
fn a_long_unreadable_stretch_is_a_failure_of_the_disk() {
    exposed(|machine| {
        let log = with_batches_of(450_000);
        for position in (8_192..log.size()).step_by(4_096) {
            drop(machine.spoil(&file(0, "log"), position).unwrap());
        }
        send(&log).unwrap_err();
        assert!(matches!(mend(&log), Err(CleanError::Storage(StorageError::Io(_)))));
        assert_eq!(log.repair().holes(), []);
    });
}

#[test]
fn errors_that_keep_returning_are_a_failure_of_the_disk() {
    exposed(|machine| {
        let log = with_batches_of(1_000);
        for _ in 0..=crate::read_errors::MAX_SEGMENTS {
            log.disk().read_errors.check().unwrap();
            let lift = machine.spoil(&file(0, "log"), 10_000).unwrap();
            send(&log).unwrap_err();
            lift();
            mend(&log).unwrap();
        }
        log.disk().read_errors.check().unwrap_err();
    });
}

#[test]
fn a_compacted_file_explains_the_rest_of_a_hole() {
    // Compaction leaves one batch of the offsets 0 to 20. Other replicas then fill the hole, except for offset 9.
    for kept in [20, 5] {
        exposed(move |machine| {
            let segment_bytes = 21 * keyed(&[("a", "1")], BatchSettings::default()).len() as u64;
            let config = LogConfig { segment_bytes, is_replicated: true, ..compacted() };
            let options = || OpenOptions { config: config.clone(), ..only_copy() };
            let log = Arc::new(Log::open(options(), NOW).unwrap());
            for offset in 0..=21 {
                put(&log, &[(if offset == kept { "b" } else { "a" }, "1")]);
            }
            log.roll(NOW).unwrap();
            assert!(compact(&log, NOW));
            let lift = machine.spoil(&file(0, "log"), 10).unwrap();
            if let Ok(read) = log.read(Offset(0), 1 << 30, log.end_offset(), true) {
                read.read_all().unwrap_err();
            }
            mend(&log).unwrap();
            let rest = Offset(9)..Offset(10);
            assert!(matches!(log.repair().salvage(rest.clone()), Salvaged::NotYet(_)));

            lift();
            let log = Log::open(OpenOptions { clean: true, ..options() }, NOW).unwrap();
            assert_eq!(log.repair().holes()[0].offsets, Offset(0)..Offset(21));
            match log.repair().salvage(rest) {
                Salvaged::Batches(bytes) => assert_eq!(Batch::first(&bytes).unwrap().base_offset(), Offset(20)),
                salvaged => assert_eq!((kept, salvaged), (5, Salvaged::Compacted)),
            }
        });
    }
}
