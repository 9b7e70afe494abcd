//! The interface through which voters exchange messages. The production implementation uses the controller listeners.
//! Tests use an in-memory implementation.

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use model::NodeId;

/// A future that resolves to a response.
pub type ResponseFuture = Pin<Box<dyn Future<Output = io::Result<Bytes>> + Send>>;

/// A host and a port.
pub type Address = (String, u16);

/// Selects which of the connections to another voter carries a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    /// Heartbeats and votes: small messages that must not queue behind log entries or a snapshot.
    Control,
    /// Log entries and snapshots.
    Replication,
    /// Introductions between the controllers of a dynamic quorum.
    Introductions,
}

/// Sends messages between voters.
pub trait Transport: Send + Sync + 'static {
    /// Sends a message to another voter and returns the response. The receiver calls [`crate::Quorum::serve`].
    ///
    /// - Messages on one channel to one voter must arrive in the order of the calls, or not at all.
    /// - Sending must not wait for earlier responses.
    /// - The caller drops the future on a timeout. A late response must then be discarded: it must not be matched to
    ///   another message, or make other messages fail.
    /// - An error of kind `ConnectionRefused` or `ConnectionReset` means that the voter's process is not running.
    fn call(&self, target: NodeId, channel: Channel, message: Bytes) -> ResponseFuture;

    /// Makes the next message on a channel use a new connection, because another node has responded on this one.
    fn reconnect(&self, _target: NodeId, _channel: Channel) {}

    /// Returns the voter's address in `controller.quorum.voters`, to which [`Transport::call`] sends.
    fn address(&self, _target: NodeId) -> Option<Address> {
        None
    }

    /// Returns a transport that sends every message to `address`, on connections of its own.
    fn to(&self, _address: &Address) -> Arc<dyn Transport> {
        Arc::new(StandaloneTransport)
    }
}

/// The transport of a quorum with a single voter.
#[derive(Clone, Copy, Debug, Default)]
pub struct StandaloneTransport;

impl Transport for StandaloneTransport {
    fn call(&self, target: NodeId, _: Channel, _: Bytes) -> ResponseFuture {
        Box::pin(async move { Err(io::Error::new(io::ErrorKind::NotFound, format!("{target} is not a voter"))) })
    }
}
