//! Starts and stops the parts of a node (`KafkaRaftServer`).

mod audit_file;
pub(crate) mod broker;
mod certificates;
pub(crate) mod config_check;
pub(crate) mod directories;
mod dynamic_config;
mod housekeeping;
mod listeners;
mod memory;
mod new_cluster;
pub(crate) mod publisher;
pub(crate) mod recovery;
mod service;
mod space;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use arc_swap::ArcSwap;
use channels::UserListener;
use config::{HostPort, NodeConfig};
use controller::{Controller, ControllerConfig};
use controller_server::{
    Addresses, BrokerLivenessMonitor, ControllerNode, ControllerRegistration, ControllerService, Controllers,
    SilenceMonitor,
};
use host::task::{BoxFuture, Essential, Worker, on_control_plane};
use model::{BrokerEpoch, ClusterId, DirectoryId, NodeId};
use net::{Server, SharedLimits};
use quorum::{AppliedImage, ChangeHistory, Lookahead, Observer, Quorum, Status};
use replicas::{MetadataCache, Published};
use storage::manager::LogManager;
use telemetry::ChannelMetrics;
use telemetry::clients::ClientReport;
use tls::{ListenerTls, SharedConfig};
use tokio::sync::watch;
use tracing::info;

use crate::metrics;
use crate::metrics::console::{Console, ConsolePages};
use audit_file::AuditFile;
use broker::RunningBroker;
use config_check::check_config;

/// Time limit for responding to in-flight requests when the node stops.
const GRACE: Duration = Duration::from_secs(3);

/// A running node.
pub struct Running {
    config: Arc<NodeConfig>,
    cluster_id: String,
    directories: Vec<String>,
    logs: Arc<LogManager>,
    addresses: Vec<SocketAddr>,
    pub(crate) tasks: Essential,
    pub(crate) metadata: Metadata,
    /// Counters of the Raft traffic with controllers: votes and metadata log replication.
    raft_channel: Arc<ChannelMetrics>,
    controller: Option<RunningController>,
    /// Keeps the broker's metadata up to date while the disk of the metadata log is slow.
    lookahead: Option<Worker>,
    /// The tasks that watch the free space on the disks.
    space: Vec<Worker>,
    pub(crate) broker: Option<RunningBroker>,
    /// Serves metrics, if `ottla.metrics.listener` is set.
    metrics: Option<Worker>,
    /// Serves the console, if it has an address of its own.
    console_server: Option<Worker>,
    console_address: Option<SocketAddr>,
    console: Console,
    /// Samples the cluster for the charts of the console.
    activity: Option<Worker>,
    listener_tls: Vec<ListenerTls>,
    /// Watches the stores of `listener_tls`.
    certificates: Option<Worker>,
    /// Reports the directories that other accounts can enter.
    open_directories: Option<Worker>,
    /// Warns when memory runs out.
    memory: Option<Worker>,
    audit_file: AuditFile,
}

/// Watch channels for the newest metadata image and the quorum's status.
type MetadataWatch = (watch::Receiver<AppliedImage>, watch::Receiver<Status>);

/// Source of the node's metadata.
pub(crate) enum Metadata {
    /// The node is a controller and votes in the quorum.
    Voter(Arc<Quorum>),
    /// The node is a broker only and fetches the metadata log from the active controller.
    Observer(Observer),
}

impl Metadata {
    pub(crate) fn watch(&self) -> MetadataWatch {
        match self {
            Self::Voter(quorum) => (quorum.watch(), quorum.watch_status()),
            Self::Observer(observer) => (observer.watch(), observer.watch_status()),
        }
    }

    pub(crate) fn lookahead(&self) -> Lookahead {
        match self {
            Self::Voter(quorum) => quorum.lookahead(),
            Self::Observer(observer) => observer.lookahead(),
        }
    }
}

/// Parts of a node with the controller role.
struct RunningController {
    server: Server,
    liveness_monitor: BrokerLivenessMonitor,
    silence_monitor: Option<Worker>,
    registration: ControllerRegistration,
    /// Applies dynamic configurations on a controller-only node. `None` in combined mode, where the broker does that.
    config_publisher: Option<Worker>,
}

