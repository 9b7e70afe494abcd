//! Runs a liveness probe for each registered, unfenced broker except this node's own.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::task::JoinHandle;
use metadata::Image;
use metadata::records::RegisterBrokerRecord;
use model::{ClusterId, NodeId};
use quorum::Quorum;

use super::ping_log::PingLog;
use super::probe;

/// The running probes.
pub struct Probes {
    quorum: Arc<Quorum>,
    cluster: ClusterId,
    node_id: NodeId,
    ping_log: Arc<PingLog>,
    by_broker: BTreeMap<NodeId, Probe>,
}

/// The task that watches one incarnation of a broker. Dropping it ends the task.
struct Probe {
    broker: Arc<RegisterBrokerRecord>,
    task: JoinHandle<()>,
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Probe {
    /// Returns true if the broker has neither restarted nor changed its endpoints since this probe started.
    fn watches(&self, broker: &RegisterBrokerRecord) -> bool {
        (self.broker.broker_epoch, &self.broker.end_points) == (broker.broker_epoch, &broker.end_points)
    }
}

impl Probes {
    /// Creates an empty set of probes. This node's own broker, `node_id`, is never probed.
    pub(super) fn new(quorum: Arc<Quorum>, cluster: ClusterId, node_id: NodeId, ping_log: Arc<PingLog>) -> Self {
        Self { quorum, cluster, node_id, ping_log, by_broker: BTreeMap::new() }
    }

    /// Keeps one probe for each unfenced broker in the metadata. Returns when the quorum has shut down.
    pub async fn run(&mut self) {
        let mut images = self.quorum.watch();
        loop {
            let image = images.borrow_and_update().image.clone();
            self.update(&image);
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Stops all probes. Once this returns, they send no more reports to the controller.
    pub async fn stop(&mut self) {
        for mut probe in std::mem::take(&mut self.by_broker).into_values() {
            probe.task.abort();
            // Wait for the task to end. Ignore the error, which says only that the task was cancelled.
            let _ = (&mut probe.task).await;
        }
    }

    fn update(&mut self, image: &Image) {
        let to_probe = |id: &NodeId| image.brokers.get(id).filter(|broker| !broker.fenced && *id != self.node_id);
        self.by_broker.retain(|id, probe| to_probe(id).is_some_and(|broker| probe.watches(broker)));
        for (id, broker) in image.brokers.iter().filter_map(|(id, _)| Some((id, to_probe(id)?))) {
            self.by_broker.entry(*id).or_insert_with(|| {
                let (quorum, watched) = (self.quorum.clone(), broker.clone());
                let cluster = self.cluster.clone();
                let ping_log = self.ping_log.clone();
                let watch = move || probe::watch(quorum.clone(), cluster.clone(), ping_log.clone(), watched.clone());
                let task = host::task::spawn(host::task::restart_on_panic("liveness of a broker", watch));
                Probe { broker: broker.clone(), task }
            });
        }
    }
}
