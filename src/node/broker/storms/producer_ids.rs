//! Keeps the number of producers that a broker remembers within `ottla.producer.ids.budget`.
//!
//! - When over an eighth of the budget is in use, the logs start to track which producers are idle.
//! - When over half is in use, idle producers expire early, after `ottla.producer.ids.min.expiration.ms`.
//! - When over three quarters are in use, clients that create producer ids by the thousand are slowed down. Together
//!   they may add a quarter of the budget in the time that an idle producer takes to expire.
//!
//! An open log never forgets a producer sooner than `ottla.producer.ids.min.expiration.ms`, so it still recognizes
//! every client's retries as duplicates. Clients that create few producer ids are never delayed, even above the budget.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::memory::Pool;
use host::troubles::{Held, Trouble};
use model::{ErrorCode, ProducerId};
use parking_lot::Mutex;
use replicas::ReplicaManager;
use telemetry::Counter;

use super::recent_ids::RecentIds;

/// The memory of one producer in one replica. The default budget is the number that fits into [`Pool::ProducerIds`].
const PRODUCER_BYTES: u64 = 256;
/// The number of sweeps within `ottla.producer.ids.min.expiration.ms`.
const SWEEPS: u64 = 8;
/// The longest time for which a request is delayed.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// When new producers are rate-limited, one is admitted per interval, which is called a *turn*. That interval can be
/// shorter than the shortest possible sleep. To reach the rate anyway, unused turns are saved for up to this time.
const SAVED_TURNS: Duration = Duration::from_millis(20);
/// How long the warning remains after the broker has dropped back to half of its budget.
const WARNED_MS: u64 = 10 * 60 * 1_000;

/// The budget of a broker.
pub struct ProducerIds {
    replicas: Arc<ReplicaManager>,
    default_budget: u64,
    is_tight: AtomicBool,
    recent: Mutex<RecentIds>,
    /// The time at which the next rate-limited producer may write.
    next_turn: Mutex<Instant>,
    pub forgotten: Counter,
    pub delayed: Counter,
}

/// The state of the periodic task.
#[derive(Default)]
pub(super) struct Sweeper {
    swept: Option<Instant>,
    over_half: Option<Instant>,
    warning: Option<Held>,
}

impl ProducerIds {
    pub(super) fn new(replicas: Arc<ReplicaManager>) -> Self {
        Self {
            replicas,
            default_budget: Pool::ProducerIds.bytes() as u64 / PRODUCER_BYTES,
            is_tight: AtomicBool::new(false),
            recent: Mutex::default(),
            next_turn: Mutex::new(monotonic()),
            forgotten: Counter::default(),
            delayed: Counter::default(),
        }
    }

    /// Returns the number of producers in all logs.
    pub fn held(&self) -> usize {
        self.replicas.logs.dirs().map(|dir| dir.disk().producers.held()).sum()
    }

    /// Returns the budget; `None` if it is turned off.
    pub fn budget(&self) -> Option<usize> {
        match self.replicas.metadata.config().guards.producer_ids_budget {
            0 => None,
            ..0 => usize::try_from(self.default_budget).ok(),
            budget => usize::try_from(budget).ok(),
        }
    }

    fn idle_ms(&self) -> i64 {
        self.replicas.metadata.config().guards.producer_ids_min_expiration_ms
    }

    /// Tells the log directories of the budget. Call it before their logs are loaded.
    pub fn configure(&self) {
        let budget = self.budget().unwrap_or(usize::MAX);
        let share = budget / self.replicas.logs.dirs().count().max(1);
        for dir in self.replicas.logs.dirs() {
            dir.disk().producers.set(budget, share, self.idle_ms());
        }
    }

    /// Returns true while at least three quarters of the budget are in use. Clients that create producer ids by the
    /// thousand are then limited in how fast they may add new producers.
    pub fn is_tight(&self) -> bool {
        self.is_tight.load(Relaxed)
    }

    fn update_tightness(&self) {
        let is_tight = self.budget().is_some_and(|budget| self.held() >= budget / 4 * 3);
        // Every Produce request reads this, so leave the cache line alone if possible.
        if is_tight != self.is_tight() {
            self.is_tight.store(is_tight, Relaxed);
        }
    }

