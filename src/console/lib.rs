//! The broker's web console.
//!
//! Each page is rendered on the server from [`tools::queries`], with the user's permissions: the console logs in to the
//! broker with the user's name and password, like any client. Pages use no JavaScript.
//!
//! [`Console`] implements [`web::Pages`]. Most other modules render one or two pages.

mod access;
mod actions;
mod activity;
mod changes;
mod clients;
mod configs;
mod controllers;
mod groups;
mod layout;
mod overview;
mod records;
mod replication;
#[cfg(test)]
mod tests;
mod topics;
mod transactions;
mod values;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use decoding::SchemaRegistry;
use maud::Markup;
use requests::UserListener;
use telemetry::clients::ClientReport;
use tokio::sync::Semaphore;
use tools::queries::{Cluster, ToolError};
use web::{Credentials, Page, PageFuture, Request, StatusCode};

pub use changes::Changes;

/// The style sheet of all pages.
const STYLE: &str = include_str!("style.css");
/// The maximum number of pages rendered concurrently. Further requests wait.
const MAX_PAGES: usize = 4;
/// The maximum time that a request waits for a rendering slot.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// The console of a broker.
pub struct Console {
    listener: UserListener,
    schemas: SchemaRegistry,
    clients: Option<Clients>,
    changes: Option<Changes>,
    pages: Semaphore,
}

/// A callback that returns a report for each client that pushes its metrics to this broker.
pub type Clients = Arc<dyn Fn() -> Vec<ClientReport> + Send + Sync>;

/// The reason a page cannot be rendered.
enum Failure {
    /// The request names something that does not exist, or lacks a parameter.
    NotFound(String),
    /// A query or the login failed, or a parameter is invalid.
    Tool(ToolError),
}

impl From<ToolError> for Failure {
    fn from(error: ToolError) -> Self {
        Self::Tool(error)
    }
}

impl Console {
    /// Creates the console. Its users log in to `listener`. `schema_registry` is the URL of the registry used to decode
    /// keys and values.
    pub fn new(listener: UserListener, schema_registry: Option<String>) -> Self {
        let pages = Semaphore::new(MAX_PAGES);
        Self { listener, schemas: SchemaRegistry::new(schema_registry), clients: None, changes: None, pages }
    }

    /// Sets the source of the metrics that clients push to this broker.
    pub fn with_clients(self, clients: Clients) -> Self {
        Self { clients: Some(clients), ..self }
    }

    /// Sets the callback that returns recent leader, ISR and broker state changes.
    pub fn with_changes(self, changes: Changes) -> Self {
        Self { changes: Some(changes), ..self }
    }

    /// Connects to the broker as the given user, trying each supported SASL mechanism in turn.
    async fn connect(&self, credentials: Option<&Credentials>) -> Result<Cluster, ToolError> {
        let (user, password) = credentials.map_or(("", ""), |it| (it.user.as_str(), it.password.as_str()));
        let mut outcome = Err(ToolError::Login("log in with your Kafka user name and password".to_owned()));
        if credentials.is_none() && self.listener.needs_login() {
            return outcome;
        }
        for channel in self.listener.channels(user, password) {
            outcome = Cluster::open(vec![self.listener.address.clone()], channel).await;
            if !matches!(outcome, Err(ToolError::Login(_))) {
                break;
            }
        }
        outcome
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
        if request.path == "/style.css" {
            return Some(Page::new(StatusCode::OK, "text/css", STYLE));
        }
        if !self.listener.needs_login() && !self.is_called_by_own_name(&request.host) {
            let message = "open this console by its IP address, or as localhost";
            return Some(Page::text(StatusCode::FORBIDDEN, message));
        }
        // Limit the wait for a rendering slot: waiting requests occupy HTTP connections that health checks need.
        let Ok(Ok(_slot)) = host::task::timeout(MAX_WAIT, self.pages.acquire()).await else {
            return Some(Page::text(StatusCode::SERVICE_UNAVAILABLE, "too many pages are loading: try again later"));
        };
        let page = match self.connect(request.credentials.as_ref()).await {
            // Render as CPU-bound work, so that other tasks are not blocked: a record search may decompress many
            // batches.
            Ok(cluster) => host::task::cpu_bound(self.make(request, cluster)).await?,
            Err(error) => Err(error.into()),
        };
        Some(match page {
            Ok(page) => page,
            Err(Failure::NotFound(message)) => html(StatusCode::NOT_FOUND, layout::message(&message)),
            Err(Failure::Tool(ToolError::Login(message))) => html(StatusCode::UNAUTHORIZED, layout::message(&message)),
            Err(Failure::Tool(error)) => html(StatusCode::BAD_GATEWAY, layout::message(&error.to_string())),
        })
    }

    /// Renders the requested page; `None` if the path is unknown.
    async fn make(&self, request: &Request, mut cluster: Cluster) -> Option<Result<Page, Failure>> {
        if !request.is_form {
            cluster.accept_partial_results();
        }
        let markup = match request.path.as_str() {
            "/" => overview::page(cluster).await,
            "/topics" => topics::list(request, cluster).await,
            "/topic" => topics::page(request, cluster).await,
            "/records" => records::list(request, cluster, &self.schemas).await,
            "/record" => records::page(request, cluster, &self.schemas).await,
            "/value" => return Some(records::value(request, cluster).await.map(file)),
            "/groups" => groups::list(request, cluster).await,
            "/group" => groups::page(request, cluster).await,
            "/transactions" => transactions::page(request, cluster).await,
            "/clients" => clients::page(request, cluster, self.clients.as_ref()).await,
            "/replication" => replication::page(request, cluster, self.changes.as_ref()).await,
            "/changes" => changes::list(request, cluster, self.changes.as_ref()).await,
            "/controllers" => controllers::page(cluster).await,
            "/configs" => configs::page(request, cluster).await,
            "/access" => access::page(request, cluster).await,
            _ => actions::page(request, cluster).await?,
        };
        Some(markup.map(|markup| html(StatusCode::OK, markup)))
    }
}

/// Returns a file to download.
fn file(body: Bytes) -> Page {
    Page::new(StatusCode::OK, "application/octet-stream", body)
}

fn html(status: StatusCode, markup: Markup) -> Page {
    Page::new(status, "text/html; charset=utf-8", markup.into_string())
}

/// Returns a required request parameter.
fn required<'a>(request: &'a Request, name: &str) -> Result<&'a str, Failure> {
    request.parameter(name).ok_or_else(|| Failure::NotFound(format!("the parameter {name} is missing")))
}

impl web::Pages for Console {
    fn page(&self, request: Request) -> PageFuture<'_> {
        Box::pin(async move { self.respond(&request).await })
    }

    fn takes_forms(&self, path: &str) -> bool {
        actions::is_at(path)
    }
}
