//! Invalid TLS configurations.

use std::io;

/// Why the TLS configuration of a listener cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// Settings contradict each other, or one is missing.
    #[error("{0}")]
    Settings(String),
    /// A file cannot be read.
    #[error("{owner}: {path}: {error}")]
    File {
        /// Whose settings name the file, such as `listener CLIENTS`.
        owner: String,
        /// The path in the configuration.
        path: String,
        /// The reason.
        error: io::Error,
    },
    /// A key store or trust store is damaged, unsafe or in an unknown format, or its password is wrong.
    #[error("{0}")]
    Store(String),
    /// A handshake that succeeds with the stores in use fails with the new ones.
    #[error("{0}")]
    Handshake(String),
}
