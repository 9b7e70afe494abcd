//! The metrics and health checks of a node, served over HTTP to Prometheus and to orchestrators.
//!
//! Request handlers update the counters in [`BrokerMetrics`]. All other values are read from the node's state at scrape
//! time, so they cost nothing between scrapes. Partition metrics are reported by the leader and group metrics by the
//! coordinator, so sums over all brokers count nothing twice.

pub mod activity;
mod clients;
pub mod connected;
pub mod connections;
pub mod console;
mod errors;
mod followers;
mod groups;
mod logs;
mod metadata;
mod process;
mod rates;
mod remote_storage;
mod replicas;
mod requests;
mod share_groups;
mod space;
mod streams_groups;
mod subscriptions;
#[cfg(test)]
mod tests;
pub mod traffic;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use ::metadata::Image;
use ::replicas::ReplicaManager;
use anyhow::Context as _;
use client::Pool;
use config::{METRICS_NAMING, NodeConfig};
use host::clock::{Instant, monotonic};
use host::memory::Budget;
use host::net::{Listener, SocketOptions};
use host::task::{JoinSet, Worker, on_control_plane, on_data_plane};
use host::troubles::Trouble;
use model::NodeId;
use net::ConnectionCounts;
use parking_lot::Mutex;
use quorum::{AppliedImage, Quorum, Status};
use replication::fetch_sessions::FetchSessions;
use storage::manager::LogManager;
use telemetry::clients::ClientTelemetry;
use telemetry::{ChannelMetrics, Naming, Page, RequestMetrics};
use tokio::sync::watch;
use web::{PageFuture, StatusCode};
use wire::{ApiKey, Context};

use crate::client_quotas::QuotaManagers;
use crate::group_watch::GroupWatch;
use crate::groups::GroupCoordinators;
use crate::lifecycle::BrokerLifecycle;
use crate::peers::Connector;
use crate::schema_registry::SchemaRegistry;
use crate::share::Share;
use crate::storms::Storms;
use console::ConsolePages;
use groups::Groups;
pub use groups::end_offsets;
use metadata::UncleanElections;
use rates::Rates;

/// Minimum length of a time window for request latency quantiles, in milliseconds.
const QUANTILES_INTERVAL_MS: u64 = 60_000;

/// The counters of request handlers.
#[derive(Default)]
pub struct BrokerMetrics {
    pub requests: Arc<RequestMetrics>,
    pub errors: Arc<errors::Errors>,
    pub connections: connections::Connections,
    pub connected: connected::Connected,
    /// The metrics that clients push.
    pub clients: ClientTelemetry,
    /// True if this node serves its metrics (`ottla.metrics.listener` is set). Request latencies are measured only in
    /// that case.
    are_served: AtomicBool,
}

impl BrokerMetrics {
    /// Returns true if this node serves its metrics, that is, if `ottla.metrics.listener` is set.
    pub fn are_served(&self) -> bool {
        self.are_served.load(Relaxed)
    }

    /// Asks clients for the metrics that the subscriptions in `image` name.
    pub fn set_subscriptions(&self, image: &Image) {
        self.clients.set_subscriptions(subscriptions::subscriptions(image));
    }
}

/// Returns the slot in [`RequestMetrics`] that records the latencies of this request.
pub fn request_slot(context: &Context) -> Option<usize> {
    match context.key() {
        ApiKey::Fetch if context.claims_follower_fetch() => Some(RequestMetrics::FETCH_FOLLOWER),
        key => usize::try_from(key as i16).ok(),
    }
}

/// The parts of a broker that its metrics are read from.
pub struct BrokerSources {
    pub replicas: Arc<ReplicaManager>,
    pub groups: Arc<GroupCoordinators>,
    pub group_watch: Arc<GroupWatch>,
    pub storms: Arc<Storms>,
    pub quotas: Arc<QuotaManagers>,
    pub fetch_sessions: Arc<FetchSessions>,
    pub share: Arc<Share>,
    pub metrics: Arc<BrokerMetrics>,
    pub lifecycle: Arc<BrokerLifecycle>,
    pub connector: Connector,
    pub registry: Option<Arc<SchemaRegistry>>,
    pub mirrors: Arc<mirrors::Mirrors>,
}

