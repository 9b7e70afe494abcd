//! A runtime with a watchdog, which replaces a worker thread that waits for a disk.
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

use super::cpu_bound::HeldPermit;
use super::load::{Load, PERIOD};
use super::stand_ins::{Gate, Lease, StandIns};
use super::{MAX_IDLE, catch_panic};
use crate::clock::{Instant, monotonic};

/// A call that is in progress at two ticks in a row gets its worker replaced.
const TICK: Duration = Duration::from_millis(4);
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
    watchdog: Arc<Watchdog>,
}

#[derive(Debug)]
struct Watchdog {
    plane: Plane,
    stand_ins: Arc<StandIns>,
    members: Mutex<Vec<Watched>>,
    /// While no more calls than this last, their threads pass their permits to compute on. The next computation may
    /// get stuck too, and threads must be left for the workers.
    max_stuck: usize,
    /// The bits of each [`Wait`] of which a call has outlasted a tick. Further such calls are relieved at once.
    stuck_kinds: AtomicU8,
    load: Arc<Load>,
    /// The pool of a runtime that has ended. Tasks that are offered to it stay with their worker.
    no_pool: Handle,
    /// Less than a millisecond before tokio's timers count from.
    started: Instant,
}

/// A thread of a [`Runtime`].
struct Member {
    watchdog: Arc<Watchdog>,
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
    /// Starts `workers` threads for tasks. More are started as needed, so that `waiting` threads can wait at once.
    pub(super) fn new(plane: Plane, workers: usize, waiting: usize) -> io::Result<Self> {
        Self::with_stand_ins(plane, workers, waiting, MAX_IDLE, |_| {})
    }

    fn with_stand_ins(
        plane: Plane,
        workers: usize,
        threads: usize,
        max_idle: Duration,
        adjust: fn(&mut Builder),
    ) -> io::Result<Self> {
        let no_pool = Builder::new_current_thread().build()?.handle().clone();
        let watchdog = Arc::new_cyclic(|watchdog: &Weak<Watchdog>| {
            let watchdog = watchdog.clone();
            let configure = move |builder: &mut Builder| adjust(with_members(builder, plane, watchdog.clone()));
            // A worker without a stand-in cannot be relieved, so leave ample room for threads that are on their way back.
            let limit = 2 * (workers + threads) + SPARE_STAND_INS;
            Watchdog {
                plane,
                stand_ins: Arc::new(StandIns::new(limit, max_idle, configure, end_lease)),
                members: Mutex::default(),
                max_stuck: threads.saturating_sub(workers),
                stuck_kinds: AtomicU8::new(0),
                load: Arc::new(Load::new(workers)),
                no_pool,
                started: monotonic(),
            }
        });
        let mut builder = Builder::new_multi_thread();
        with_members(&mut builder, plane, Arc::downgrade(&watchdog)).enable_all().worker_threads(workers);
        let load = watchdog.load.clone();
        builder.on_thread_park(move || load.on_park());
        let load = watchdog.load.clone();
        builder.on_thread_unpark(move || load.on_unpark());
        // Tokio panics if it cannot start the first worker.
        let inner = catch_panic(|| builder.build()).map_err(io::Error::other)??;
        let runtime = Self { handle: inner.handle().clone(), inner: Some(inner), watchdog: watchdog.clone() };
        let handle = runtime.handle.clone();
        thread::Builder::new().name("watchdog".to_owned()).spawn(move || watchdog.watch(&handle))?;
        Ok(runtime)
    }

    pub(super) fn handle(&self) -> &Handle {
        &self.handle
    }
}

/// Does not wait for the threads: one may be waiting for a disk that never answers.
impl Drop for Runtime {
    fn drop(&mut self) {
        self.watchdog.stand_ins.close();
        for member in &*self.watchdog.members.lock() {
            member.calls.gate.lock().open();
        }
        self.watchdog.load.close();
        self.inner.take().into_iter().for_each(tokio::runtime::Runtime::shutdown_background);
    }
}

/// Has the watchdog watch each thread that `builder` starts.
fn with_members(builder: &mut Builder, plane: Plane, watchdog: Weak<Watchdog>) -> &mut Builder {
    let join = move || {
        if let Some(watchdog) = watchdog.upgrade() {
            watchdog.join();
        }
    };
    builder.thread_name(if plane == Plane::Control { "control" } else { "ottla" });
    builder.on_thread_start(join).on_thread_stop(leave)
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
    if with_member(|_| ()).is_none() {
        return block_in_place(call);
    }
    let start = monotonic();
    offer_tasks(true, call);
    with_member(|member| member.watchdog.load.add_computation(monotonic().duration_since(start)));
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
    with_member(|member| member.watchdog.plane).unwrap_or_default()
}

