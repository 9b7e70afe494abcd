//! The broker state shared by all request handlers: published metadata, partitions and configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use channels::{JsonWebKeys, LoginSettings};
use client::{ChannelBuilder, Pool};
use config::NodeConfig;
use controller_server::{Controllers, is_forwardable};
use host::task::Essential;
use kafka_protocol::messages::ApiKey;
use metadata::Image;
use model::acl::AclOperation;
use model::{
    BrokerEpoch, DirectoryId, ErrorCode, LeaderEpoch, NodeId, PartitionIndex, TopicId, TopicName, TopicPartition,
};
use parking_lot::Mutex;
use replication::fetch_sessions::FetchSessions;
use replication::follower::Backoff;
use requests::own_requests::{handle_own, own_session};
use requests::{Admission, Authorization, DelegationTokens, authorizer};
use security::Authorizer;
use storage::log::{ReadError, StorageError};
use storage::manager::LogManager;
use tls::{ServerTls, SharedConfig};
use wire::client::ClientRequest;
use wire::{ApiRequestHandler, Context, Handle, ServeResult, Session, ThrottleTime, Work};

use crate::admission::LONG_REQUEST_ENTRIES;
use crate::alter_log_dirs::AlterLogDirsManager;
use crate::brokers::Brokers;
use crate::client_quotas::QuotaManagers;
use crate::delayed_fetch::DelayedFetchLimit;
use crate::fetchers::Fetchers;
use crate::groups::GroupCoordinators;
use crate::isr::UnsentIsrChanges;
use crate::lifecycle::BrokerLifecycle;
use crate::metrics::BrokerMetrics;
use crate::partition::Partition;
use crate::partitions::Partitions;
use crate::producer_ids::ProducerIds;
use crate::throttles::Throttles;
use crate::transactions::TransactionCoordinators;
use crate::txn_verification::AddPartitionsToTxnManager;
pub use requests::FileSlice;

/// A running broker, as request handlers see it.
pub struct Node {
    me: Weak<Node>,
    cluster_id: String,
    config: SharedConfig,
    image: ArcSwap<Published>,
    /// The partitions with a replica on this broker.
    pub partitions: Partitions,
    /// The brokers of the cluster. Partition leaders use this to find out which brokers are alive.
    pub brokers: Arc<Brokers>,
    /// The fetchers for partitions that this broker follows.
    pub fetchers: Fetchers,
    /// ISR changes that wait to be sent to the controller.
    pub isr_changes: UnsentIsrChanges,
    /// The replication throttles.
    pub throttles: Throttles,
    /// The client quotas.
    pub quotas: Arc<QuotaManagers>,
    /// The logs in all log directories.
    pub logs: Arc<LogManager>,
    /// The channel to the active controller.
    pub controllers: Controllers,
    /// The builder of connections to other brokers.
    pub channel: ChannelBuilder,
    /// This broker's registration with the controller, and its heartbeats.
    pub lifecycle: BrokerLifecycle,
    /// The fetch sessions (KIP-227).
    pub sessions: FetchSessions,
    /// The limit on fetches that are parked while they wait for records.
    pub delayed_fetch_limit: DelayedFetchLimit,
    /// The group coordinators on this broker.
    pub groups: GroupCoordinators,
    /// The transaction coordinators on this broker.
    pub transactions: TransactionCoordinators,
    /// Transactions that wait to be verified with their coordinators.
    pub txn_verifications: AddPartitionsToTxnManager,
    /// The block of producer ids that this broker hands out.
    pub producer_ids: ProducerIds,
    /// Assignments of replicas to log directories, not yet reported to the controller (KIP-858).
    pub pending_assignments: Mutex<BTreeMap<(TopicId, PartitionIndex), DirectoryId>>,
    /// Replicas that are moving to another log directory.
    pub alter_log_dirs: AlterLogDirsManager,
    /// The counters of request handlers and replication.
    pub metrics: BrokerMetrics,
    /// Tasks whose failure stops the node.
    pub tasks: Essential,
    admission: Admission,
    /// Limits the total size of the large requests that are being forwarded to the controller. `admission` limits the
    /// other large requests. The limits are separate, so that waiting for the controller does not delay other requests.
    forwarding_admission: Admission,
    /// The TLS configurations of this node's listeners; set at startup.
    pub listener_tls: OnceLock<Vec<ServerTls>>,
    /// The parsed login settings of the broker's listeners.
    pub logins: LoginSettings,
    /// The delegation tokens.
    pub tokens: DelegationTokens,
    /// The keys that verify the signatures of OAUTHBEARER tokens.
    pub json_web_keys: JsonWebKeys,
    /// The ACL authorizer; `None` if none is configured, in which case everything is allowed.
    authorizer: Option<Arc<Authorizer>>,
    epoch: AtomicI64,
    /// The client identity of the requests that this broker sends to itself.
    own_session: Arc<Session>,
}

