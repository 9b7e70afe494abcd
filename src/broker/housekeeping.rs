//! Periodic tasks: retention, checkpoints, flushes, delayed deletions, expiry of offsets and transactional ids,
//! updates of the connection limits, and warnings about internal topics.

use std::sync::Arc;
use std::time::Duration;

use host::task::{StopSignal, Worker};
use net::SharedLimits;
use tracing::warn;

use crate::node::Node;
use crate::{internal_topics, listeners};

/// How often to check whether a task is due. Each task has its own interval between runs.
const TICK: Duration = Duration::from_millis(500);

/// The periodic tasks of a node.
pub struct Housekeeping([Worker; 2]);

impl Housekeeping {
    /// Starts the tasks.
    pub fn start(node: &Arc<Node>, limits: SharedLimits) -> Self {
        let (node, flush_node, tasks) = (node.clone(), node.clone(), node.tasks.clone());
        let task = Worker::essential(&tasks, "housekeeping", |stop| async move {
            // Report the replicas' log directories to the controller in a separate loop, so that an unresponsive
            // controller does not delay log maintenance.
            let assigning = async {
                loop {
                    host::task::sleep(TICK).await;
                    node.assign_directories().await;
                }
            };
            let ticking = async {
                // Start with `None`, so that the first tick updates the connection limits: the initial limits lack the
                // per-IP quotas from the metadata.
                let mut applied = None;
                let mut warnings = internal_topics::Warnings::default();
                let mut offline = node.logs.offline_dirs();
                let (mut last_offset_expiry, mut last_id_expiry) = (host::clock::monotonic(), host::clock::monotonic());
                loop {
                    if !stop.sleep(TICK).await {
                        return;
                    }
                    let task_node = node.clone();
                    if let Err(error) = host::task::blocking(move || task_node.logs.tick(host::clock::now())).await {
                        warn!(%error, "periodic log maintenance failed");
                    }
                    let (config, quotas) = (node.config(), node.quotas.version());
                    if !applied.is_some_and(|(previous, version)| Arc::ptr_eq(&config, &previous) && version == quotas)
                    {
                        limits.store(Arc::new(listeners::limits(&config, &node.published().image).await));
                    }
                    applied = Some((config.clone(), quotas));
                    let interval_ms = config.groups.offsets_retention_check_interval_ms;
                    if last_offset_expiry.elapsed_ms() >= interval_ms.unsigned_abs() {
                        last_offset_expiry = host::clock::monotonic();
                        let task_node = node.clone();
                        if let Err(error) = host::task::blocking(move || task_node.groups.expire()).await {
                            warn!(%error, "failed to expire committed offsets");
                        }
                    }
                    let interval_ms = config.transactions.remove_expired_interval_ms.unsigned_abs();
                    if last_id_expiry.elapsed_ms() >= u64::from(interval_ms) {
                        last_id_expiry = host::clock::monotonic();
                        node.transactions.expire();
                    }
                    warnings.update(&node.published().image);
                    let failed = node.logs.offline_dirs();
                    if failed != offline {
                        node.lifecycle.wake();
                        offline = failed;
                    }
                }
            };
            tokio::select! {
                biased;
                () = ticking => {}
                () = assigning => {}
            }
        });
        let flushing = Worker::essential(&tasks, "flushes of sealed segments", |stop| flush(flush_node, stop));
        Self([task, flushing])
    }

    /// Stops the tasks once the work in progress is done.
    pub async fn stop(self) {
        Worker::stop_all(self.0).await;
    }
}

/// Flushes sealed (rolled) segments. Runs as a separate task, so that a slow flush does not delay checkpoints.
async fn flush(node: Arc<Node>, stop: StopSignal) {
    while stop.sleep(TICK).await {
        let task_node = node.clone();
        if let Err(error) = host::task::blocking(move || task_node.logs.flush_sealed()).await {
            warn!(%error, "sealed segments could not be flushed");
        }
    }
}
