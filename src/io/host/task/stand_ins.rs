//! Stand-ins: parked threads, each ready to take over the tasks of one worker.
//!
//! Before a worker makes a blocking call, Tokio's `block_in_place` *offers* the worker's tasks to another thread: it
//! queues a job in the blocking pool of the runtime that the worker has entered. We give each stand-in a pool of its
//! own, in which it is the only thread. So an offer takes no lock that other workers need, and it wakes no thread while
//! the stand-in is parked. Normally the blocking call ends quickly, and the worker takes its tasks back. The job then
//! remains in the pool's queue as a *stale offer*.

use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Builder, Handle, Runtime};

use super::catch_panic;
use crate::clock::{Instant, monotonic};

/// After the operating system has refused to start a thread, the next attempt waits for this many milliseconds.
const RETRY_MS: u64 = 1_000;
/// If this many stand-ins (threads that take over from blocked workers) were woken but have not run yet, the processors
/// are busy. Starting another thread would then not help.
const MANY_WAKING: usize = 3;
/// The maximum number of times that a worker yields the processor before it starts a new stand-in thread. It yields
/// only while no stand-in is free and at least [`MANY_WAKING`] are waiting for a processor, so that those can run and
/// become free.
const YIELDS: usize = 16;
/// The keep-alive time of the threads that take over from blocked workers. Tokio must never end such a thread for being
/// idle, because the operating system might refuse a new thread just when a blocked worker needs one.
const FOR_EVER: Duration = Duration::from_secs(u32::MAX as u64);

/// The stand-ins of one runtime: threads that take over the tasks of a blocked worker. They are started on demand. A
/// stand-in that stays unused for too long is ended, because its stack and its allocator cache take memory. No timer is
/// needed for that: whenever a stand-in becomes free, we end the ones that have been idle for too long.
pub(super) struct StandIns {
    state: Mutex<State>,
    limit: usize,
    /// How long a stand-in may stay free.
    max_idle: Duration,
    /// The number of threads whose gates are open, but which have not passed them.
    waking: Arc<AtomicUsize>,
    /// Sets the name and the hooks of a new thread.
    configure: Box<dyn Fn(&mut Builder) + Send + Sync>,
    /// Runs on a thread that has ceased to be a worker.
    on_return: fn(),
}

#[derive(Default)]
struct State {
    pools: Vec<Runtime>,
    /// The free stand-ins, in the order in which they were parked.
    free: VecDeque<Free>,
    refused_at: Option<Instant>,
    is_closed: bool,
}

/// A stand-in that no worker has leased. No offer is in its queue, and none can be made.
struct Free {
    pool: Handle,
    gate: Arc<Gate>,
    idle_until: Instant,
}

/// A parked stand-in waits until its gate opens. A gate opens only once.
#[derive(Debug, Default)]
pub(super) struct Gate {
    opened: OnceLock<()>,
    waking: Arc<AtomicUsize>,
}

/// Assigns a stand-in thread to one worker, to take over its tasks if it blocks. When this value is dropped, the
/// stand-in discards the jobs that the worker has left in its queue, and is then free for another worker.
#[derive(Debug)]
pub(super) struct Lease {
    /// The stand-in's pool. A worker enters this pool to make an offer.
    pub(super) pool: Handle,
    pub(super) gate: Arc<Gate>,
    stand_ins: Arc<StandIns>,
}

impl State {
    /// Ends the stand-ins that have been free for too long. Does not wait for their threads.
    fn end_idle(&mut self, now: Instant) {
        while let Some(idle) = self.free.pop_front_if(|free| free.idle_until <= now) {
            if let Some(at) = self.pools.iter().position(|pool| pool.handle().id() == idle.pool.id()) {
                self.pools.swap_remove(at).shutdown_background();
            }
            idle.gate.open();
        }
    }
}

impl Gate {
    /// Wakes the stand-in, so that it accepts the current offer.
    pub(super) fn open(&self) {
        self.opened.get_or_init(|| _ = self.waking.fetch_add(1, Relaxed));
    }

