//! A Kafka client.
//!
//! The lower half has connections to single nodes (`NetworkClient`). Brokers and controllers use only this half.
//!
//! - [`Pool::call`] sends a request to a node, over an idle connection or a new one.
//! - [`Connection`] has one request in flight: [`Connection::connect`], then [`Connection::call`]. The first call asks
//!   which versions the peer supports, because the peer may run an older release.
//! - A [`ChannelBuilder`] sets up TLS and SASL on each new connection, if the other node's listener requires them.
//! - [`connect`] returns the sending and receiving halves of a connection, so that requests can be sent before earlier
//!   responses have arrived.
//!
//! The upper half works with a whole cluster, Ottla's or any other, and fails with a [`ClientError`].
//!
//! - [`cluster::Cluster`] routes requests to brokers, the controller and coordinators; [`leaders`] routes them to the
//!   leaders of partitions.
//! - [`admin`] asks about groups, offsets, configs and the like. Its answers say what they lack.
//! - [`producer`] writes records, and [`consumer`] reads them, alone or as a member of a group.

pub mod admin;
mod authentication;
mod broker_epochs;
mod channel;
pub mod cluster;
mod connection;
pub mod consumer;
pub mod error;
mod frames;
pub mod leaders;
#[cfg(any(test, feature = "mock"))]
#[path = "tests/mock.rs"]
pub mod mock;
mod pool;
pub mod producer;
pub mod protocol;
mod response_buffers;
#[cfg(test)]
mod tests;
mod token_login;

pub use authentication::Login;
pub use broker_epochs::{BrokerEpochs, Registration};
pub use channel::{ChannelBuilder, Shortcut};
pub use connection::Connection;
pub use error::ClientError;
pub use frames::{RequestSender, ResponseReceiver, connect, open};
pub use pool::{Address, Pool};
pub use response_buffers::ResponseBuffers;
pub use token_login::{TokenLogin, TokenSource};