/// The parts of a node that its metrics are read from.
pub struct Sources {
    /// The broker, if the node has this role.
    pub broker: Option<(Arc<BrokerSources>, ConnectionCounts)>,
    pub node_id: NodeId,
    pub naming: Naming,
    /// The names of all listeners.
    pub listeners: Vec<String>,
    pub logs: Arc<LogManager>,
    pub listener_tls: Vec<tls::ListenerTls>,
    pub images: watch::Receiver<AppliedImage>,
    pub status: watch::Receiver<Status>,
    /// Counters of the Raft traffic with controllers: votes and metadata log replication.
    pub raft_channel: Arc<ChannelMetrics>,
    /// The metadata quorum, if the node has the controller role.
    pub quorum: Option<Arc<Quorum>>,
}

/// The HTTP endpoints of a node: metrics, health checks and the console.
struct NodePages {
    sources: Sources,
    /// `None` if the console has an address of its own.
    console: Option<ConsolePages>,
    rates: Rates,
    unclean_elections: Option<UncleanElections>,
    /// The start of the current window of the request time quantiles.
    quantiles_since: Mutex<Instant>,
    /// Connections to other brokers, to fetch end offsets for consumer lag; `None` without the broker role.
    pool: Option<Arc<Pool>>,
    /// Held while the metrics are collected, so that only one scrape runs at a time.
    collecting: tokio::sync::Mutex<()>,
    /// The memory for the pages of metrics that scrapers have not read yet.
    unsent: Budget,
}

/// Returns the metric naming scheme (`ottla.metrics.naming`).
///
/// # Errors
/// `ottla.metrics.naming` has an unknown value.
pub fn naming(config: &NodeConfig) -> anyhow::Result<Naming> {
    let Some(name) = &config.metrics_naming else { return Ok(Naming::default()) };
    let unknown =
        || format!("{METRICS_NAMING}: {name} is unknown; expected strimzi, confluent, bitnami or strimzi-reporter");
    Naming::from_name(name).with_context(unknown)
}

/// Starts to serve the metrics and health checks of a node. Returns the task, and the address that it listens on.
///
/// # Errors
/// The address cannot be bound.
pub async fn serve(
    address: &config::HostPort,
    sources: Sources,
    console: Option<ConsolePages>,
) -> std::io::Result<(Worker, SocketAddr)> {
    let first = first_address(address).await?;
    let listener = on_control_plane(async { Listener::bind(first, SocketOptions::default()) }).await?;
    let bound = listener.local_addr()?;
    tracing::info!("metrics are served on http://{bound}/metrics");
    if let Some((broker, _)) = &sources.broker {
        broker.metrics.set_subscriptions(&broker.replicas.metadata.published().image);
        broker.metrics.are_served.store(true, Relaxed);
    }
    let listener = Arc::new(listener);
    let pages = Arc::new(ProbesFirst(Arc::new(NodePages::new(sources, console))));
    let serve = move |_| web::serve(listener.clone(), pages.clone());
    Ok((on_control_plane(async { Worker::restarted("metrics", serve) }).await, bound))
}

async fn first_address(address: &config::HostPort) -> std::io::Result<SocketAddr> {
    let addresses = host::net::resolve(&address.host, address.port).await?;
    Ok(addresses.first().copied().ok_or(std::io::ErrorKind::NotFound)?)
}

/// Answers the health probes on the control plane, a separate runtime that client requests cannot delay. So an
/// orchestrator does not restart a node that is merely busy. All other pages are built on the data plane, the runtime
/// that handles client requests.
struct ProbesFirst(Arc<NodePages>);

impl web::Pages for ProbesFirst {
    fn page(&self, request: web::Request) -> PageFuture<'_> {
        if matches!(request.path.as_str(), "/healthy" | "/ready") {
            return self.0.page(request);
        }
        let pages = self.0.clone();
        Box::pin(async move {
            // Use a `JoinSet`, so that the task ends if this future is dropped, for example when the client
            // disconnects.
            let mut task = JoinSet::new();
            on_data_plane(async { task.spawn(async move { pages.page(request).await }) }).await;
            let failed = |_| Some(web::Page::text(StatusCode::INTERNAL_SERVER_ERROR, "the page could not be made"));
            task.join_next().await?.unwrap_or_else(failed)
        })
    }

    fn takes_forms(&self, path: &str) -> bool {
        self.0.takes_forms(path)
    }
}

