//! A problem found by `ottla cluster health`.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

/// A problem of a cluster.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Problem {
    /// The affected resource, such as `topic orders`.
    pub subject: String,
    /// The problem.
    pub message: String,
    /// The remedy.
    pub advice: String,
}

/// Creates a problem that affects `subject`.
pub fn problem(subject: impl Into<String>, message: impl Into<String>, advice: impl Into<String>) -> Problem {
    Problem { subject: subject.into(), message: message.into(), advice: advice.into() }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.subject, self.message, self.advice)
    }
}
