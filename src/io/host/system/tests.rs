//! Each simulated node has its own clock and random numbers, even if several nodes run in one process.

use std::num::NonZeroUsize;
use std::sync::Barrier;
use std::sync::mpsc;
use std::time::Duration;

use model::{Timestamp, Uuid};

use super::System;
use crate::clock::{now, steady};
use crate::task::{self, Essential, JoinSet};
use crate::{clock, random};

const START: Timestamp = Timestamp(1_900_000_000_000);
const WEEK_MS: i64 = 7 * 86_400_000;

/// Reads the wall clock from every kind of task and thread, and returns the labelled readings.
async fn readings() -> Vec<(&'static str, Timestamp)> {
    let mut set = JoinSet::new();
    set.spawn(async { now() });
    let (send, received) = mpsc::channel();
    Essential::default().spawn("test", async move { send.send(now()).unwrap() }).await.unwrap();
    let both_threads = Barrier::new(2);
    let in_parallel = task::parallel("test", NonZeroUsize::new(2).unwrap(), vec![(), ()], |()| {
        both_threads.wait();
        now()
    });
    let after_sleep = async {
        task::sleep(Duration::from_millis(5)).await;
        now()
    };
    let nested = task::blocking(|| task::spawn(async { now() })).await.unwrap();
    vec![
        ("the node itself", now()),
        ("a task", task::spawn(async { now() }).await.unwrap()),
        ("a task that waited", task::spawn(after_sleep).await.unwrap()),
        ("a task in a JoinSet", set.join_next().await.unwrap().unwrap()),
        ("an essential task", received.recv().unwrap()),
        ("a blocking call", task::blocking(now).await.unwrap()),
        ("a task started by a blocking call", nested.await.unwrap()),
        ("a long computation", task::cpu_bound(async { now() }).await),
        ("a thread", task::spawn_thread("test", now).unwrap().join().unwrap()),
        ("the first of two threads", in_parallel[0]),
        ("the second of two threads", in_parallel[1]),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_and_threads_inherit_the_clock_of_their_node() {
    let next_week = START.plus_ms(WEEK_MS);
    let (first_node, second_node) = (System::simulated(1, START), System::simulated(2, next_week));
    let real = now();
    for (start, readings) in [
        (real, task::spawn(readings())),
        (START, task::spawn(first_node.run(readings()))),
        (next_week, task::spawn(second_node.run(readings()))),
    ] {
        for (place, time) in readings.await.unwrap() {
            assert!((0..60_000).contains(&time.ms_since(start)), "{place} reads {time:?} instead of {start:?}");
        }
    }
}

#[tokio::test]
async fn equal_seeds_give_equal_random_numbers() {
    async fn ids(seed: u64) -> Vec<Uuid> {
        let draw = async {
            let first = random::uuid();
            vec![
                first,
                task::spawn(async { random::uuid() }).await.unwrap(),
                task::blocking(random::uuid).await.unwrap(),
            ]
        };
        System::simulated(seed, START).run(draw).await
    }
    let (first, same, other) = tokio::join!(ids(7), ids(7), ids(8));
    assert_eq!(first, same);
    assert!(first.iter().all(|id| !other.contains(id)) && first[0] != first[1]);
    assert_ne!(random::uuid(), random::uuid());
}

#[tokio::test(start_paused = true)]
async fn setting_the_wall_clock_affects_only_that_node_and_its_steady_clock_does_not_jump() {
    let systems = [System::simulated(1, START), System::simulated(2, START)];
    for system in &systems {
        assert_eq!(system.run(async { (now(), steady()) }).await, (START, START));
    }
    task::sleep(Duration::from_secs(1)).await;
    systems[0].set_wall_clock(START.plus_ms(WEEK_MS));
    let later = START.plus_ms(1_000);
    // The steady clock runs 10% faster to catch up with the wall clock, so it gains 100 ms in one second.
    assert_eq!(systems[0].run(async { (now(), steady()) }).await, (START.plus_ms(WEEK_MS), later.plus_ms(100)));
    assert_eq!(systems[1].run(async { (now(), steady()) }).await, (later, later));
}

/// A future may hold values whose destructors read the clock or start tasks, so its node's `System` must still be in
/// effect when the future is dropped.
#[tokio::test]
async fn the_nodes_clock_still_applies_while_a_future_is_dropped() {
    struct ReadOnDrop(mpsc::Sender<Timestamp>);
    impl Drop for ReadOnDrop {
        fn drop(&mut self) {
            self.0.send(now()).unwrap();
        }
    }
    let (send, received) = mpsc::channel();
    let system = System::simulated(1, START);
    let (completed, aborted) = (ReadOnDrop(send.clone()), ReadOnDrop(send.clone()));
    system.run(async { drop(completed) }).await;
    drop(system.run(async move {
        std::future::pending::<()>().await;
        drop(aborted)
    }));
    let panicking = ReadOnDrop(send);
    let panics = system.run(async move { panic!("deliberate panic while holding {:p}", &panicking) });
    task::catch_future_panic(panics).await.unwrap_err();
    let times: Vec<_> = received.into_iter().collect();
    assert_eq!(times.len(), 3);
    assert!(times.iter().all(|time| (0..60_000).contains(&time.ms_since(START))), "{times:?}");
    assert!(clock::now() < START, "the thread should be back on the real clock after the panic");
}
