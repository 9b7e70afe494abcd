//! Topics: their list, sizes, retention and producers.

pub mod described;
pub mod producers;
pub mod retention;
pub mod sizes;

use client::cluster::Cluster;
use host::task::compiled_once;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use serde::Serialize;
use sorting::Order as _;

use crate::frame::error::ToolError;

/// A topic.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedTopic {
    /// The name.
    pub name: String,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of replicas of partition 0.
    pub replication_factor: usize,
    /// True for Kafka's internal topics, such as `__consumer_offsets`.
    pub is_internal: bool,
}

impl ListedTopic {
    pub(crate) fn of(topic: &MetadataResponseTopic) -> Self {
        Self {
            name: client::leaders::name(topic).to_string(),
            partitions: topic.partitions.len(),
            replication_factor: topic.partitions.first().map_or(0, |partition| partition.replica_nodes.len()),
            is_internal: topic.is_internal,
        }
    }
}

/// Returns true for a topic that brokers write for themselves. Metadata does not mark `__remote_log_metadata` as one.
pub fn is_internal(name: &str) -> bool {
    model::InternalTopic::named(name).is_some()
}

/// Returns all topics that the client may see, sorted by name.
///
/// # Errors
/// The broker does not respond.
#[compiled_once]
pub async fn topics(cluster: &mut Cluster) -> Result<Vec<ListedTopic>, ToolError> {
    Ok(metadata(cluster).await?.iter().map(ListedTopic::of).collect())
}

/// Returns the metadata of all topics that the client may see, sorted by name.
pub async fn metadata(cluster: &mut Cluster) -> Result<Vec<MetadataResponseTopic>, ToolError> {
    let mut topics = cluster.metadata(&MetadataRequest::default().with_topics(None)).await?.topics;
    topics.order_by(|a, b| a.name.cmp(&b.name));
    Ok(topics)
}
