//! Runs mirrors on one broker. The crate `mirroring` has their stored state and their messages.
//!
//! A mirror lets applications move to this cluster from another one, the *source*, without translating offsets. It
//! copies each record to the same offset, and copies the offsets of groups too. Clients cannot write to a *copy* until
//! its mirror has stopped. For example, broker 2 leads the copy of `orders-0`:
//!
//! 1. Broker 2 has copied offsets 0 to 999. The source's producer 7 has a transaction open since offset 990.
//! 2. The source fails, and the operator orders a failover. The controller sets the topic to `stopping`.
//! 3. Broker 2 aborts the open transaction with a marker at offset 1000, and appends a *stop record* at 1001. That
//!    record makes each replica forget the source's producers. Otherwise a new producer that gets the id 7 in this
//!    cluster could have its records dropped as duplicates.
//! 4. Once all partitions have replicated their stop records, the controller sets the topic to `stopped`. If a leader
//!    has changed in the meantime, the new leader must first append its own stop record.
//! 5. Producers write from offset 1002 on, and consumers continue from their copied offsets.
//!
//! In comments, "here" means this cluster. The *steward* is the one broker that does the work that must be done only
//! once. Each mirror runs these tasks:
//!
//! | task | runs on | does |
//! |---|---|---|
//! | `copier` | each broker | finds the source's leaders for the partitions that it leads |
//! | `fetcher` | each broker, for each of those leaders | fetches and appends |
//! | `steward` | one broker | copies topics, configs, offsets and ACLs |
//! | `comparison` | each broker | compares its replicas with the source, if they may have missed deletes |
//! | `stop` | each broker | appends stop records to the topics that are stopping; the steward then opens them |

mod acls;
mod calls;
mod companions;
mod comparison;
mod copier;
mod durability;
mod fetcher;
mod foreign_schemas;
mod groups;
mod notes;
mod orders;
mod producer_ids;
mod promotion;
mod remainders;
mod secrets;
mod source;
mod source_configs;
mod status;
mod steward;
mod stop;
mod topics;
mod write_pauses;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::cluster::{Address, Cluster, Dialer};
use client::{ChannelBuilder, ClientError, Pool};
use host::memory::Division;
use host::task::{BoxFuture, JoinSet, Worker, restart_on_panic};
use kafka_protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use mirroring::{CLIENT_ID, Change, Changed, Definition, Message, Refusal};
use model::{ErrorCode, NodeId};
use replicas::remote::RemoteLogManager;
use replicas::{MetadataCache, Partitions, Published, ReplicaManager};

use notes::Notes;

/// The limit for a request, at the source or here.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

type Result<T, E = ClientError> = std::result::Result<T, E>;

/// The connection to the active controller, to the metadata that it commits, and to this broker's schema registry.
pub trait Link: Send + Sync {
    /// Sends a request once.
    fn call(&self, request: AllocateProducerIdsRequest) -> BoxFuture<'_, Result<AllocateProducerIdsResponse>>;

    /// Waits until this broker has published all metadata that was committed before the call.
    fn catch_up(&self) -> BoxFuture<'_, Result<()>>;

    /// Waits until there is a mirror.
    fn until_any_mirror(&self) -> BoxFuture<'_, ()>;

    /// Waits until `condition` is true, but at most for a few seconds. The condition is checked whenever metadata is
    /// published.
    fn until_published<'a>(&'a self, condition: &'a (dyn Fn() -> bool + Sync)) -> BoxFuture<'a, ()>;

    /// Returns the contexts of the schema registry whose ids are too high to jump ahead when `_schemas` is promoted.
    fn schema_contexts_without_room(&self) -> Vec<String>;

    /// Returns true if any broker of this cluster serves a schema registry.
    fn runs_registry(&self) -> bool;

    /// Reads this cluster's `_schemas` to its end, and returns the names of all subjects.
    fn schema_subjects(&self) -> BoxFuture<'_, Result<Vec<String>>>;
}

/// The mirrors of one broker.
pub struct Mirrors {
    metadata: Arc<MetadataCache>,
    partitions: Arc<Partitions>,
    remote: Arc<RemoteLogManager>,
    /// For connections to the brokers of this cluster.
    channel: ChannelBuilder,
    peers: Pool,
    link: Box<dyn Link>,
    notes: Notes,
    /// The memory for the responses of all sources.
    memory: Division,
}

/// One mirror with one definition.
#[derive(Clone)]
struct Mirror {
    all: Arc<Mirrors>,
    name: String,
    definition: Arc<Definition>,
    notes: Arc<notes::OfMirror>,
}

