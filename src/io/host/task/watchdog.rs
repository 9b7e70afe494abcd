//! A runtime with a watchdog, which replaces a worker thread that waits for a disk.
//!
//! A write to the page cache takes microseconds, less than it takes to hand the write to another thread. But any write
//! may take seconds, which cannot be known in advance, and all other tasks of the worker would wait meanwhile. So
//! [`may_block`] runs a call directly on the worker, and offers the worker's tasks to its [stand-in](super::stand_ins),
//! a parked thread, during the call. A watchdog thread wakes the stand-in only if the call takes long.
//!
//! For example, on a busy broker the watchdog ticks at 0, 4 and 8 ms. Thread A is a worker, and thread B is its
//! stand-in.
//!
//! 1. At 1 ms, A appends a batch in 20 microseconds, and takes its tasks back. B has not woken.
//! 2. At 3 ms, A begins another append, and the disk stalls.
//! 3. At 4 ms and again at 8 ms, the watchdog sees A in the same call, so it wakes B. From now on B is the worker, and
//!    serves A's other connections.
//! 4. While A is stuck, any other worker that begins a write wakes its own stand-in at once. [`Turns`](super::Turns)
//!    limit how many threads can get stuck on this disk.
//! 5. At 900 ms the write returns. A finishes polling its task, and is no longer a worker.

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

/// The time between two checks (ticks) of the watchdog. If a worker is in the same blocking call at two ticks in a row,
/// another thread takes over its tasks.
const TICK: Duration = Duration::from_millis(4);
/// Each blocking call offers the worker's tasks to its stand-in thread, which leaves a job in that thread's queue even
/// if the call ends quickly. After this many calls, the worker switches to another stand-in, so that the old one can
/// empty its queue.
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

/// The kind of operation that a call may wait for. If one call takes long, the next call of the same kind probably will
/// too.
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
    /// A computation that is stuck on a disk normally releases its `cpu_bound` permit, so that another computation can
    /// start. If more than this many calls are stuck, the permits are not released, because each new computation could
    /// get stuck too and tie up another thread. Some threads must be left for the workers.
    max_stuck: usize,
    /// One bit for each kind of [`Wait`], set while a call of that kind has been stuck for a whole tick. A new call of
    /// that kind will probably get stuck too, so it hands its worker's tasks to another thread at once.
    stuck_kinds: AtomicU8,
    load: Arc<Load>,
    /// The pool of a runtime that has ended. Tasks that are offered to it stay with their worker.
    no_pool: Handle,
    /// The start of the runtime. Tokio's timers count from less than a millisecond later.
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
    /// Incremented at the start and at the end of each call, so it is odd during a call.
    count: AtomicU64,
    /// The [`Wait`] of the latest call.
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
            // Allow plenty of stand-ins (threads that take over from blocked workers). At any moment, some are no
            // longer needed but not yet free. If a worker gets no stand-in, it cannot hand over its tasks when it
            // blocks.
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

/// Makes the watchdog watch each thread that `builder` starts.
fn with_members(builder: &mut Builder, plane: Plane, watchdog: Weak<Watchdog>) -> &mut Builder {
    let join = move || {
        if let Some(watchdog) = watchdog.upgrade() {
            watchdog.join();
        }
    };
    builder.thread_name(if plane == Plane::Control { "control" } else { "ottla" });
    builder.on_thread_start(join).on_thread_stop(leave)
}

/// Runs a call that is usually quick, but may wait for a disk, or for a lock whose holder waits for a disk. If the call
/// takes more than a few milliseconds, another thread takes over the worker's other tasks. Callers limit the number of
/// such calls with [`Turns`](super::Turns). Outside a node's runtimes, this simply runs the call.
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

/// Runs a call that is known to take long, while another thread takes over the worker's other tasks. Needs a
/// multi-threaded runtime.
pub(super) fn blocks(call: &mut dyn FnMut()) {
    if with_member(|_| ()).is_none() {
        return block_in_place(call);
    }
    let start = monotonic();
    offer_tasks(true, call);
    with_member(|member| member.watchdog.load.add_computation(monotonic().duration_since(start)));
}

/// Runs a call, during which a parked thread (the stand-in) can be woken to take over this worker's tasks. If no
/// stand-in is available, the tasks wait until the call ends, unless other workers steal them.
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

/// Returns the mean busy time per worker of the caller's runtime, including the computations that were moved off the
/// workers. Returns zero outside a node's runtimes.
pub fn busy_time() -> Duration {
    with_member(|member| member.watchdog.load.busy_time()).unwrap_or_default()
}

/// Frees the stand-in of a thread that is no longer a worker.
fn end_lease() {
    with_member(|member| member.lease.take());
}

/// Removes the calling thread, which is about to end, from the watchdog's list.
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
            // This thread is in a long computation, and has handed its tasks to another thread. If this call gets
            // stuck, the watchdog must release the computation's permit. But under a light load the watchdog sleeps
            // until a worker is busy, and this thread no longer counts as a worker. So wake the watchdog now.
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

/// A guard that exists while this thread's tasks are offered to the stand-in in `pool`.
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

    /// Stops offering this worker's tasks to its stand-in thread. The worker normally keeps that stand-in for its next
    /// call. It gives up a stand-in that was woken, which may be a worker itself by now. It also gives up the stand-in
    /// after [`STALE_OFFERS`] offers, so that the stand-in can discard the jobs that those offers have queued.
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
            // Check for stuck calls at once, without waiting for the next tick. The worker may already have been in its
            // blocking call for all of the 8 ms that it took the timer to wake us.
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
        // `block_in_place` moves all tasks of this worker to where other workers can steal them, including the tasks
        // that have yielded.
        block_in_place(|| {
            drop(entered);
            // Spawn an empty task to wake another worker, which then steals this worker's tasks, and polls the sockets
            // and timers in its place.
            tokio::spawn(async {});
        });
        // Sleep outside `block_in_place`. Inside it, a stand-in that accepts any stale offer could take this worker
        // over.
        self.load.sleep_as_spare();
    }

    fn is_in_call(&self) -> bool {
        self.members.lock().iter().any(|member| !member.calls.count.load(SeqCst).is_multiple_of(2))
    }

    /// Records the calls that are in progress now, so that the next tick treats them as stuck unless they have ended.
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
