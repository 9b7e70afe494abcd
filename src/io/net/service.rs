//! The interface between connections and request handling (in Kafka, `RequestChannel`).

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use telemetry::RequestMetrics;

use crate::{Closer, Frame, Meter};

/// Handles requests.
pub trait Service: Send + Sync + 'static {
    /// State of a connection between its requests.
    type Connection: Send + 'static;

    /// Returns the state of a new connection. Called after the connection is accepted and passes the limit checks.
    fn connected(&self, peer: PeerInfo) -> Self::Connection;

    /// While the client is authenticating, returns the maximum size of its next request in bytes; otherwise `None`. The
    /// authentication deadline ([`crate::Limits::login_ms`]) applies until this method returns `None` for the first
    /// time.
    fn request_max_bytes(&self, _connection: &Self::Connection) -> Option<i32> {
        None
    }

    /// Called when a connection is closed because the length prefix at the start of `received` is invalid.
    fn note_invalid_size(&self, _connection: &Self::Connection, _received: &[u8], _max_bytes: i32) {}

    /// Returns whether a listener is used by clients, by other nodes, or by both. When file descriptors run low, this
    /// decides whether the listener's connections may use the descriptors that are reserved for other nodes.
    fn callers(&self, _listener: &str) -> Callers {
        Callers::Clients
    }

    /// Returns who has sent a request to a listener with [`Callers::Mixed`].
    fn caller(&self, _request: &[u8]) -> Caller {
        Caller::Client
    }

    /// Returns true if a request may be abandoned, because it changes nothing and may take long. If the client
    /// disconnects while such a request is handled, the future of [`Service::request`] is dropped.
    fn may_abandon(&self, _request: &[u8]) -> bool {
        false
    }

    /// Returns true if the client may be about to be throttled. Its next request then waits until all earlier ones are
    /// answered, because one of those responses may mute the connection.
    fn expects_throttle(&self, _connection: &Self::Connection) -> bool {
        false
    }

    /// If the response to the connection's last request waits for a sync, returns how many bytes of memory the request
    /// holds meanwhile. The service must have dropped the frame and all its slices. Called once after each request.
    fn memory_awaiting_sync(&self, _connection: &mut Self::Connection) -> Option<usize> {
        None
    }

    /// Returns true if request latencies are measured; see [`Service::request_metrics`].
    fn measures_requests(&self) -> bool {
        false
    }

    /// Returns the histograms in which request latencies are recorded. Called once for each connection.
    fn request_metrics(&self) -> Option<Arc<RequestMetrics>> {
        None
    }

    /// Returns the slot in [`RequestMetrics`] for the API of the connection's last request. Returns `None` if that
    /// request should not be recorded.
    fn metrics_slot(&self, _connection: &Self::Connection) -> Option<usize> {
        None
    }

    /// Handles the ordered part of a request: the work that must finish before the connection's next frame is handled.
    /// Work that may overlap with later requests should be returned as [`RequestOutcome::Later`].
    ///
    /// Drop the frame as soon as its bytes are no longer needed: it counts against the request memory limit.
    /// Slices of `frame.bytes` keep the whole read buffer alive, so copy bytes that are kept for long.
    fn request(&self, connection: &mut Self::Connection, frame: Frame) -> impl Future<Output = RequestOutcome> + Send;
}

/// Who connects to a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callers {
    /// Only clients.
    Clients,
    /// Clients and other nodes.
    Mixed,
    /// Only other nodes, and operators.
    Peers,
}

/// Who has opened a connection with a reserved descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A client. Its connection is closed at once.
    Client,
    /// A tool. Its connection is served for a few seconds, which is enough for a health check.
    Tool,
    /// Another node. Its connection is served like any other.
    Peer,
}

/// The endpoints of a connection.
#[derive(Clone, Debug)]
pub struct PeerInfo {
    /// The name of the listener.
    pub listener: Arc<str>,
    /// The client's address.
    pub peer: SocketAddr,
    /// The server's address.
    pub local: SocketAddr,
    /// The client's certificate in DER, if it presented one.
    pub certificate: Option<Vec<u8>>,
    /// A number that identifies the connection, unique within its [`crate::Server`].
    pub number: u64,
    /// Closes the connection, even while it is idle or waits for a response.
    pub closer: Closer,
    /// Counts the bytes of the connection.
    pub meter: Arc<Meter>,
}

/// The result of [`Service::request`].
pub enum RequestOutcome {
    /// The response is known.
    Ready(Response),
    /// A future that produces the response. While the future is pending, later requests are handled, but their
    /// responses are sent after this one. The future is dropped if the connection ends.
    Later(Pin<Box<dyn Future<Output = Response> + Send>>),
    /// Close the connection, after the responses to earlier requests have been sent.
    Close,
}

/// A response to be sent.
#[derive(Debug)]
pub enum Response {
    /// No response (a Produce request with acks=0).
    None,
    /// Chunks, sent in order; the first begins with the frame's length prefix.
    Chunks(Vec<Chunk>),
    /// Send the chunks, if any, then mute the connection: no requests are read from it for the given duration
    /// (KIP-219).
    Throttled(Vec<Chunk>, Duration),
    /// As [`Response::Chunks`]. The connection is closed afterwards.
    Last(Vec<Chunk>),
    /// Close the connection, after the responses to earlier requests have been sent.
    Close,
}

/// A part of a response.
#[derive(Clone, Debug)]
pub enum Chunk {
    /// Bytes in memory.
    Bytes(Bytes),
    /// A range of a file, sent without a copy in user space. If the file turns out to be shorter, the connection is
    /// closed.
    File {
        /// The file.
        file: Arc<host::fs::File>,
        /// Start of the range.
        position: u64,
        /// Length of the range in bytes.
        len: u32,
    },
}

impl Chunk {
    /// Returns the number of bytes that the chunk sends.
    pub(crate) fn size(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::File { len, .. } => u64::from(*len),
        }
    }

    /// Returns the number of bytes that the chunk holds in memory.
    pub(crate) fn in_memory(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::File { .. } => 0,
        }
    }
}