/// The published metadata.
pub struct Published {
    pub image: Image,
    /// The offset of the last metadata record in the image.
    pub offset: i64,
}

/// The address of a broker on one listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerAddress {
    pub node: NodeId,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

impl ApiRequestHandler for Node {
    type Slice = FileSlice;

    async fn run(&self, api: ApiKey, entries: usize, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        let admission = if is_forwardable(api) { &self.forwarding_admission } else { &self.admission };
        admission.run(api, entries, work).await
    }

    /// Returns true for a large follower fetch. Such a fetch skips the queue in which large requests wait for
    /// admission, because every acks=all write waits for the followers.
    fn is_urgent(&self, context: &Context, entries: usize) -> bool {
        // Do not exempt a request with more entries than this: it would occupy a network thread for too long.
        const MAX_ENTRIES: usize = 10_000;
        // Check the size first: small requests are never queued, so they need no exemption.
        (LONG_REQUEST_ENTRIES..=MAX_ENTRIES).contains(&entries)
            && context.claims_follower_fetch()
            && *context.session().listener == *self.config().listeners.inter_broker
            && self.may_replicate(context)
    }

    fn throttle_time(&self, context: &Context, size: usize) -> Option<ThrottleTime> {
        self.quotas.throttle_time(context, size)
    }
}

impl Node {
    /// Creates the shared state; no task is started.
    pub fn new(
        cluster_id: String,
        shared_config: SharedConfig,
        published: Published,
        logs: Arc<LogManager>,
        controllers: Controllers,
        channel: ChannelBuilder,
        tasks: Essential,
    ) -> Arc<Self> {
        let config = shared_config.load_full();
        let slots = usize::try_from(config.fetch.session_cache_slots).unwrap_or(0);
        let groups = GroupCoordinators::new(&config);
        Arc::new_cyclic(|me| Self {
            me: me.clone(),
            cluster_id,
            own_session: own_session(&config.listeners, &config.listeners.inter_broker),
            transactions: TransactionCoordinators::new(&config, me.clone()),
            throttles: Throttles::new(&config),
            listener_tls: OnceLock::new(),
            logins: LoginSettings::default(),
            tokens: DelegationTokens::new(&config),
            json_web_keys: JsonWebKeys::default(),
            // The authorizer's settings were validated at startup. If they are invalid anyway, fall back to an
            // authorizer that grants nothing by default.
            authorizer: authorizer(&config).unwrap_or_else(|_| Some(Arc::default())),
            quotas: QuotaManagers::new(&config, &published.image),
            groups,
            alter_log_dirs: AlterLogDirsManager::new(&config),
            metrics: BrokerMetrics::default(),
            tasks,
            config: shared_config,
            image: ArcSwap::from_pointee(published),
            partitions: Partitions::default(),
            brokers: Arc::default(),
            fetchers: Fetchers::default(),
            isr_changes: UnsentIsrChanges::default(),
            logs,
            controllers,
            channel,
            lifecycle: BrokerLifecycle::default(),
            sessions: FetchSessions::new(slots),
            delayed_fetch_limit: DelayedFetchLimit::default(),
            txn_verifications: AddPartitionsToTxnManager::default(),
            producer_ids: ProducerIds::default(),
            pending_assignments: Mutex::default(),
            admission: Admission::default(),
            forwarding_admission: Admission::default(),
            epoch: AtomicI64::new(-1),
        })
    }

