//! The errors of the REST API. Some messages begin with the same words as Confluent's, because programs match those
//! words.

use serde_json::json;

/// An `error_code`. Its first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Code {
    BadRequest = 400,
    Unauthenticated = 401,
    NoRoute = 404,
    WrongMethod = 405,
    WrongMediaType = 415,
    Unprocessable = 422,
    Denied = 40301,
    NoSubject = 40401,
    NoVersion = 40402,
    NoSchema = 40403,
    SubjectDeleted = 40404,
    SubjectNotDeleted = 40405,
    VersionDeleted = 40406,
    VersionNotDeleted = 40407,
    NoConfig = 40408,
    NoMode = 40409,
    Incompatible = 40901,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    Referenced = 42206,
    InvalidSubject = 42208,
    TooLarge = 42209,
    InvalidRules = 42210,
    ContextNotEmpty = 42211,
    Store = 50001,
    Timeout = 50002,
    Forwarding = 50003,
    NoLeader = 50004,
}

impl Code {
    /// Returns an error with this code.
    pub fn with(self, message: impl Into<String>) -> Error {
        Error { code: self, message: message.into() }
    }
}

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The kind.
    pub code: Code,
    /// The cause in words.
    pub message: String,
}

impl Error {
    /// Returns the HTTP status.
    pub fn status(&self) -> u16 {
        let code = self.code as u16;
        if code < 1_000 { code } else { code / 100 }
    }

    /// Returns the body of the response.
    pub fn body(&self) -> String {
        json!({"error_code": self.code as u16, "message": self.message}).to_string()
    }

    /// Returns the message in a [`Self::body`].
    pub fn message_in(body: &[u8]) -> String {
        let body: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
        body["message"].as_str().unwrap_or_default().to_owned()
    }

    /// Returns the refusal of a request for which there is no memory at the moment.
    pub fn busy() -> Self {
        Code::Timeout.with("the registry is busy with large requests or answers; try again")
    }

    pub(crate) fn unsupported(what: &str) -> Self {
        Code::Unprocessable.with(format!("Ottla's schema registry does not support {what}"))
    }
}

impl From<schemas::Invalid> for Error {
    fn from(error: schemas::Invalid) -> Self {
        let code = if matches!(error, schemas::Invalid::TooLarge(_)) { Code::TooLarge } else { Code::InvalidSchema };
        code.with(format!("Invalid schema: {error}"))
    }
}
