//! TLS for listeners and for connections to other nodes (`SslFactory`, `SslTransportLayer`).
//!
//! 1. [`ServerTls::new`] loads the key store and trust store of a listener; [`ClientTls::new`] loads them for
//!    connections to other nodes. Key stores may be PEM, PKCS#12 or JKS.
//! 2. [`ServerTls::accept`] and [`ClientTls::connect`] reload changed certificates, perform the handshake, and return
//!    the read and write halves of the encrypted stream.
//! 3. [`distinguished_name`] returns the subject of a client's certificate.
//!
//! [`https`] fetches documents from web servers.

mod client;
mod distinguished_name;
mod error;
pub mod https;
mod jks;
mod path_rules;
mod pem;
mod reload;
mod server;
mod settings;
mod stores;
mod stream;
#[cfg(test)]
mod tests;
mod verifier;

pub use client::ClientTls;
pub use distinguished_name::{distinguished_name, subject_alternative_names};
pub use error::TlsError;
pub use reload::SharedConfig;
pub use server::ServerTls;
pub use stream::{ReadHalf, TlsStream, WriteHalf};
