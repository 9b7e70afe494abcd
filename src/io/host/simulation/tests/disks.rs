use std::io::ErrorKind;

use super::*;
use crate::fs::{self, File};
use crate::simulation::{Crash, DiskFaults};

fn run<T: Send + 'static>(world: &World, machine: &Machine, call: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    world.run(machine, MINUTE, async { call() })
}

/// Makes calls in a directory, and returns their results.
fn exercise(root: &std::path::Path) -> Vec<String> {
    let at = |name: &str| root.join(name);
    let mut results = Vec::new();
    macro_rules! note {
        ($($call:expr),* $(,)?) => {
            $(results.push(format!("{}: {:?}", stringify!($call), $call.map_err(|error| error.kind())));)*
        };
    }
    let list = |name| {
        let entries = fs::list_dir(at(name));
        entries.map(|all| all.into_iter().map(|it| (it.name, (!it.is_dir).then_some(it.len))).collect::<Vec<_>>())
    };
    note!(fs::create_dir_all(at("a/b")), fs::create_dir(at("a")), fs::create_dir(at("no/b")), fs::create_dir(at("c")));
    let (file, mut buffer) = (File::create_new(at("a/f")).unwrap(), [9; 8]);
    note!(file.write_all_at(b"abc", 2), file.read_at(&mut buffer, 1).map(|len| (len, buffer)), file.set_len(4));
    note!(file.read_at(&mut buffer, 99), file.allocate(6), fs::read(at("a/f")), fs::read(at("a")), list("a/f"));
    note!(File::create_new(at("a/f")).map(drop), File::open_rw(at("no")).map(drop), fs::create_dir_all(at("a/f")));
    note!(File::open_read(at("a/f")).unwrap().write_all_at(b"x", 0).map_err(std::io::Error::other));
    note!(file.try_lock_exclusive(), File::open_rw(at("a/f")).unwrap().try_lock_exclusive());
    note!(fs::hard_link(at("a/f"), at("g")), fs::hard_link(at("a/f"), at("g")), fs::remove_file(at("a")));
    note!(fs::rename(at("c"), at("a")), fs::rename(at("g"), at("c")), fs::rename(at("c"), at("g")));
    note!(fs::rename(at("a"), at("a/b/x")), fs::rename(at("no"), at("x")), fs::rename(at("a"), at("c")), list("c"));
    note!(fs::write_atomically(at("g"), b"\xff"), fs::read_to_string(at("g")), fs::metadata_len(at("c/f")));
    note!(fs::remove_empty_dir(at("c")), fs::remove_empty_dir(at("g")), fs::remove_empty_dir(at("c/b")), list("c"));
    note!(fs::remove_dir_all(at("c")), fs::remove_dir_all(at("c")), fs::sync_dir(at("c")), file.len(), list(""));
    results
}

#[test]
fn calls_have_the_results_that_they_have_on_a_real_disk() {
    let real = tempfile::tempdir().unwrap();
    let (_world, machine) = one_machine(1);
    for (simulated, real) in machine.inspect(|| exercise("/".as_ref())).into_iter().zip(exercise(real.path())) {
        assert_eq!(simulated, real);
    }
}

/// Writes 1,000 synced bytes, then 3,000 that are not, and a file with a name that is not synced.
fn write_log() {
    let file = File::create_new("/log").unwrap();
    file.write_all_at(&[1; 1_000], 0).unwrap();
    file.sync_data().unwrap();
    fs::sync_dir("/").unwrap();
    file.write_all_at(&[2; 3_000], 1_000).unwrap();
    fs::write_whole("/new", b"whole").unwrap();
}

#[test]
fn a_kill_loses_nothing_and_a_power_cut_only_what_was_not_synced() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..100 {
        let (world, machine) = one_machine(seed);
        let read = || machine.inspect(|| (fs::read("/log").unwrap(), fs::read("/new").ok()));
        run(&world, &machine, write_log).unwrap();
        machine.kill();
        assert_eq!(read(), ([vec![1; 1_000], vec![2; 3_000]].concat(), Some(b"whole".to_vec())));
        machine.power_off();
        let (log, new) = read();
        assert!(log.starts_with(&[1; 1_000]) && new.as_ref().is_none_or(|new| new == b"whole"), "seed {seed}");
        outcomes.insert(match log.len() {
            1_000 => "lost",
            _ if log.contains(&0) => "holes",
            4_000 => "kept",
            _ => "torn",
        });
        outcomes.insert(if new.is_some() { "renamed" } else { "not renamed" });
        machine.power_off();
        assert_eq!(read(), (log, new), "what has survived should be durable");
        machine.wipe_disk();
        assert_eq!(machine.inspect(|| fs::list_dir("/")).unwrap(), []);
    }
    assert_eq!(Vec::from_iter(outcomes), ["holes", "kept", "lost", "not renamed", "renamed", "torn"]);
}

