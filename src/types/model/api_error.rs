//! An error code with its message, like Kafka's `ApiError`.

use crate::ErrorCode;

/// Why a request was rejected: Kafka's error code, and the message that clients and tools show.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {}", message.as_deref().unwrap_or_default())]
pub struct ApiError {
    /// The error code.
    pub code: ErrorCode,
    /// The message; `None` where Kafka sends none. Clients then show their own text for the code.
    pub message: Option<String>,
}

impl ApiError {
    /// Returns an error with a message.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: Some(message.into()) }
    }

    /// Returns an error without a message.
    pub fn code(code: ErrorCode) -> Self {
        Self { code, message: None }
    }
}

impl std::fmt::Debug for ApiError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.message {
            Some(message) => write!(f, "{} {message:?}", self.code),
            None => write!(f, "{}", self.code),
        }
    }
}
