//! Threads in reserve, which take over the tasks of a worker thread that waits for a disk.
//!
//! A write to the page cache takes microseconds, less than it takes to pass it to another thread. But any write may
//! take seconds, and nothing tells in advance. So [`may_block`] runs a call directly, and offers the worker's tasks to
//! its [stand-in](super::stand_ins) meanwhile. A watchdog wakes the stand-in when a call lasts.

use std::cell::{Cell, OnceCell, RefCell};
use std::io;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::task::block_in_place;

use super::catch_panic;
use super::cpu_bound::HeldPermit;
use super::doze::{Doze, PERIOD_MS};
use super::stand_ins::{Gate, Lease, StandIns};
use crate::clock::{Instant, monotonic};

/// A call that is in progress at two ticks in a row gets its worker replaced.
const TICK: Duration = Duration::from_millis(TICK_MS);
const TICK_MS: u64 = 4;
/// Offers that were taken back stay queued. After this many, a worker takes another stand-in, and the old one discards
/// them.
const STALE_OFFERS: u32 = 256;
const SPARE_STAND_INS: usize = 64;

thread_local! {
    /// Set on the threads of a [`Runtime`].
    static MEMBER: OnceCell<Member> = const { OnceCell::new() };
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

#[derive(Debug)]
struct Reserve {
    plane: Plane,
    stand_ins: Arc<StandIns>,
    members: Mutex<Vec<Watched>>,
    /// While no more calls than this last, their threads pass their permits to compute on. The next computation may
    /// get stuck too, and threads must be left for the workers.
    max_stuck: usize,
    /// The bits of each [`Wait`] of which a call has outlasted a tick. Further such calls are relieved at once.
    stuck_kinds: AtomicU8,
    doze: Doze,
    /// Less than a millisecond before tokio's timers count from.
    started: Instant,
}

/// A thread of a [`Runtime`].
struct Member {
    reserve: Arc<Reserve>,
    calls: Arc<Calls>,
    lease: RefCell<Option<Lease>>,
    /// The offers made to the leased stand-in.
    offers: Cell<u32>,
    /// True while the thread's tasks are on offer.
    is_offering: Cell<bool>,
}

/// One thread's calls.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Calls {
    /// Counts their starts and ends, so it is odd during a call.
    count: AtomicU64,
    /// The [`Wait`] of the latest.
    kind: AtomicU8,
    /// Where the thread's stand-in waits.
    gate: Mutex<Arc<Gate>>,
}

#[derive(Debug)]
struct Watched {
    calls: Arc<Calls>,
    permit: Arc<HeldPermit>,
    /// The count at the last tick.
    seen: u64,
}

impl Runtime {
    /// Starts `workers` threads for tasks. More are started as needed, so that `reserve` threads can wait at once.
    pub(super) fn new(plane: Plane, workers: usize, reserve: usize) -> io::Result<Self> {
        Self::with_stand_ins(plane, workers, reserve, |_| {})
    }

    fn with_stand_ins(plane: Plane, workers: usize, threads: usize, adjust: fn(&mut Builder)) -> io::Result<Self> {
        let reserve = Arc::new_cyclic(|reserve: &Weak<Reserve>| {
            let reserve = reserve.clone();
            let configure = move |builder: &mut Builder| adjust(with_members(builder, plane, reserve.clone()));
            // A worker without a stand-in cannot be relieved, so leave ample room for threads that are on their way back.
            let limit = 2 * (workers + threads) + SPARE_STAND_INS;
            Reserve {
                plane,
                stand_ins: Arc::new(StandIns::new(limit, configure, end_lease)),
                members: Mutex::default(),
                max_stuck: threads.saturating_sub(workers),
                stuck_kinds: AtomicU8::new(0),
                doze: Doze::new(TICK),
                started: monotonic(),
            }
        });
        let mut builder = Builder::new_multi_thread();
        with_members(&mut builder, plane, Arc::downgrade(&reserve)).enable_all().worker_threads(workers);
        // Tokio panics if it cannot start the first worker.
        let inner = catch_panic(|| builder.build()).map_err(io::Error::other)??;
        let runtime = Self { handle: inner.handle().clone(), inner: Some(inner), reserve: reserve.clone() };
        thread::Builder::new().name("watchdog".to_owned()).spawn(move || reserve.watch())?;
        Ok(runtime)
    }

