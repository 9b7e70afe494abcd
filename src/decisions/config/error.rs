//! Configuration errors, with Kafka's messages.

use model::ErrorCode;

/// An invalid configuration (`org.apache.kafka.common.config.ConfigException` and the checks of `KafkaConfig`).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The value does not have the key's type, or its validator rejects it.
    #[error("Invalid value {value} for configuration {key}: {why}")]
    Invalid {
        /// The key as written.
        key: String,
        /// The parsed value, or the original text if it could not be parsed.
        value: String,
        /// The reason, such as the valid values.
        why: String,
    },
    /// A key without a default is not set.
    #[error("Missing required configuration \"{key}\" which has no default value.")]
    Missing {
        /// The missing key.
        key: &'static str,
    },
    /// Any other validation failure, such as values that contradict each other.
    #[error("{0}")]
    Rule(String),
    /// Like [`Self::Rule`], but for checks that Kafka makes with Scala's `require`, which prefixes the message with
    /// "requirement failed:".
    #[error("requirement failed: {0}")]
    Requirement(String),
    /// A properties file has an invalid `\u` escape.
    #[error("Malformed \\uxxxx encoding.")]
    Escape,
    /// A command line override is not `key=value`.
    #[error("Invalid override {0:?}: expected key=value")]
    Override(String),
}

impl ConfigError {
    pub(crate) fn invalid(key: &str, value: impl ToString, why: impl Into<String>) -> Self {
        Self::Invalid { key: key.to_owned(), value: value.to_string(), why: why.into() }
    }

    /// Returns the message for the log. Omits the "requirement failed:" prefix, which is needed only to match Kafka's
    /// responses to clients.
    pub fn plain(&self) -> String {
        match self {
            Self::Requirement(text) => text.clone(),
            other => other.to_string(),
        }
    }
}

/// The reason why a change of dynamic configs is rejected: error code and message of the response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct AlterConfigError {
    /// `INVALID_CONFIG` or `INVALID_REQUEST`, the same as Kafka's.
    pub code: ErrorCode,
    /// The message, which Kafka's tools print.
    pub message: String,
}

impl AlterConfigError {
    pub(crate) fn config(message: impl ToString) -> Self {
        Self { code: ErrorCode::InvalidConfig, message: message.to_string() }
    }

    pub(crate) fn request(message: impl ToString) -> Self {
        Self { code: ErrorCode::InvalidRequest, message: message.to_string() }
    }
}
