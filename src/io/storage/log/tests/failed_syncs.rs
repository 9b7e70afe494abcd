//! After a failed sync, the page cache has bytes that the disk lacks. The next process must not take them for written.

use std::sync::Arc;
use std::time::Duration;

use host::fs;
use host::simulation::{DiskFaults, Machine, World};
use model::{LeaderEpoch, Offset, TopicPartition};

use super::kit::*;
use crate::checkpoints::DirCheckpoints;
use crate::log::{Log, LogConfig, OpenOptions};

/// The records below this offset are synced.
const SYNCED: Offset = Offset(3);
const END: Offset = Offset(6);

fn open(recovery_point: Offset) -> Log {
    let options = OpenOptions {
        checkpoints: Some((Arc::new(DirCheckpoints::new("/".into())), TopicPartition::new("log", 0))),
        recovery_point,
        ..OpenOptions::new("/log", LogConfig::default())
    };
    Log::open(options, NOW).unwrap()
}

fn add(log: &Log, epoch: i32, count: usize) {
    for _ in 0..count {
        log.append_as_leader(&plain(&[&"x".repeat(5_000)], NOW), LeaderEpoch(epoch), NOW).unwrap();
    }
}

/// Runs `work` as a process on a disk with `faults`.
fn run(world: &World, machine: &Machine, faults: DiskFaults, work: impl FnOnce() + Send + 'static) {
    machine.set_disk_faults(faults);
    let ended = world.run(machine, Duration::from_secs(60), async { work() });
    assert!(world.panics().is_empty());
    ended.unwrap();
}

/// Returns a machine on which the last sync of each file of a log has failed. If `rolls` is true, the log has rolled
/// just before its unsynced records, and among them.
fn after_failed_syncs(rolls: bool) -> (World, Machine) {
    let world = World::new(seed::get());
    let machine = world.add_machine("node");
    machine.inspect(|| {
        let log = open(Offset(0));
        add(&log, 0, 3);
        log.flush(SYNCED).unwrap();
        if rolls {
            log.roll(NOW).unwrap();
            log.view.segments()[0].sync().unwrap();
        }
        add(&log, 1, 2);
        if rolls {
            log.roll(NOW).unwrap();
        }
        add(&log, 1, 1);
    });
    run(&world, &machine, DiskFaults { sync_errors: 1.0, ..DiskFaults::default() }, || {
        for file in fs::list_dir("/log").unwrap() {
            fs::File::open_read(file.path).unwrap().sync_data().unwrap_err();
        }
    });
    (world, machine)
}

fn files_that_the_disk_lacks() -> Vec<String> {
    let mut files = fs::list_dir("/log").unwrap();
    files.retain(|file| fs::read(&file.path).unwrap() != fs::read_uncached(&file.path).unwrap());
    files.into_iter().map(|file| file.name).collect()
}

#[test]
fn what_a_flush_or_a_clean_stop_has_covered_outlasts_a_reboot() {
    let flush: fn(&Log) = |log| log.flush(END).unwrap();
    let close: fn(&Log) = |log| log.close().unwrap();
    for (rolls, sync) in [(false, flush), (true, flush), (false, close), (true, close)] {
        let (_world, machine) = after_failed_syncs(rolls);
        machine.inspect(|| {
            assert!(files_that_the_disk_lacks().iter().any(|name| name.ends_with(".log")));
            sync(&open(SYNCED));
            assert_eq!(files_that_the_disk_lacks(), [""; 0]);
        });
        machine.power_off();
        machine.inspect(|| assert_eq!(records(&open(END), Offset(0), 1 << 20).len(), 6));
    }
}

#[test]
fn records_are_written_again_without_a_flush_and_without_undoing_a_truncation() {
    let (_world, machine) = after_failed_syncs(false);
    machine.inspect(|| {
        let log = open(SYNCED);
        log.truncate_to(Offset(5), NOW).unwrap();
        append(&log, &["new"]);
        assert!(log.may_have_lost_pages());
        log.rewrite_lost_pages().unwrap();
        assert!(!log.may_have_lost_pages());
        assert!(!files_that_the_disk_lacks().iter().any(|name| name.ends_with(".log")));
        assert_eq!(records(&log, Offset(5), 1 << 20), [(5, "new".to_owned())]);
    });
}
