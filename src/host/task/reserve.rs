//! Threads in reserve, which take over the tasks of a worker thread that waits for a disk.
//!
//! A write to the page cache takes microseconds, less than it takes to pass it to another thread. But any write may
//! take seconds, and nothing tells in advance. So [`may_block`] runs a call directly, and offers the worker's tasks to
//! other threads meanwhile. That is `block_in_place`, which queues the offer for the runtime's blocking pool. All
//! threads of that pool are parked here, so the offer wakes nobody, and the worker normally takes its tasks back. A
//! watchdog releases a parked thread when a call lasts.
//!
//! Nothing else may use this pool: [`super::blocking`] has its own.

use std::cell::OnceCell;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::task::block_in_place;

use super::cpu_bound::HeldPermit;

/// A call that is in progress at two ticks in a row gets its worker replaced.
const TICK: Duration = Duration::from_millis(4);
/// The watchdog sleeps after this many ticks without a call.
const IDLE_TICKS: u32 = 8;
/// Offers that were taken back stay queued. A thread is released to discard them after this many calls. Workers
/// compete with it for the queue, so thousands at once would delay a request by a millisecond.
const STALE_OFFERS: u64 = 128;

thread_local! {
    /// Set on the threads of a [`Runtime`].
    static MEMBER: OnceCell<(Arc<Reserve>, Arc<Calls>)> = const { OnceCell::new() };
}

/// Which of a node's [two runtimes](super::control_plane) a thread belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Plane {
    #[default]
    Data,
    Control,
}

/// What a call may wait for. If one call lasts, the next of its kind probably will too.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wait {
    Read = 1,
    Write = 2,
    /// Syncs, locks, and changes to directories.
    Other = 4,
}

/// A runtime whose workers are replaced while they wait in [`may_block`].
#[derive(Debug)]
pub(super) struct Runtime {
    inner: Option<tokio::runtime::Runtime>,
    handle: Handle,
    reserve: Arc<Reserve>,
}

#[derive(Debug, Default)]
struct Reserve {
    plane: Plane,
    state: Mutex<State>,
    members: Mutex<Vec<Watched>>,
    /// While no more calls than this last, their threads pass their permits to compute on. The next computation may
    /// get stuck too, and threads must be left for the workers.
    max_stuck: usize,
    /// The bits of each [`Wait`] of which a call has outlasted a tick. Further such calls are relieved at once.
    stuck_kinds: AtomicU8,
    watchdog: OnceLock<Thread>,
    is_watchdog_asleep: AtomicBool,
}

/// Each thread that is not a worker runs a job of the blocking pool that parks it. The jobs are numbered as they are
/// queued.
#[derive(Debug, Default)]
struct State {
    parked: Vec<Thread>,
    next_job: u64,
    /// A job with a lower number may be queued ahead of an offer that is due, so it must not park its thread.
    parks_from: u64,
    is_closed: bool,
}

/// One thread's calls.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Calls {
    /// Counts their starts and ends, so it is odd during a call.
    count: AtomicU64,
    /// The [`Wait`] of the latest.
    kind: AtomicU8,
}

#[derive(Debug)]
struct Watched {
    calls: Arc<Calls>,
    permit: Arc<HeldPermit>,
    /// The count at the last tick.
    seen: u64,
    /// The count of the last call for which a thread was released.
    relieved: u64,
}

impl Runtime {
    /// Starts `workers` threads for tasks, and `reserve` more. Tasks stop running only if more than `reserve` threads
    /// wait at once.
    pub(super) fn new(plane: Plane, workers: usize, reserve: usize) -> io::Result<Self> {
        let threads = reserve;
        let reserve = Arc::new(Reserve { plane, max_stuck: threads.saturating_sub(workers), ..Reserve::default() });
        let joined = reserve.clone();
        let inner = Builder::new_multi_thread()
            .enable_all()
            .thread_name(if plane == Plane::Control { "control" } else { "ottla" })
            .worker_threads(workers)
            .max_blocking_threads(threads)
            .on_thread_start(move || joined.join())
            .build()?;
        let runtime = Self { handle: inner.handle().clone(), inner: Some(inner), reserve: reserve.clone() };
        let handle = runtime.handle.clone();
        // Until the pool is full, an offer starts a thread that accepts it at once.
        thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            let _ = reserve.watchdog.set(thread::current());
            for _ in 0..threads {
                reserve.queue_job(&mut reserve.state.lock(), &handle);
            }
            reserve.watch();
        })?;
        Ok(runtime)
    }

    pub(super) fn handle(&self) -> &Handle {
        &self.handle
    }
}