impl web::Pages for NodePages {
    fn page(&self, request: web::Request) -> PageFuture<'_> {
        Box::pin(async move {
            match request.path.as_str() {
                // ACLs do not apply to the metrics.
                "/metrics"
                    if request.is_from_login_proxy && self.console.as_ref().is_some_and(|it| it.takes_tokens) =>
                {
                    Some(web::Page::text(StatusCode::FORBIDDEN, "the metrics are not served through the login proxy"))
                }
                "/metrics" => Some(self.scrape().await),
                // Do not report stuck threads if another process has taken over this broker's id. The orchestrator
                // would restart this broker, which could then take the id back.
                "/healthy" | "/ready" if self.sources.is_stuck() && !self.sources.is_replaced() => {
                    Some(web::Page::text(StatusCode::SERVICE_UNAVAILABLE, "the threads that handle requests are stuck"))
                }
                // After a fatal error the process would have exited.
                "/healthy" => Some(web::Page::text(StatusCode::OK, "healthy")),
                "/ready" => Some(match self.sources.missing() {
                    // Wait until the other brokers have reached this one only if the probe has the parameter
                    // `reached=true`. This cannot be the default, because some networks route traffic only to ready
                    // brokers. In such a network, this broker would never be reached, and so never become ready.
                    None if request.parameter("reached") == Some("true") && !self.sources.is_reached() => {
                        web::Page::text(StatusCode::SERVICE_UNAVAILABLE, "other brokers cannot reach this one yet")
                    }
                    None if request.parameter("reached") == Some("true") && Trouble::OAuthKeys.is_held() => {
                        web::Page::text(StatusCode::SERVICE_UNAVAILABLE, "a listener has no OAuth keys yet")
                    }
                    None => web::Page::text(StatusCode::OK, "ready"),
                    Some(missing) => web::Page::text(StatusCode::SERVICE_UNAVAILABLE, missing),
                }),
                _ => self.console.as_ref()?.page(request).await,
            }
        })
    }

    fn takes_forms(&self, path: &str) -> bool {
        self.console.as_ref().is_some_and(|console| console.takes_forms(path))
    }
}

impl NodePages {
    fn new(sources: Sources, console: Option<ConsolePages>) -> Self {
        let unclean_elections =
            sources.quorum.as_ref().map(|_| UncleanElections::count(sources.images.clone(), sources.status.clone()));
        let pool = sources.broker.as_ref().map(|(broker, _)| Arc::new(broker.connector.pool("metrics")));
        Self {
            sources,
            console,
            pool,
            rates: Rates::default(),
            unclean_elections,
            quantiles_since: Mutex::new(monotonic()),
            collecting: Default::default(),
            unsent: Budget::new(host::memory::Pool::Metrics.bytes()),
        }
    }

