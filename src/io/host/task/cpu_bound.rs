//! Runs long computations separately from the runtime's other tasks, so that heartbeats, votes and small requests do
//! not wait for them.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};
use tokio::task::yield_now;

use super::BoxFuture;
use super::watchdog::Plane;
use crate::clock::{Instant, monotonic};
use crate::system::PerProcess;

/// Permits for long computations: one for every two processors, so that half the processors stay free for short tasks.
static PERMITS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(super::processors().div_ceil(2)));
/// The control plane has its own permit, so that it does not queue behind clients.
static CONTROL_PERMITS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(1));
/// Permits for produce requests, which may use all processors. One extra permit keeps the processors busy while a
/// permit passes from one task to the next.
static PRODUCE_PERMITS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(super::processors() + 1));
static CLIENT_HELLO_PERMITS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(super::processors()));
static HANDSHAKE_PERMITS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(super::processors().div_ceil(2)));

/// Returns how many permits the data plane has in all its queues.
pub(super) fn max_computations() -> usize {
    3 * super::processors() + 2
}

/// The queue in which a computation waits for its permit. A computation never waits for those in another queue.
#[derive(Clone, Copy, Debug)]
pub enum CpuQueue {
    /// Long requests, and all other work.
    General,
    /// Produce requests with much to validate.
    Produce,
    /// The first step of TLS handshakes, in which the server signs.
    ClientHello,
    /// The later steps of TLS handshakes. They have their own queue, so that a handshake in which the server has
    /// already done the costly signing does not time out while it waits behind new handshakes.
    Handshake,
}

impl CpuQueue {
    /// Returns the permits of this queue, or `None` if the work needs no permit and runs directly on its worker.
    fn permits(self) -> Option<&'static PerProcess<Semaphore>> {
        match (super::watchdog::plane(), self) {
            // The control plane (the runtime for Raft and heartbeats) allows one long computation at a time, and a
            // client's request may hold that permit. Votes and heartbeats must not wait for such a request, so the TLS
            // handshakes of their connections need no permit.
            (Plane::Control, Self::ClientHello | Self::Handshake) => None,
            (Plane::Control, Self::General | Self::Produce) => Some(&CONTROL_PERMITS),
            (Plane::Data, Self::General) => Some(&PERMITS),
            (Plane::Data, Self::Produce) => Some(&PRODUCE_PERMITS),
            (Plane::Data, Self::ClientHello) => Some(&CLIENT_HELLO_PERMITS),
            (Plane::Data, Self::Handshake) => Some(&HANDSHAKE_PERMITS),
        }
    }
}

thread_local! {
    /// True while this thread is polling a future passed to [`cpu_bound`].
    static IS_CPU_BOUND: Cell<bool> = const { Cell::new(false) };
    static HELD: Arc<HeldPermit> = Arc::default();
}

/// The permit of the computation on one thread.
#[derive(Debug, Default)]
pub(super) struct HeldPermit(Mutex<Option<OwnedSemaphorePermit>>);

impl HeldPermit {
    pub(super) fn of_this_thread() -> Arc<Self> {
        HELD.with(Arc::clone)
    }

    /// Releases the computation's permit early, because its thread is waiting for a disk and is using no processor. The
    /// thread later finishes its current poll without a permit.
    pub(super) fn release(&self) {
        self.0.lock().take();
    }
}

/// Calls `wait`, during which other simulated tasks run on this thread.
#[cfg(feature = "simulation")]
pub(crate) fn outside_cpu_bound(wait: impl FnOnce()) {
    HELD.with(|held| held.release());
    let before = IS_CPU_BOUND.replace(false);
    wait();
    IS_CPU_BOUND.set(before);
}

/// Runs a future that may compute for milliseconds or seconds without reaching an `await`. Calls may be nested.
///
/// Each poll first waits for a permit, which limits the number of concurrent computations. During the poll, another
/// thread takes over this thread's other tasks. The future should await [`TimeSlice::yield_if_over`] now and then, so
/// that other computations get the permit. The permit is also released if the future gets stuck in
/// [`may_block`](super::may_block).
pub fn cpu_bound<F: Future>(work: F) -> impl Future<Output = F::Output> {
    cpu_bound_in(CpuQueue::General, work)
}

/// As [`cpu_bound`], with the permits of `queue`.
pub async fn cpu_bound_in<F: Future>(queue: CpuQueue, work: F) -> F::Output {
    let mut work = pin!(work);
    let mut computation = Computation { queue, acquiring: None };
    poll_fn(|cx| {
        let mut polled = Poll::Pending;
        computation.step(cx, &mut |cx| polled = work.as_mut().poll(cx));
        polled
    })
    .await
}

/// Like [`cpu_bound`], for a few milliseconds of work that must not queue for a permit. Even for such short work,
/// another thread takes over the worker's tasks. Under a light load only one worker is active, so all other tasks would
/// otherwise wait.
pub fn cpu_bound_at_once(work: &mut dyn FnMut()) {
    if IS_CPU_BOUND.get() {
        return work();
    }
    compute(None, work);
}

