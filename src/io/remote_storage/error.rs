//! Why a store cannot be opened, and why a call to it failed.

/// A long error message is cut in the middle, and keeps this many bytes at each end. Its start names the object, and
/// its end gives the cause.
const KEPT_BYTES: usize = 2 << 10;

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
        let mut message = message.to_string();
        if message.len() > 2 * KEPT_BYTES {
            let middle =
                message.floor_char_boundary(KEPT_BYTES)..message.ceil_char_boundary(message.len() - KEPT_BYTES);
            message.replace_range(middle, " ... ");
        }
        Self { kind, message }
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
    /// A request made no progress for too long.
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