    pub(super) fn handle(&self) -> &Handle {
        &self.handle
    }
}

/// Does not wait for the threads: one may be waiting for a disk that never answers.
impl Drop for Runtime {
    fn drop(&mut self) {
        self.reserve.stand_ins.close();
        for member in &*self.reserve.members.lock() {
            member.calls.gate.lock().open();
        }
        self.reserve.doze.close();
        self.inner.take().into_iter().for_each(tokio::runtime::Runtime::shutdown_background);
    }
}

/// Has each thread that `builder` starts join the reserve.
fn with_members(builder: &mut Builder, plane: Plane, reserve: Weak<Reserve>) -> &mut Builder {
    let join = move || {
        if let Some(reserve) = reserve.upgrade() {
            reserve.join();
        }
    };
    builder.thread_name(if plane == Plane::Control { "control" } else { "ottla" });
    builder.on_thread_start(join).on_thread_stop(end_lease)
}

/// Runs a call that is usually quick, but may wait for a disk, or for a lock whose holder does. If it lasts for a few
/// milliseconds, another thread goes on with the other tasks. Callers bound the number of such calls with
/// [`Turns`](super::Turns). Outside a node's runtimes, only runs the call.
pub fn may_block<T>(call: impl FnOnce() -> T) -> T {
    may_wait_for(Wait::Other, call)
}

/// As [`may_block`], for a kind of call that is frequent.
pub(crate) fn may_wait_for<T>(kind: Wait, call: impl FnOnce() -> T) -> T {
    super::erased::call_within(|call| run_watched(kind, call), call)
}

fn run_watched(kind: Wait, call: &mut dyn FnMut()) {
    let Some(running) = Call::begin(kind) else { return call() };
    offer_tasks(running.is_likely_to_last, call)
}

/// Runs a call that is known to last, while another thread goes on with the other tasks. Needs a runtime with several
/// threads.
pub(super) fn blocks(call: &mut dyn FnMut()) {
    match with_member(|_| ()) {
        Some(()) => offer_tasks(true, call),
        None => block_in_place(call),
    }
}

/// Runs a call while this thread's tasks are on offer. Without a stand-in, they wait for the call, unless other workers
/// steal them.
fn offer_tasks(wakes_stand_in: bool, call: &mut dyn FnMut()) {
    let Some(offer) = with_member(Member::begin_offer).flatten() else { return call() };
    let entered = offer.pool.enter();
    block_in_place(|| {
        drop(entered);
        if wakes_stand_in {
            with_member(|member| member.calls.gate.lock().open());
        }
        call()
    })
}

/// Returns the plane of the calling thread.
pub(super) fn plane() -> Plane {
    with_member(|member| member.reserve.plane).unwrap_or_default()
}

/// Returns when the runtime of the calling thread was started; `None` outside a node's runtimes.
pub(super) fn runtime_start() -> Option<Instant> {
    with_member(|member| member.reserve.started)
}

/// Frees the stand-in of a thread that is no longer a worker.
fn end_lease() {
    with_member(|member| member.lease.take());
}

fn with_member<T>(act: impl FnOnce(&Member) -> T) -> Option<T> {
    MEMBER.try_with(|member| member.get().map(act)).ok().flatten()
}

/// A call in progress on this thread.
struct Call {
    is_likely_to_last: bool,
    /// True if the timer of a sleeping watchdog runs for it.
    is_timed: bool,
}

impl Call {
    /// Returns `None` if the thread is not watched, or is in a call already.
    fn begin(kind: Wait) -> Option<Self> {
        let begin = |Member { reserve, calls, .. }: &Member| {
            if !calls.count.load(Relaxed).is_multiple_of(2) {
                return None;
            }
            calls.kind.store(kind as u8, Relaxed);
            calls.count.fetch_add(1, SeqCst);
            let is_timed = reserve.doze.begin_call();
            Some(Self { is_likely_to_last: reserve.stuck_kinds.load(Relaxed) & kind as u8 != 0, is_timed })
        };
        with_member(begin).flatten()
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        with_member(|member| {
            if self.is_timed {
                member.reserve.doze.end_call();
            }
            member.calls.count.fetch_add(1, SeqCst);
        });
    }
}

/// The time for which this thread's tasks are on offer to the stand-in in `pool`.
struct Offer {
    pool: Handle,
}

