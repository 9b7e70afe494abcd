//! A pool of connections to other nodes. Each request in flight has its own connection (`InterBrokerSendThread`).

use std::io;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::task::compiled_once;
use model::NodeId;
use parking_lot::Mutex;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use crate::{ChannelBuilder, Connection, Registration};

/// The maximum number of idle connections to one node.
pub(crate) const MAX_IDLE: usize = 8;
/// How long an idle connection remains reusable: the default `connections.max.idle.ms` of Kafka's clients. This is
/// shorter than the 10 minutes after which brokers close idle connections by default.
pub(crate) const MAX_IDLE_TIME: Duration = Duration::from_secs(9 * 60);

/// A pool of connections. An idle connection is reused for the next request to its node, unless the node's address or
/// its broker epoch has changed meanwhile. When a broker's epoch changes, the requests in flight to it fail too.
#[derive(Debug)]
pub struct Pool {
    client_id: String,
    channel: ChannelBuilder,
    idle: Mutex<Vec<IdleConnection>>,
}

/// The address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// Its node id.
    pub node: NodeId,
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
}

#[derive(Debug)]
struct IdleConnection {
    address: Address,
    /// The node's registration when the last request was sent.
    registration: Registration,
    connection: Connection,
    since: Instant,
}

impl Pool {
    /// Makes an empty pool. `client_id` is sent in the request headers; `channel` sets up each connection.
    pub fn new(client_id: String, channel: ChannelBuilder) -> Self {
        Self { client_id, channel, idle: Mutex::default() }
    }

    /// Sends a request and returns its response, without retries. After an error the request may still have been
    /// executed.
    ///
    /// # Errors
    /// The node cannot be reached, or does not respond within the timeout, or its broker epoch changes.
    pub async fn call<R: ClientRequest>(
        &self,
        to: &Address,
        request: &R,
        timeout: Duration,
    ) -> io::Result<R::Response> {
        self.call_any(to, request, timeout).await.map(AnyResponse::into_typed::<R>)
    }

    /// As [`Pool::call`], for code that is compiled once for all APIs.
    ///
    /// # Errors
    /// As for [`Pool::call`].
    #[compiled_once]
    pub async fn call_any(&self, to: &Address, request: &dyn AnyRequest, timeout: Duration) -> io::Result<AnyResponse> {
        let deadline = monotonic().plus(timeout);
        let registration = self.channel.broker_epochs.registration_of(to.node);
        let mut connection = match self.take(to, monotonic()) {
            Some(connection) => connection,
            None => self.connect(to, deadline).await?,
        };
        let response = tokio::select! {
            biased;
            error = registration.ended() => Err(error),
            response = connection.call_any(request, deadline) => response,
        };
        if response.is_ok() {
            self.put_back(to, registration, connection);
        } else {
            // Close the idle connections to this node, since they are probably broken too.
            self.idle.lock().retain(|idle| idle.address.node != to.node);
        }
        response
    }

    /// Opens a new connection, which the pool does not keep.
    ///
    /// # Errors
    /// The node does not respond before the deadline, a different node responds at its address, or its broker epoch
    /// changes.
    #[compiled_once]
    pub async fn connect(&self, to: &Address, deadline: Instant) -> io::Result<Connection> {
        let registration = self.channel.broker_epochs.registration_of(to.node);
        let connecting = async {
            let client_id = self.client_id.clone();
            let mut connection = Connection::connect(&to.host, to.port, &self.channel, -1, client_id, deadline).await?;
            connection.expect_node(to.node, deadline).await?;
            Ok(connection)
        };
        tokio::select! {
            biased;
            error = registration.ended() => Err(error),
            connected = connecting => connected,
        }
    }

    /// Takes an idle connection to `to` out of the pool. First drops all connections that have been idle for too long,
    /// or whose broker has a new epoch. A connection to `to` is also dropped if the peer has closed it, or has moved to
    /// another address.
    pub(crate) fn take(&self, to: &Address, now: Instant) -> Option<Connection> {
        let max_idle_ms = MAX_IDLE_TIME.as_secs() * 1_000;
        let mut idle = self.idle.lock();
        idle.retain(|idle| now.ms_since(idle.since) < max_idle_ms);
        idle.retain(|idle| !idle.registration.has_ended());
        idle.retain(|idle| idle.address.node != to.node || (idle.address == *to && idle.connection.is_idle()));
        idle.retain(|idle| idle.address.node != to.node || !idle.connection.has_moved());
        let newest = idle.iter().rposition(|idle| idle.address == *to)?;
        Some(idle.remove(newest).connection)
    }

    pub(crate) fn put_back(&self, to: &Address, registration: Registration, connection: Connection) {
        let mut idle = self.idle.lock();
        if idle.iter().filter(|idle| idle.address.node == to.node).count() < MAX_IDLE {
            idle.push(IdleConnection { address: to.clone(), registration, connection, since: monotonic() });
        }
    }
}
