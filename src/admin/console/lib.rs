//! The broker's web console.
//!
//! Each page is rendered on the server from [`tools::queries`], with the user's permissions: the console logs in to the
//! broker with the user's name and password, like any client. One small script keeps pages up to date; all of them work
//! without it.
//!
//! [`Console`] implements [`web::Pages`]. It calls the requested page with a `Visit`, and wraps the `View` that the
//! page returns in the frame, which has the navigation and the header. `routes` lists the pages, `layout` has the parts
//! that they are built from, and `actions` has the pages that change something.

mod access;
mod actions;
mod activity;
mod audit;
mod changes;
mod charts;
mod client_properties;
mod clients;
mod command;
mod configs;
mod controllers;
mod failure;
mod groups;
mod hot_brokers;
mod in_flight;
mod layout;
mod login;
mod mirrors;
mod overview;
mod quotas;
mod records;
mod replication;
mod routes;
mod rules;
mod schemas;
#[cfg(test)]
mod tests;
mod topic;
mod topics;
mod transactions;
mod users;
mod values;
mod visit;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use channels::UserListener;
use parking_lot::Mutex;
use telemetry::activity::Activity;
use telemetry::clients::ClientReport;
use tokio::sync::Semaphore;
use tools::queries::{RegistryClient, ToolError};
use web::{Page, PageFuture, Request, StatusCode};

pub use changes::Changes;
use failure::Failure;
use layout::frame::{self, Header};
use login::Sessions;
use routes::Content;
use visit::Visit;

