//! Connections to other nodes, for sending requests and receiving responses (`NetworkClient`).
//!
//! - [`Pool::call`] sends a request to a node, over an idle connection or a new one.
//! - [`Connection`] has one request in flight: [`Connection::connect`], then [`Connection::call`]. The first call asks
//!   which versions the peer supports, because the peer may run an older release.
//! - A [`ChannelBuilder`] sets up TLS and SASL on each new connection, if the other node's listener requires them.
//! - [`connect`] returns the sending and receiving halves of a connection, so that requests can be sent before earlier
//!   responses have arrived.

mod authentication;
mod channel;
mod connection;
mod frames;
mod pool;
#[cfg(test)]
mod tests;
mod token_login;

pub use authentication::Login;
pub use channel::{ChannelBuilder, Shortcut};
pub use connection::Connection;
pub use frames::{RequestSender, ResponseReceiver, connect, open};
pub use pool::{Address, Pool};
pub use token_login::{TokenLogin, TokenSource};
