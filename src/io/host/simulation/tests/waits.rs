//! Calls that last.

use super::*;
use crate::fs::{self, File};
use crate::simulation::DiskFaults;
use crate::sync;
use crate::task::Errands;

/// Returns a machine with an idle process and the durable file `/log`, whose disk is frozen for ten seconds.
fn frozen(seed: u64) -> (World, Machine) {
    let (world, machine) = one_machine(seed);
    machine.inspect(|| fs::write_atomically("/log", b"")).unwrap();
    machine.set_disk_faults(DiskFaults { frozen_until: 10 * SECOND, ..DiskFaults::default() });
    machine.start(pending());
    (world, machine)
}

#[test]
fn a_sync_covers_only_what_was_written_before_it_began() {
    let mut lengths = [BTreeSet::new(), BTreeSet::new()];
    for seed in 0..60 {
        let (world, machine) = frozen(seed);
        let write = |byte: u8| machine.inspect(|| File::open_rw("/log")?.write_all_at(&[1], byte.into())).unwrap();
        write(0);
        machine.spawn(async { File::open_rw("/log")?.sync_data() });
        world.run_for(SECOND);
        write(1);
        let has_ended = seed % 2;
        world.run_for(MINUTE * has_ended as u32);
        machine.power_off();
        lengths[has_ended as usize].insert(machine.inspect(|| fs::read("/log")).unwrap().len());
    }
    assert_eq!(lengths.map(Vec::from_iter), [vec![0, 1, 2], vec![1, 2]]);
}

#[test]
fn a_step_that_waits_keeps_its_locks_and_a_waiting_writer_keeps_readers_out() {
    let (world, machine) = frozen(1);
    let (lock, order) = (Arc::new(sync::RwLock::new(())), Arc::new(Mutex::new(Vec::new())));
    for who in ["syncs", "writes", "reads"] {
        let (lock, order) = (lock.clone(), order.clone());
        machine.spawn(async move {
            let _reads = (who != "writes").then(|| lock.read());
            let _writes = (who == "writes").then(|| lock.write());
            fs::sync_dir("/").unwrap();
            order.lock().push(who);
        });
        world.run_for(SECOND);
    }
    assert!(order.lock().is_empty());
    world.run_for(MINUTE);
    assert_eq!(*order.lock(), ["syncs", "writes", "reads"]);
}

#[test]
fn an_abort_lets_the_step_end_and_a_kill_leaves_it_without_effect() {
    for is_killed in [false, true] {
        let (world, machine) = frozen(1);
        let held = Arc::new(());
        let held_by_task = held.clone();
        let task = machine.spawn(async move {
            let _held = held_by_task;
            let _ = fs::create_dir("/in-the-step");
            task::sleep(SECOND).await;
            fs::create_dir("/after-it")
        });
        world.run_for(SECOND);
        if is_killed {
            machine.kill()
        } else {
            task.unwrap().abort()
        }
        world.run_for(MINUTE);
        let made = ["/in-the-step", "/after-it"].map(|path| machine.inspect(|| fs::exists(path)));
        assert_eq!((made, Arc::strong_count(&held)), ([!is_killed, false], 1));
    }
}

#[test]
fn errands_are_waited_for_only_while_they_get_on() {
    let (world, machine) = frozen(1);
    let waits = world.run(&machine, MINUTE, async {
        let errands = Errands::default();
        errands.add(|| fs::sync_dir("/").unwrap());
        [2 * SECOND, 2 * SECOND, MINUTE].map(|patience| (errands.wait(patience), clock::uptime().0 / 1000))
    });
    assert_eq!(waits, Some([(false, 2), (false, 2), (true, 10)]));
}

#[test]
fn a_second_disk_fills_up_and_is_wiped_by_itself() {
    let (world, machine) = one_machine(1);
    machine.add_disk("/data/b");
    machine.set_disk_faults(DiskFaults { capacity: Some(100), ..DiskFaults::default() });
    let write = || ["/data/b/one", "/one", "/data/b/two"].map(|path| fs::write_atomically(path, &[0; 60]).is_ok());
    assert_eq!(world.run(&machine, MINUTE, async move { write() }), Some([true, true, false]));
    machine.wipe_second_disk();
    machine.power_off();
    assert_eq!(
        ["/one", "/data/b", "/data/b/one"].map(|path| machine.inspect(|| fs::exists(path))),
        [true, true, false]
    );
}

#[test]
fn no_file_opens_beyond_the_limit() {
    let (world, machine) = frozen(1);
    machine.limit_open_files(2);
    let opened = world.run(&machine, MINUTE, async { [(); 3].map(|()| File::open_read("/log")).map(|it| it.is_ok()) });
    assert_eq!(opened, Some([true, true, false]));
}
