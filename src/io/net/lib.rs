//! Listeners and client connections, like Kafka's `SocketServer`. This crate reads frames (length-prefixed requests),
//! sends the responses in request order, and enforces connection and memory limits.
//!
//! Usage:
//!
//! 1. [`BoundListeners::bind`] binds all listeners. Their ports are known from then on. Clients can connect after
//!    [`BoundListeners::listen`].
//! 2. [`Listening::serve`] accepts connections and passes each request to the [`Service`], which returns a
//!    [`RequestOutcome`]: the [`Response`], or a future that produces it while later requests are handled.
//! 3. [`Server::failed`] completes if a listener fails for good; [`Server::stop`] sends pending responses, then
//!    closes all connections.
//!
//! Each listener's [`acceptor`] accepts clients and completes TLS handshakes. A connection uses the [`transport`] for
//! its listener's security protocol, and has two tasks: the [`reader`] splits the stream into frames and hands
//! them to the service one after the other; the [`writer`] sends the responses in the order of the requests. The queue
//! between the two tasks is in [`responses`]. Every limit is in [`limits`].

mod acceptor;
mod activity;
mod buffer_pool;
mod charge;
mod connection;
mod connection_rates;
mod frame;
mod handshakes;
mod limits;
mod memory_pool;
mod meter;
mod reader;
mod registry;
mod responses;
mod server;
mod service;
mod timer;
mod transport;
mod trials;
mod writer;

pub use connection::Closer;
pub use frame::Frame;
pub use limits::{Limits, PoolSizes, SharedLimits};
pub use memory_pool::Permit;
pub use meter::{ByteCounts, Meter};
pub use registry::{ConnectionCounts, ResponseMemory, Stats};
pub use server::{BoundListeners, ListenerSpec, Listening, Server};
pub use service::{Caller, Callers, Chunk, PeerInfo, RequestOutcome, Response, Service};
