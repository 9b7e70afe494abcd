//! What a broker knows of the cluster and of itself (`KRaftMetadataCache`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use arc_swap::ArcSwap;
use client::BrokerEpochs;
use config::NodeConfig;
use metadata::Image;
use model::{BrokerEpoch, LeaderEpoch, NodeId, PartitionIndex, TopicId};
use replication::follower::Backoff;
use sorting::Collect as _;

/// The published metadata, and this broker's configuration and epoch, which change with it.
pub struct MetadataCache {
    cluster_id: String,
    config: Arc<ArcSwap<NodeConfig>>,
    image: ArcSwap<Published>,
    epoch: AtomicI64,
    /// The epochs of the brokers in `image`.
    broker_epochs: BrokerEpochs,
}

/// The metadata that clients see.
pub struct Published {
    /// The state of the cluster.
    pub image: Image,
    /// The offset of the last metadata record in the image.
    pub offset: i64,
}

/// The address of a broker on one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerAddress {
    /// The broker.
    pub node: NodeId,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
}

impl MetadataCache {
    /// Creates the cache of a broker that has not registered yet.
    pub fn new(cluster_id: String, config: Arc<ArcSwap<NodeConfig>>, published: Published) -> Self {
        let broker_epochs = BrokerEpochs::default();
        broker_epochs.set(epochs_in(&published.image));
        Self { cluster_id, config, image: ArcSwap::from_pointee(published), epoch: AtomicI64::new(-1), broker_epochs }
    }

    /// Returns the cluster id.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Returns `node.id`.
    pub fn id(&self) -> NodeId {
        self.config.load().node_id
    }

    /// Returns the broker epoch, or -1 before the broker has registered.
    pub fn epoch(&self) -> BrokerEpoch {
        BrokerEpoch(self.epoch.load(Ordering::Acquire))
    }

    /// Sets the broker epoch after a registration.
    pub fn set_epoch(&self, epoch: BrokerEpoch) {
        self.epoch.store(epoch.0, Ordering::Release);
    }

    /// Returns the shared configuration, which reflects later dynamic changes.
    pub fn shared_config(&self) -> &Arc<ArcSwap<NodeConfig>> {
        &self.config
    }

    /// Returns the current configuration.
    pub fn config(&self) -> Arc<NodeConfig> {
        self.config.load_full()
    }

    /// Replaces the configuration.
    pub fn set_config(&self, config: NodeConfig) {
        self.config.store(Arc::new(config));
    }

    /// Returns the published metadata.
    pub fn published(&self) -> Arc<Published> {
        self.image.load_full()
    }

    /// Publishes new metadata to the request handlers.
    pub fn publish(&self, published: Published) {
        let epochs = epochs_in(&published.image);
        // Store the image before the epochs, so that a task that reconnects because of a new epoch finds the new
        // address.
        self.image.store(Arc::new(published));
        self.broker_epochs.set(epochs);
    }

    /// Returns the epochs of all brokers, which follow the published metadata.
    pub fn broker_epochs(&self) -> &BrokerEpochs {
        &self.broker_epochs
    }

    /// Returns the id of a topic.
    pub fn topic_id(&self, name: &str) -> Option<TopicId> {
        self.image.load().image.topic(name).map(|topic| topic.id)
    }

    /// Returns the leader and the leader epoch of a partition.
    pub fn leader_of(&self, topic: TopicId, index: PartitionIndex) -> Option<(NodeId, LeaderEpoch)> {
        let published = self.image.load();
        let partition = published.image.topic_by_id(topic)?.partitions.get(&index)?;
        Some((partition.leader, partition.leader_epoch))
    }

    /// Returns the leader and the leader epoch that a response may hint at (KIP-951), or `None` for a partition without
    /// a leader. A hint at the leader -1 tells a client nothing, and makes librdkafka read uninitialized memory.
    pub fn leader_hint(&self, topic: TopicId, index: PartitionIndex) -> Option<(NodeId, LeaderEpoch)> {
        self.leader_of(topic, index).filter(|(leader, _)| *leader != NodeId::NONE)
    }

    /// Returns the addresses of all unfenced brokers on a listener.
    pub fn alive_brokers(&self, listener: &str) -> Vec<BrokerAddress> {
        let brokers = self.registered_brokers(listener).into_iter();
        brokers.filter(|(_, is_fenced)| !is_fenced).map(|(broker, _)| broker).collect()
    }

    /// Returns the addresses of the unfenced brokers among `leaders`, on a listener (KIP-951).
    pub fn brokers_among(&self, leaders: &BTreeSet<NodeId>, listener: &str) -> Vec<BrokerAddress> {
        // Skip the broker lookup in the common case: the response has no leader hints.
        let brokers = if leaders.is_empty() { Vec::new() } else { self.alive_brokers(listener) };
        brokers.into_iter().filter(|broker| leaders.contains(&broker.node)).collect()
    }

    /// Returns the host and port of another broker on the given listener.
    pub fn address_of(&self, broker: NodeId, listener: &str) -> Option<(String, u16)> {
        let published = self.image.load();
        let endpoints = &published.image.brokers.get(&broker)?.end_points;
        let endpoint = endpoints.iter().find(|endpoint| endpoint.name == listener)?;
        Some((endpoint.host.clone(), endpoint.port))
    }

    /// Returns the backoff for fetches from a leader after an error (`replica.fetch.backoff.ms`). The result's `now`
    /// field comes from [`host::clock::uptime`].
    pub fn backoff(&self) -> Backoff {
        let max_ms = self.config().replication.fetch_backoff_ms.into();
        Backoff { now: host::clock::uptime(), max_ms }
    }

    /// Returns the addresses of all brokers on a listener, and whether each broker is fenced.
    pub fn registered_brokers(&self, listener: &str) -> Vec<(BrokerAddress, bool)> {
        let published = self.image.load();
        let brokers = published.image.brokers.values();
        brokers
            .filter_map(|broker| {
                let endpoint = broker.end_points.iter().find(|endpoint| endpoint.name == listener)?;
                let address = BrokerAddress {
                    node: broker.broker_id,
                    host: endpoint.host.clone(),
                    port: i32::from(endpoint.port),
                    rack: broker.rack.clone(),
                };
                Some((address, broker.fenced))
            })
            .collect()
    }

    /// Returns an unfenced broker to report to clients as the controller; -1 if there is none.
    pub fn any_alive_broker(&self) -> NodeId {
        let published = self.image.load();
        let alive = published.image.brokers.iter().find(|(_, broker)| !broker.fenced);
        alive.map_or(NodeId::NONE, |(id, _)| *id)
    }

    /// Calls `read` with the published image. This is cheaper than [`MetadataCache::published`] when many threads do
    /// it.
    pub fn with_image<T>(&self, read: impl FnOnce(&Image) -> T) -> T {
        read(&self.image.load().image)
    }
}

fn epochs_in(image: &Image) -> BTreeMap<NodeId, BrokerEpoch> {
    image.brokers.iter().map(|(id, broker)| (*id, broker.broker_epoch)).collect_map()
}