impl Running {
    /// Starts a node: binds its listeners, opens directories, metadata and logs, then serves clients.
    ///
    /// # Errors
    /// The configuration is invalid, a socket or directory cannot be opened, or the registration failed. The message is
    /// meant for the operator.
    pub fn start(config: NodeConfig) -> BoxFuture<'static, anyhow::Result<Self>> {
        Box::pin(Self::start_node(config))
    }

    async fn start_node(config: NodeConfig) -> anyhow::Result<Self> {
        // Reject invalid settings before opening any socket or directory.
        check_config(&config).await?;
        host::limits::raise_open_files();
        memory::log_limit();
        listeners::resolve_host_name(&config).await?;
        let config = Arc::new(config.with_default_fetchers(replicas::default_fetchers(&config))?);
        // The current configuration, swapped at each dynamic change.
        let shared_config: SharedConfig = Arc::new(ArcSwap::new(config.clone()));
        let limits: SharedLimits = listeners::limits(&config, &metadata::Image::default()).await.shared();
        let listener_tls = ListenerTls::of_node(&shared_config)?;
        let bound_broker = listeners::bind(&shared_config, limits.clone()).await?;
        let bound_controller = listeners::bind_controller(&shared_config, limits.clone()).await?;
        let addresses = if config.is_broker { bound_broker.addresses() } else { bound_controller.addresses() }.to_vec();
        let logs = Arc::new(directories::open(config.clone()).await?);
        let cluster_id = logs.cluster_id().clone();
        let open_directories = directories::permissions::close_and_watch(config.clone()).await?;
        let audit_file = AuditFile::open(&config, &cluster_id.0).await;

        let controller_addresses = Arc::new(Addresses::new(&shared_config).map_err(anyhow::Error::msg)?);
        for (host, _) in controller_addresses.bootstrap() {
            host::net::names::look_up_ahead(host);
        }
        let controller_node = |quorum: Option<Arc<Quorum>>, watches: MetadataWatch| {
            ControllerNode::new(quorum, watches, config.clone(), controller_addresses.clone(), cluster_id.clone())
        };
        let (metadata, local_node, endpoints) = if config.is_controller {
            let endpoints = listeners::advertised_controller(&config, &bound_controller)?;
            let advertised = (endpoints.as_slice(), &*controller_addresses);
            let open = || directories::quorum(&config, &logs, advertised, controller_factory(&config, &cluster_id));
            let quorum = on_control_plane(directories::open_or_copy_anew(&config, &logs, &controller_addresses, open));
            let quorum = Arc::new(quorum.await.context("the metadata cannot be read")?);
            let local_node = controller_node(Some(quorum.clone()), (quorum.watch(), quorum.watch_status()));
            (Metadata::Voter(quorum), local_node, endpoints)
        } else {
            let open = || directories::observer(&config, &logs, controller_addresses.clone());
            let observer =
                on_control_plane(directories::open_or_copy_anew(&config, &logs, &controller_addresses, open));
            let observer = observer.await.context("the metadata cannot be read")?;
            let local_node = controller_node(None, (observer.watch(), observer.watch_status()));
            (Metadata::Observer(observer), local_node, Vec::new())
        };
        let request_timeout =
            Duration::from_millis(config.replication.controller_socket_timeout_ms.max(1).unsigned_abs().into());
        let tasks = Essential::default();
        let controllers = || Controllers::new(config.node_id, local_node.clone(), metadata.watch(), request_timeout);
        let controller = match &metadata {
            Metadata::Observer(_) => None,
            Metadata::Voter(quorum) => {
                // Serve the controller listener now, so that the other voters can reach this node: the steps below need
                // a working quorum.
                let starting = async {
                    let server = ControllerService::serve(local_node.clone(), bound_controller.listen()?);
                    let liveness_monitor = BrokerLivenessMonitor::start(&local_node, quorum.clone(), &tasks);
                    let silence_monitor = SilenceMonitor::start(local_node.clone(), quorum.clone(), &tasks);
                    let defaults = controller::rules::file_defaults(&config);
                    let registration =
                        ControllerRegistration::start(controllers(), config.node_id, endpoints, &defaults);
                    let config_publisher = (!config.is_broker).then(|| {
                        let publishing = dynamic_config::publish(shared_config.clone(), limits.clone(), quorum.watch());
                        Worker::essential(&tasks, "config publisher", |_| publishing)
                    });
                    anyhow::Ok(RunningController {
                        server,
                        liveness_monitor,
                        silence_monitor,
                        registration,
                        config_publisher,
                    })
                };
                Some(on_control_plane(starting).await?)
            }
        };

        let directories = logs.dirs().map(|dir| dir.path().display().to_string()).collect();
        let mut running = Self {
            config: config.clone(),
            cluster_id: cluster_id.0.clone(),
            directories,
            logs: logs.clone(),
            addresses,
            tasks: tasks.clone(),
            controller,
            lookahead: None,
            space: space::start(&tasks, &logs, &shared_config, &metadata.watch().0),
            broker: None,
            metrics: None,
            console_server: None,
            console_address: None,
            console: Console::default(),
            activity: None,
            listener_tls: listener_tls.clone(),
            certificates: certificates::start(listener_tls.clone()),
            open_directories,
            memory: memory::watch(),
            audit_file,
            metadata,
            raft_channel: controller_addresses.raft_metrics().clone(),
        };
        if config.is_broker {
            let lookahead = running.metadata.lookahead();
            let (images, status) = lookahead.watch();
            let no_replica = (NodeId::NONE, DirectoryId::ZERO);
            let source = directories::metadata_fetcher(&config, &logs, controller_addresses, no_replica);
            let static_voters = config.voters.len();
            let look_ahead = |stop: host::task::StopSignal| async move {
                tokio::select! {
                    biased;
                    () = stop.wait() => {}
                    never = lookahead.run(&source, static_voters) => match never {},
                }
            };
            let looking = on_control_plane(async { Worker::essential(&tasks, "metadata lookahead", look_ahead) });
            running.lookahead = Some(looking.await);
            let applied = images.borrow().clone();
            let published = Published { image: metadata::Image::clone(&applied.image), offset: applied.end.0 - 1 };
            let controllers = Controllers::new(config.node_id, local_node, (images.clone(), status), request_timeout);
            let mut channel = channels::inter_broker_channel(&shared_config)?;
            channel.cluster_id = Some(cluster_id.0.clone());
            let metadata = Arc::new(MetadataCache::new(cluster_id.0, shared_config, published));
            channel.broker_epochs = metadata.broker_epochs().clone();
            let parts = broker::Parts { metadata, logs, controllers: Arc::new(controllers), channel, listener_tls };
            let broker = tokio::select! {
                biased;
                // Abort startup if the node fails in the meantime: a broker that cannot write must not be unfenced.
                reason = running.failed() => bail!(reason),
                started = RunningBroker::start(parts, &tasks, bound_broker, limits, images) => started?,
            };
            running.broker = Some(broker);
        }
        running.serve_metrics().await?;
        Ok(running)
    }

    async fn serve_metrics(&mut self) -> anyhow::Result<()> {
        let Some(address) = &self.config.metrics_listener else { return Ok(()) };
        let sources = self.metrics_sources()?;
        let takes_tokens = !matches!(UserListener::for_tokens(&self.config), Ok(None));
        let is_for_loopback = self.is_console_for_loopback();
        let images = sources.images.clone();
        let console = ConsolePages { console: self.console.clone(), images, takes_tokens, is_for_loopback };
        let mut own_address = self.config.console_listener.clone().filter(|_| self.config.console_enable);
        let beside_metrics = own_address.is_none().then(|| console.clone());
        let served = metrics::serve(address, sources, beside_metrics).await;
        let (worker, bound) = served.with_context(|| format!("{}: {address}", config::METRICS_LISTENER))?;
        self.metrics = Some(worker);
        self.console_address = Some(bound);
        // With `--metrics=10.0.0.5:9404`, nobody could reach the console there. Give it the same port on loopback.
        if is_for_loopback && !bound.ip().is_loopback() && !bound.ip().is_unspecified() {
            own_address = Some(HostPort { host: Ipv4Addr::LOCALHOST.to_string(), port: bound.port() });
        }
        if let Some(own) = own_address {
            let served = console.serve(&own).await;
            let (worker, bound) = served.with_context(|| format!("{}: {own}", config::CONSOLE_LISTENER))?;
            self.console_server = Some(worker);
            self.console_address = Some(bound);
        }
        Ok(())
    }

    /// Returns true if the console must answer only on loopback. Without a login it can do what a Kafka client can, so
    /// it reaches no further than the broker's listeners, unless the operator has given it an address.
    fn is_console_for_loopback(&self) -> bool {
        if !self.config.console_enable || !self.config.is_broker || self.config.console_listener.is_some() {
            return false;
        }
        let is_broker_on_loopback = self.addresses.iter().all(|address| address.ip().to_canonical().is_loopback());
        is_broker_on_loopback && !self.user_listener().is_ok_and(|listener| listener.needs_login())
    }

    pub(crate) fn metrics_sources(&self) -> anyhow::Result<metrics::Sources> {
        let (images, status) = self.metadata.watch();
        Ok(metrics::Sources {
            listeners: self.config.listeners.all.iter().map(|listener| listener.name.clone()).collect(),
            broker: self.broker.as_ref().map(|broker| (broker.metrics_sources(), broker.connection_counts.clone())),
            node_id: self.config.node_id,
            naming: metrics::naming(&self.config)?,
            logs: self.logs.clone(),
            listener_tls: self.listener_tls.clone(),
            images,
            status,
            raft_channel: self.raft_channel.clone(),
            quorum: match &self.metadata {
                Metadata::Voter(quorum) => Some(quorum.clone()),
                Metadata::Observer(_) => None,
            },
        })
    }

    /// Serves the web console on its own listener, or else on the metrics listener.
    pub fn serve_console(&self, console: Arc<dyn web::Pages>) {
        // `set` fails if a console is already installed. Ignore the error and keep that console.
        let _ = self.console.set(console);
    }

    /// Returns the address at which the console is served, if it is.
    pub fn console_address(&self) -> Option<SocketAddr> {
        self.console.get().and(self.console_address)
    }

    /// Returns the listener through which console users log in to this broker.
    ///
    /// # Errors
    /// The node is not a broker, or none of its listeners accepts users with a password.
    pub fn user_listener(&self) -> Result<UserListener, String> {
        let metadata = &self.broker.as_ref().ok_or("the node has no broker role")?.node.metadata;
        let bound = |name: &str| {
            let mut listeners = self.config.listeners.broker().zip(&self.addresses);
            listeners.find(|(listener, _)| listener.name == name).map(|(_, address)| *address)
        };
        UserListener::new(metadata.shared_config(), |name| metadata.address_of(metadata.id(), name).zip(bound(name)))
            .map_err(|error| error.to_string())
    }

    /// Starts to sample the traffic of the cluster, and returns the history that the samples go to.
    pub fn record_activity(&mut self) -> Arc<parking_lot::Mutex<telemetry::activity::Activity>> {
        let activity = Arc::default();
        self.activity =
            self.broker.as_ref().map(|it| metrics::activity::start(it.metrics_sources(), Arc::clone(&activity)));
        activity
    }

    /// Returns the recent leader, ISR and broker changes in the cluster.
    pub fn history(&self) -> ChangeHistory {
        match &self.metadata {
            Metadata::Voter(quorum) => quorum.history(),
            Metadata::Observer(observer) => observer.history(),
        }
    }

    /// Returns a function that tells whether the cluster has a mirror.
    pub fn has_mirrors(&self) -> Arc<dyn Fn() -> bool + Send + Sync> {
        let Some(broker) = &self.broker else { return Arc::new(|| false) };
        let metadata = broker.node.metadata.clone();
        Arc::new(move || mirroring::Definition::names(&metadata.published().image).next().is_some())
    }

    /// Returns true if the cluster was new when this broker opened its listeners.
    pub fn found_new_cluster(&self) -> bool {
        self.broker.as_ref().is_some_and(|broker| broker.found_new_cluster)
    }

    /// Returns a function that tells whether this node knows of an active controller.
    pub fn has_controller(&self) -> Arc<dyn Fn() -> bool + Send + Sync> {
        let (_, status) = self.metadata.watch();
        Arc::new(move || status.borrow().leader.is_some())
    }

    /// Returns a function that lists the clients that push their own metrics to this broker.
    pub fn clients(&self) -> Arc<dyn Fn() -> Vec<ClientReport> + Send + Sync> {
        let metrics = self.broker.as_ref().map(|broker| broker.node.metrics.clone());
        Arc::new(move || {
            metrics.as_ref().map(|metrics| metrics.clients.reports(host::clock::uptime())).unwrap_or_default()
        })
    }

    /// Addresses of the broker's listeners, or of the controller's listeners on a controller-only node.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// `cluster.id`.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// `log.dirs`, as absolute paths.
    pub fn directories(&self) -> Vec<String> {
        self.directories.clone()
    }

    /// Waits until the node cannot continue, and returns the reason. Reasons include a failed metadata log, the loss of
    /// all log directories, a directory failure that could not be reported to the controller, and a panic in an
    /// essential task.
    ///
    /// The caller should then exit the process, so that the cluster fails over and a supervisor can restart the node.
    pub fn failed(&self) -> BoxFuture<'_, String> {
        Box::pin(self.until_failed())
    }

    async fn until_failed(&self) -> String {
        let metadata = async {
            match &self.metadata {
                Metadata::Voter(quorum) => quorum.failed().await,
                Metadata::Observer(observer) => observer.failed().await,
            }
        };
        let lifecycle = async {
            match &self.broker {
                Some(broker) => broker.lifecycle.failed().await,
                None => std::future::pending().await,
            }
        };
        let broker_listeners = async {
            match &self.broker {
                Some(broker) => broker.listening.failed().await.to_owned(),
                None => std::future::pending().await,
            }
        };
        // Check for a failed disk or a panic first, to report the root cause: either one also stops the quorum.
        tokio::select! {
            biased;
            reason = directories::failed(&self.config, &self.logs) => reason,
            reason = self.tasks.failed() => reason.to_owned(),
            reason = metadata => format!("the metadata can no longer be written: {reason}"),
            reason = lifecycle => reason,
            reason = broker_listeners => reason,
            reason = server_failed(self.controller.as_ref().map(|controller| &controller.server)) => reason,
        }
    }

    /// Does a controlled shutdown: hands over partition leadership, stops serving clients, flushes the logs, and marks
    /// the directories as cleanly shut down.
    ///
    /// # Errors
    /// A log or checkpoint could not be written; the logs are recovered at the next startup.
    pub fn stop(self) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.stop_node())
    }

    async fn stop_node(self) -> anyhow::Result<()> {
        let mut epoch = BrokerEpoch(-1);
        let watchers =
            [self.metrics, self.console_server, self.activity, self.certificates, self.open_directories, self.memory];
        for worker in watchers.into_iter().flatten() {
            worker.cancel().await;
        }
        if let Some(broker) = self.broker {
            epoch = broker.node.metadata.epoch();
            broker.stop().await;
        }
        Worker::stop_all(self.lookahead).await;
        if let Some(controller) = &self.controller {
            controller.registration.abort();
        }
        // Keep the controller's listener open until Raft has shut down: the other voters may need this node's vote to
        // elect another leader.
        match &self.metadata {
            Metadata::Voter(quorum) => quorum.shutdown().await,
            Metadata::Observer(observer) => observer.shutdown().await,
        }
        if let Some(controller) = self.controller {
            if let Some(publisher) = controller.config_publisher {
                publisher.cancel().await;
            }
            controller.registration.stop().await;
            controller.liveness_monitor.stop().await;
            Worker::stop_all(controller.silence_monitor).await;
            controller.server.stop(GRACE).await;
        }
        requests::audit::write_summaries();
        self.audit_file.close().await;
        Worker::stop_all(self.space).await;
        self.logs.stop(epoch).await?;
        info!("stopped");
        Ok(())
    }
}

