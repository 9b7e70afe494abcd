//! Tests of the watchdog and of the spares, on real threads.

use std::sync::mpsc;

use tokio::sync::oneshot;

use super::super::{blocking, cpu_bound, sleep, spawn};
use super::*;

const LONG: Duration = Duration::from_secs(60);

#[test]
fn tasks_go_on_while_every_worker_waits_again_and_again() {
    let runtime = Runtime::new(Plane::Data, 1, 4).unwrap();
    runtime.handle().block_on(async {
        for _ in 0..20 {
            let mut waiting = Vec::new();
            for _ in 0..4 {
                let ((begin, begun), (end, ended)) = (oneshot::channel(), mpsc::channel::<()>());
                // The task that is woken here is next in line on the very worker that then waits.
                let woken = spawn(begun);
                let task = spawn(async move {
                    begin.send(()).unwrap();
                    may_block(|| ended.recv_timeout(LONG))
                });
                woken.await.unwrap().unwrap();
                waiting.push((end, task));
            }
            spawn(async { blocking(|| ()).await.unwrap() }).await.unwrap();
            spawn(async { sleep(Duration::from_millis(1)).await }).await.unwrap();
            for (end, task) in waiting {
                end.send(()).unwrap();
                assert_eq!(task.await.unwrap(), Ok(()));
            }
        }
    });
    assert!(runtime.watchdog.stand_ins.started() < 40, "the 80 calls should have shared their stand-ins");
}

#[test]
fn a_call_that_lasts_is_relieved_while_the_watchdog_sleeps() {
    let runtime = Runtime::new(Plane::Data, 1, 4).unwrap();
    runtime.handle().block_on(async {
        for quick_calls in [0, 3, 100] {
            while !runtime.watchdog.load.has_only_one_worker() {
                sleep(TICK).await;
            }
            let ((begin, begun), (end, ended)) = (oneshot::channel(), mpsc::channel::<()>());
            let waiting = spawn(async move {
                (0..quick_calls).for_each(|_| may_block(|| ()));
                may_block(|| begin.send(()).map(|()| ended.recv_timeout(LONG)))
            });
            begun.await.unwrap();
            spawn(async move { end.send(()).unwrap() }).await.unwrap();
            assert_eq!(waiting.await.unwrap(), Ok(Ok(())));
        }
    });
}

#[test]
fn a_thread_is_started_only_when_a_call_needs_it() {
    let runtime = Runtime::new(Plane::Data, 4, 100).unwrap();
    let started = || runtime.watchdog.stand_ins.started();
    runtime.handle().block_on(async {
        spawn(sleep(TICK)).await.unwrap();
        assert_eq!(started(), 0);
        spawn(async { may_block(|| may_block(|| ())) }).await.unwrap();
        assert_eq!(started(), 1);
    });
}

/// Returns once `count` calls wait at the same time. They end when the senders are dropped.
async fn waiting_calls(count: usize) -> Vec<mpsc::Sender<()>> {
    let mut ends = Vec::new();
    for _ in 0..count {
        let ((begin, begun), (end, ended)) = (oneshot::channel(), mpsc::channel::<()>());
        spawn(async move { may_block(|| begin.send(()).map(|()| ended.recv())) });
        begun.await.unwrap();
        ends.push(end);
    }
    ends
}

#[test]
fn the_threads_of_a_burst_end_while_a_lighter_load_goes_on() {
    let runtime = Runtime::with_stand_ins(Plane::Data, 1, 16, 5 * TICK, |_| {}).unwrap();
    let threads = || runtime.watchdog.members.lock().len();
    let bursts = async {
        for _ in 0..3 {
            let ends = waiting_calls(16).await;
            assert!(threads() >= 16);
            drop(ends);
            while threads() > 5 || runtime.watchdog.stand_ins.started() > 4 {
                drop(waiting_calls(1).await);
                sleep(TICK).await;
            }
        }
    };
    runtime.handle().block_on(async { super::super::timeout(LONG, bursts).await }).unwrap();
}

#[test]
fn a_refused_thread_fails_no_call() {
    let refuse = |builder: &mut Builder| _ = builder.thread_stack_size(usize::MAX / 4);
    let runtime = Runtime::with_stand_ins(Plane::Data, 1, 4, MAX_IDLE, refuse).unwrap();
    let calls = async { may_block(|| 1) + cpu_bound(async { may_block(|| 2) }).await };
    assert_eq!(runtime.handle().block_on(async { spawn(calls).await }).unwrap(), 3);
    assert_eq!(runtime.watchdog.stand_ins.started(), 0);
}

