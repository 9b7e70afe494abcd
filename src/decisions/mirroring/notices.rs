//! The problems and warnings that a mirror reports to its operator, and who may see each of them.

use serde::{Deserialize, Serialize};

/// The topic or group that a notice names. Only users who may describe that topic or group see the notice.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// No topic and no group.
    Mirror,
    /// A topic.
    Topic(String),
    /// A group.
    Group(String),
}

/// A problem or a warning.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Notice {
    /// The topic or group that the notice names.
    pub subject: Subject,
    /// The whole line.
    pub text: String,
}

impl Notice {
    /// Returns a notice that names no topic or group.
    pub fn general(text: impl Into<String>) -> Self {
        Self { subject: Subject::Mirror, text: text.into() }
    }

    /// Returns a notice about a topic.
    pub fn topic(name: &str, text: impl std::fmt::Display) -> Self {
        Self { subject: Subject::Topic(name.to_owned()), text: format!("topic {name}: {text}") }
    }

    /// Returns a notice about a group.
    pub fn group(id: &str, text: impl std::fmt::Display) -> Self {
        Self { subject: Subject::Group(id.to_owned()), text: format!("group {id}: {text}") }
    }
}