/// Does not wait for the threads: one may be waiting for a disk that never answers.
impl Drop for Runtime {
    fn drop(&mut self) {
        let mut state = self.reserve.state.lock();
        state.is_closed = true;
        state.parked.drain(..).for_each(|thread| thread.unpark());
        drop(state);
        self.reserve.watchdog.get().into_iter().for_each(Thread::unpark);
        self.inner.take().into_iter().for_each(tokio::runtime::Runtime::shutdown_background);
    }
}

/// Runs a call that is usually quick, but may wait for a disk, or for a lock whose holder does. If it lasts for a few
/// milliseconds, another thread goes on with the other tasks. Callers bound the number of such calls with
/// [`Turns`](super::Turns). Outside a node's runtimes, only runs the call.
pub fn may_block<T>(call: impl FnOnce() -> T) -> T {
    may_wait_for(Wait::Other, call)
}

/// As [`may_block`], for a kind of call that is frequent.
pub(crate) fn may_wait_for<T>(kind: Wait, call: impl FnOnce() -> T) -> T {
    match Call::begin(kind) {
        None => call(),
        Some(_running) => block_in_place(|| {
            with_reserve(|reserve| {
                if reserve.stuck_kinds.load(Relaxed) & kind as u8 != 0 {
                    reserve.release();
                }
            });
            call()
        }),
    }
}

/// Runs a call that is known to last, while another thread goes on with the other tasks. Needs a runtime with several
/// threads.
pub(super) fn blocks<T>(call: impl FnOnce() -> T) -> T {
    block_in_place(|| {
        with_reserve(Reserve::release);
        call()
    })
}

/// Returns the plane of the calling thread.
pub(super) fn plane() -> Plane {
    let mut plane = Plane::Data;
    with_reserve(|reserve| plane = reserve.plane);
    plane
}

fn with_reserve<T>(act: impl FnOnce(&Reserve) -> T) {
    let _ = MEMBER.try_with(|member| member.get().map(|(reserve, _)| act(reserve)));
}

/// A call in progress on this thread.
struct Call;

impl Call {
    /// Returns `None` if the thread is not watched, or is in a call already.
    fn begin(kind: Wait) -> Option<Self> {
        let begin = |member: &OnceCell<(Arc<Reserve>, Arc<Calls>)>| {
            let (reserve, calls) = member.get().filter(|(_, calls)| calls.count.load(Relaxed).is_multiple_of(2))?;
            calls.kind.store(kind as u8, Relaxed);
            calls.count.fetch_add(1, SeqCst);
            if reserve.is_watchdog_asleep.load(SeqCst) && reserve.is_watchdog_asleep.swap(false, SeqCst) {
                reserve.watchdog.get().into_iter().for_each(Thread::unpark);
            }
            Some(Self)
        };
        MEMBER.try_with(begin).ok().flatten()
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let _ = MEMBER.try_with(|member| member.get().map(|(_, calls)| calls.count.fetch_add(1, Relaxed)));
    }
}

impl Reserve {
    fn join(self: &Arc<Self>) {
        let calls = Arc::new(Calls::default());
        let permit = HeldPermit::of_this_thread();
        self.members.lock().push(Watched { calls: calls.clone(), permit, seen: 0, relieved: 0 });
        MEMBER.with(|member| drop(member.set((self.clone(), calls))));
    }

    #[allow(clippy::disallowed_methods, reason = "the job only parks its thread")]
    fn queue_job(self: &Arc<Self>, state: &mut State, handle: &Handle) {
        if state.is_closed {
            return;
        }
        let (reserve, number) = (self.clone(), state.next_job);
        state.next_job += 1;
        drop(handle.spawn_blocking(move || reserve.stand_by(number)));
    }

    /// Parks this thread until it is released. It then works through the queue, up to an offer that is still open, or
    /// else up to the job that it queues here.
    fn stand_by(self: &Arc<Self>, job: u64) {
        let me = thread::current();
        let mut state = self.state.lock();
        if job >= state.parks_from && !state.is_closed {
            state.parked.push(me.clone());
            while state.parked.iter().any(|parked| parked.id() == me.id()) {
                parking_lot::MutexGuard::unlocked(&mut state, thread::park);
            }
        }
        self.queue_job(&mut state, &Handle::current());
    }

