//! A topic with its partitions.

use std::collections::BTreeMap;

use serde::Serialize;

use super::producers::TopicProducer;
use super::retention::TopicRetention;
use super::sizes::RemotePart;

/// A topic.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedTopic {
    /// The name.
    pub name: String,
    /// The topic id.
    pub id: String,
    /// The configurations that are not Kafka's defaults. Secret values are null.
    pub configs: BTreeMap<String, Option<String>>,
    /// The topic's cleanup policy and retention, and the rules that protect it from deletion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<TopicRetention>,
    /// The partitions, sorted.
    pub partitions: Vec<DescribedPartition>,
    /// The clients that write to the topic, the busiest first; only with `--producers`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub producers: Vec<TopicProducer>,
}

/// A partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedPartition {
    /// The partition index.
    pub partition: i32,
    /// The node id of the leader; null while there is none.
    pub leader: Option<i32>,
    /// The node ids of the replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The replicas that are in sync.
    pub isr: Vec<i32>,
    /// The log start offset; null if it is not known.
    pub start_offset: Option<i64>,
    /// The high watermark: the offset up to which consumers can read.
    pub end_offset: Option<i64>,
    /// The size of the leader's log on its disk.
    pub size_bytes: Option<i64>,
    /// The part that is in remote storage; only for a tiered topic. Not available with Apache Kafka brokers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote: Option<RemotePart>,
}