    /// Records a producer that is new to a partition or to the cluster. Returns false if it has been recorded recently.
    pub(super) fn note(&self, id: ProducerId) -> bool {
        self.update_tightness();
        self.recent.lock().insert(id)
    }

    /// Waits until the rate limit allows one more new producer from a client that creates producer ids by the thousand.
    pub(super) async fn take_turn(&self) -> Result<(), ErrorCode> {
        let Some(budget) = self.budget() else { return Ok(()) };
        self.delayed.increment();
        // Compute the longest time that an idle producer stays in memory. It stays until a periodic sweep of the logs
        // notices that it is idle, then for the expiration time, and then until the next sweep removes it.
        let idle_ms = self.idle_ms().unsigned_abs();
        let stay = Duration::from_millis(idle_ms + 2 * (idle_ms / SWEEPS)) + 2 * super::TICK;
        let interval = stay / u32::try_from(budget / 4).unwrap_or(u32::MAX).max(1);
        let now = monotonic();
        let wait = {
            let mut next_turn = self.next_turn.lock();
            let turn = (*next_turn).max(now.minus(SAVED_TURNS));
            let wait = turn.duration_since(now);
            if wait <= MAX_WAIT {
                *next_turn = turn.plus(interval);
            }
            wait
        };
        if !wait.is_zero() {
            host::task::sleep(wait.min(MAX_WAIT)).await;
        }
        if wait <= MAX_WAIT { Ok(()) } else { Err(ErrorCode::NotEnoughReplicas) }
    }

    /// Delays an InitProducerId request from a client that creates producer ids by the thousand. The first batches of
    /// such clients' new producers wait in a queue. The request is delayed by the current waiting time of that queue,
    /// up to `MAX_WAIT`.
    pub async fn wait_for_queue(&self) {
        let wait = self.next_turn.lock().duration_since(monotonic());
        if self.is_tight() && !wait.is_zero() {
            host::task::sleep(wait.min(MAX_WAIT)).await;
        }
    }
}

impl Sweeper {
    /// Updates the warning that this broker's number of producers is approaching `ottla.producer.ids.budget`. Also
    /// checks the logs for idle producers if that is due. `busiest` describes the client with the most new producer
    /// ids.
    pub(super) async fn run(&mut self, ids: &ProducerIds, busiest: Option<String>) {
        ids.configure();
        ids.update_tightness();
        let Some(budget) = ids.budget() else {
            *self = Self::default();
            return;
        };
        let held = ids.held();
        let idle_ms = ids.idle_ms();
        let is_over_half = held > budget / 2;
        if is_over_half {
            self.over_half = Some(monotonic());
        }
        if self.over_half.is_some_and(|at| at.elapsed_ms() < WARNED_MS) {
            let busiest = busiest.map(|client| format!("; the most are {client}")).unwrap_or_default();
            let cause = format!(
                "it holds {held} of {budget}, and above half expires them after {} s{busiest}",
                idle_ms / 1_000
            );
            if self.warning.is_none() {
                tracing::warn!(?cause, "the broker nears its budget of producer ids");
            }
            Trouble::ProducerIds.keep(&mut self.warning, "", cause);
        } else {
            self.warning = None;
        }
        let is_due = self.swept.is_none_or(|at| at.elapsed_ms() >= idle_ms.unsigned_abs() / SWEEPS);
        if !is_due || held <= budget / 8 {
            return;
        }
        self.swept = Some(monotonic());
        let logs = ids.replicas.logs.clone();
        let sweep = move || {
            let all = logs.all().into_iter().map(|(_, log)| log);
            all.map(|log| log.age_producers(idle_ms, is_over_half)).sum::<usize>()
        };
        let forgotten = host::task::blocking(sweep).await.unwrap_or(0);
        ids.update_tightness();
        if forgotten > 0 {
            ids.forgotten.add(forgotten as u64);
            tracing::info!(forgotten, held = ids.held(), budget, idle_ms, "idle producer ids have expired early");
        }
    }
}
