//! Command errors and their exit codes.

mod remedy;

use std::path::Path;

use client::ClientError;
use client::error::{Failure, name, text};
use model::ErrorCode;
use serde::Serialize;

pub use client::error::is_transient;

/// An error that ends a command.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ToolError {
    /// The arguments contradict each other, or a file that they name is invalid.
    #[error("{0}")]
    Usage(String),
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
    /// The output cannot be written.
    #[error("{0}")]
    Output(String),
    /// A signal has ended the command.
    #[error("{0}")]
    Interrupted(String),
    /// A change would remove unread records, and `--force` was not given.
    #[error("{0}")]
    NeedsForce(String),
}

/// The JSON form of an error.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorReport {
    /// Kafka's name for the error, or one of `INVALID_USAGE`, `CONNECTION_FAILED`, `LOGIN_FAILED`, `OUTPUT_FAILED`,
    /// `INTERRUPTED` and `NEEDS_FORCE`.
    pub code: String,
    /// The explanation.
    pub message: String,
}

/// The JSON object that a command prints when it fails.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FailedCommand {
    pub error: ErrorReport,
}

impl ToolError {
    /// Creates an error with this Kafka error code.
    pub fn kafka(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::Kafka { code: code.code(), message: Some(message.into()) }
    }

    /// Returns true if a retry may succeed: for connection errors, and for codes that [`is_transient`] accepts.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Usage(_) | Self::Login(_) | Self::Output(_) | Self::Interrupted(_) | Self::NeedsForce(_) => false,
            Self::Kafka { code, .. } => is_transient(*code),
            Self::Connection(_) => true,
        }
    }

    /// Creates the error for an unreadable or invalid file.
    pub fn file(path: &Path, error: impl ToString) -> Self {
        let (path, error) = (path.display().to_string(), error.to_string());
        Self::Usage(if error.starts_with(&path) { error } else { format!("{path}: {error}") })
    }

    /// Puts the subject of the error before its message.
    pub fn context(mut self, context: impl std::fmt::Display) -> Self {
        let text = match &mut self {
            Self::Kafka { message, .. } => message.get_or_insert_default(),
            Self::Usage(text)
            | Self::Connection(text)
            | Self::Login(text)
            | Self::Output(text)
            | Self::Interrupted(text)
            | Self::NeedsForce(text) => text,
        };
        *text = if text.is_empty() { context.to_string() } else { format!("{context}: {text}") };
        self
    }

    /// Returns the message, followed by what the user can do. The advice is left out if the message already names a
    /// command.
    pub fn with_remedy(&self) -> String {
        let text = self.to_string();
        let Self::Kafka { code, message } = self else { return text };
        let is_bare = message.as_deref().is_none_or(str::is_empty);
        match ErrorCode::from_code(*code).and_then(|code| remedy::of(code, is_bare)) {
            Some(remedy) if !text.contains('`') => format!("{text}: {remedy}"),
            _ => text,
        }
    }

    /// Returns true if this is the Kafka error `expected`.
    pub fn is(&self, expected: ErrorCode) -> bool {
        matches!(self, Self::Kafka { code, .. } if *code == expected.code())
    }

    /// Returns true if the change was refused only because `--force` was not given.
    pub fn needs_force(&self) -> bool {
        matches!(self, Self::NeedsForce(_))
    }

    /// Creates the error for output that cannot be written, for example to a full disk.
    pub fn output(error: &std::io::Error) -> Self {
        Self::Output(format!("the output cannot be written: {error}"))
    }

    /// Returns the exit code of the program.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Usage(_) => 2,
            Self::Kafka { .. }
            | Self::Connection(_)
            | Self::Login(_)
            | Self::Output(_)
            | Self::Interrupted(_)
            | Self::NeedsForce(_) => 1,
        }
    }
}

impl From<ClientError> for ToolError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Invalid(reason) => Self::Usage(reason),
            ClientError::Kafka { code, message } => Self::Kafka { code, message },
            ClientError::Connection(reason) => Self::Connection(reason),
            ClientError::Login(reason) => Self::Login(reason),
        }
    }
}

impl Failure for ToolError {
    fn may_pass(&self) -> bool {
        self.is_transient()
    }
}

impl From<&ClientError> for ErrorReport {
    fn from(error: &ClientError) -> Self {
        Self::from(&ToolError::from(error.clone()))
    }
}

impl From<&ToolError> for ErrorReport {
    fn from(error: &ToolError) -> Self {
        let code = match error {
            ToolError::Usage(_) => "INVALID_USAGE".to_owned(),
            ToolError::Kafka { code, .. } => name(*code),
            ToolError::Connection(_) => "CONNECTION_FAILED".to_owned(),
            ToolError::Login(_) => "LOGIN_FAILED".to_owned(),
            ToolError::Output(_) => "OUTPUT_FAILED".to_owned(),
            ToolError::Interrupted(_) => "INTERRUPTED".to_owned(),
            ToolError::NeedsForce(_) => "NEEDS_FORCE".to_owned(),
        };
        Self { code, message: error.with_remedy() }
    }
}

/// Checks the error code of a response, or of an entry in it.
///
/// # Errors
/// The code is not 0.
pub fn check(code: i16, message: Option<&str>) -> Result<(), ToolError> {
    Ok(client::error::check(code, message)?)
}
