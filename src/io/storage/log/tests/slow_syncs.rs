//! Nothing counts as durable while its sync is under way.

use std::sync::Arc;
use std::time::Duration;

use host::fs::power::{Disk, Names};
use host::simulation::{Delay, DiskFaults, Machine, World};
use model::{Offset, TopicPartition};

use super::kit::{EPOCH, NOW, append, plain};
use crate::checkpoints::DirCheckpoints;
use crate::log::{Beginning, Log, LogConfig, OpenOptions};

const MINUTE: Duration = Duration::from_secs(60);

fn open(world: &World, machine: &Machine) -> Arc<Log> {
    let config = LogConfig { flush_messages: 1, ..LogConfig::default() };
    world.run(machine, MINUTE, async { Log::open(OpenOptions::new("/t-0", config), NOW).unwrap().into() }).unwrap()
}

/// Begins a call whose first sync does not end.
fn begin_endlessly(world: &World, machine: &Machine, log: &Arc<Log>, call: fn(&Log)) {
    machine.set_disk_faults(DiskFaults { sync_delay: Delay::up_to(1 << 40), ..DiskFaults::default() });
    let log = log.clone();
    machine.spawn(async move { call(&log) });
    world.run_for(MINUTE);
    assert!(machine.is_in_call());
}

#[test]
fn a_sealed_segment_stays_unsynced_until_the_end_of_its_sync() {
    let world = World::new(1);
    let machine = world.add_machine("one");
    let log = open(&world, &machine);
    machine.inspect(|| (append(&log, &["a", "b"]), log.roll(NOW).unwrap()));
    begin_endlessly(&world, &machine, &log, |log| drop(log.flush_sealed()));
    // The checkpoint must have recovery rebuild the segment's indexes.
    assert_eq!((log.recovery_point(), log.recovery_checkpoint()), (Offset(2), Offset(1)));
    assert!(log.has_unflushed_segments());
}

#[test]
fn the_sync_that_a_kill_has_interrupted_is_done_at_the_next_start() {
    for seed in 0..20 {
        let world = World::new(seed);
        let machine = world.add_machine("one");
        begin_endlessly(&world, &machine, &open(&world, &machine), |log| assert!(!append(log, &["a"]).duplicate));
        machine.kill();
        machine.set_disk_faults(DiskFaults::default());
        assert_eq!(open(&world, &machine).end_offset(), Offset(1));
        machine.power_off();
        assert_eq!(open(&world, &machine).end_offset(), Offset(1), "seed {seed}");
    }
}

#[test]
fn a_log_that_starts_over_commits_nothing_while_its_old_records_are_on_the_disk() {
    let world = World::new(1);
    let machine = world.add_machine("one");
    let log = open(&world, &machine);
    machine
        .inspect(|| (append(&log, &["a"]), log.append_as_leader(&plain(&["uncommitted"], NOW), EPOCH, NOW).unwrap()));
    machine.set_disk_faults(DiskFaults { frozen_until: world.elapsed() + 2 * MINUTE, ..DiskFaults::default() });
    let restarting = log.clone();
    machine.spawn(async move { restarting.reset(Beginning::at(Offset(2)), NOW).unwrap() });
    for (wait, expected) in [(MINUTE, (Offset(0), Offset(1))), (2 * MINUTE, (Offset(2), Offset(2)))] {
        world.run_for(wait);
        assert_eq!((log.start_offset(), log.high_watermark()), expected);
    }
}

#[test]
fn a_log_whose_records_have_all_expired_keeps_its_end_in_a_power_cut() {
    for seed in 0..40 {
        let world = World::new(seed);
        let machine = world.add_machine("one");
        machine.set_disk_faults(DiskFaults { loses_unsynced_names: true, ..DiskFaults::default() });
        let log = open(&world, &machine);
        let expire = async move {
            append(&log, &["a", "b"]);
            log.enforce_retention(NOW.plus_ms(1 << 40)).unwrap()
        };
        assert_eq!(world.run(&machine, MINUTE, expire).unwrap(), 1);
        machine.power_off();
        assert_eq!(open(&world, &machine).end_offset(), Offset(2), "seed {seed}");
    }
}

#[test]
fn a_crash_while_a_log_starts_over_leaves_no_hole() {
    let open = |root: &std::path::Path| {
        let config = LogConfig { is_replicated: true, ..LogConfig::default() };
        let checkpoints = Some((Arc::new(DirCheckpoints::new(root.into())), TopicPartition::new("t", 0)));
        Log::open(OpenOptions { checkpoints, ..OpenOptions::new(root.join("t-0"), config) }, NOW).unwrap()
    };
    for changes in 0.. {
        let root = tempfile::tempdir().unwrap();
        let log = open(root.path());
        append(&log, &["a"]);
        log.flush(log.end_offset()).unwrap();
        let disk = Disk::watch(root.path()).unwrap();
        disk.cut_in(changes);
        log.reset(Beginning::at(Offset(9)), NOW).unwrap();
        for seed in 0..8 {
            let after = tempfile::tempdir().unwrap();
            disk.leave(after.path(), Names::Posix, seed).unwrap();
            assert!(open(after.path()).repair().holes().is_empty(), "after {changes} changes, with seed {seed}");
        }
        if !disk.is_cut() {
            break;
        }
    }
}
