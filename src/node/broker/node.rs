//! The broker as its request handlers see it (`KafkaApis`).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use config::NodeConfig;
use controller_server::{Controllers, is_forwardable};
use host::sync::{Mutex, Sharded};
use host::task::BoxFuture;
use mirrors::Mirrors;
use model::NodeId;
use replicas::remote::MetadataReader;
use replicas::{Alarm, DelayedFetchLimit, MetadataCache, Published, ReplicaManager};
use replication::fetch_sessions::FetchSessions;
use requests::admission::LONG_REQUEST_ENTRIES;
use requests::own_requests::handle_own;
use requests::{Admission, Authorization, FileSlice};
use wire::client::ClientRequest;
use wire::own_fields::InterBrokerLogin;
use wire::{ApiKey, ApiRequestHandler, Context, Handle, ServeResult, ThrottleTime, Work};

use crate::client_quotas::QuotaManagers;
use crate::group_watch::GroupWatch;
use crate::groups::GroupCoordinators;
use crate::metrics::BrokerMetrics;
use crate::mirror_link::MirrorLink;
use crate::peers::{Connector, OwnHandler};
use crate::schema_registry::SchemaRegistry;
use crate::security::Security;
use crate::share::Share;
use crate::storms::Storms;
use crate::topic_use::TopicUse;
use crate::transactions::TransactionCoordinators;

/// The components that request handlers use. None of them holds a strong reference to the node.
pub struct Node {
    me: Weak<Node>,
    pub metadata: Arc<MetadataCache>,
    pub replicas: Arc<ReplicaManager>,
    pub groups: Arc<GroupCoordinators>,
    pub group_watch: Arc<GroupWatch>,
    pub storms: Arc<Storms>,
    pub topic_use: Arc<TopicUse>,
    pub transactions: Arc<TransactionCoordinators>,
    pub share: Arc<Share>,
    /// `None` if the schema registry is off.
    pub registry: Option<Arc<SchemaRegistry>>,
    pub mirrors: Arc<Mirrors>,
    pub security: Arc<Security>,
    pub scram_login: Option<InterBrokerLogin>,
    pub quotas: Arc<QuotaManagers>,
    /// The channel to the active controller.
    pub controllers: Arc<Controllers>,
    pub metrics: Arc<BrokerMetrics>,
    pub fetches: Fetches,
    admission: Admissions,
}

/// What the broker keeps for clients that fetch.
pub struct Fetches {
    /// The fetch sessions (KIP-227).
    pub sessions: Arc<FetchSessions>,
    /// The alarm of each fetch session, by session id. Idle partitions are left out of a session's fetches. When such a
    /// partition changes, it notifies the alarm, so that the session reads the partition again.
    pub alarms: Sharded<Mutex<BTreeMap<i32, Arc<Alarm>>>>,
    /// The limit on fetches that are parked while they wait for records.
    pub delayed_limit: DelayedFetchLimit,
}

/// Limits on the total size of large requests in flight. Requests that may be forwarded to the controller have a limit
/// of their own, so that a slow controller does not hold up other requests.
#[derive(Default)]
struct Admissions {
    forwarded: Admission,
    others: Admission,
}

impl ApiRequestHandler for Node {
    type Slice = FileSlice;

    async fn run(&self, api: ApiKey, entries: usize, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        let admission = if is_forwardable(api) { &self.admission.forwarded } else { &self.admission.others };
        admission.run(api, entries, work).await
    }

    async fn run_listing(&self, api: ApiKey, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        self.admission.others.run_listing(api, work).await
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
            && self.security.may_replicate(context)
    }

    fn throttle_time(&self, context: &Context, size: usize) -> Option<ThrottleTime> {
        if self.is_exempt_from_quotas(context) {
            return None;
        }
        self.quotas.throttle_time(context, size)
    }
}