#[test]
fn a_call_starts_its_tasks_on_the_runtime_of_its_caller() {
    Runtime::new(Plane::Data, 1, 4).unwrap().handle().block_on(async {
        let inner = spawn(async { (may_block(|| spawn(async { sleep(TICK).await })),) }).await.unwrap();
        super::super::timeout(LONG, inner.0).await.unwrap().unwrap();
    });
}

#[test]
fn computations_go_on_while_as_many_as_have_permits_wait_for_a_disk() {
    let permits = super::super::processors().div_ceil(2);
    Runtime::new(Plane::Data, 1, permits + 3).unwrap().handle().block_on(async {
        let mut waiting = Vec::new();
        for _ in 0..permits {
            let ((begin, begun), (end, ended)) = (oneshot::channel(), mpsc::channel::<()>());
            let wait = move || begin.send(()).map(|()| ended.recv_timeout(LONG));
            waiting.push((end, spawn(cpu_bound(async { may_block(wait) }))));
            begun.await.unwrap();
        }
        spawn(cpu_bound(async {})).await.unwrap();
        for (end, task) in waiting {
            end.send(()).expect("the computation should not have waited for the end of this call");
            assert_eq!(task.await.unwrap(), Ok(Ok(())));
        }
    });
}

#[test]
fn a_call_that_lasts_hastens_only_the_relief_of_its_own_kind() {
    let runtime = Runtime::new(Plane::Data, 1, 4).unwrap();
    runtime.handle().block_on(async {
        let (end, ended) = mpsc::channel::<()>();
        let reader = spawn(async move { may_wait_for(Wait::Read, || ended.recv_timeout(LONG)) });
        while runtime.watchdog.stuck_kinds.load(Relaxed) == 0 {
            sleep(TICK).await;
        }
        assert_eq!(runtime.watchdog.stuck_kinds.load(Relaxed), Wait::Read as u8);
        end.send(()).unwrap();
        assert_eq!(reader.await.unwrap(), Ok(()));
    });
}

#[test]
fn quick_calls_and_long_computations_mix() {
    Runtime::new(Plane::Data, 2, 3).unwrap().handle().block_on(async {
        let count = |task: u32| async move {
            let mut sum = 0;
            for call in 0..50 * STALE_OFFERS {
                sum += may_block(|| may_block(|| 1));
                if call % 1000 == task {
                    cpu_bound(async { may_block(thread::yield_now) }).await;
                }
            }
            sum
        };
        for task in (0..8).map(|task| spawn(count(task))).collect::<Vec<_>>() {
            assert_eq!(task.await.unwrap(), 50 * STALE_OFFERS);
        }
    });
}

async fn until_light(runtime: &Runtime) {
    while !runtime.watchdog.load.has_only_one_worker() {
        sleep(TICK).await;
    }
}

#[test]
fn a_light_load_runs_on_one_thread() {
    let runtime = Runtime::new(Plane::Data, 4, 4).unwrap();
    let start = monotonic();
    let short_task = || async {
        let start = monotonic();
        while start.elapsed_us() < 200 {}
        thread::current().id()
    };
    // A busy machine can make any load look heavy for a while.
    let mut threads = Vec::new();
    while threads.len() < 40 {
        assert!(monotonic() < start.plus(LONG));
        runtime.handle().block_on(async {
            sleep(TICK).await;
            for task in [(); 4].map(|()| spawn(short_task())) {
                let thread = task.await.unwrap();
                threads.retain(|earlier| *earlier == thread);
                threads.push(thread);
            }
        });
    }
}

#[test]
fn a_heavy_load_gets_all_workers_each_time() {
    let runtime = Runtime::new(Plane::Data, 4, 4).unwrap();
    for _ in 0..5 {
        runtime.handle().block_on(until_light(&runtime));
        let all_running = Arc::new(std::sync::Barrier::new(4));
        let (end, ended) = mpsc::channel();
        let _entered = runtime.handle().enter();
        for _ in 0..4 {
            let all_running = all_running.clone();
            let end = end.clone();
            spawn(async move { end.send(all_running.wait()) });
        }
        ended.recv_timeout(LONG).unwrap();
    }
}

#[test]
fn the_sleep_of_spares_is_no_busy_time() {
    let runtime = Runtime::new(Plane::Data, 8, 4).unwrap();
    runtime.handle().block_on(async {
        until_light(&runtime).await;
        let start = monotonic();
        let before = runtime.watchdog.load.busy_time();
        sleep(4 * PERIOD).await;
        let busy = spawn(async { busy_time() }).await.unwrap() - before;
        assert!(!busy.is_zero() && busy < monotonic().duration_since(start) / 2, "{busy:?}");
    });
}
