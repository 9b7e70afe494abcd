//! Tests of the simulated machine, through the calls that a node makes.

mod disks;
mod names;
mod networks;
mod waits;

use std::collections::BTreeSet;
use std::future::pending;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::{Delay, Machine, Timing, World};
use crate::system::PerProcess;
use crate::{clock, limits, random, task};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn one_machine(seed: u64) -> (World, Machine) {
    let world = World::new(seed);
    let machine = world.add_machine("one");
    (world, machine)
}

/// Starts a process that counts seconds in a task of its own.
fn start_counting(machine: &Machine) -> Arc<AtomicU64> {
    let count = Arc::new(AtomicU64::new(0));
    let counted = count.clone();
    machine.start(async move {
        task::spawn(async move {
            loop {
                task::sleep(SECOND).await;
                counted.fetch_add(1, Relaxed);
            }
        });
        pending().await
    });
    count
}

/// Returns the order in which eight tasks see a change of a `watch` channel, a random number, and the trace's hash.
fn race(seed: u64) -> (Vec<u8>, u64, u64) {
    let (world, machine) = one_machine(seed);
    let raced = world.run(&machine, MINUTE, async {
        let (start, started) = watch::channel(());
        let mut tasks = task::JoinSet::new();
        for number in 0..8 {
            let mut started = started.clone();
            tasks.spawn(async move { started.changed().await.map(|()| number).unwrap() });
        }
        task::sleep(SECOND).await;
        start.send(()).unwrap();
        (tasks.join_all().await, random::below(u64::MAX))
    });
    let (order, number) = raced.unwrap();
    (order, number, world.trace_hash())
}

#[test]
fn the_seed_alone_decides_the_order_of_tasks() {
    let here: Vec<_> = (0..10).map(race).collect();
    let threads: Vec<_> = (0..10).map(|seed| std::thread::spawn(move || race(seed))).collect();
    assert_eq!(threads.into_iter().map(|thread| thread.join().unwrap()).collect::<Vec<_>>(), here);
    assert_eq!(here.iter().map(|(order, ..)| order).collect::<BTreeSet<_>>().len(), 10);
    assert_eq!(here.iter().map(|(.., hash)| hash).collect::<BTreeSet<_>>().len(), 10);
}

#[test]
fn time_is_virtual_and_each_machine_has_its_wall_clock() {
    let (world, one) = one_machine(1);
    let other = world.add_machine("other");
    let start = one.inspect(clock::now);
    world.run(&one, MINUTE * 600, async { task::sleep(MINUTE * 300).await }).unwrap();
    assert_eq!(world.elapsed(), MINUTE * 300);
    one.shift_wall_clock(-7);
    let since_start = |machine| world.run(machine, MINUTE, async { clock::now() }).unwrap().ms_since(start);
    assert_eq!((since_start(&one), since_start(&other)), (17_999_993, 18_000_000));
    one.kill();
    assert_eq!(since_start(&one), 17_999_993, "the shift should outlast the process");
}

#[test]
fn a_busy_task_does_not_stop_time() {
    let (world, machine) = one_machine(1);
    let spinning = async {
        let start = clock::monotonic();
        while start.elapsed_ms() < 2 {
            task::yield_now().await;
        }
    };
    assert_eq!(world.run(&machine, MINUTE, spinning), Some(()));
}

#[test]
fn a_paused_process_goes_on_and_a_killed_one_is_dropped() {
    let (world, machine) = one_machine(1);
    let count = start_counting(&machine);
    world.run_for(SECOND * 5 / 2);
    machine.pause();
    world.run_for(MINUTE);
    assert_eq!((count.load(Relaxed), machine.is_paused()), (2, true));
    machine.resume();
    world.run_for(SECOND / 2);
    assert_eq!(count.load(Relaxed), 3, "the timer that expired in the pause should fire");
    machine.pause();
    machine.kill();
    world.run_for(MINUTE);
    assert_eq!((count.load(Relaxed), Arc::strong_count(&count), machine.is_running()), (3, 1, false));
}

#[test]
fn a_dropped_world_frees_its_tasks() {
    let (world, machine) = one_machine(1);
    let count = start_counting(&machine);
    world.run_for(MINUTE);
    let scheduler = Arc::downgrade(&machine.core().scheduler);
    drop((world, machine));
    assert_eq!((Arc::strong_count(&count), scheduler.strong_count()), (1, 0));
}

#[test]
fn an_aborted_task_takes_no_further_step() {
    for seed in 0..20 {
        let (world, machine) = one_machine(seed);
        let aborting = async {
            let aborted = task::spawn(async { panic!("the task ran") });
            aborted.abort();
            task::sleep(SECOND).await;
            aborted.await.is_err_and(|error| error.is_cancelled())
        };
        assert_eq!(world.run(&machine, MINUTE, aborting), Some(true));
    }
}

#[test]
fn panics_are_reported_and_one_in_main_ends_the_process() {
    let (world, machine) = one_machine(1);
    machine.start(async {
        assert!(task::spawn(async { panic!("in a task") }).await.is_err());
        assert!(task::catch_panic(|| panic!("caught")).is_err());
        task::sleep(SECOND).await;
        panic!("in main")
    });
    assert!(world.run_until(MINUTE, || !machine.is_running()));
    assert_eq!(world.panics(), ["one at 0 ms: in a task", "one at 0 ms: caught", "one at 1000 ms: in main"]);
}

#[test]
fn blocking_work_runs_on_the_thread_of_the_world_after_a_delay() {
    let (world, machine) = one_machine(1);
    machine.set_timing(Timing { blocking: Delay::up_to(10_000), ..Timing::default() });
    let thread = || std::thread::current().id();
    assert_eq!(world.run(&machine, MINUTE, task::blocking(thread)).unwrap().unwrap(), thread());
    assert!(world.elapsed() > Duration::ZERO);
    let order = Mutex::new(Vec::new());
    let results = machine.inspect(|| {
        task::parallel("test", NonZeroUsize::MAX, (0..20).collect(), |item: u8| {
            order.lock().push(item);
            (item, thread())
        })
    });
    assert_eq!(results, (0..20).map(|item| (item, thread())).collect::<Vec<_>>());
    assert!(!order.lock().is_sorted());
}

#[test]
fn a_slow_processor_delays_steps() {
    let (world, machine) = one_machine(1);
    machine.set_timing(Timing { task: Delay { usual_ms: 0, rare: 0.5, rare_ms: 100 }, ..Timing::default() });
    let yielding = async {
        for _ in 0..20 {
            task::yield_now().await;
        }
    };
    world.run(&machine, MINUTE, yielding).unwrap();
    assert!((100..2_000).contains(&world.elapsed().as_millis()), "{:?}", world.elapsed());
}

#[test]
fn processes_share_no_statics_and_do_not_see_the_real_machine() {
    static CALLS: PerProcess<AtomicU64> = PerProcess::new(AtomicU64::default);
    let (world, one) = one_machine(1);
    let other = world.add_machine("other");
    let call = |machine| world.run(machine, MINUTE, async { CALLS.get().fetch_add(1, Relaxed) }).unwrap();
    assert_eq!([call(&one), call(&one), call(&other), CALLS.get().load(Relaxed)], [0, 1, 0, 0]);
    one.kill();
    assert_eq!(call(&one), 0);
    let seen =
        one.inspect(|| (limits::open_files(), crate::fs::exists("/etc"), crate::net::canonical_host_name().ok()));
    assert_eq!(seen, (super::OPEN_FILES, false, Some("one".to_owned())));
    assert!(crate::fs::exists("/etc"), "code outside of the world should get the real machine");
}