/// The files that pages refer to: path, content type and content.
const ASSETS: [(&str, &str, &str); 3] = [
    ("/style.css", "text/css", include_str!("assets/style.css")),
    ("/console.js", "text/javascript", include_str!("assets/console.js")),
    ("/icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
];
/// The maximum number of pages that are rendered at once. Most pages wait for brokers, so the limit is well above the
/// number of processors. It is still low enough to leave most HTTP connections free for health checks.
const MAX_PAGES: usize = 32;
/// The memory of a search for records: its fetched batches and its matches. It decides how many searches run at once.
const SEARCH_BYTES: usize = 32 << 20;
/// The maximum time that a request waits for a free slot when [`MAX_PAGES`] pages are being rendered.
const MAX_WAIT: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(9);

/// The console of a broker.
pub struct Console {
    listener: UserListener,
    node_id: i32,
    cluster_id: String,
    name: Option<String>,
    /// The registry of `ottla.schema.registry.url`, which all users share.
    registry: Option<RegistryClient>,
    clients: Option<Clients>,
    changes: Option<Changes>,
    has_mirrors: Arc<dyn Fn() -> bool + Send + Sync>,
    has_controller: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The addresses of the controllers, for the time when none of them responds.
    controllers: Vec<String>,
    activity: Arc<Mutex<Activity>>,
    sessions: Sessions,
    tokens: actions::Tokens,
    runs: actions::Runs,
    /// The settings of this node that pages need, and that DescribeConfigs does not report.
    settings: Option<config::Settings>,
    paces: replication::Paces,
    /// The total time that one page may spend waiting for nodes that do not respond. Each wait may use a third of the
    /// time that is left, so that one frozen node leaves time to ask the others.
    timeout: Duration,
    pages: Semaphore,
    searches: Semaphore,
}

/// A callback that returns a report for each client that pushes its metrics to this broker.
pub type Clients = Arc<dyn Fn() -> Vec<ClientReport> + Send + Sync>;

impl Console {
    /// Creates the console of a node. Its users log in to `listener`. `schema_registry` is the URL of a registry to use
    /// instead of the cluster's own.
    pub fn new(listener: UserListener, node_id: i32, cluster_id: &str, schema_registry: Option<String>) -> Self {
        Self {
            listener,
            node_id,
            cluster_id: cluster_id.to_owned(),
            name: None,
            registry: schema_registry.map(|url| RegistryClient::at(&url, TIMEOUT)),
            clients: None,
            changes: None,
            has_mirrors: Arc::new(|| false),
            has_controller: Arc::new(|| true),
            controllers: Vec::new(),
            activity: Arc::default(),
            sessions: Sessions::new(),
            tokens: actions::Tokens::default(),
            runs: actions::Runs::default(),
            settings: None,
            paces: replication::Paces::default(),
            timeout: TIMEOUT,
            pages: Semaphore::new(MAX_PAGES),
            searches: Semaphore::new((host::memory::Pool::Searches.bytes() / SEARCH_BYTES).max(1)),
        }
    }

    /// Gives the cluster a name, which every page shows.
    #[must_use]
    pub fn with_name(self, name: Option<String>) -> Self {
        Self { name, ..self }
    }

    /// Gives the console the settings of its node. It keeps those of the authorizer, and Ottla's own.
    #[must_use]
    pub fn with_settings(self, mut settings: config::Settings) -> Self {
        settings.retain(|key, _| access::AUTHORIZER_KEYS.contains(&key.as_str()) || configs::is_plain_key(key));
        Self { settings: Some(settings), ..self }
    }

    /// Sets the source of the metrics that clients push to this broker.
    pub fn with_clients(self, clients: Clients) -> Self {
        Self { clients: Some(clients), ..self }
    }

    /// Sets the callback that returns recent leader, ISR and broker state changes.
    pub fn with_changes(self, changes: Changes) -> Self {
        Self { changes: Some(changes), ..self }
    }

    /// Sets the callback that tells whether the cluster has a mirror, for the navigation.
    pub fn with_mirrors(self, has_mirrors: Arc<dyn Fn() -> bool + Send + Sync>) -> Self {
        Self { has_mirrors, ..self }
    }

    /// Sets the callback that tells whether the node knows of an active controller. If it knows of none, its metadata
    /// may be stale.
    pub fn with_controller(self, has_controller: Arc<dyn Fn() -> bool + Send + Sync>) -> Self {
        Self { has_controller, ..self }
    }

    /// Names the controllers of the node's configuration, such as `1@host:9093`.
    pub fn with_controller_addresses(self, controllers: Vec<String>) -> Self {
        Self { controllers, ..self }
    }

    /// Sets the history that the charts show.
    pub fn with_activity(self, activity: Arc<Mutex<Activity>>) -> Self {
        Self { activity, ..self }
    }

    /// Returns true if `host` is an IP address, `localhost` or the listener's host name. Rejecting other names prevents
    /// DNS rebinding, in which a malicious website points its domain at this broker to read a console that requires no
    /// login.
    fn is_called_by_own_name(&self, host: &str) -> bool {
        let name = host.trim_start_matches('[').trim_end_matches(']');
        let listener_host = self.listener.address.rsplit_once(':').map_or("", |(host, _)| host);
        name.parse::<IpAddr>().is_ok() || name == "localhost" || host.eq_ignore_ascii_case(listener_host)
    }

    async fn respond(&self, request: &Request) -> Option<Page> {
        if let Some((_, content_type, content)) = ASSETS.into_iter().find(|(path, ..)| *path == request.path) {
            return Some(Page::new(StatusCode::OK, content_type, content));
        }
        if !self.listener.needs_login() && !self.is_called_by_own_name(&request.host) {
            let message = "open this console by its IP address, or as localhost";
            return Some(Page::text(StatusCode::FORBIDDEN, message));
        }
        let Ok(Ok(_slot)) = host::task::timeout(MAX_WAIT, self.pages.acquire()).await else {
            return Some(Page::text(StatusCode::SERVICE_UNAVAILABLE, "too many pages are loading: try again later"));
        };
        match request.path.as_str() {
            "/login" => Some(login::log_in(self, request).await),
            "/logout" => Some(login::log_out(self, request)),
            // Render as CPU-bound work, so that other tasks are not blocked: a search may decompress many batches.
            _ => host::task::cpu_bound(self.visit(request)).await,
        }
    }

    /// Renders the requested page; `None` if the path is unknown.
    async fn visit(&self, request: &Request) -> Option<Page> {
        let mut visit = match Visit::open(self, request).await {
            Ok(visit) => visit,
            Err(ToolError::Login(reason)) => return Some(login::ask(self, request, &reason)),
            Err(error) => return Some(frame::page(&Header::of_nobody(self), &Failure::from(error).view())),
        };
        Some(match routes::content(&mut visit).await? {
            Ok(Content::File { name, body }) => Page::new(StatusCode::OK, "application/octet-stream", body)
                .with_header("content-disposition", format!("attachment; filename=\"{name}\"")),
            Ok(Content::View(view)) => frame::page(&visit.header(), &view),
            Err(Failure::Tool(ToolError::Login(reason))) => login::ask(self, request, &reason),
            Err(failure) => frame::page(&visit.header(), &failure.naming(frame::needed_right(&request.path)).view()),
        })
    }
}

impl web::Pages for Console {
    fn page(&self, request: Request) -> PageFuture<'_> {
        Box::pin(async move { self.respond(&request).await })
    }

    fn takes_forms(&self, path: &str) -> bool {
        ["/login", "/logout", "/records", "/tail"].contains(&path) || actions::is_at(path)
    }
}
