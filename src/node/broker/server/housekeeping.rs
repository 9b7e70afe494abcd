//! Periodic tasks: retention, checkpoints, flushes, delayed deletions, expiry of offsets and transactional ids,
//! pruning of the share state, updates of the connection limits, and warnings about internal topics.

use std::sync::Arc;
use std::time::Duration;

use host::task::{Essential, StopSignal, Worker};
use host::troubles::Trouble;
use net::SharedLimits;
use replicas::{ContactWatch, Handovers, ReplicaManager};
use storage::dirs::LogDir;
use storage::manager::LogManager;
use storage::slow_syncs::SlowSyncs;
use tracing::{error, warn};

use super::listeners;
use crate::client_quotas::QuotaManagers;
use crate::group_watch::GroupWatch;
use crate::groups::GroupCoordinators;
use crate::internal_topics;
use crate::lifecycle::BrokerLifecycle;
use crate::share::Share;
use crate::transactions::TransactionCoordinators;

/// How often to check whether a task is due. Each task has its own interval between runs.
const TICK: Duration = Duration::from_millis(500);

/// The parts of a broker that have periodic tasks.
pub struct Housekeeping {
    pub replicas: Arc<ReplicaManager>,
    pub groups: Arc<GroupCoordinators>,
    pub group_watch: Arc<GroupWatch>,
    pub transactions: Arc<TransactionCoordinators>,
    pub share: Arc<Share>,
    pub quotas: Arc<QuotaManagers>,
    pub lifecycle: Arc<BrokerLifecycle>,
    pub limits: SharedLimits,
}

impl Housekeeping {
    /// Starts the tasks. They stop once the work in progress is done.
    pub fn start(self, tasks: &Essential) -> Vec<Worker> {
        let logs = self.replicas.logs.clone();
        let part_bytes = self.replicas.metadata.config().logs.write_back_bytes.unsigned_abs();
        let mut watches: Vec<_> = logs.dirs().cloned().map(Handovers::new).collect();
        let mut slow_syncs: Vec<_> = logs.dirs().cloned().map(SlowSyncs::new).collect();
        let task = Worker::essential(tasks, "housekeeping", |stop| async move {
            // These jobs wait for other nodes, so each has its own loop and cannot delay the other tasks.
            let watching = async {
                let mut contacts = ContactWatch::default();
                loop {
                    host::task::sleep_about(TICK).await;
                    let unreached = contacts.check(&self.replicas);
                    for watch in &mut watches {
                        watch.leave_to_followers(&self.replicas, &unreached);
                        watch.check(&self.replicas);
                    }
                    slow_syncs.iter_mut().for_each(SlowSyncs::check);
                }
            };
            let assigning = async {
                loop {
                    host::task::sleep_about(TICK).await;
                    self.replicas.assignments.send().await;
                }
            };
            tokio::select! {
                biased;
                () = self.tick(stop) => {}
                () = watching => {}
                () = assigning => {}
                () = self.expire_offsets() => {}
                () = self.share.coordinators.maintain() => {}
            }
        });
        let of_dir = |dir: &Arc<LogDir>| {
            dir.disk().write_back.set_part_bytes(part_bytes);
            [
                Worker::essential(tasks, "write-back", |stop| write_back(logs.clone(), dir.clone(), stop)),
                Worker::essential(tasks, "log maintenance", |stop| maintain(logs.clone(), dir.clone(), stop)),
                Worker::essential(tasks, "flushes of sealed segments", |stop| flush(logs.clone(), dir.clone(), stop)),
            ]
        };
        logs.dirs().flat_map(of_dir).chain([task]).collect()
    }

