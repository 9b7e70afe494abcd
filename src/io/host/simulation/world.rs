//! The machines of one simulation, and the loop that runs them.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::Instant;

use super::Machine;
use super::dice::Dice;
use super::network::Network;
use super::scheduler::{Dispatched, Scheduler};
use super::trace::Trace;

/// A simulation: machines, the network between them, and their virtual time. With the same seed and the same calls, a
/// world always runs in the same way.
///
/// A world runs on the thread that calls it, and shares nothing with other worlds. It has its own Tokio runtime, so it
/// cannot be run or dropped inside another Tokio runtime.
pub struct World {
    core: Arc<Core>,
    machines: Mutex<Vec<Machine>>,
    origin: Instant,
    runtime: Runtime,
}

/// What the machines of a world have in common. Only one thread uses it: the locks are there to make tasks `Send`.
pub(super) struct Core {
    pub(super) runtime: Handle,
    now: AtomicU64,
    pub(super) next_process: AtomicU64,
    pub(super) dice: Mutex<Dice>,
    pub(super) scheduler: Arc<Mutex<Scheduler>>,
    pub(super) network: Mutex<Network>,
    pub(super) trace: Mutex<Trace>,
    pub(super) panics: Mutex<Vec<String>>,
}

impl Core {
    /// Returns the milliseconds since the world was created.
    pub(super) fn now(&self) -> u64 {
        self.now.load(Relaxed)
    }
}

impl World {
    /// Creates a world without machines.
    pub fn new(seed: u64) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without threads and I/O needs nothing that can fail");
        let origin = runtime.block_on(async { Instant::now() });
        let mut dice = Dice::new(seed);
        let core = Core {
            runtime: runtime.handle().clone(),
            now: AtomicU64::new(0),
            next_process: AtomicU64::new(0),
            scheduler: Arc::new(Mutex::new(Scheduler::new(dice.seed()))),
            network: Mutex::new(Network::new(dice.seed())),
            dice: Mutex::new(dice),
            trace: Mutex::default(),
            panics: Mutex::default(),
        };
        Self { core: Arc::new(core), machines: Mutex::default(), origin, runtime }
    }

    /// Adds a machine that is powered on, with an empty disk and no process. Other machines can resolve its name.
    ///
    /// # Panics
    /// Another machine has the name.
    pub fn add_machine(&self, name: &str) -> Machine {
        let machine = Machine::new(self.core.clone(), name);
        self.machines.lock().push(machine.clone());
        machine
    }

    /// Lets time pass.
    pub fn run_for(&self, time: Duration) {
        self.run_until(time, || false);
    }

    /// Runs until `is_done` returns true, but at most for `limit`. Returns false if the limit was reached. `is_done` is
    /// called between any two steps. A step is one poll of one task.
    pub fn run_until(&self, limit: Duration, mut is_done: impl FnMut() -> bool) -> bool {
        self.run_steps(limit, &mut is_done)
    }

    /// Runs the loop of [`World::run_until`]. It is not generic, so it is compiled once and in this crate, which is
    /// optimized even in a test build.
    fn run_steps(&self, limit: Duration, is_done: &mut dyn FnMut() -> bool) -> bool {
        const YEAR: Duration = Duration::from_secs(365 * 86_400);
        let core = &*self.core;
        let deadline = core.now() + limit.min(YEAR).as_millis() as u64;
        self.runtime.block_on(async {
            let mut timer = pin!(tokio::time::sleep_until(self.origin));
            poll_fn(|cx| {
                while core.scheduler.lock().is_between_steps(cx.waker()) {
                    let now = self.origin.elapsed().as_millis() as u64;
                    core.now.store(now, Relaxed);
                    core.network.lock().advance_to(now);
                    let is_done = is_done();
                    if is_done || now >= deadline {
                        return Poll::Ready(is_done);
                    }
                    let Dispatched::NoneUntil(next_task) = core.scheduler.lock().dispatch(now) else { break };
                    let next = next_task.min(core.network.lock().next_arrival()).min(deadline);
                    timer.as_mut().reset(self.origin + Duration::from_millis(next));
                    if next > now && timer.as_mut().poll(cx).is_pending() {
                        break;
                    }
                }
                Poll::Pending
            })
            .await
        })
    }

    /// Runs the world until a task on `machine` has ended, and returns its result. Starts an idle process if the
    /// machine has none. Returns `None` if the task panics, its process dies, or `limit` passes.
    pub fn run<T: Send + 'static>(
        &self,
        machine: &Machine,
        limit: Duration,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        if !machine.is_running() {
            machine.start(pending());
        }
        let result = Arc::new(Mutex::new(None));
        let slot = result.clone();
        let task = machine.spawn(async move {
            let output = future.await;
            *slot.lock() = Some(output);
        })?;
        self.run_until(limit, || task.is_finished() || !machine.is_running());
        task.abort();
        result.lock().take().filter(|_| machine.is_running())
    }

    /// Ends all cuts.
    pub fn heal(&self) {
        self.core.network.lock().heal_all();
    }

    /// Returns the time since the world was created.
    pub fn elapsed(&self) -> Duration {
        Duration::from_millis(self.core.now())
    }

    /// Returns the number of steps so far.
    pub fn steps(&self) -> u64 {
        self.core.scheduler.lock().steps
    }

    /// Returns a hash of all steps, crashes, bytes sent and changes to disks so far, with their times.
    pub fn trace_hash(&self) -> u64 {
        self.core.trace.lock().hash
    }

    /// From now on, also keeps a line of text for each event that goes into [`World::trace_hash`]. Compare the lines of
    /// two runs to find where they diverge.
    pub fn keep_events(&self) {
        self.core.trace.lock().events.get_or_insert_default();
    }

    /// Returns the lines kept since [`World::keep_events`].
    pub fn events(&self) -> Vec<String> {
        self.core.trace.lock().events.clone().unwrap_or_default()
    }

    /// Returns the panics of all processes so far, including those that a process caught itself.
    pub fn panics(&self) -> Vec<String> {
        self.core.panics.lock().clone()
    }
}

/// Kills all processes, because a machine and its process refer to each other and would otherwise leak. Then runs the
/// tasks that are suspended in blocking calls, so that they finish their polls.
impl Drop for World {
    fn drop(&mut self) {
        self.machines.get_mut().iter().for_each(Machine::kill);
        self.run_until(Duration::from_secs(1), || !self.core.scheduler.lock().has_waiting_steps());
    }
}
