//! Creates, starts and stops the parts of a node with the broker role (`BrokerServer`).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use client::ChannelBuilder;
use controller_server::Controllers;
use host::task::{BoxFuture, Essential, Worker};
use kafka_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, AssignReplicasToDirsRequest, AssignReplicasToDirsResponse,
};
use net::{BoundListeners, ConnectionCounts, Server, SharedLimits};
use parking_lot::Mutex;
use quorum::AppliedImage;
use remote_storage::RemoteStore;
use replicas::{Cleaner, ControllerLink, MetadataCache, ReplicaManager};
use storage::manager::LogManager;
use tls::ListenerTls;
use tokio::sync::watch;

use super::housekeeping::Housekeeping;
use super::memory::cleaner_bytes;
use super::publisher::Publisher;
use super::service::Service;
use super::{GRACE, listeners, new_cluster};
use crate::lifecycle::{self, BrokerLifecycle, BrokerRegistration, HeartbeatSender, RestartedPeers};
use crate::metrics::BrokerSources;
use crate::node::Node;
use crate::peers::Connector;
use crate::remote_log_metadata::TierLink;
use crate::schema_registry::BoundRegistry;
use crate::security::Security;

/// What a broker is made from.
pub struct Parts {
    pub metadata: Arc<MetadataCache>,
    pub logs: Arc<LogManager>,
    pub controllers: Arc<Controllers>,
    /// The builder of connections to other brokers.
    pub channel: ChannelBuilder,
    /// The TLS configurations of this node's listeners.
    pub listener_tls: Vec<ListenerTls>,
}

/// A broker that serves clients, until it is stopped or its id goes to another process.
pub struct RunningBroker {
    pub node: Arc<Node>,
    pub connection_counts: ConnectionCounts,
    /// The tasks that accept connections.
    pub listening: Essential,
    pub lifecycle: Arc<BrokerLifecycle>,
    #[cfg(test)]
    pub publisher: Arc<Publisher>,
    pub connector: Connector,
    /// True if the cluster was new when the listeners were opened.
    pub found_new_cluster: bool,
    /// `None` once the broker was replaced.
    serving: Arc<Mutex<Option<Serving>>>,
    /// Stops `serving` if the broker is replaced.
    replacement_watch: Worker,
}

/// The listeners and the tasks of a broker.
struct Serving {
    node: Arc<Node>,
    server: Server,
    heartbeats: Worker,
    publishing: Worker,
    housekeeping: Vec<Worker>,
    cleaner: Cleaner,
    isr_changes: Worker,
    tiering: Option<Worker>,
    registry: Option<Worker>,
    mirrors: Worker,
}