/// Waits until a server no longer accepts connections, and returns the reason.
async fn server_failed(server: Option<&Server>) -> String {
    match server {
        Some(server) => server.failed().await.to_owned(),
        None => std::future::pending().await,
    }
}

/// Returns a factory for the controller's state machine: a new one is made each time this node becomes the active
/// controller.
fn controller_factory(config: &Arc<NodeConfig>, cluster_id: &ClusterId) -> impl Fn() -> Controller + Send + 'static {
    let settings = ControllerConfig { cluster_id: cluster_id.clone(), node: config.clone(), node_id: config.node_id };
    move || Controller::new(settings.clone())
}

#[cfg(test)]
mod tests {
    use web::{Pages as _, Request, StatusCode};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_console_without_a_login_reaches_no_further_than_the_brokers_listeners() {
        let on_all = [
            ("listeners", "PLAINTEXT://:0,CONTROLLER://127.0.0.1:0"),
            ("advertised.listeners", "PLAINTEXT://localhost:0"),
        ];
        let with_login = [
            ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            (
                "listener.name.plaintext.plain.sasl.jaas.config",
                "x.PlainLoginModule required username=a password=b user_a=b;",
            ),
        ];
        let own_address = [(config::CONSOLE_LISTENER, "0")];
        for (settings, expected) in [(&[][..], true), (&on_all, false), (&with_login, false), (&own_address, false)] {
            let dir = tempfile::tempdir().unwrap();
            let console = [(config::CONSOLE_ENABLE, "true"), (config::METRICS_LISTENER, ":0")];
            let running = crate::node_tests::start(1, &dir, &[&console[..], settings].concat()).await;
            let is_for_loopback = running.is_console_for_loopback();
            assert_eq!(is_for_loopback, expected, "{settings:?}");

            let images = running.metadata.watch().0;
            let pages = ConsolePages { console: Console::default(), images, takes_tokens: false, is_for_loopback };
            for is_on_loopback in [true, false] {
                let page = pages.page(Request { is_on_loopback, ..Request::default() }).await;
                let is_refused = page.is_some_and(|page| page.status == StatusCode::FORBIDDEN);
                assert_eq!(is_refused, expected && !is_on_loopback, "{settings:?}");
            }
            running.stop().await.unwrap();
        }
    }
}