#[test]
fn a_crash_can_fall_between_any_two_changes_of_one_step() {
    let mut states = Vec::new();
    for changes in 0..7 {
        let (world, machine) = one_machine(1);
        machine.inspect(|| fs::write_atomically("/vote", b"old")).unwrap();
        machine.crash_in(changes, Crash::Kill);
        let has_survived = run(&world, &machine, || fs::write_atomically("/vote", b"new").unwrap()).is_some();
        let read = |path| machine.inspect(|| fs::read_to_string(path)).unwrap_or("-".to_owned());
        states.push(format!("{} {} {has_survived}", read("/vote"), read("/vote.tmp")));
        assert!(world.panics().is_empty(), "a dead process should not be heard");
    }
    states.dedup();
    assert_eq!(states, ["old - false", "old  false", "old new false", "new - false", "new - true"]);
}

#[test]
fn a_killed_process_loses_its_locks_and_its_destructors_write_nothing() {
    struct Farewell(File);
    impl Drop for Farewell {
        fn drop(&mut self) {
            assert!(self.0.write_all_at(b"clean", 0).is_err());
        }
    }
    let lock = || File::open_append_rw("/lock").ok().filter(|file| file.try_lock_exclusive().unwrap());
    let (world, machine) = one_machine(1);
    let old = run(&world, &machine, lock).unwrap().map(Farewell).unwrap();
    machine.kill();
    let new = run(&world, &machine, lock).unwrap();
    drop(old);
    assert!(new.is_some() && run(&world, &machine, lock).unwrap().is_none());
    assert_eq!(machine.disk_used("/"), 0);
}

#[test]
fn a_full_disk_takes_a_part_of_a_write_until_a_file_is_removed() {
    let (world, machine) = one_machine(1);
    machine.set_disk_faults(DiskFaults { capacity: Some(100), under: Some("/small".into()), ..DiskFaults::default() });
    let filling = || {
        fs::create_dir("/small").unwrap();
        fs::replace("/small/old", &[0; 60]).unwrap();
        let file = File::create_new("/small/new").unwrap();
        assert_eq!(file.write_all_at(&[1; 50], 0).unwrap_err().kind(), ErrorKind::StorageFull);
        assert_eq!((file.len().unwrap(), fs::total_and_usable_space("/small").unwrap()), (40, (100, 0)));
        fs::replace("/elsewhere", &[0; 500]).unwrap();
        fs::remove_file("/small/old").unwrap();
        file.write_all_at(&[1; 50], 0).unwrap();
    };
    run(&world, &machine, filling).unwrap();
    assert_eq!(machine.disk_used("/small"), 50);
}

#[test]
fn faults_hit_the_process_and_not_an_inspection() {
    let (world, machine) = one_machine(1);
    let file = Arc::new(run(&world, &machine, || File::create_new("/log").unwrap()).unwrap());
    let failures = move || {
        let uncached =
            fs::only_cached(|| file.read_at(&mut [0], 0)).is_err_and(|it| it.kind() == ErrorKind::WouldBlock);
        [file.read_at(&mut [0], 0).is_err(), file.write_all_at(b"a", 0).is_err(), file.sync_all().is_err(), uncached]
    };
    let all_faults = [
        DiskFaults { read_errors: 1.0, ..DiskFaults::default() },
        DiskFaults { write_errors: 1.0, ..DiskFaults::default() },
        DiskFaults { sync_errors: 1.0, ..DiskFaults::default() },
        DiskFaults { uncached_reads: 1.0, ..DiskFaults::default() },
    ];
    for (at, faults) in all_faults.into_iter().enumerate() {
        machine.set_disk_faults(faults);
        assert_eq!(run(&world, &machine, failures.clone()).unwrap(), [0, 1, 2, 3].map(|call| call == at));
        assert_eq!(machine.inspect(&failures), [false; 4]);
    }
}

#[test]
fn bytes_whose_sync_has_failed_outlast_a_reboot_only_if_they_are_written_again() {
    for is_rewritten in [false, true] {
        let (world, machine) = one_machine(1);
        let written = [[1; 5_000], [2; 5_000]].concat();
        let on_disk = [[1; 5_000], [0; 5_000]].concat();
        machine.inspect(|| fs::write_atomically("/log", &[1; 5_000])).unwrap();
        machine.set_disk_faults(DiskFaults { sync_errors: 1.0, ..DiskFaults::default() });
        let append = || {
            let file = File::open_rw("/log").unwrap();
            file.write_all_at(&[2; 5_000], 5_000).unwrap();
            file.sync_data().unwrap_err();
        };
        run(&world, &machine, append).unwrap();
        machine.inspect(|| {
            assert!(fs::read("/log").unwrap() == written);
            assert!(fs::read_uncached("/log").unwrap() == on_disk);
            if is_rewritten {
                fs::rewrite_lost_pages("/log", 5_000..u64::MAX).unwrap();
            }
            File::open_rw("/log").unwrap().sync_data().unwrap();
        });
        machine.power_off();
        assert!(machine.inspect(|| fs::read("/log")).unwrap() == if is_rewritten { written } else { on_disk });
    }
}