    /// Returns an owning reference to this node, for tasks that outlive the caller. `None` only while the node is being
    /// dropped.
    pub fn me(&self) -> Option<Arc<Self>> {
        self.me.upgrade()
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

    /// Handles a request that this broker sends to itself, and returns the response if there is one.
    pub async fn handle_own<R: ClientRequest>(&self, request: R) -> Option<R::Response>
    where
        Self: Handle<R>,
    {
        handle_own(self, &self.own_session, request).await
    }

    /// Returns a pool of connections to other brokers. `name` becomes part of each connection's `client.id`.
    pub fn new_pool(&self, name: &str) -> Pool {
        Pool::new(format!("broker-{}-{name}", self.id()), self.channel.clone())
    }

    /// Returns the shared configuration, which reflects later dynamic changes.
    pub fn shared_config(&self) -> &SharedConfig {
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

    /// Returns true if an authorizer is configured.
    pub fn has_authorizer(&self) -> bool {
        self.authorizer.is_some()
    }

    /// Returns the permissions of the client that sent a request.
    pub fn authorization(&self, context: &Context) -> Authorization {
        Authorization::new(self.authorizer.as_ref(), &self.image.load().image, context)
    }

    /// Returns true if a client may fetch as a follower. Used only to give follower fetches priority. A denial here is
    /// logged only at trace level. The fetch handler authorizes the fetch again, and logs a denial as usual.
    pub fn may_replicate(&self, context: &Context) -> bool {
        self.authorization(context).cluster_or_resource(AclOperation::ClusterAction)
    }

    /// Returns the published metadata.
    pub fn published(&self) -> Arc<Published> {
        self.image.load_full()
    }

    /// Publishes new metadata to the request handlers.
    pub fn publish(&self, published: Published) {
        self.image.store(Arc::new(published));
    }

    /// Returns a partition that this broker leads.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
    pub fn led_partition(&self, topic: TopicId, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        let partition = self.replica(topic, index)?;
        if partition.is_leader() { Ok(partition) } else { Err(ErrorCode::NotLeaderOrFollower) }
    }

    /// Returns a partition with a replica on this broker.
    ///
    /// # Errors
    /// As [`Node::led_partition`]; NOT_LEADER_OR_FOLLOWER if this broker has no replica.
    pub fn replica(&self, topic: TopicId, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        match self.partitions.get(topic, index) {
            Some(partition) if partition.log().is_offline() => Err(ErrorCode::KafkaStorageError),
            Some(partition) => Ok(partition),
            None => {
                let published = self.image.load();
                let registered = published.image.topic_by_id(topic).and_then(|topic| topic.partitions.get(&index));
                Err(match registered {
                    None => ErrorCode::UnknownTopicOrPartition,
                    Some(partition) if partition.replicas.contains(&self.id()) => ErrorCode::KafkaStorageError,
                    Some(_) => ErrorCode::NotLeaderOrFollower,
                })
            }
        }
    }

    /// Returns the id of a topic.
    pub fn topic_id(&self, name: &str) -> Option<TopicId> {
        self.image.load().image.topic(name).map(|topic| topic.id)
    }

    /// As [`Node::replica`], by topic name.
    ///
    /// # Errors
    /// As [`Node::replica`].
    pub fn replica_by_name(&self, topic: &str, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        self.replica(self.topic_id(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?, index)
    }

    /// As [`Node::led_partition`], by topic name.
    ///
    /// # Errors
    /// As [`Node::led_partition`].
    pub fn led_partition_by_name(&self, topic: &str, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        self.led_partition(self.topic_id(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?, index)
    }

    /// Handles an error from a partition's log, and returns the error code for the client. If the disk has failed, the
    /// log directory goes offline. If records are damaged, only this partition is affected
    /// (`ReplicaManager.readFromLog`).
    pub fn storage_failed(&self, partition: &TopicPartition, error: &StorageError) -> ErrorCode {
        if let StorageError::Closed = error {
            return ErrorCode::NotLeaderOrFollower;
        }
        self.logs.failed(partition, error);
        error.code()
    }

    /// Handles a failed log read, and returns the error code for the client.
    pub fn read_failed(&self, partition: &TopicPartition, error: &ReadError) -> ErrorCode {
        match error {
            ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            ReadError::Storage(error) => self.storage_failed(partition, error),
        }
    }

    /// Returns the leader and the leader epoch of a partition.
    pub fn leader_of(&self, topic: TopicId, index: PartitionIndex) -> Option<(NodeId, LeaderEpoch)> {
        let published = self.image.load();
        let partition = published.image.topic_by_id(topic)?.partitions.get(&index)?;
        Some((partition.leader, partition.leader_epoch))
    }

    /// Returns the addresses of all unfenced brokers on the listener of this request.
    pub fn alive_brokers(&self, context: &Context) -> Vec<BrokerAddress> {
        let brokers = self.registered_brokers(context).into_iter();
        brokers.filter(|(_, is_fenced)| !is_fenced).map(|(broker, _)| broker).collect()
    }

    /// Returns the addresses of the unfenced brokers among `leaders`, on the listener of this request (KIP-951).
    pub fn brokers_among(&self, leaders: &BTreeSet<NodeId>, context: &Context) -> Vec<BrokerAddress> {
        // Skip the broker lookup in the common case: the response has no leader hints.
        let brokers = if leaders.is_empty() { Vec::new() } else { self.alive_brokers(context) };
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

    /// Returns the addresses of all brokers on the listener of this request, and whether each broker is fenced.
    pub fn registered_brokers(&self, context: &Context) -> Vec<(BrokerAddress, bool)> {
        let published = self.image.load();
        let brokers = published.image.brokers.values();
        brokers
            .filter_map(|broker| {
                let listener = &*context.session().listener;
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

    /// Auto-creates a single topic; see [`auto_create`](crate::auto_topic_creation::auto_create).
    pub async fn auto_create(&self, name: &TopicName) -> Result<(), ErrorCode> {
        let refused = crate::auto_topic_creation::auto_create(self, std::slice::from_ref(name), None).await;
        refused.into_values().next().map_or(Ok(()), Err)
    }
}
