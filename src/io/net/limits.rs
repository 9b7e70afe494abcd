//! Every limit on clients. Fields are named after their Kafka configuration key, if there is one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use host::memory::Pool;

/// Limits that may change while the server runs. Changes take effect at once.
pub type SharedLimits = Arc<ArcSwap<Limits>>;

/// A frame (a length-prefixed request) counts as small up to this size, and as large above it. Small frames share read
/// buffers and have their own memory pool.
pub(crate) const SMALL_FRAME: usize = 64 << 10;
/// A request that is larger than [`SMALL_FRAME`], but no larger than this, is called ordinary. Some memory is set aside
/// for ordinary requests. The value is twice the largest request that clients send by default.
pub(crate) const ORDINARY_FRAME: usize = 2 << 20;
/// Size of the first read on a connection that was idle.
pub(crate) const FIRST_READ: usize = 16 << 10;
/// Smallest read size, used after a large frame. If another large frame follows, a small read leaves fewer bytes to
/// copy from the shared read buffer into that frame's own buffer.
pub(crate) const MIN_READ: usize = 4 << 10;
/// Initial buffer size for a client's first large frame.
pub(crate) const INITIAL_LARGE_BUFFER: usize = 128 << 10;
/// File chunks up to this size are copied and written along with the rest of the response, without `sendfile`.
pub(crate) const INLINE_FILE: u32 = 16 << 10;
/// Maximum bytes of a file chunk that are read into memory at a time when `sendfile` cannot be used.
pub(crate) const COPIED_FILE: u32 = 64 << 10;
/// Interval between checks for idle and stalled connections, and thus the maximum delay in closing them.
pub(crate) const TICK_MS: u64 = 500;
/// The default of [`Limits::max_handshakes`], if the process has enough memory.
const MAX_HANDSHAKES: u64 = 10_000;
/// By default, a listener allows one concurrent TLS handshake for every this many bytes of the process's memory limit.
/// A client can make its handshake hold about a quarter of this amount.
const MEMORY_PER_HANDSHAKE: u64 = 256 << 10;

fn max_handshakes(memory_limit: Option<u64>) -> usize {
    let affordable = memory_limit.unwrap_or(u64::MAX) / MEMORY_PER_HANDSHAKE;
    affordable.min(MAX_HANDSHAKES) as usize
}

/// The memory of a server that shares its other [`Limits`] with a second server, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolSizes {
    /// Replaces [`Limits::queued_max_request_bytes`].
    pub requests: u64,
    /// Replaces [`Limits::response_bytes`].
    pub responses: u64,
}

