//! A client's view of a cluster: its brokers, leaders and coordinators, and the connections to them.
//!
//! A [`Cluster`] starts out strict: a query fails if a node that it needs does not respond, so that no change is based
//! on half of the facts. After [`Cluster::accept_partial_results`], queries return what can be known within the
//! timeout, and record the rest in [`Cluster::missing`].
//!
//! A method that is generic over the request only converts types. The method of the same name with the suffix `_any`
//! does the work, and is compiled once for all APIs.

mod address;
mod brokers;
mod coordinator;
mod dialer;
mod leader_cache;
mod missing;
mod patience;
mod second_opinion;
mod spread;

use std::collections::BTreeMap;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::task::compiled_once;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use model::ErrorCode;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use crate::error::{ClientError, Failure};
use crate::{ChannelBuilder, Connection};
pub use address::{Address, AddressError};
pub use coordinator::CoordinatorType;
pub use dialer::{Dialer, call, call_any};
use leader_cache::LeaderCache;
pub use missing::{Missing, MissingList};
pub use patience::{Patience, Retries};

/// The default time to wait for nodes that do not respond.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The retry backoff while the cluster elects a leader or a coordinator.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Reads a `T`, such as the error code, from a response.
type OfResponse<'a, T> = dyn Fn(&AnyResponse) -> T + Sync + 'a;

/// A client for a cluster. Requests are sent in the newest version that both sides support.
#[derive(Debug)]
pub struct Cluster {
    dialer: Dialer,
    /// `bootstrap.servers`.
    addresses: Vec<Address>,
    /// The broker that gets the requests that any broker can serve.
    bootstrap: (Address, Connection),
    /// When the bootstrap connection was last replaced.
    changed_at: Option<Instant>,
    /// When other brokers were last asked whether they still list the bootstrap broker.
    checked_at: Option<Instant>,
    /// The addresses of the brokers, by node id.
    brokers: BTreeMap<i32, Address>,
    connections: BTreeMap<i32, Connection>,
    /// The cached partition leaders, updated by [`Cluster::metadata`].
    pub(crate) leaders: LeaderCache,
    /// The time limits of requests and retries.
    pub patience: Patience,
    missing: MissingList,
    /// A client that takes over from this one once a partition reassignment has begun. The console sets it to a client
    /// that logs in as the node, because a reassignment can take longer than the user's token is valid.
    pub successor: Option<Box<Self>>,
}

impl Cluster {
    /// Connects to the first `HOST:PORT` in `addresses` that responds.
    ///
    /// # Errors
    /// No broker is reachable, or the login is rejected.
    pub async fn open(addresses: Vec<String>, channel: ChannelBuilder) -> Result<Self, ClientError> {
        Self::open_within(addresses, channel, DEFAULT_TIMEOUT).await
    }

    /// Connects as [`Cluster::open`] does, with another timeout.
    ///
    /// # Errors
    /// As for [`Cluster::open`].
    pub async fn open_within(
        addresses: Vec<String>,
        channel: ChannelBuilder,
        timeout: Duration,
    ) -> Result<Self, ClientError> {
        let addresses =
            Address::parse_list(&addresses.join(",")).map_err(|error| ClientError::Invalid(error.to_string()))?;
        Self::start(addresses, Dialer::new(channel), timeout).await
    }

    /// Connects as [`Cluster::open_within`] does, with all settings.
    ///
    /// # Errors
    /// As for [`Cluster::open`].
    #[compiled_once]
    pub async fn start(addresses: Vec<Address>, dialer: Dialer, timeout: Duration) -> Result<Self, ClientError> {
        let bootstrap = dialer.connect_to_any(&addresses, timeout).await?;
        Ok(Self {
            dialer,
            addresses,
            bootstrap,
            changed_at: None,
            checked_at: None,
            brokers: BTreeMap::new(),
            connections: BTreeMap::new(),
            leaders: LeaderCache::default(),
            patience: Patience::new(timeout),
            missing: MissingList::default(),
            successor: None,
        })
    }

