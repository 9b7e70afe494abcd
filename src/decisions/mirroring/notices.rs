//! What a mirror tells its operator, and who may read it.

use serde::{Deserialize, Serialize};

/// What a line names. Only those who may describe that see the line.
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
    /// What it names.
    pub subject: Subject,
    /// The whole line.
    pub text: String,
}

impl Notice {
    /// Returns a line that names nothing.
    pub fn general(text: impl Into<String>) -> Self {
        Self { subject: Subject::Mirror, text: text.into() }
    }

    /// Returns a line about a topic.
    pub fn topic(name: &str, text: impl std::fmt::Display) -> Self {
        Self { subject: Subject::Topic(name.to_owned()), text: format!("topic {name}: {text}") }
    }

    /// Returns a line about a group.
    pub fn group(id: &str, text: impl std::fmt::Display) -> Self {
        Self { subject: Subject::Group(id.to_owned()), text: format!("group {id}: {text}") }
    }
}