/// The part of [`cpu_bound`] that is the same for all futures.
struct Computation {
    queue: CpuQueue,
    /// The wait for the permit of the next step.
    acquiring: Option<BoxFuture<'static, Result<OwnedSemaphorePermit, AcquireError>>>,
}

impl Computation {
    /// Calls `poll_work` if there is a permit. Otherwise the task is woken when there is one.
    fn step(&mut self, cx: &mut Context<'_>, poll_work: &mut dyn FnMut(&mut Context<'_>)) {
        let permits = if IS_CPU_BOUND.get() { None } else { self.queue.permits() };
        let Some(permits) = permits else {
            self.acquiring = None;
            return poll_work(cx);
        };
        let acquiring = self.acquiring.get_or_insert_with(|| Box::pin(permits.get().into_owned().acquire_owned()));
        if let Poll::Ready(permit) = acquiring.as_mut().poll(cx) {
            self.acquiring = None;
            // `acquire_owned` fails only on a closed semaphore, and this one is never closed.
            compute(permit.ok(), &mut || poll_work(cx));
        }
    }
}

fn compute(mut permit: Option<OwnedSemaphorePermit>, work: &mut dyn FnMut()) {
    let mut work = || {
        HELD.with(|held| *held.0.lock() = permit.take());
        IS_CPU_BOUND.set(true);
        // Use a guard to reset the flag even after a panic, because the thread goes on to run other tasks.
        let _reset = ResetOnDrop;
        work()
    };
    match Handle::current().runtime_flavor() {
        // Run inline: there is no other thread to hand the runtime's tasks to.
        RuntimeFlavor::CurrentThread => work(),
        _ => super::watchdog::blocks(&mut work),
    }
}

struct ResetOnDrop;

impl Drop for ResetOnDrop {
    fn drop(&mut self) {
        IS_CPU_BOUND.set(false);
        HELD.with(|held| held.release());
    }
}

/// Yields regularly during a long computation. Create it at the start, and call [`TimeSlice::yield_if_over`] in the
/// loop.
#[derive(Debug)]
pub struct TimeSlice(Instant);

/// Length of a [`TimeSlice`] in milliseconds.
const SLICE_MS: u64 = 5;

impl Default for TimeSlice {
    fn default() -> Self {
        Self(monotonic())
    }
}

impl TimeSlice {
    /// Yields if the time slice is over, and starts the next one. Cheap enough for each step of a loop.
    pub async fn yield_if_over(&mut self) {
        if self.0.elapsed_ms() >= SLICE_MS {
            yield_now().await;
            self.0 = monotonic();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::watchdog::Runtime;
    use super::super::{processors, sleep, spawn, timeout};
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_computations_do_not_delay_short_tasks() {
        let (release, released) = std::sync::mpsc::channel::<()>();
        let (start, started) = tokio::sync::oneshot::channel();
        // The computation keeps its thread until a short task has run on the only worker thread.
        let long = spawn(cpu_bound(async move {
            let mut time_slice = TimeSlice::default();
            time_slice.yield_if_over().await;
            sleep(Duration::from_millis(1)).await;
            start.send(()).unwrap();
            cpu_bound(async move { released.recv_timeout(Duration::from_secs(30)) }).await
        }));
        started.await.unwrap();
        let short = spawn(async move {
            sleep(Duration::from_millis(1)).await;
            release.send(())
        });
        assert_eq!(long.await.unwrap(), Ok(()), "the short task should run during the computation");
        short.await.unwrap().unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn work_without_a_permit_does_not_delay_other_tasks() {
        let long = spawn(async {
            let (release, released) = std::sync::mpsc::channel();
            let _short = spawn(async move { release.send(()) });
            cpu_bound_at_once(&mut || released.recv_timeout(Duration::from_secs(30)).unwrap());
        });
        long.await.unwrap();
    }

    #[test]
    fn a_storm_of_handshakes_delays_no_other_queue_and_no_handshake_of_the_control_plane() {
        let data = Runtime::new(Plane::Data, 1, 4).unwrap();
        let control = Runtime::new(Plane::Control, 1, 4).unwrap();
        let start = |queue| spawn(cpu_bound_in(queue, async {}));
        let run = async |queue| timeout(Duration::from_secs(60), start(queue)).await.unwrap().unwrap();
        let storm = CLIENT_HELLO_PERMITS.get().into_owned().try_acquire_many_owned(processors() as u32).unwrap();
        control.handle().block_on(async {
            let _long_request = CONTROL_PERMITS.get().into_owned().acquire_owned().await;
            run(CpuQueue::ClientHello).await;
            run(CpuQueue::Handshake).await;
        });
        data.handle().block_on(async {
            let mut queued = start(CpuQueue::ClientHello);
            run(CpuQueue::Handshake).await;
            run(CpuQueue::Produce).await;
            assert!(timeout(Duration::ZERO, &mut queued).await.is_err());
            drop(storm);
            queued.await.unwrap();
        });
    }
}