impl Node {
    /// Returns true for the requests with which other brokers read and write `_schemas` and `__remote_log_metadata`.
    /// Those brokers act as ordinary clients there. If quotas applied, busy applications that share a default quota
    /// with the brokers would stop the schema registry and tiered storage.
    pub(crate) fn is_exempt_from_quotas(&self, context: &Context) -> bool {
        MetadataReader::has_client_id(context.client_id())
            && matches!(context.key(), ApiKey::Fetch | ApiKey::ListOffsets | ApiKey::Produce)
            && *context.session().listener == *self.config().listeners.inter_broker
            && self.security.may_replicate(context)
    }
}

impl<R: ClientRequest + 'static> OwnHandler<R> for Node
where
    Self: Handle<R>,
{
    fn handle_own(&self, request: R) -> BoxFuture<'_, Option<R::Response>> {
        Box::pin(handle_own(self, &self.security.own_session, request))
    }
}

impl Node {
    /// Creates the components that only handlers need; no task is started.
    pub fn new(replicas: Arc<ReplicaManager>, security: Security, connector: &Connector) -> Arc<Self> {
        let (metadata, config) = (replicas.metadata.clone(), replicas.metadata.config());
        let sessions = Arc::new(FetchSessions::new(usize::try_from(config.fetch.session_cache_slots).unwrap_or(0)));
        let alarms = Sharded::new(host::task::processors(), Mutex::default);
        let security = Arc::new(security);
        let registry =
            config.registry.clone().map(|config| SchemaRegistry::new(config, connector, &replicas, &security));
        let link = MirrorLink::new(connector, &replicas, registry.clone());
        let mirrors = Mirrors::new(&replicas, connector.channel.clone(), Box::new(link));
        Arc::new_cyclic(|me: &Weak<Self>| {
            let share = Arc::new(Share::new(connector, replicas.clone(), me));
            let persister = share.persister.clone();
            let controllers = connector.controllers.clone();
            let groups = Arc::new(GroupCoordinators::new(&config, replicas.clone(), persister, controllers));
            Self {
                me: me.clone(),
                group_watch: Arc::new(GroupWatch::new(replicas.clone(), groups.clone(), connector)),
                groups,
                storms: Arc::new(Storms::new(replicas.clone())),
                topic_use: Arc::new(TopicUse::new(replicas.clone())),
                share,
                transactions: Arc::new(TransactionCoordinators::new(connector, me.clone(), me.clone())),
                registry,
                mirrors,
                security,
                scram_login: connector.scram_login(),
                quotas: QuotaManagers::new(&config, &metadata.published().image),
                controllers: connector.controllers.clone(),
                metrics: Arc::default(),
                fetches: Fetches { sessions, alarms, delayed_limit: DelayedFetchLimit::default() },
                admission: Admissions::default(),
                metadata,
                replicas,
            }
        })
    }

    /// Returns an owning reference to this node, for a response that outlives its handler. `None` only while the node
    /// is being dropped.
    pub fn me(&self) -> Option<Arc<Self>> {
        self.me.upgrade()
    }

    /// Makes long responses wait while this memory is exhausted. Records from remote storage do not count: they have a
    /// larger pool of their own, and slow consumers keep it full for as long as they replay.
    pub fn watch_response_memory(&self, memory: &net::ResponseMemory) {
        for admission in [&self.admission.forwarded, &self.admission.others] {
            let memory = memory.clone();
            let replicas = self.replicas.clone();
            admission.watch(move || memory.excess_bytes() > replicas.reads.remote_memory_bytes() as u64);
        }
    }

    /// Returns `node.id`.
    pub fn id(&self) -> NodeId {
        self.metadata.id()
    }

    /// Returns the current configuration.
    pub fn config(&self) -> Arc<NodeConfig> {
        self.metadata.config()
    }

    /// Returns the published metadata.
    pub fn published(&self) -> Arc<Published> {
        self.metadata.published()
    }

    /// Returns the permissions of the client that sent a request.
    pub fn authorization(&self, context: &Context) -> Authorization {
        self.security.authorization(context)
    }
}
