//! The errors of requests to a cluster.

use model::ErrorCode;

/// Why a request to a cluster has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// The caller has asked for something that cannot be sent, such as a name that is too long.
    #[error("{0}")]
    Invalid(String),
    /// A response has an error code.
    #[error("{}", text(*.code, .message.as_deref()))]
    Kafka {
        /// The Kafka error code.
        code: i16,
        /// The broker's explanation.
        message: Option<String>,
    },
    /// A broker cannot be reached, or does not respond as it should.
    #[error("{0}")]
    Connection(String),
    /// A broker rejects the login.
    #[error("{0}")]
    Login(String),
}

impl ClientError {
    /// Creates an error with this Kafka error code.
    pub fn kafka(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::Kafka { code: code.code(), message: Some(message.into()) }
    }

    /// Returns true if a retry may succeed: for connection errors, and for codes that [`is_transient`] accepts.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Invalid(_) | Self::Login(_) => false,
            Self::Kafka { code, .. } => is_transient(*code),
            Self::Connection(_) => true,
        }
    }

    /// Returns true if this is the Kafka error `expected`.
    pub fn is(&self, expected: ErrorCode) -> bool {
        matches!(self, Self::Kafka { code, .. } if *code == expected.code())
    }
}

/// An error that may wrap a [`ClientError`], such as a caller's own error type.
pub trait Failure: std::fmt::Display {
    /// Returns true if this is, or wraps, an error for which [`ClientError::is_transient`] is true.
    fn may_pass(&self) -> bool;
}

impl Failure for ClientError {
    fn may_pass(&self) -> bool {
        self.is_transient()
    }
}

/// Checks the error code of a response, or of an entry in it.
///
/// # Errors
/// The code is not 0.
pub fn check(code: i16, message: Option<&str>) -> Result<(), ClientError> {
    match code {
        0 => Ok(()),
        code => Err(ClientError::Kafka { code, message: message.map(str::to_owned) }),
    }
}

/// Returns true for retriable errors: for example, a leader or coordinator is being elected or is loading, or a
/// metadata change has not reached all brokers yet.
pub fn is_transient(code: i16) -> bool {
    use ErrorCode as E;
    let transient = [
        E::UnknownTopicOrPartition,
        E::LeaderNotAvailable,
        E::NotLeaderOrFollower,
        E::ReplicaNotAvailable,
        E::FencedLeaderEpoch,
        E::UnknownLeaderEpoch,
        E::OffsetNotAvailable,
        E::UnknownTopicId,
        E::InconsistentTopicId,
        E::CoordinatorLoadInProgress,
        E::CoordinatorNotAvailable,
        E::NotCoordinator,
        E::ConcurrentTransactions,
        E::UnstableOffsetCommit,
        E::NotEnoughReplicas,
        E::NotEnoughReplicasAfterAppend,
        E::RequestTimedOut,
        E::NotController,
        E::KafkaStorageError,
    ];
    ErrorCode::from_code(code).is_some_and(|code| transient.contains(&code))
}

/// Returns the message for an error code and the broker's explanation.
pub fn text(code: i16, message: Option<&str>) -> String {
    match message.filter(|message| !message.is_empty()) {
        Some(message) => format!("{message} ({})", name(code)),
        None => name(code),
    }
}

/// Returns Kafka's name for an error code.
pub fn name(code: i16) -> String {
    ErrorCode::from_code(code).map_or_else(|| format!("error {code}"), |code| code.name().to_owned())
}
