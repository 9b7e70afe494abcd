//! Asks the leaders for the producers of partitions (`DescribeProducers`).

use std::collections::BTreeMap;

use client::admin::{self, Answer};
use client::cluster::Cluster;
use client::{ClientError, leaders};
use model::TopicPartition;
use serde::Serialize;

use crate::frame::error::ToolError;

/// An idempotent or transactional producer on a partition.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Producer {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The producer id.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// The epoch of the coordinator that wrote the producer's last marker; null if there is none.
    pub coordinator_epoch: Option<i32>,
    /// The sequence number of the producer's last record.
    pub last_sequence: i32,
    /// The timestamp of the producer's last batch, in milliseconds since the Unix epoch.
    pub last_timestamp_ms: i64,
    /// The offset at which the producer's open transaction starts; null if none is open.
    pub start_offset: Option<i64>,
}

impl Producer {
    pub(crate) fn topic_partition(&self) -> TopicPartition {
        TopicPartition::new(self.topic.as_str(), self.partition)
    }
}

/// The partitions that the login may not read, each with its error.
pub type Unreadable = BTreeMap<TopicPartition, ClientError>;

/// Returns the active producers of partitions.
///
/// # Errors
/// A partition has no leader, or the client may not read it.
pub async fn producers(
    cluster: &mut Cluster,
    partitions: impl IntoIterator<Item = TopicPartition>,
) -> Result<Vec<Producer>, ToolError> {
    let (producers, mut unreadable) = readable(cluster, Vec::from_iter(partitions)).await?;
    match unreadable.pop_first() {
        Some((partition, error)) => Err(ToolError::from(error).context(format!("partition {partition}"))),
        None => Ok(producers),
    }
}

/// Returns the active producers of those partitions that the client may read, and the partitions that it may not read.
///
/// # Errors
/// A partition has no leader.
pub async fn readable(
    cluster: &mut Cluster,
    partitions: Vec<TopicPartition>,
) -> Result<(Vec<Producer>, Unreadable), ToolError> {
    let mut results = leaders::Results::new();
    let mut unreadable = Unreadable::new();
    for (partition, answer) in admin::producers::describe(cluster, partitions, false).await? {
        match answer {
            Answer::Known(known) => _ = results.insert(partition, Ok(known.active)),
            // The topic was deleted after it was listed.
            Answer::Absent => {}
            Answer::Hidden(error) => _ = unreadable.insert(partition, error),
            Answer::Unreachable(error) => _ = results.insert(partition, Err(error)),
        }
    }
    let mut producers = Vec::new();
    for (partition, active) in leaders::tolerate(cluster, "the producers", results)? {
        producers.extend(active.into_iter().map(|producer| Producer {
            topic: partition.topic.to_string(),
            partition: partition.partition.0,
            producer_id: producer.producer_id.0,
            producer_epoch: producer.producer_epoch,
            coordinator_epoch: Some(producer.coordinator_epoch).filter(|epoch| *epoch >= 0),
            last_sequence: producer.last_sequence,
            last_timestamp_ms: producer.last_timestamp,
            start_offset: Some(producer.current_txn_start_offset).filter(|offset| *offset >= 0),
        }));
    }
    Ok((producers, unreadable))
}