    async fn scrape(&self) -> web::Page {
        // Hold the lock while waiting for memory, so that at most one page exists outside the budget.
        let _guard = self.collecting.lock().await;
        let text = self.write_page().await.into_pieces();
        let memory = self.unsent.reserve(text.iter().map(String::len).sum()).await;
        let empty = web::Page::new(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", "");
        web::Page { pieces: web::Pieces::new(text, memory), ..empty }
    }

    async fn write_page(&self) -> Page {
        let Sources { broker, node_id, naming, logs, images, status, raft_channel, quorum, listener_tls, listeners } =
            &self.sources;
        let mut page = Page::new(*naming);
        process::write(&mut page, &self.rates, logs);
        space::write(&mut page, logs);
        process::write_troubles(&mut page);
        connections::write_refusals(&mut page, listeners);
        process::write_certificates(&mut page, listener_tls);
        let applied = images.borrow().clone();
        let status = status.borrow().clone();
        metadata::write_quorum(&mut page, (*node_id, quorum.as_deref()), &status, &applied, &self.rates);
        metadata::write_internal_topics(&mut page, &applied.image);
        if let Some(described) = quorum.as_deref().and_then(Quorum::describe) {
            metadata::write_nodes(&mut page, &described, &applied.image, host::clock::now());
        }
        metadata::write_raft_channel(&mut page, raft_channel);
        if let Some(unclean_elections) = &self.unclean_elections {
            metadata::write_cluster(&mut page, &applied.image, status.active, unclean_elections);
        }
        let (Some((broker, connections)), Some(pool)) = (broker, &self.pool) else { return page };
        if self.sources.is_replaced() {
            // If another process has taken over this broker's id, report no partitions. Dashboards would add this
            // broker's outdated values to those of the real leaders.
            return page;
        }
        share_groups::write(&mut page, &broker.groups, &broker.share.coordinators).await;
        groups::write_consumer_states(&mut page, &broker.groups).await;
        streams_groups::write(&mut page, &broker.groups).await;
        requests::write(&mut page, broker, connections, self.starts_interval());
        let (groups, followers) = tokio::join!(
            Groups::collect(&broker.replicas, &broker.groups, pool),
            followers::collect(&broker.replicas, pool)
        );
        // Write the remaining metrics on a blocking thread: thousands of partitions take milliseconds to format.
        let broker = broker.clone();
        let written = host::task::blocking(move || {
            replicas::write(&mut page, &broker.replicas);
            remote_storage::write(&mut page, &broker.replicas);
            groups.write(&mut page);
            groups.write_time_lags(&mut page, &broker.group_watch.time_lags());
            followers::write(&mut page, &followers);
            logs::write(&mut page, &broker.replicas.logs);
            broker.quotas.write_metrics(&mut page);
            clients::write(&mut page, &broker.storms, &broker.group_watch);
            broker.mirrors.write_metrics(&mut page);
            broker.registry.iter().for_each(|registry| registry.write_metrics(&mut page));
            broker.share.delivery.write_metrics(&mut page);
            broker.metrics.clients.write(&mut page, host::clock::uptime());
            page
        });
        written.await.unwrap_or_default()
    }

    /// If the current quantile window is at least a minute old, starts a new one and returns true. Quantiles cover the
    /// current window and the previous one.
    fn starts_interval(&self) -> bool {
        let mut since = self.quantiles_since.lock();
        let is_over = since.elapsed_ms() >= QUANTILES_INTERVAL_MS;
        if is_over {
            *since = monotonic();
        }
        is_over
    }
}

impl Sources {
    fn is_reached(&self) -> bool {
        self.broker.as_ref().is_none_or(|(broker, _)| broker.lifecycle.is_reached())
    }

    fn is_stuck(&self) -> bool {
        self.broker.as_ref().is_some_and(|(broker, _)| broker.lifecycle.is_stuck())
    }

    fn is_replaced(&self) -> bool {
        self.broker.as_ref().is_some_and(|(broker, _)| broker.lifecycle.replacement.has_happened())
    }

    /// Returns why this node is not ready, or `None` if it is. A rolling restart must wait until the node is ready.
    fn missing(&self) -> Option<&'static str> {
        if self.is_replaced() {
            return Some("another process has registered with this broker's id");
        }
        if self.status.borrow().leader.is_none() {
            return Some("there is no active controller");
        }
        let Some((broker, _)) = &self.broker else { return None };
        let published = broker.replicas.metadata.published();
        let is_unfenced = published.image.brokers.get(&self.node_id).is_some_and(|broker| !broker.fenced);
        if !is_unfenced || !broker.lifecycle.is_running() {
            return Some("the broker is fenced");
        }
        (!is_in_sync(&published.image, self.node_id)).then_some("some replicas on this broker are not in sync")
    }
}

/// Returns true if all replicas of a broker are in sync. Ignores replicas that have no leader to fetch from, and
/// replicas that a reassignment is adding.
fn is_in_sync(image: &Image, broker: NodeId) -> bool {
    image.topics().flat_map(|topic| topic.partitions.values()).all(|partition| {
        !partition.replicas.contains(&broker)
            || partition.isr.contains(&broker)
            || partition.leader == NodeId::NONE
            || partition.adding_replicas.contains(&broker)
    })
}