fn refused(refusal: Refusal) -> ClientError {
    ClientError::Kafka { code: refusal.code, message: Some(refusal.message) }
}

impl Mirrors {
    /// Creates the mirrors of a broker, without starting any task.
    pub fn new(replicas: &ReplicaManager, channel: ChannelBuilder, link: Box<dyn Link>) -> Arc<Self> {
        let (metadata, partitions) = (replicas.metadata.clone(), replicas.partitions.clone());
        let peers = Pool::new(CLIENT_ID.to_owned(), channel.clone());
        Arc::new(Self {
            metadata,
            partitions,
            remote: replicas.remote.clone(),
            channel,
            peers,
            link,
            notes: Notes::default(),
            memory: Division::new(host::memory::Pool::MirrorFetches.bytes()),
        })
    }

    /// Runs the mirrors that the metadata has, until the worker is cancelled.
    pub fn start(self: &Arc<Self>) -> Worker {
        let mirrors = self.clone();
        Worker::restarted("mirrors", move |_| mirrors.clone().supervise())
    }

    async fn supervise(self: Arc<Self>) {
        let mut running = BTreeMap::<String, (Arc<Definition>, JoinSet<()>)>::new();
        loop {
            if running.is_empty() {
                self.link.until_any_mirror().await;
            }
            let published = self.metadata.published();
            let mut before = std::mem::take(&mut running);
            for mirror in Definition::names(&published.image).filter_map(|name| self.mirror(name).ok()) {
                let same = before.remove(&mirror.name).filter(|(definition, _)| *definition == mirror.definition);
                running
                    .insert(mirror.name.clone(), same.unwrap_or_else(|| (mirror.definition.clone(), mirror.start())));
            }
            drop(before);
            self.notes.keep_only(|name| running.contains_key(name));
            self.until_newer(&published).await;
        }
    }

    fn mirror(self: &Arc<Self>, name: &str) -> Result<Mirror> {
        let definition = Arc::new(self.metadata.with_image(|image| Definition::of(image, name)).map_err(refused)?);
        Ok(Mirror { all: self.clone(), name: name.to_owned(), definition, notes: self.notes.of(name) })
    }

    async fn until_newer(&self, known: &Published) {
        self.link.until_published(&|| self.metadata.published().offset != known.offset).await;
    }

    /// Returns the steward: the broker that does the work that must be done only once in the cluster.
    fn steward(&self) -> NodeId {
        self.metadata.any_alive_broker()
    }

    fn is_steward(&self) -> bool {
        self.steward() == self.metadata.id()
    }

    /// Asks the controller to make a change, and waits until this broker's metadata includes it.
    async fn change(&self, change: Change) -> Result<Changed> {
        let request = AllocateProducerIdsRequest::default()
            .with_broker_id(self.metadata.id().0.into())
            .with_broker_epoch(self.metadata.epoch().0)
            .with_unknown_tagged_fields(change.to_fields());
        let response = self.link.call(request).await?;
        client::error::check(response.error_code, Some("the controller"))?;
        let too_old =
            || ClientError::kafka(ErrorCode::UnsupportedVersion, "the controllers do not know mirrors: upgrade them");
        let result = Result::<Changed, Refusal>::from_fields(&response.unknown_tagged_fields).ok_or_else(too_old)?;
        let failures = result.map_err(refused)?;
        self.link.catch_up().await.map(|()| failures)
    }

    /// Connects to this cluster as a client, with the broker's login.
    async fn own_cluster(&self) -> Result<Cluster> {
        let address = self.metadata.address_of(self.metadata.id(), &self.metadata.config().listeners.inter_broker);
        let dialer = Dialer { client_id: CLIENT_ID.to_owned(), ..Dialer::new(self.channel.clone()) };
        Cluster::start(Vec::from_iter(address.map(|(host, port)| Address { host, port })), dialer, TIMEOUT).await
    }
}

impl Mirror {
    fn start(&self) -> JoinSet<()> {
        type Task = fn(Mirror) -> BoxFuture<'static, ()>;
        let all: [Task; 4] = [
            |it| Box::pin(copier::run(it)),
            |it| Box::pin(steward::run(it)),
            |it| Box::pin(comparison::run(it)),
            |it| Box::pin(stop::run(it)),
        ];
        let mut tasks = JoinSet::new();
        for task in all {
            let mirror = self.clone();
            tasks.spawn(restart_on_panic("mirror", move || task(mirror.clone())));
        }
        tasks
    }

    fn refresh(&self) -> Duration {
        Duration::from_millis(self.definition.settings.refresh_ms)
    }
}
