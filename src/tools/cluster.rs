//! The broker connections that a command uses.

mod channel;
mod leader_cache;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::Duration;

use client::{ChannelBuilder, Connection};
use host::clock::{Instant, monotonic};
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::StrBytes;
use model::ErrorCode;
use wire::client::ClientRequest;

use crate::error::{self, ToolError};
use crate::options::Options;
use leader_cache::LeaderCache;

/// Timeout for connecting, and for each response. Longer than the timeout sent in admin requests, so that the broker
/// times out first.
const TIMEOUT: Duration = Duration::from_secs(35);
/// The `leader_timeout` after a call to [`Cluster::shorten_leader_timeout`].
const SHORT_LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout sent in admin requests, in milliseconds.
pub const TIMEOUT_MS: i32 = 30_000;
/// The retry backoff while the cluster elects a leader or a coordinator.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A client for a cluster. Requests are sent in the newest version that both sides support.
#[derive(Debug)]
pub struct Cluster {
    channel: ChannelBuilder,
    /// The addresses of `--bootstrap-server`.
    addresses: Vec<String>,
    bootstrap: Connection,
    /// The addresses of the brokers, by node id.
    brokers: BTreeMap<i32, (String, u16)>,
    connections: BTreeMap<i32, Connection>,
    /// The cached partition leaders, updated by [`Cluster::metadata`].
    pub(crate) leaders: LeaderCache,
    /// How long requests to an unreachable leader or coordinator are retried.
    pub(crate) leader_timeout: Duration,
    /// The leaders that stayed unreachable until `leader_timeout` expired. A later request to such a leader gets one
    /// attempt and no retries.
    pub(crate) dead_leaders: BTreeSet<i32>,
}

/// A kind of coordinator (`FindCoordinatorRequest.CoordinatorType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorType {
    /// The coordinator of a group.
    Group = 0,
    /// The coordinator of a transactional id.
    Transaction = 1,
}

impl Cluster {
    /// Connects to the first reachable bootstrap broker.
    ///
    /// # Errors
    /// No broker is reachable, or an address or the `--command-config` file is invalid.
    pub async fn connect(options: &Options) -> Result<Self, ToolError> {
        let channel = channel::read(options.command_config.as_deref()).map_err(ToolError::Usage)?;
        Self::open(options.bootstrap_server.clone(), channel).await
    }

    /// Connects to the first reachable `HOST:PORT` in `addresses`.
    ///
    /// # Errors
    /// No broker is reachable, or the login is rejected.
    pub async fn open(addresses: Vec<String>, channel: ChannelBuilder) -> Result<Self, ToolError> {
        let bootstrap = connect_to_first(&addresses, &channel).await?;
        Ok(Self {
            channel,
            addresses,
            bootstrap,
            brokers: BTreeMap::new(),
            connections: BTreeMap::new(),
            leaders: LeaderCache::default(),
            leader_timeout: TIMEOUT,
            dead_leaders: BTreeSet::new(),
        })
    }

    /// Makes requests give up on an unreachable leader sooner. Use it when returning a partial result is better than
    /// waiting for a leader election.
    pub fn shorten_leader_timeout(&mut self) {
        self.leader_timeout = SHORT_LEADER_TIMEOUT;
    }

    /// Sends a request to the bootstrap broker. If the connection is broken, reconnects to the first reachable broker
    /// and retries once, as Kafka's admin client does.
    ///
    /// # Errors
    /// No broker is reachable, the request times out, or the client and the broker share no version of the API.
    pub async fn call<R: ClientRequest>(&mut self, request: &R) -> Result<R::Response, ToolError> {
        match call(&mut self.bootstrap, request).await {
            Err(error @ ToolError::Connection(_)) => {
                // The connection broke or the request timed out. Reconnect in both cases, so that later requests do not
                // queue behind an unanswered one. Resend the request only if the connection broke.
                let is_broken = self.bootstrap.is_broken();
                let brokers = self.brokers.values().map(|(host, port)| format!("{host}:{port}"));
                let addresses: Vec<String> = self.addresses.iter().cloned().chain(brokers).collect();
                self.bootstrap = connect_to_first(&addresses, &self.channel).await?;
                if is_broken { call(&mut self.bootstrap, request).await } else { Err(error) }
            }
            response => response,
        }
    }

