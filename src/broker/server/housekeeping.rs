//! Periodic tasks: retention, checkpoints, flushes, delayed deletions, expiry of offsets and transactional ids,
//! pruning of the share state, updates of the connection limits, and warnings about internal topics.

use std::sync::Arc;
use std::time::Duration;

use host::task::{Essential, StopSignal, Worker};
use net::SharedLimits;
use replicas::ReplicaManager;
use storage::manager::LogManager;
use tracing::warn;

use super::listeners;
use crate::client_quotas::QuotaManagers;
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
    pub transactions: Arc<TransactionCoordinators>,
    pub share: Arc<Share>,
    pub quotas: Arc<QuotaManagers>,
    pub lifecycle: Arc<BrokerLifecycle>,
    pub limits: SharedLimits,
}

impl Housekeeping {
    /// Starts the tasks. They stop once the work in progress is done.
    pub fn start(self, tasks: &Essential) -> [Worker; 2] {
        let logs = self.replicas.logs.clone();
        let task = Worker::essential(tasks, "housekeeping", |stop| async move {
            // Report the replicas' log directories to the controller in a separate loop, so that an unresponsive
            // controller does not delay log maintenance.
            let assigning = async {
                loop {
                    host::task::sleep(TICK).await;
                    self.replicas.assignments.send().await;
                }
            };
            tokio::select! {
                biased;
                () = self.tick(stop) => {}
                () = assigning => {}
                () = self.share.coordinators.maintain() => {}
            }
        });
        [task, Worker::essential(tasks, "flushes of sealed segments", |stop| flush(logs, stop))]
    }

    async fn tick(&self, stop: StopSignal) {
        let ReplicaManager { metadata, logs, .. } = &*self.replicas;
        // Start with `None`, so that the first tick updates the connection limits: the initial limits lack the
        // per-IP quotas from the metadata.
        let mut applied = None;
        let mut warnings = internal_topics::Warnings::default();
        let mut offline = logs.offline_dirs();
        let (mut last_offset_expiry, mut last_id_expiry) = (host::clock::monotonic(), host::clock::monotonic());
        loop {
            if !stop.sleep(TICK).await {
                return;
            }
            let task_logs = logs.clone();
            if let Err(error) = host::task::blocking(move || task_logs.tick(host::clock::now())).await {
                warn!(%error, "periodic log maintenance failed");
            }
            let (config, quotas) = (metadata.config(), self.quotas.version());
            if !applied.is_some_and(|(previous, version)| Arc::ptr_eq(&config, &previous) && version == quotas) {
                self.limits.store(Arc::new(listeners::limits(&config, &metadata.published().image).await));
            }
            applied = Some((config.clone(), quotas));
            let interval_ms = config.groups.offsets_retention_check_interval_ms;
            if last_offset_expiry.elapsed_ms() >= interval_ms.unsigned_abs() {
                last_offset_expiry = host::clock::monotonic();
                let groups = self.groups.clone();
                if let Err(error) = host::task::blocking(move || groups.expire()).await {
                    warn!(%error, "failed to expire committed offsets");
                }
            }
            let interval_ms = config.transactions.remove_expired_interval_ms.unsigned_abs();
            if last_id_expiry.elapsed_ms() >= u64::from(interval_ms) {
                last_id_expiry = host::clock::monotonic();
                self.transactions.expire();
            }
            warnings.update(&metadata.published().image);
            let failed = logs.offline_dirs();
            if failed != offline {
                self.lifecycle.wake();
                offline = failed;
            }
        }
    }
}

/// Flushes sealed (rolled) segments. Runs as a separate task, so that a slow flush does not delay checkpoints.
async fn flush(logs: Arc<LogManager>, stop: StopSignal) {
    while stop.sleep(TICK).await {
        let logs = logs.clone();
        if let Err(error) = host::task::blocking(move || logs.flush_sealed()).await {
            warn!(%error, "sealed segments could not be flushed");
        }
    }
}
