//! Why a store cannot be opened, and why a call to it failed.

/// The configuration names a store that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("remote storage: {0}")]
pub struct SettingsError(pub(crate) String);

/// A failed call. The message holds no credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind}: {message}")]
pub struct StoreError {
    /// What went wrong.
    pub kind: ErrorKind,
    /// The object, and the cause.
    pub message: String,
}

impl StoreError {
    pub(crate) fn new(kind: ErrorKind, message: impl ToString) -> Self {
        Self { kind, message: message.to_string() }
    }

    pub(crate) fn corrupt(key: &str, why: impl std::fmt::Display) -> Self {
        Self::new(ErrorKind::Corrupt, format!("{key}: {why}"))
    }
}

impl From<host::task::JoinError> for StoreError {
    fn from(error: host::task::JoinError) -> Self {
        Self::new(ErrorKind::Unavailable, error)
    }
}

/// The kinds of [`StoreError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ErrorKind {
    /// No complete response came in time.
    #[error("the remote store timed out")]
    Timeout,
    /// There is no connection, no bucket, or an error such as 503.
    #[error("the remote store is unavailable")]
    Unavailable,
    /// The credentials are wrong, or lack a right.
    #[error("the remote store denied access")]
    Denied,
    /// The object does not exist.
    #[error("a remote object is missing")]
    Missing,
    /// The object is too short, or its content is invalid.
    #[error("a remote object is corrupt")]
    Corrupt,
    /// The object is encrypted, or has a later format.
    #[error("a remote object has an unsupported format")]
    Unsupported,
    /// The segment to copy cannot be read.
    #[error("a local segment cannot be read")]
    LocalFile,
}