impl Drop for Offer {
    fn drop(&mut self) {
        with_member(Member::end_offer);
    }
}

impl Member {
    /// Returns `None` if the tasks are on offer already, or if there is no stand-in.
    fn begin_offer(&self) -> Option<Offer> {
        if self.is_offering.get() {
            return None;
        }
        let mut lease = self.lease.borrow_mut();
        // The watchdog may have opened the gate just after the last call.
        if lease.as_ref().is_none_or(|lease| lease.gate.is_open()) {
            *lease = None;
            let new = self.reserve.stand_ins.lease()?;
            *self.calls.gate.lock() = new.gate.clone();
            self.offers.set(0);
            *lease = Some(new);
        }
        self.offers.set(self.offers.get() + 1);
        self.is_offering.set(true);
        lease.as_ref().map(|lease| Offer { pool: lease.pool.clone() })
    }

    /// Gives up a stand-in that was woken, and may be a worker by now, or one that has too many stale offers.
    fn end_offer(&self) {
        self.is_offering.set(false);
        let has_enough_offers = self.offers.get() >= STALE_OFFERS;
        self.lease.borrow_mut().take_if(|lease| has_enough_offers || lease.gate.is_open());
    }
}

impl Reserve {
    fn join(self: Arc<Self>) {
        let calls = Arc::new(Calls::default());
        let permit = HeldPermit::of_this_thread();
        self.members.lock().push(Watched { calls: calls.clone(), permit, seen: 0 });
        let joined = Member {
            reserve: self,
            calls,
            lease: RefCell::new(None),
            offers: Cell::new(0),
            is_offering: Cell::new(false),
        };
        MEMBER.with(|member| drop(member.set(joined)));
    }

    #[allow(clippy::disallowed_methods, reason = "the watchdog measures real time, on a thread of its own")]
    fn watch(&self) {
        while !self.stand_ins.is_closed() {
            let mut steps = 0;
            let mut was_stuck = false;
            for _ in 0..PERIOD_MS / TICK_MS {
                thread::sleep(TICK);
                let (progress, stuck_kinds) = self.tick();
                self.stuck_kinds.store(stuck_kinds, Relaxed);
                steps += progress;
                was_stuck |= stuck_kinds != 0;
            }
            if !was_stuck && self.doze.is_due_after(steps.div_ceil(2)) {
                self.doze.sleep(|| self.is_in_call());
                self.note_calls();
            }
        }
    }

    fn is_in_call(&self) -> bool {
        self.members.lock().iter().any(|member| !member.calls.count.load(SeqCst).is_multiple_of(2))
    }

    /// Has the next tick relieve the calls that are in progress now, unless they end before.
    fn note_calls(&self) {
        for member in &mut *self.members.lock() {
            member.seen = member.calls.count.load(SeqCst);
        }
    }

    /// Wakes the stand-in of each call that has lasted since the last tick. Returns the number of starts and ends of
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
                member.calls.gate.lock().open();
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
        assert!(runtime.reserve.stand_ins.started() < 40, "the 80 calls should have shared their stand-ins");
    }

    #[test]
    fn a_call_that_lasts_is_relieved_while_the_watchdog_sleeps() {
        let runtime = Runtime::new(Plane::Data, 1, 4).unwrap();
        runtime.handle().block_on(async {
            for quick_calls in [0, 3, 100] {
                while !runtime.reserve.doze.is_asleep() {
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
        let started = || runtime.reserve.stand_ins.started();
        runtime.handle().block_on(async {
            spawn(sleep(TICK)).await.unwrap();
            assert_eq!(started(), 0);
            spawn(async { may_block(|| may_block(|| ())) }).await.unwrap();
            assert_eq!(started(), 1);
        });
    }

    #[test]
    fn a_refused_thread_fails_no_call() {
        let refuse = |builder: &mut Builder| _ = builder.thread_stack_size(usize::MAX / 4);
        let runtime = Runtime::with_stand_ins(Plane::Data, 1, 4, refuse).unwrap();
        let calls = async { may_block(|| 1) + cpu_bound(async { may_block(|| 2) }).await };
        assert_eq!(runtime.handle().block_on(async { spawn(calls).await }).unwrap(), 3);
        assert_eq!(runtime.reserve.stand_ins.started(), 0);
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
}