    /// Sends a request to a broker. If the cached connection is broken, reconnects and retries once.
    ///
    /// # Errors
    /// The cluster has no such broker, or the request fails for a reason listed in [`Cluster::call`].
    pub async fn call_broker<R: ClientRequest>(&mut self, id: i32, request: &R) -> Result<R::Response, ToolError> {
        let mut response = None;
        if let Some(mut connection) = self.connections.remove(&id) {
            let result = call(&mut connection, request).await;
            if !connection.is_broken() {
                self.connections.insert(id, connection);
                response = Some(result);
            }
        }
        match response {
            Some(response) => response,
            None => {
                let mut connection = self.connect_to(id).await?;
                let response = call(&mut connection, request).await?;
                self.connections.insert(id, connection);
                Ok(response)
            }
        }
    }

    /// Opens a new, uncached connection to a broker.
    ///
    /// # Errors
    /// The cluster has no such broker, or it cannot be reached.
    pub async fn connect_to(&mut self, id: i32) -> Result<Connection, ToolError> {
        let (host, port) = self.address(id).await?;
        let connection = connect(&host, port, &self.channel).await;
        // Drop the cached address on failure: the broker may restart with a different one.
        connection.inspect_err(|_| drop(self.brokers.remove(&id)))
    }

    /// Sends a Metadata request, and caches the broker addresses and partition leaders from the response.
    ///
    /// # Errors
    /// As for [`Cluster::call`].
    pub async fn metadata(&mut self, request: &MetadataRequest) -> Result<MetadataResponse, ToolError> {
        let response = self.call(request).await?;
        for broker in &response.brokers {
            self.brokers.insert(broker.node_id.0, (broker.host.to_string(), port(broker.port)?));
        }
        self.leaders.update(&response, monotonic());
        Ok(response)
    }

    /// Returns the ids of all brokers that are available.
    ///
    /// # Errors
    /// No broker can be reached.
    pub async fn broker_ids(&mut self) -> Result<Vec<i32>, ToolError> {
        let metadata = self.metadata(&MetadataRequest::default().with_topics(Some(Vec::new()))).await?;
        Ok(metadata.brokers.iter().map(|broker| broker.node_id.0).collect())
    }