/// Limits on connections, requests and responses.
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// `socket.request.max.bytes`: a connection is closed if a frame's length prefix exceeds this.
    pub socket_request_max_bytes: i32,
    /// `queued.max.request.bytes`: memory for the requests of all connections; -1 means [`Pool::Requests`], not
    /// unlimited as in Kafka. Read once, at startup.
    ///
    /// The memory is split into three pools. A quarter is for requests of up to 64 KiB. An eighth is set aside for
    /// larger requests of up to 2 MiB. The rest is for all requests above 64 KiB. In each pool, one request at a time
    /// may exceed the limit, so that some request can always be read to its end. Requests that wait for a sync may fill
    /// half of the last pool.
    pub queued_max_request_bytes: i64,
    /// `max.connections`: at the limit no connection is accepted, except on the inter-broker listener.
    pub max_connections: u32,
    /// `listener.name.NAME.max.connections`, by listener.
    pub max_connections_per_listener: BTreeMap<String, u32>,
    /// `max.connections.per.ip`: connections beyond it are closed at once.
    pub max_connections_per_ip: u32,
    /// `max.connections.per.ip.overrides`, with the host names resolved.
    pub max_connections_per_ip_overrides: BTreeMap<IpAddr, u32>,
    /// `max.connection.creation.rate`, per second; `u32::MAX` is unlimited. Above this rate, all listeners except the
    /// inter-broker one delay accepting connections.
    pub max_connection_creation_rate: u32,
    /// `listener.name.NAME.max.connection.creation.rate`, by listener.
    pub max_connection_creation_rate_per_listener: BTreeMap<String, u32>,
    /// The per-IP `connection_creation_rate` quotas (KIP-612). They are stored like client quotas, with the address in
    /// place of the client id.
    pub connection_creation_rate_per_ip: Arc<quotas::Limits>,
    /// The sampling window over which connection creation rates are measured.
    pub connection_rate_window: quotas::Window,
    /// Limit on the TLS handshakes in progress on a listener. At this limit, a new connection takes the place of a
    /// stuck handshake, which is one that has waited too long for its client. If there is none, the listener accepts no
    /// further connection until a handshake gets stuck or ends.
    pub max_handshakes: usize,
    /// Time that a client has to begin its handshake.
    pub first_byte_ms: u64,
    /// Time that a client has to finish the handshake that it has begun. The limit is generous, because handshakes are
    /// slow when many clients connect at once and share the processors. Disconnecting a client then would not help,
    /// because it would reconnect. Java's client gives up after 30 seconds at most.
    pub handshake_ms: u64,
    /// Time that a client has to authenticate after connecting to a SASL listener.
    pub login_ms: u64,
    /// `connections.max.idle.ms`: a connection is closed after this long without a transfer in either direction, unless
    /// the client is waiting for a response. A negative value disables the timeout.
    pub connections_max_idle_ms: i64,
    /// Maximum number of requests in flight on one connection. Requests that wait for a sync count against the server's
    /// memory instead, while it has room (see `charge.rs`).
    pub requests_in_flight: usize,
    /// Maximum total size of the requests in flight on one connection; one request may exceed it. A request that waits
    /// for a sync also counts with the memory that it holds.
    pub request_bytes_in_flight: u64,
    /// Limit on unsent response bytes in memory per connection; above it, no more requests are read from that
    /// connection.
    pub response_bytes_per_connection: u64,
    /// Limit on unsent response bytes in memory across all connections; above it, clients that have stopped reading are
    /// disconnected.
    pub response_bytes: u64,
    /// Time after which a client that has stopped reading its responses may be disconnected. Applies only while
    /// `response_bytes` is exceeded.
    pub write_stall_ms: u64,
    /// Interval over which the transfer rate of an incomplete frame is measured. While the memory for requests is used
    /// up, connections slower than `frame_bytes_per_second` are closed.
    pub frame_grace_ms: u64,
    /// Minimum transfer rate of an incomplete frame, in bytes per second. Applies only while request memory is used up.
    pub frame_bytes_per_second: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            socket_request_max_bytes: 100 << 20,
            queued_max_request_bytes: -1,
            max_connections: i32::MAX as u32,
            max_connections_per_listener: BTreeMap::new(),
            max_connections_per_ip: i32::MAX as u32,
            max_connections_per_ip_overrides: BTreeMap::new(),
            max_connection_creation_rate: u32::MAX,
            max_connection_creation_rate_per_listener: BTreeMap::new(),
            connection_creation_rate_per_ip: Arc::default(),
            connection_rate_window: quotas::Window::new(11, 1),
            max_handshakes: max_handshakes(host::limits::memory()),
            first_byte_ms: 10_000,
            handshake_ms: 30_000,
            login_ms: 30_000,
            connections_max_idle_ms: 600_000,
            requests_in_flight: 64,
            request_bytes_in_flight: 8 << 20,
            response_bytes_per_connection: 1 << 20,
            response_bytes: Pool::Responses.bytes() as u64,
            write_stall_ms: 5_000,
            frame_grace_ms: 2_000,
            frame_bytes_per_second: 64 << 10,
        }
    }
}

impl Limits {
    /// Wraps these limits so that they can be swapped at runtime.
    pub fn shared(self) -> SharedLimits {
        Arc::new(ArcSwap::from_pointee(self))
    }

    /// Returns the maximum number of connections from an address.
    pub(crate) fn for_ip(&self, address: &IpAddr) -> u32 {
        self.max_connections_per_ip_overrides.get(address).copied().unwrap_or(self.max_connections_per_ip)
    }

    /// Returns true if there is any limit on the rate of new connections.
    pub(crate) fn has_connection_rates(&self) -> bool {
        self.max_connection_creation_rate < u32::MAX
            || !self.max_connection_creation_rate_per_listener.is_empty()
            || !self.connection_creation_rate_per_ip.is_empty()
    }

    /// Returns the size of all memory pools for frames together, in bytes.
    pub(crate) fn request_memory(&self) -> u64 {
        u64::try_from(self.queued_max_request_bytes).ok().filter(|n| *n > 0).unwrap_or(Pool::Requests.bytes() as u64)
    }
}