/// Returns when the runtime of the calling thread was started; `None` outside a node's runtimes.
pub(super) fn runtime_start() -> Option<Instant> {
    with_member(|member| member.watchdog.started)
}

/// Returns the mean time for which the workers of the caller's runtime have been busy, with the computations that
/// have left them; zero outside a node's runtimes.
pub fn busy_time() -> Duration {
    with_member(|member| member.watchdog.load.busy_time()).unwrap_or_default()
}

/// Frees the stand-in of a thread that is no longer a worker.
fn end_lease() {
    with_member(|member| member.lease.take());
}

/// Has the watchdog forget the calling thread, which ends.
fn leave() {
    end_lease();
    with_member(|member| member.watchdog.members.lock().retain(|it| !Arc::ptr_eq(&it.calls, &member.calls)));
}

fn with_member<T>(act: impl FnOnce(&Member) -> T) -> Option<T> {
    MEMBER.try_with(|member| member.get().map(act)).ok().flatten()
}

/// A call in progress on this thread.
struct Call {
    is_likely_to_last: bool,
}

impl Call {
    /// Returns `None` if the thread is not watched, or is in a call already.
    fn begin(kind: Wait) -> Option<Self> {
        let begin = |Member { watchdog, calls, is_offering, .. }: &Member| {
            if !calls.count.load(Relaxed).is_multiple_of(2) {
                return None;
            }
            calls.kind.store(kind as u8, Relaxed);
            calls.count.fetch_add(1, SeqCst);
            // This thread computes, and is no worker meanwhile. So no timer runs for it, but it holds a permit.
            if is_offering.get() {
                watchdog.load.start_ticks();
            }
            Some(Self { is_likely_to_last: watchdog.stuck_kinds.load(Relaxed) & kind as u8 != 0 })
        };
        with_member(begin).flatten()
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        with_member(|member| member.calls.count.fetch_add(1, SeqCst));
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
            let new = self.watchdog.stand_ins.lease()?;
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

impl Watchdog {
    fn join(self: Arc<Self>) {
        let calls = Arc::new(Calls::default());
        let permit = HeldPermit::of_this_thread();
        self.members.lock().push(Watched { calls: calls.clone(), permit, seen: 0 });
        let joined = Member {
            watchdog: self,
            calls,
            lease: RefCell::new(None),
            offers: Cell::new(0),
            is_offering: Cell::new(false),
        };
        MEMBER.with(|member| drop(member.set(joined)));
    }

    #[allow(clippy::disallowed_methods, reason = "the watchdog measures real time, on a thread of its own")]
    fn watch(self: &Arc<Self>, runtime: &Handle) {
        self.add_spares(runtime);
        while !self.stand_ins.is_closed() {
            let start = monotonic();
            while monotonic() < start.plus(PERIOD) {
                thread::sleep(TICK);
                self.tick();
                self.load.on_tick();
            }
            if !self.load.try_to_lighten(|| self.is_in_call()) {
                continue;
            }
            self.stuck_kinds.store(0, Relaxed);
            self.add_spares(runtime);
            let is_worker_overdue = self.load.wait_until_heavy();
            self.note_calls();
            // The worker may have been in a call for all of the timer's time.
            if is_worker_overdue {
                self.tick();
            }
        }
    }

    fn add_spares(self: &Arc<Self>, runtime: &Handle) {
        for _ in 0..self.load.missing_spares() {
            runtime.spawn(self.clone().be_spare());
        }
    }

    /// Puts the worker that runs this task to sleep until the load needs it.
    #[allow(clippy::disallowed_methods, reason = "the task does nothing")]
    async fn be_spare(self: Arc<Self>) {
        let entered = self.no_pool.enter();
        // This moves all tasks of the worker to where others can steal them, also those that have yielded.
        block_in_place(|| {
            drop(entered);
            // Another worker has to look for them, and to take over the sockets and timers.
            tokio::spawn(async {});
        });
        // Within `block_in_place`, any stale offer could take the worker away.
        self.load.sleep_as_spare();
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

    /// Wakes the stand-in of each call that has lasted since the last tick.
    fn tick(&self) {
        let mut stuck_kinds = 0;
        let mut stuck = Vec::new();
        for member in &mut *self.members.lock() {
            let count = member.calls.count.load(SeqCst);
            let before = std::mem::replace(&mut member.seen, count);
            if count == before && !count.is_multiple_of(2) {
                stuck_kinds |= member.calls.kind.load(Relaxed);
                stuck.push(member.permit.clone());
                member.calls.gate.lock().open();
            }
        }
        if stuck.len() <= self.max_stuck {
            stuck.iter().for_each(|permit| permit.release());
        }
        self.stuck_kinds.store(stuck_kinds, Relaxed);
    }
}

#[cfg(test)]
mod tests;