    /// Has a thread look at all offers made so far. If none is parked, the next thread that ends its call does.
    fn release(&self) {
        let mut state = self.state.lock();
        state.parks_from = state.next_job;
        // Take the one that was parked last, so that few threads ever touch memory.
        let thread = state.parked.pop();
        drop(state);
        thread.iter().for_each(Thread::unpark);
    }

    #[allow(clippy::disallowed_methods, reason = "the watchdog measures real time, on a thread of its own")]
    fn watch(&self) {
        let (mut idle_ticks, mut uncollected) = (0, 0);
        while !self.state.lock().is_closed {
            thread::sleep(TICK);
            let (progress, stuck_kinds) = self.tick();
            self.stuck_kinds.store(stuck_kinds, Relaxed);
            uncollected += progress;
            if uncollected >= 2 * STALE_OFFERS {
                uncollected = 0;
                self.release();
            }
            idle_ticks = if progress > 0 || stuck_kinds != 0 { 0 } else { idle_ticks + 1 };
            if idle_ticks >= IDLE_TICKS {
                // Either a thread that begins a call sees the flag, or this check sees the call.
                self.is_watchdog_asleep.store(true, SeqCst);
                if self.members.lock().iter().all(|member| member.calls.count.load(SeqCst) == member.seen) {
                    thread::park();
                }
                self.is_watchdog_asleep.store(false, SeqCst);
                idle_ticks = 0;
            }
        }
    }

    /// Releases a thread for each call that has lasted since the last tick. Returns the number of starts and ends of
    /// calls since then, and the kinds of those that have lasted.
    fn tick(&self) -> (u64, u8) {
        let mut stuck_kinds = 0;
        let (mut progress, mut stuck) = (0, Vec::new());
        for member in &mut *self.members.lock() {
            let count = member.calls.count.load(SeqCst);
            let before = std::mem::replace(&mut member.seen, count);
            progress += count - before;
            if count == before && !count.is_multiple_of(2) {
                stuck_kinds |= member.calls.kind.load(Relaxed);
                stuck.push(member.permit.clone());
                if std::mem::replace(&mut member.relieved, count) != count {
                    self.release();
                }
            }
        }
        if stuck.len() <= self.max_stuck {
            stuck.iter().for_each(|permit| permit.release());
        }
        (progress, stuck_kinds)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::sync::oneshot;

    use super::super::{blocking, cpu_bound, sleep, spawn};
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn tasks_go_on_while_every_worker_waits_again_and_again() {
        Runtime::new(Plane::Data, 1, 4).unwrap().handle().block_on(async {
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
    }

    #[test]
    fn tasks_go_on_when_a_thread_returns_to_an_empty_reserve() {
        Runtime::new(Plane::Data, 1, 1).unwrap().handle().block_on(async {
            let (begin, begun) = mpsc::channel();
            let wait = || {
                let (begin, (end, ended)) = (begin.clone(), mpsc::channel::<()>());
                let task = spawn(async move { may_block(|| begin.send(()).map(|()| ended.recv_timeout(LONG))) });
                begun.recv_timeout(LONG).unwrap();
                (end, task)
            };
            let (first, second) = (wait(), wait());
            first.0.send(()).unwrap();
            spawn(async move { second.0.send(()) }).await.unwrap().unwrap();
            assert_eq!(second.1.await.unwrap(), Ok(Ok(())));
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
            while runtime.reserve.stuck_kinds.load(Relaxed) == 0 {
                sleep(TICK).await;
            }
            assert_eq!(runtime.reserve.stuck_kinds.load(Relaxed), Wait::Read as u8);
            end.send(()).unwrap();
            assert_eq!(reader.await.unwrap(), Ok(()));
        });
    }

    #[test]
    fn quick_calls_and_long_computations_mix() {
        Runtime::new(Plane::Data, 2, 3).unwrap().handle().block_on(async {
            let count = |task: u64| async move {
                let mut sum = 0;
                for call in 0..100 * STALE_OFFERS {
                    sum += may_block(|| may_block(|| 1));
                    if call % 1000 == task {
                        cpu_bound(async { may_block(thread::yield_now) }).await;
                    }
                }
                sum
            };
            for task in (0..8).map(|task| spawn(count(task))).collect::<Vec<_>>() {
                assert_eq!(task.await.unwrap(), 100 * STALE_OFFERS);
            }
        });
    }
}
