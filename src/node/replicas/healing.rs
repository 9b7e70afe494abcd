//! Finds damage in the replicas of this broker, and repairs it. `storage::log` knows what is damaged, and
//! `replication::repair` decides which batches may replace the damaged ones. Each log directory has its own tasks.
//!
//! A segment in which damage is noticed becomes *suspect*. A closer check finds it sound, or leaves a *hole*: a range
//! of offsets whose records are damaged. The hole is filled from another copy of the records, if there is one.
//!
//! ```text
//! suspect segment        damage was noticed by a read, at startup, by the scrubber or by a verification
//! --> sound, or a hole   `repairs` has checked the segment
//! --> filled, or lost    `holes` has searched the other copies
//! --> skipped            an operator has given up the lost offsets (`holes`)
//! ```
//!
//! | module | job |
//! |---|---|
//! | `scrubber`, `verification` | Read segments to find damage, on a schedule or on an operator's order. |
//! | `tiered_heads` | Finds logs whose first segments are neither on the disk nor in remote storage. |
//! | `attempts`, `recurrence` | Decide when to try a repair, and when to stop trying. |
//! | `repairs` | Runs the steps of one attempt to repair a replica. |
//! | `holes` | Fills a hole with good batches. |
//! | `sources`, `answers` | Ask the other copies for the missing batches, and choose among their answers. |
//! | `aside` | Deletes the damaged files that a repair has kept, once they are old or take too much space. |
//! | `reports`, `dropped` | Report damage and lost records to other brokers, the controller and operators. |

mod answers;
mod aside;
mod attempts;
mod dropped;
mod holes;
mod recurrence;
mod repairs;
mod reports;
mod scrubber;
mod sources;
mod tiered_heads;
mod verification;

use std::sync::Arc;
use std::time::Duration;

use host::clock::monotonic;
use host::sync::Mutex;
use host::task::{StopSignal, Worker};
use storage::dirs::LogDir;
use storage::log::CleanError;
use storage::manager::LogManager;

use crate::metadata_cache::MetadataCache;
use crate::metrics::ReplicaMetrics;
use crate::other_replicas::OtherReplicas;
use crate::partition::Partition;
use crate::partitions::Partitions;
use crate::remote::RemoteLogManager;
use crate::throttles::Throttler;

/// How many milliseconds background work may run ahead of its rate limit before it has to wait.
const SLACK_MS: u64 = 50;

/// The scrubber, the checks that operators order, and the repairs.
pub struct Healing {
    metadata: Arc<MetadataCache>,
    logs: Arc<LogManager>,
    partitions: Arc<Partitions>,
    others: Arc<OtherReplicas>,
    remote: Arc<RemoteLogManager>,
    metrics: Arc<ReplicaMetrics>,
    repair_pace: Pace,
    recurrences: Mutex<recurrence::Recurrences>,
    verifications: verification::Queue,
}

impl Healing {
    pub(crate) fn new(
        metadata: Arc<MetadataCache>,
        logs: Arc<LogManager>,
        partitions: Arc<Partitions>,
        others: Arc<OtherReplicas>,
        remote: Arc<RemoteLogManager>,
        metrics: Arc<ReplicaMetrics>,
    ) -> Self {
        let repair_pace = Pace::new(metadata.config().healing.repair_max_bytes_per_second);
        Self {
            metadata,
            logs,
            partitions,
            others,
            remote,
            metrics,
            repair_pace,
            recurrences: Mutex::default(),
            verifications: Default::default(),
        }
    }

    /// Starts the tasks. The logs must be loaded.
    pub fn start(self: &Arc<Self>) -> Vec<Worker> {
        let mut workers = vec![
            self.worker("verification", Self::verify_queued),
            self.worker("search for lost segments", Self::check_tiered_heads),
        ];
        for dir in self.logs.dirs() {
            let repaired = dir.clone();
            workers.push(self.worker("repairs", move |this| this.repair_all(repaired.clone())));
            let scrubbed = dir.clone();
            workers.push(self.worker("scrubber", move |this| this.scrub(scrubbed.clone())));
        }
        workers
    }

    /// Starts a task that runs `work`, and runs it again after a panic.
    fn worker<F>(self: &Arc<Self>, name: &'static str, work: impl Fn(Arc<Self>) -> F + Send + Sync + 'static) -> Worker
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let this = self.clone();
        Worker::restarted(name, move |stop| until(stop, work(this.clone())))
    }

    /// Returns the replicas in a log directory whose logs are online.
    fn replicas_in(&self, dir: &LogDir) -> Vec<Arc<Partition>> {
        let mut all = self.partitions.all();
        all.retain(|partition| Arc::ptr_eq(partition.log().disk(), dir.disk()) && !partition.log().is_offline());
        all
    }
}

/// Runs `work` until `stop` is set. If `work` ends earlier, waits for `stop` anyway, so that it is not restarted.
async fn until(stop: StopSignal, work: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = stop.wait() => {}
        () = work => stop.wait().await,
    }
}

/// Runs a call that blocks on the disk.
async fn on_disk<T: Send + 'static>(
    call: impl FnOnce() -> Result<T, CleanError> + Send + 'static,
) -> Result<T, CleanError> {
    host::task::blocking(call).await.unwrap_or_else(|panic| Err(CleanError::Uncleanable(panic.to_string())))
}

/// A limit of bytes per second.
struct Pace(Mutex<Throttler>);

impl Pace {
    fn new(bytes_per_second: i64) -> Self {
        Self(Mutex::new(Throttler::new(bytes_per_second as f64, monotonic())))
    }

    /// Counts bytes that were read or written, and waits until the limit allows more.
    async fn after(&self, bytes: u64) {
        let wait_ms = self.0.lock().charge(bytes, monotonic());
        // Sleep for `SLACK_MS` less than the rate limit demands. The throttler remembers the time that is still owed,
        // and the duration of the next read or write counts towards it.
        if wait_ms > SLACK_MS {
            host::task::sleep(Duration::from_millis(wait_ms - SLACK_MS)).await;
        }
    }
}