impl RunningBroker {
    /// Registers the broker, loads its logs, and serves clients once it is unfenced.
    pub async fn start(
        Parts { metadata, logs, controllers, channel, listener_tls }: Parts,
        tasks: &Essential,
        bound: BoundListeners,
        limits: SharedLimits,
        images: watch::Receiver<AppliedImage>,
    ) -> anyhow::Result<Self> {
        let lifecycle = Arc::new(BrokerLifecycle::default());
        let link = Arc::new(Link { controllers: controllers.clone(), lifecycle: lifecycle.clone() });
        let replicas = Arc::new(ReplicaManager::new(metadata.clone(), logs.clone(), link, channel.clone()));
        let connector = Connector { metadata: metadata.clone(), controllers: controllers.clone(), channel };
        let node = Node::new(replicas.clone(), Security::new(metadata.clone(), listener_tls), &connector);
        let registry = match &node.registry {
            Some(registry) => Some(BoundRegistry::bind(registry.clone()).await?),
            None => None,
        };
        if let Some(store) = RemoteStore::open(&metadata.config())? {
            tracing::info!(location = store.location(), "tiered storage is on");
            replicas.remote.attach(store, Arc::new(TierLink::new(&connector, Arc::<Node>::downgrade(&node))));
        }
        let publisher = Arc::new(Publisher {
            replicas: replicas.clone(),
            groups: node.groups.clone(),
            transactions: node.transactions.clone(),
            share: node.share.clone(),
            security: node.security.clone(),
            quotas: node.quotas.clone(),
            metrics: node.metrics.clone(),
            controllers: controllers.clone(),
            lifecycle: lifecycle.clone(),
        });
        let endpoints = listeners::advertised(&metadata.config(), &bound)?;
        publisher.apply_dynamic(&metadata.published().image);
        node.storms.producer_ids.configure();
        let (log_dirs, previous_epoch) = (logs.online_ids(), logs.previous_broker_epoch());
        let registration = BrokerRegistration { endpoints, log_dirs, previous_epoch };
        let replacement = &lifecycle.replacement;
        let replaced_epoch =
            lifecycle::register(&metadata, &controllers, &logs, replacement, registration.clone()).await?;
        // The shutdown marker alone does not show who has run last: the disks may have been restored from a snapshot.
        node.topic_use.restore(replaced_epoch.filter(|epoch| *epoch == previous_epoch)).await;
        // Load the quotas that were set while this broker was not running. The publisher applies only later changes.
        node.quotas.update(&metadata.published().image);
        let peers = RestartedPeers::new(metadata.clone(), lifecycle.clone(), images.clone(), connector.pool("reach"));
        let sender = HeartbeatSender {
            lifecycle: lifecycle.clone(),
            metadata: metadata.clone(),
            controllers,
            logs,
            healing: replicas.healing.clone(),
            doubts: replicas.doubts.clone(),
            contacts: replicas.contacts().clone(),
            handovers: replicas.planned_handovers.clone(),
            peers: peers.clone(),
        };
        let mut heartbeats = sender.clone().start(tasks).await;
        replicas.waiting.check_dirs().await?;
        let (loader, newest) = (publisher.clone(), images.clone());
        host::task::blocking(move || loader.load(&newest)).await??;
        let publishing = publisher.start(tasks, images);
        // From here on, each wait for the controller ends early if another process takes over this broker's id
        // (`interrupts`). The startup then completes, and the broker stops serving right afterwards.
        if replacement.interrupts(sender.must_register_as_unclean()).await == Some(true) {
            heartbeats.stop().await;
            let registering =
                lifecycle::register_as_unclean(&metadata, &sender.controllers, &sender.logs, replacement, registration);
            replacement.interrupts(registering).await.transpose()?;
            heartbeats = sender.start(tasks).await;
        }
        let housekeeping = Housekeeping {
            replicas: replicas.clone(),
            groups: node.groups.clone(),
            group_watch: node.group_watch.clone(),
            transactions: node.transactions.clone(),
            share: node.share.clone(),
            quotas: node.quotas.clone(),
            lifecycle: lifecycle.clone(),
            limits,
        };
        let mut housekeeping = housekeeping.start(tasks);
        housekeeping.extend(replicas.healing.start());
        housekeeping.push(replicas.waiting.start());
        housekeeping.push(peers.start(tasks));
        housekeeping.push(node.storms.start());
        housekeeping.push(node.topic_use.start());
        housekeeping.push(node.group_watch.start());
        let cleaner = Cleaner::start(tasks, replicas.clone(), |config| cleaner_bytes(config, host::limits::memory()));
        let isr_changes = replicas.isr.start(tasks);
        // Connections are refused until now, so that a TCP probe does not mistake the broker for ready (KAFKA-14658).
        let listening = bound.listen()?;
        replacement.interrupts(lifecycle.unfence()).await;
        // Decide before the first request is served, because a waiting client may create a topic at once.
        let found_new_cluster = new_cluster::is_new(&metadata.published().image, host::clock::now());
        let registry = registry.map(BoundRegistry::serve).transpose()?;
        let server = listening.serve(Arc::new(Service(node.clone())));
        node.watch_response_memory(&server.response_memory());
        let (connection_counts, listening) = (server.connection_counts(), server.tasks());
        let serving = Serving {
            mirrors: node.mirrors.start(),
            node: node.clone(),
            server,
            heartbeats,
            publishing,
            housekeeping,
            cleaner,
            isr_changes,
            tiering: replicas.remote.start(),
            registry,
        };
        let serving = Arc::new(Mutex::new(Some(serving)));
        Ok(Self {
            replacement_watch: stop_if_replaced(tasks, lifecycle.clone(), serving.clone()),
            node,
            connection_counts,
            listening,
            lifecycle,
            #[cfg(test)]
            publisher,
            connector,
            found_new_cluster,
            serving,
        })
    }

