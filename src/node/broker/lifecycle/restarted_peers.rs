//! Tries to reach each broker that registers after this one and shares a partition with it.
//!
//! A restarted broker may have a new address that DNS does not return yet. It can still catch up, because a follower
//! opens the connections to its leaders. But if it became a leader, its followers could not reach it. So this broker's
//! heartbeats tell the controller which brokers it has not reached, and the controller prefers other leaders.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{Address, Pool};
use host::clock::monotonic;
use host::task::{Essential, JoinSet, Worker};
use host::troubles::Trouble;
use metadata::Image;
use model::{BrokerEpoch, NodeId};
use parking_lot::Mutex;
use quorum::AppliedImage;
use replicas::MetadataCache;
use tokio::sync::watch;
use tracing::{info, warn};
use wire::own_fields::UnreachedBrokers;

use super::BrokerLifecycle;

/// The time for one attempt, with its TLS handshake and login.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a failed attempt.
const PAUSE: Duration = Duration::from_secs(1);

/// Tracks which of the brokers that registered after this one have been reached.
pub struct RestartedPeers {
    metadata: Arc<MetadataCache>,
    lifecycle: Arc<BrokerLifecycle>,
    images: watch::Receiver<AppliedImage>,
    pool: Pool,
    /// For each broker, the epoch of its latest registration that we have dealt with: we have either connected to the
    /// broker since it registered, or did not need to.
    settled: Mutex<BTreeMap<NodeId, BrokerEpoch>>,
}

impl RestartedPeers {
    pub fn new(
        metadata: Arc<MetadataCache>,
        lifecycle: Arc<BrokerLifecycle>,
        images: watch::Receiver<AppliedImage>,
        pool: Pool,
    ) -> Arc<Self> {
        Arc::new(Self { metadata, lifecycle, images, pool, settled: Mutex::default() })
    }

    /// Returns the registrations in `image` that this broker has yet to reach.
    pub fn unreached(&self, image: &Image) -> UnreachedBrokers {
        let own = self.metadata.epoch();
        let settled = self.settled.lock();
        let mut unreached = UnreachedBrokers::default();
        for (id, broker) in &image.brokers {
            if broker.broker_epoch > own && settled.get(id).is_none_or(|epoch| *epoch < broker.broker_epoch) {
                unreached.epochs.push(broker.broker_epoch);
            }
        }
        unreached
    }

    /// Starts the task. This broker must have registered.
    pub fn start(self: Arc<Self>, tasks: &Essential) -> Worker {
        Worker::essential(tasks, "restarted peers", |stop| async move {
            tokio::select! {
                biased;
                () = stop.wait() => {}
                () = self.follow_registrations() => {}
            }
        })
    }

    async fn follow_registrations(self: Arc<Self>) {
        let mut images = self.images.clone();
        // The attempts for each registration. Dropping a `JoinSet` cancels its attempts.
        let mut attempts: BTreeMap<(NodeId, BrokerEpoch), JoinSet<()>> = BTreeMap::new();
        loop {
            let image = images.borrow_and_update().image.clone();
            attempts.retain(|(id, epoch), _| image.brokers.get(id).is_some_and(|it| it.broker_epoch == *epoch));
            for (id, broker) in &image.brokers {
                let task = attempts.entry((*id, broker.broker_epoch)).or_default();
                if task.is_empty() && *id != self.metadata.id() {
                    task.spawn(self.clone().settle(*id, broker.broker_epoch));
                }
            }
            if images.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    async fn settle(self: Arc<Self>, id: NodeId, epoch: BrokerEpoch) {
        let is_newer = epoch > self.metadata.epoch();
        if let Some(address) = self.address_of(id) {
            host::net::names::look_up_ahead(&address.host);
            if is_newer {
                self.reach(&address).await;
            }
        }
        if is_newer {
            self.settled.lock().insert(id, epoch);
            self.lifecycle.wake();
        }
    }

    /// Returns when the broker has responded, or shares no partition with this one.
    async fn reach(&self, address: &Address) {
        let broker = address.node;
        let mut images = self.images.clone();
        let mut failing = None;
        while self.shares_a_partition_with(broker) {
            // Wait until the broker is unfenced, because it starts to listen only just before that.
            if !self.image().is_unfenced(broker) {
                failing = None;
                let _ = images.wait_for(|applied| applied.image.is_unfenced(broker)).await;
            }
            let Err(error) = self.pool.connect(address, monotonic().plus(TIMEOUT)).await else {
                if failing.is_some() {
                    info!(%broker, "reached the restarted broker");
                }
                return;
            };
            if failing.is_none() {
                warn!(%broker, %error, "cannot reach a restarted broker; asking the controller to prefer other leaders");
            }
            Trouble::Unreached.keep(&mut failing, broker, &error);
            host::task::sleep(PAUSE).await;
        }
    }

    fn image(&self) -> Arc<Image> {
        self.images.borrow().image.clone()
    }

    fn address_of(&self, node: NodeId) -> Option<Address> {
        let image = self.image();
        let config = self.metadata.config();
        let endpoint =
            image.brokers.get(&node)?.end_points.iter().find(|it| it.name == config.listeners.inter_broker)?;
        Some(Address { node, host: endpoint.host.clone(), port: endpoint.port })
    }

    fn shares_a_partition_with(&self, broker: NodeId) -> bool {
        let own = self.metadata.id();
        let image = self.image();
        let mut partitions = image.topics().flat_map(|topic| topic.partitions.values());
        partitions.any(|partition| partition.replicas.contains(&own) && partition.replicas.contains(&broker))
    }
}
