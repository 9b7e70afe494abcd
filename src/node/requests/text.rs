//! Conversions to and from the types of the codec (the `kafka-protocol` crate): strings, topic names, node ids.

use kafka_protocol::messages::{BrokerId, TopicName as CodecName};
use kafka_protocol::protocol::StrBytes;
use model::{NodeId, TopicName};

/// Converts a string for the codec.
pub fn text(text: impl Into<String>) -> StrBytes {
    StrBytes::from_string(text.into())
}

/// Converts a nullable string for the codec.
pub fn text_or_null<T: Into<String>>(value: Option<T>) -> Option<StrBytes> {
    value.map(text)
}

/// Copies a nullable string out of a request. Keeping the original slice would keep the whole request frame in memory.
pub fn owned_or_none(value: Option<StrBytes>) -> Option<String> {
    value.map(|text| text.to_string())
}

/// Converts a topic name for the codec.
pub fn topic_name(name: &TopicName) -> CodecName {
    CodecName(text(name.as_str()))
}

/// Converts node ids for the codec.
pub fn ids(nodes: &[NodeId]) -> Vec<BrokerId> {
    nodes.iter().map(|node| BrokerId(node.0)).collect()
}

/// Returns the reason in a JoinGroup or LeaveGroup request (KIP-800), or `None` if it is missing or empty. Truncates
/// the reason to 255 characters, as Kafka's clients do.
pub fn reason(given: Option<&str>) -> Option<String> {
    given.filter(|given| !given.is_empty()).map(|given| given.chars().take(255).collect())
}
