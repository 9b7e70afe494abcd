//! Conversions to and from the field types of Kafka protocol messages.

use std::fmt::Display;

use kafka_protocol::messages::{BrokerId, FetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;

/// Converts text to a protocol string.
pub fn string(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Converts text to a protocol topic name.
pub fn topic_name(name: &str) -> TopicName {
    TopicName(string(name))
}

/// Converts broker ids to plain integers.
pub fn node_ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}

/// Returns the size of all records in a Fetch response.
pub fn record_bytes(response: &FetchResponse) -> usize {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.filter_map(|data| data.records.as_ref()).map(|records| records.len()).sum()
}

/// Joins values with commas, as in the options of Kafka's tools.
pub fn joined<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(",")
}