    pub(super) fn is_open(&self) -> bool {
        self.opened.get().is_some()
    }

    fn pass(&self) {
        self.opened.wait();
        self.waking.fetch_sub(1, Relaxed);
    }
}

impl StandIns {
    pub(super) fn new(
        limit: usize,
        max_idle: Duration,
        configure: impl Fn(&mut Builder) + Send + Sync + 'static,
        on_return: fn(),
    ) -> Self {
        let configure = Box::new(configure);
        Self { state: Mutex::default(), limit, max_idle, waking: Arc::default(), configure, on_return }
    }

    /// Returns a free stand-in, or starts one. Returns `None` at the limit, or if the operating system refuses.
    pub(super) fn lease(self: &Arc<Self>) -> Option<Lease> {
        let mut state = self.state.lock();
        for _ in 0..YIELDS {
            if !state.free.is_empty() || self.waking.load(Relaxed) < MANY_WAKING {
                break;
            }
            MutexGuard::unlocked(&mut state, std::thread::yield_now);
        }
        // Take the one that was parked last, so that few threads touch memory, and the others can end.
        let (pool, gate) = match state.free.pop_back() {
            Some(free) => (free.pool, free.gate),
            None => self.start(&mut state)?,
        };
        Some(Lease { pool, gate, stand_ins: self.clone() })
    }

    /// Ends all stand-ins: the free ones at once, and the leased ones when their gates open.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        for free in state.free.drain(..) {
            free.gate.open();
        }
        state.pools.drain(..).for_each(Runtime::shutdown_background);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    #[cfg(test)]
    pub(super) fn started(&self) -> usize {
        self.state.lock().pools.len()
    }

    #[allow(clippy::disallowed_methods, reason = "the job only parks its thread")]
    fn start(&self, state: &mut State) -> Option<(Handle, Arc<Gate>)> {
        let was_just_refused = state.refused_at.is_some_and(|at| at.elapsed_ms() < RETRY_MS);
        if state.is_closed || state.pools.len() >= self.limit || was_just_refused {
            return None;
        }
        let mut builder = Builder::new_current_thread();
        (self.configure)(builder.max_blocking_threads(1).thread_keep_alive(FOR_EVER));
        let pool = builder.build().ok()?;
        let gate = self.new_gate();
        let awaited = gate.clone();
        // Tokio panics if it cannot start a pool's first thread.
        if catch_panic(|| pool.spawn_blocking(move || awaited.pass())).is_err() {
            state.refused_at = Some(monotonic());
            pool.shutdown_background();
            return None;
        }
        let handle = pool.handle().clone();
        state.pools.push(pool);
        Some((handle, gate))
    }

    /// Parks the calling thread, which is that of `pool`, as a free stand-in.
    fn stand_by(&self, pool: Handle) {
        (self.on_return)();
        let gate = self.new_gate();
        let now = monotonic();
        let mut state = self.state.lock();
        if state.is_closed {
            return;
        }
        state.end_idle(now);
        state.free.push_back(Free { pool, gate: gate.clone(), idle_until: now.plus(self.max_idle) });
        drop(state);
        gate.pass();
    }

    fn new_gate(&self) -> Arc<Gate> {
        Arc::new(Gate { opened: OnceLock::new(), waking: self.waking.clone() })
    }
}

impl Drop for Lease {
    /// Queues a job that parks the stand-in thread again. Each blocking call of the worker has left a job in the same
    /// queue. Those jobs run first, so the queue is empty when the thread parks.
    #[allow(clippy::disallowed_methods, reason = "the job only parks its thread")]
    fn drop(&mut self) {
        let (stand_ins, pool) = (self.stand_ins.clone(), self.pool.clone());
        drop(self.pool.spawn_blocking(move || stand_ins.stand_by(pool)));
        self.gate.open();
    }
}

impl fmt::Debug for StandIns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StandIns").field("limit", &self.limit).finish_non_exhaustive()
    }
}
