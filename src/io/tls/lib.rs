//! TLS for listeners and for connections to other nodes (`SslFactory`, `SslTransportLayer`).
//!
//! 1. [`ServerTls::new`] loads the key store and trust store of a listener; [`ClientTls::new`] loads them for
//!    connections to other nodes. Key stores may be PEM, PKCS#12, JKS or JCEKS.
//! 2. [`ServerTls::accept`] and [`ClientTls::connect`] reload changed certificates, perform the handshake, and return
//!    the read and write halves of the encrypted stream.
//! 3. [`distinguished_name`] returns the subject of a client's certificate.
//!
//! A node first loads its [`ListenerTls`]. The server side and the client side then share it, and it reports any
//! problems with the stores.
//!
//! [`https`] fetches documents from web servers, and [`signatures`] also verifies the signatures of tokens.

mod client;
mod distinguished_name;
mod error;
mod expiry;
pub mod fuzzing;
pub mod https;
mod listener;
mod loaded;
mod own_keys;
mod path_rules;
mod peer_wait;
mod reload;
mod resumption;
mod server;
mod settings;
pub mod signatures;
mod stand_in;
mod stores;
mod stream;
#[cfg(test)]
mod tests;
mod trial;
mod verifier;
mod x509;

pub use client::ClientTls;
pub use distinguished_name::{distinguished_name, subject_alternative_names};
pub use error::TlsError;
pub use listener::ListenerTls;
pub use loaded::check_client_trust;
pub use peer_wait::PeerWait;
pub use reload::SharedConfig;
pub use server::{ServerTls, check_default_trust};
pub use stores::inline::inline_stores;
pub use stores::warn_once;
pub use stream::{ReadHalf, TlsStream, WriteHalf};