    async fn expire_offsets(&self) {
        let interval_ms = self.replicas.metadata.config().groups.offsets_retention_check_interval_ms;
        let interval = Duration::from_millis(interval_ms.unsigned_abs()).max(TICK);
        loop {
            host::task::sleep(interval).await;
            let log_starts = self.group_watch.log_starts().await;
            let groups = self.groups.clone();
            if let Err(error) = host::task::blocking(move || groups.expire(&log_starts)).await {
                warn!(%error, "failed to expire committed offsets");
                Trouble::Cleanup.recurs("expired offsets", error, interval);
            }
        }
    }

    async fn tick(&self, stop: StopSignal) {
        let ReplicaManager { metadata, logs, .. } = &*self.replicas;
        // Start with `None`, so that the first tick updates the connection limits: the initial limits lack the
        // per-IP quotas from the metadata.
        let mut applied = None;
        let mut warnings = internal_topics::Warnings::default();
        let mut moves = replicas::MoveProgress::default();
        let mut offline = logs.offline_dirs();
        let mut last_id_expiry = host::clock::monotonic();
        loop {
            if !stop.sleep_about(TICK).await {
                return;
            }
            let (config, quotas) = (metadata.config(), self.quotas.version());
            if !applied.is_some_and(|(previous, version)| Arc::ptr_eq(&config, &previous) && version == quotas) {
                self.limits.store(Arc::new(listeners::limits(&config, &metadata.published().image).await));
            }
            applied = Some((config.clone(), quotas));
            let interval_ms = config.transactions.remove_expired_interval_ms.unsigned_abs();
            if last_id_expiry.elapsed_ms() >= u64::from(interval_ms) {
                last_id_expiry = host::clock::monotonic();
                let transactions = self.transactions.clone();
                if let Err(error) = host::task::blocking(move || transactions.expire()).await {
                    warn!(%error, "failed to expire transactional ids");
                    Trouble::Cleanup.recurs(
                        "expired transactional ids",
                        error,
                        Duration::from_millis(interval_ms.into()),
                    );
                }
            }
            self.replicas.fetchers.buffers.drop_idle();
            warnings.update(&metadata.published().image);
            moves.check(&self.replicas);
            let failed = logs.offline_dirs();
            if failed != offline {
                self.lifecycle.wake();
                offline = failed;
            }
        }
    }
}

/// Applies retention, writes checkpoints and removes deleted files in one log directory.
async fn maintain(logs: Arc<LogManager>, dir: Arc<LogDir>, stop: StopSignal) {
    let flush_check = Duration::from_millis(logs.flush_check_ms().max(1).unsigned_abs());
    loop {
        let goes_on = if flush_check < TICK { stop.sleep(flush_check).await } else { stop.sleep_about(TICK).await };
        if !goes_on {
            return;
        }
        if !logs.needs_maintenance(&dir, host::clock::now()) {
            continue;
        }
        let (logs, dir) = (logs.clone(), dir.clone());
        if let Err(error) = host::task::blocking(move || logs.maintain(&dir, host::clock::now())).await {
            error!(%error, "periodic log maintenance failed");
        }
    }
}

/// Flushes sealed (rolled) segments. Runs as a separate task, so that a slow flush does not delay checkpoints.
async fn flush(logs: Arc<LogManager>, dir: Arc<LogDir>, stop: StopSignal) {
    while stop.sleep_about(TICK).await {
        let (logs, dir) = (logs.clone(), dir.clone());
        if logs.may_have_unflushed(&dir)
            && let Err(error) = host::task::blocking(move || logs.flush_sealed_in(&dir)).await
        {
            error!(%error, "sealed segments could not be flushed");
        }
    }
}

/// Sends the records of busy partitions to the disk.
async fn write_back(logs: Arc<LogManager>, dir: Arc<LogDir>, stop: StopSignal) {
    loop {
        tokio::select! {
            biased;
            () = stop.wait() => return,
            () = dir.disk().write_back.until_due() => {}
        }
        let (logs, dir) = (logs.clone(), dir.clone());
        if let Err(error) = host::task::background(move || logs.write_back_in(&dir)).await {
            error!(%error, "records could not be written back");
        }
    }
}
