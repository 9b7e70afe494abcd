//! Topic names, and topic partitions.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use crate::InternalTopic;
use crate::PartitionIndex;

/// The name of the metadata topic (KIP-500).
pub const CLUSTER_METADATA: &str = "__cluster_metadata";

/// The name of a topic; cheap to clone. The type does not guarantee a legal name: see [`TopicName::check`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicName(Arc<str>);

/// Why a topic name is invalid, with Kafka's messages (`org.apache.kafka.common.internals.Topic`).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTopicName {
    /// The empty name.
    #[error("Topic name is invalid: the empty string is not allowed")]
    Empty,
    /// `.` or `..`, which have a special meaning in file paths.
    #[error("Topic name is invalid: '{0}' is not allowed")]
    Dots(String),
    /// Longer than 249 characters. The limit keeps partition directory names within 255 characters.
    #[error("Topic name is invalid: the length of '{0}' is longer than the max allowed length 249")]
    TooLong(String),
    /// A character outside `[a-zA-Z0-9._-]`.
    #[error(
        "Topic name is invalid: '{0}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
    )]
    IllegalCharacter(String),
}

impl TopicName {
    /// Checks that a topic may be created with this name (`Topic.validate`).
    pub fn check(name: &str) -> Result<(), InvalidTopicName> {
        if name.is_empty() {
            Err(InvalidTopicName::Empty)
        } else if name == "." || name == ".." {
            Err(InvalidTopicName::Dots(name.to_owned()))
        } else if name.len() > 249 {
            Err(InvalidTopicName::TooLong(name.to_owned()))
        } else if !name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-')) {
            Err(InvalidTopicName::IllegalCharacter(name.to_owned()))
        } else {
            Ok(())
        }
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the topic is internal (`Topic.INTERNAL_TOPICS`). Only clients with the id `__admin_client` may
    /// produce to internal topics.
    pub fn is_internal(&self) -> bool {
        InternalTopic::named(self.as_str()).is_some_and(InternalTopic::has_coordinators)
    }
}

impl From<&str> for TopicName {
    fn from(name: &str) -> Self {
        Self(name.into())
    }
}

impl From<String> for TopicName {
    fn from(name: String) -> Self {
        Self(name.into())
    }
}

impl Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Deref for TopicName {
    type Target = str;
    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

/// A partition of a topic, displayed as `name-0`, as in the names of its directories.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: TopicName,
    /// The partition's number.
    pub partition: PartitionIndex,
}

impl TopicPartition {
    /// Returns partition `partition` of `topic`.
    pub fn new(topic: impl Into<TopicName>, partition: impl Into<PartitionIndex>) -> Self {
        Self { topic: topic.into(), partition: partition.into() }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_names_are_rejected() {
        assert_eq!(TopicName::check(""), Err(InvalidTopicName::Empty));
        assert_eq!(TopicName::check(".."), Err(InvalidTopicName::Dots("..".to_owned())));
        assert!(matches!(TopicName::check(&"a".repeat(250)), Err(InvalidTopicName::TooLong(_))));
        assert!(matches!(TopicName::check("a/b"), Err(InvalidTopicName::IllegalCharacter(_))));
        assert!(matches!(TopicName::check("é"), Err(InvalidTopicName::IllegalCharacter(_))));
        assert_eq!(TopicName::check(&"a".repeat(249)), Ok(()));
    }
}