    /// Returns the parts that the broker's metrics are read from.
    pub fn metrics_sources(&self) -> Arc<BrokerSources> {
        Arc::new(BrokerSources {
            replicas: self.node.replicas.clone(),
            groups: self.node.groups.clone(),
            group_watch: self.node.group_watch.clone(),
            storms: self.node.storms.clone(),
            quotas: self.node.quotas.clone(),
            fetch_sessions: self.node.fetches.sessions.clone(),
            share: self.node.share.clone(),
            metrics: self.node.metrics.clone(),
            lifecycle: self.lifecycle.clone(),
            connector: self.connector.clone(),
            registry: self.node.registry.clone(),
            mirrors: self.node.mirrors.clone(),
        })
    }

    /// Hands over the leaderships, and stops all tasks. A replaced broker has nothing to hand over.
    pub async fn stop(self) {
        if self.node.config().server.controlled_shutdown_enable {
            let (shutdown, config) = (&self.node.replicas.shutdown, self.node.config());
            shutdown.begin();
            let handover = async {
                self.node.replicas.planned_handovers.drain_for_shutdown().await;
                self.lifecycle.shut_down(|| shutdown.is_needed(config.replication.fetch_wait_max_ms)).await;
            };
            self.lifecycle.replacement.interrupts(handover).await;
            shutdown.close();
        }
        self.replacement_watch.stop().await;
        let serving = self.serving.lock().take();
        if let Some(serving) = serving {
            serving.stop(GRACE).await;
        }
    }
}

/// Starts the task that stops a broker when its id goes to another process. The node does not exit, because a supervisor
/// would restart it, and the new process could take the id back.
fn stop_if_replaced(
    tasks: &Essential,
    lifecycle: Arc<BrokerLifecycle>,
    serving: Arc<Mutex<Option<Serving>>>,
) -> Worker {
    Worker::essential(tasks, "replacement watch", |stop| async move {
        tokio::select! {
            biased;
            () = lifecycle.replacement.happened() => {}
            () = stop.wait() => return,
        }
        let serving = serving.lock().take();
        if let Some(serving) = serving {
            // Requests in flight get no time: their clients should go to the successor.
            serving.stop(Duration::ZERO).await;
        }
    })
}

impl Serving {
    /// Closes the listeners, and stops all tasks. Requests in flight have up to `grace` to complete.
    async fn stop(self, grace: Duration) {
        if let Some(registry) = self.registry {
            registry.cancel().await;
        }
        self.mirrors.cancel().await;
        Worker::stop_all(self.tiering).await;
        self.server.stop(grace).await;
        self.cleaner.stop().await;
        self.isr_changes.stop().await;
        Worker::stop_all(self.housekeeping).await;
        // Stop the metadata publisher before the fetchers and coordinators, so that it cannot restart them or open new
        // logs.
        self.publishing.stop().await;
        self.node.topic_use.close().await;
        self.node.replicas.stop().await;
        self.node.groups.resign();
        self.node.transactions.resign();
        self.node.share.delivery.resign();
        self.node.share.coordinators.resign();
        self.heartbeats.stop().await;
    }
}

/// The replicas' link to the active controller.
struct Link {
    controllers: Arc<Controllers>,
    lifecycle: Arc<BrokerLifecycle>,
}

impl ControllerLink for Link {
    fn alter_partition(&self, request: AlterPartitionRequest) -> BoxFuture<'_, io::Result<AlterPartitionResponse>> {
        Box::pin(async { self.controllers.call(request).await.map_err(io::Error::other) })
    }

    fn assign_replicas_to_dirs(
        &self,
        request: AssignReplicasToDirsRequest,
    ) -> BoxFuture<'_, io::Result<AssignReplicasToDirsResponse>> {
        Box::pin(async { self.controllers.call(request).await.map_err(io::Error::other) })
    }

    fn pause(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.controllers.pause())
    }

    fn send_heartbeat(&self) {
        self.lifecycle.wake();
    }
}