#[test]
fn pages_that_the_disk_has_are_not_written_again() {
    let (world, machine) = one_machine(1);
    machine.inspect(|| fs::replace("/log", &[1; 10_000])).unwrap();
    machine.set_disk_faults(DiskFaults { write_errors: 1.0, ..DiskFaults::default() });
    run(&world, &machine, || fs::rewrite_lost_pages("/log", 0..u64::MAX)).unwrap().unwrap();
}

#[test]
fn a_write_that_finds_nfs_full_is_not_repeated() {
    for is_nfs in [false, true] {
        let (world, machine) = one_machine(1);
        machine.set_disk_faults(DiskFaults { capacity: Some(50_000), is_nfs, ..DiskFaults::default() });
        let append = || {
            let reserve = fs::Reserve::adopt("/reserve".into()).unwrap();
            reserve.resize(49_000).unwrap();
            let file = File::create_new("/log").unwrap();
            file.write_all_at(&[1; 1_000], 0).unwrap();
            file.write_all_at(&[2; 1_000], 1_000).map_err(|error| fs::is_out_of_space(&error))
        };
        assert_eq!(run(&world, &machine, append).unwrap(), if is_nfs { Err(false) } else { Ok(()) });
    }
}

#[test]
fn a_slow_sync_keeps_the_turn_of_its_caller() {
    let (world, machine) = one_machine(1);
    machine.set_disk_faults(DiskFaults { sync_delay: Delay::up_to(1_000), ..DiskFaults::default() });
    let turns = crate::task::Turns::new(1);
    let taken = turns.clone();
    machine.start(pending());
    machine.spawn(async move {
        let _turn = taken.take().await;
        (0..50).for_each(|_| fs::write_atomically("/file", b"x").unwrap());
    });
    world.run_for(SECOND);
    let longest_ms = || {
        run(&world, &machine, {
            let turns = turns.clone();
            move || turns.longest_ms()
        })
        .unwrap()
    };
    assert!(longest_ms() >= 1_000);
    world.run_for(5 * MINUTE);
    assert_eq!(longest_ms(), 0);
}

#[test]
fn a_slow_sync_delays_its_caller_and_no_other_task() {
    let (world, machine) = one_machine(1);
    let count = start_counting(&machine);
    machine.set_disk_faults(DiskFaults { sync_delay: Delay::up_to(1_000_000), ..DiskFaults::default() });
    world.run(&machine, MINUTE * 60, task::blocking(|| fs::sync_dir("/"))).unwrap().unwrap().unwrap();
    assert!(world.elapsed() > SECOND * 2);
    assert_eq!(count.load(Relaxed), world.elapsed().as_secs());
}

#[test]
fn a_mounted_folder_is_shared_and_outlasts_the_disk_of_its_writer() {
    let world = World::new(1);
    let [server, writer, reader] = ["server", "writer", "reader"].map(|name| world.add_machine(name));
    server.inspect(|| fs::create_dir("/shared")).unwrap();
    writer.mount("/shared", &server);
    reader.mount("/shared", &server);
    run(&world, &writer, || ["/shared/f", "/own"].map(|path| fs::write_atomically(path, b"x").unwrap())).unwrap();
    writer.wipe_disk();
    let read = || run(&world, &reader, || ["/shared/f", "/own"].map(|path| fs::read(path).is_ok())).unwrap();
    assert_eq!(read(), [true, false]);
    server.set_disk_faults(DiskFaults { read_errors: 1.0, ..DiskFaults::default() });
    assert_eq!(read(), [false, false]);
}

#[test]
fn a_directory_that_is_created_durably_outlasts_a_power_cut() {
    let survivors = |create: fn(&'static str) -> std::io::Result<()>| {
        let survives = |seed: &u64| {
            let (_world, machine) = one_machine(*seed);
            machine.set_disk_faults(DiskFaults { loses_unsynced_names: true, ..DiskFaults::default() });
            machine.inspect(|| create("/a/b").and_then(|()| fs::write_atomically("/a/b/f", b"x"))).unwrap();
            machine.power_off();
            machine.inspect(|| fs::exists("/a/b/f"))
        };
        (0..20).filter(survives).count()
    };
    assert!(survivors(fs::create_dir_all) < 20);
    assert_eq!(survivors(fs::create_dir_all_durably), 20);
}