    /// Makes queries leave out what cannot be found out within the timeout, instead of failing. All waits for
    /// unresponsive nodes share one timeout, which starts again with each call of this method.
    pub fn accept_partial_results(&mut self) {
        self.patience = Patience::partial(self.patience.timeout());
    }

    /// Makes queries fail if they cannot be answered in full. Each request may take the whole timeout.
    pub fn require_complete_results(&mut self) {
        self.patience = Patience::new(self.patience.timeout());
    }

    /// Returns the list of what queries have left out. The list stays shared with this cluster.
    pub fn missing(&self) -> MissingList {
        self.missing.clone()
    }

    /// Returns the value of `result`. If partial results are accepted and the error is transient, records that the
    /// entries described by `what` are missing, and returns `None`.
    ///
    /// # Errors
    /// Any other error in `result`.
    pub fn tolerate<T, E: Failure>(&self, what: impl Into<String>, result: Result<T, E>) -> Result<Option<T>, E> {
        match result {
            Err(error) if self.patience.is_partial() && error.may_pass() => {
                self.missing.add_entries(what, &error);
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Returns the timeout to send in admin requests, in milliseconds. The broker times out before the client does.
    pub fn timeout_ms(&self) -> i32 {
        i32::try_from(self.patience.for_response().as_millis() * 6 / 7).unwrap_or(i32::MAX)
    }

    /// Returns true if retries that began at `since` have used up the [`Dialer::outage_timeout`].
    pub fn is_outage_too_long(&self, since: Instant) -> bool {
        monotonic() >= since.plus(self.dialer.outage_timeout)
    }

    /// Returns true if the bootstrap broker serves this version of an API.
    pub fn supports(&self, key: i16, version: i16) -> bool {
        self.bootstrap.1.serves(key, version)
    }

    /// Returns the bootstrap addresses.
    pub fn addresses(&self) -> &[Address] {
        &self.addresses
    }

    /// Returns the settings of new connections.
    pub fn dialer(&self) -> &Dialer {
        &self.dialer
    }

    /// Sends a request to the bootstrap broker, or to the controller if that broker does not forward it.
    ///
    /// # Errors
    /// No broker is reachable, the request times out, or the client and the broker share no version of the API.
    pub async fn call<R: ClientRequest>(&mut self, request: &R) -> Result<R::Response, ClientError> {
        self.call_controller(request, R::needs_controller).await
    }

    /// Sends requests to the bootstrap broker without waiting for each response, and returns the responses in order.
    /// Use it for queries that name only one item. If the connection fails, all the requests may be sent again.
    ///
    /// # Errors
    /// As for [`Cluster::call`].
    pub async fn call_all<R: ClientRequest>(&mut self, requests: &[R]) -> Result<Vec<R::Response>, ClientError> {
        let requests = Vec::from_iter(requests.iter().map(|request| request as &dyn AnyRequest));
        let responses = self.call_all_any(&requests).await?;
        Ok(responses.into_iter().map(AnyResponse::into_typed::<R>).collect())
    }

    /// Works like [`Cluster::call`]. `needs_controller` tells whether a broker has refused the request.
    pub async fn call_controller<R: ClientRequest>(
        &mut self,
        request: &R,
        needs_controller: fn(&R::Response) -> bool,
    ) -> Result<R::Response, ClientError> {
        let needs_controller = |response: &AnyResponse| needs_controller(response.as_typed::<R>());
        self.call_controller_any(request, &needs_controller).await.map(AnyResponse::into_typed::<R>)
    }

    #[compiled_once]
    async fn call_controller_any(
        &mut self,
        request: &dyn AnyRequest,
        needs_controller: &OfResponse<'_, bool>,
    ) -> Result<AnyResponse, ClientError> {
        let mut response = self.call_bootstrap(request).await?;
        let retries = self.patience.start_retries();
        while needs_controller(&response) && self.patience.backs_off(retries).await {
            let controller = self.metadata(&without_topics()).await?.controller_id.0;
            if controller >= 0 {
                response = self.call_broker_any(controller, request).await?;
            }
        }
        Ok(response)
    }

    async fn call_bootstrap(&mut self, request: &dyn AnyRequest) -> Result<AnyResponse, ClientError> {
        Ok(self.call_all_any(&[request]).await?.remove(0))
    }

    /// Sends requests to the bootstrap broker. If the connection fails, reconnects to any broker and retries once. A
    /// request that timed out is not retried, because it may be a change that was already applied. The exception is a
    /// client that accepts partial results, which is meant for queries.
    #[compiled_once]
    async fn call_all_any(&mut self, requests: &[&dyn AnyRequest]) -> Result<Vec<AnyResponse>, ClientError> {
        let Some(key) = requests.first().map(|request| request.api_key()) else { return Ok(Vec::new()) };
        let mut is_first = true;
        loop {
            let (started, timeout) = (monotonic(), self.patience.for_response());
            let responses = self.bootstrap.1.call_all(requests, timeout).await;
            let reason = match responses.map_err(|error| dialer::call_error(key, &error, timeout)) {
                Err(ClientError::Connection(reason)) => format!("{}: {reason}", self.bootstrap.0),
                Err(error) if error.is(ErrorCode::UnsupportedVersion) && self.is_bootstrap_a_controller() => {
                    let message = format!("{} is a controller's listener: use a broker's address", self.bootstrap.0);
                    return Err(ClientError::kafka(ErrorCode::UnsupportedVersion, message));
                }
                responses => return responses,
            };
            let has_timed_out = monotonic() >= started.plus(timeout);
            if has_timed_out {
                self.patience.spend(started);
            }
            // Reconnect even if the request is not sent again, so that later ones do not queue behind it.
            self.reconnect().await?;
            if is_first && (!has_timed_out || self.patience.is_partial()) {
                is_first = false;
                continue;
            }
            let hint = if has_timed_out { None } else { self.dialer.login_hint(&self.bootstrap.0, timeout).await };
            return Err(ClientError::Connection(hint.unwrap_or(reason)));
        }
    }

    fn is_bootstrap_a_controller(&self) -> bool {
        self.supports(wire::ApiKey::BrokerHeartbeat as i16, 0)
    }

    async fn reconnect(&mut self) -> Result<(), ClientError> {
        let failed = &self.bootstrap.0;
        let mut addresses: Vec<Address> = Vec::new();
        for address in self.addresses.iter().chain(self.brokers.values()) {
            if address != failed && !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses.push(failed.clone());
        let bootstrap = self.dialer.connect_to_any(&addresses, self.patience.for_response()).await?;
        self.set_bootstrap(bootstrap);
        Ok(())
    }

    fn set_bootstrap(&mut self, bootstrap: (Address, Connection)) {
        (self.bootstrap, self.changed_at, self.checked_at) = (bootstrap, Some(monotonic()), None);
    }

    /// Sends a Metadata request, and caches the broker addresses and partition leaders from the response.
    ///
    /// # Errors
    /// As for [`Cluster::call`].
    #[compiled_once]
    pub async fn metadata(&mut self, request: &MetadataRequest) -> Result<MetadataResponse, ClientError> {
        let response = self.call_bootstrap(request).await?.into_typed::<MetadataRequest>();
        for broker in &response.brokers {
            self.brokers.insert(broker.node_id.0, Address::advertised(&broker.host, broker.port)?);
        }
        self.leaders.update(&response, monotonic());
        Ok(response)
    }

    /// Returns the id of the bootstrap broker. If the bootstrap address matches no broker's advertised address, the id
    /// is unknown, and the id of any broker is returned instead.
    pub async fn bootstrap_id(&mut self) -> Result<Option<i32>, ClientError> {
        let ids = self.broker_ids().await?;
        Ok(ids.iter().find(|id| self.brokers.get(id) == Some(&self.bootstrap.0)).or(ids.first()).copied())
    }

    /// Returns the ids of all brokers that are available.
    ///
    /// # Errors
    /// No broker can be reached.
    pub async fn broker_ids(&mut self) -> Result<Vec<i32>, ClientError> {
        Ok(self.metadata(&without_topics()).await?.brokers.iter().map(|broker| broker.node_id.0).collect())
    }
}

fn without_topics() -> MetadataRequest {
    MetadataRequest::default().with_topics(Some(Vec::new()))
}