    /// Sends a request to a broker, and retries on retriable errors, for example while a coordinator is loading. `code`
    /// extracts the error code from a response.
    ///
    /// # Errors
    /// As for [`Cluster::call_broker`].
    pub async fn call_until_loaded<R: ClientRequest>(
        &mut self,
        id: i32,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ToolError> {
        let deadline = deadline();
        loop {
            let response = self.call_broker(id, request).await?;
            if !error::is_transient(code(&response)) || monotonic() >= deadline {
                return Ok(response);
            }
            host::task::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Sends a request to the coordinator of a group or a transactional id, and retries while the coordinator is
    /// loading, has moved or is unreachable. `code` extracts the error code from a response.
    ///
    /// # Errors
    /// As for [`Cluster::coordinator`] and [`Cluster::call_broker`].
    pub async fn call_coordinator<R: ClientRequest>(
        &mut self,
        kind: CoordinatorType,
        key: &str,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ToolError> {
        let timeout = self.leader_timeout;
        self.call_coordinator_within(timeout, kind, key, request, code).await
    }

    /// Sends a request as [`Cluster::call_coordinator`] does, but retries an unreachable coordinator for `timeout`.
    pub(crate) async fn call_coordinator_within<R: ClientRequest>(
        &mut self,
        timeout: Duration,
        kind: CoordinatorType,
        key: &str,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ToolError> {
        let (deadline, connection_deadline) = (deadline(), monotonic().plus(timeout));
        loop {
            let coordinator = self.coordinator(kind, key).await?;
            match self.call_broker(coordinator, request).await {
                Ok(response) if error::is_transient(code(&response)) && monotonic() < deadline => {}
                Err(ToolError::Connection(_)) if monotonic() < connection_deadline => {}
                result => return result,
            }
            host::task::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns the broker that coordinates a group or a transactional id. Waits while there is none yet.
    ///
    /// # Errors
    /// No coordinator is available before the timeout, or the client is not authorized.
    pub async fn coordinator(&mut self, kind: CoordinatorType, key: &str) -> Result<i32, ToolError> {
        let key = StrBytes::from_string(key.to_owned());
        let request =
            FindCoordinatorRequest::default().with_key_type(kind as i8).with_coordinator_keys(vec![key.clone()]);
        let deadline = deadline();
        loop {
            let response = self.call(&request).await?;
            let found = response.coordinators.first();
            let found = found.ok_or_else(|| ToolError::Connection("the response has no coordinator".into()))?;
            if found.error_code != ErrorCode::CoordinatorNotAvailable.code() || monotonic() >= deadline {
                error::check(found.error_code, found.error_message.as_deref())?;
                self.brokers.insert(found.node_id.0, (found.host.to_string(), port(found.port)?));
                return Ok(found.node_id.0);
            }
            host::task::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn address(&mut self, id: i32) -> Result<(String, u16), ToolError> {
        if !self.brokers.contains_key(&id) {
            self.broker_ids().await?;
        }
        self.brokers.get(&id).cloned().ok_or_else(|| ToolError::Connection(format!("broker {id} is not available")))
    }
}

async fn connect_to_first(addresses: &[String], channel: &ChannelBuilder) -> Result<Connection, ToolError> {
    let mut failures = Vec::new();
    for address in addresses {
        let invalid = || ToolError::Usage(format!("--bootstrap-server {address} is not HOST:PORT"));
        let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
        let port = port.parse().map_err(|_| invalid())?;
        match connect(host.trim_start_matches('[').trim_end_matches(']'), port, channel).await {
            Ok(connection) => return Ok(connection),
            Err(error @ ToolError::Login(_)) => return Err(error),
            Err(error) => failures.push(error.to_string()),
        }
    }
    Err(ToolError::Connection(failures.join("; ")))
}

async fn connect(host: &str, port: u16, channel: &ChannelBuilder) -> Result<Connection, ToolError> {
    let deadline = deadline();
    let connection = Connection::connect(host, port, channel, -1, "ottla".to_owned(), deadline).await;
    let mut connection = connection.map_err(|error| match error.kind() {
        ErrorKind::PermissionDenied => ToolError::Login(error.to_string()),
        _ => ToolError::Connection(error.to_string()),
    })?;
    let negotiated = connection.negotiate(deadline).await;
    negotiated.map_err(|error| {
        ToolError::Connection(format!("{host}:{port} did not respond like a Kafka broker: {error}"))
    })?;
    Ok(connection)
}

/// Sends a request and returns its response.
///
/// # Errors
/// The broker does not respond in time, or shares no version of the API with the client.
pub async fn call<R: ClientRequest>(connection: &mut Connection, request: &R) -> Result<R::Response, ToolError> {
    connection.call(request, deadline()).await.map_err(|error| match error.kind() {
        ErrorKind::Unsupported => ToolError::kafka(ErrorCode::UnsupportedVersion, error.to_string()),
        _ => ToolError::Connection(error.to_string()),
    })
}

fn port(port: i32) -> Result<u16, ToolError> {
    u16::try_from(port).map_err(|_| ToolError::Connection(format!("a broker advertises the invalid port {port}")))
}

/// Returns the deadline for a request, or a series of retries, that starts now.
pub fn deadline() -> Instant {
    monotonic().plus(TIMEOUT)
}
