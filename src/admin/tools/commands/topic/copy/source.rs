//! Describes a topic that is about to be read from a cluster, and fixes the end of the read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::cluster::{Cluster, RETRY_INTERVAL};
use client::leaders::{self, EARLIEST, LATEST};
use host::clock::monotonic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use model::{ErrorCode, TopicPartition, Uuid};
use sorting::Collect as _;

use super::manifest::Outline;
use super::range::{Bounds, Selection};
use super::settings;
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::report::first_few;
use crate::queries::configs::{self, Resource};

/// How long to wait for the transactions that are open at the start. A busy topic nearly always has one.
const TRANSACTION_WAIT: Duration = Duration::from_secs(10);

/// Returns the partition count, the replication factor and the configs of a topic.
pub async fn outline(cluster: &mut Cluster, topic: &str) -> Result<Outline, ToolError> {
    let found = metadata(cluster, topic).await?;
    // A partition that is being moved has more replicas than the others.
    let replicas = found.partitions.iter().map(|partition| partition.replica_nodes.len()).min().unwrap_or(1);
    let mut outline = Outline {
        name: topic.to_owned(),
        partition_count: found.partitions.len() as i32,
        replication_factor: replicas as i16,
        ..Outline::default()
    };
    let resource = Resource::topic(topic);
    let described = configs::describe_all(cluster, std::slice::from_ref(&resource), None).await;
    for config in described.map_err(|error| error.context(format!("the configs of {topic}")))?.concat() {
        let Some(value) = &config.value else { continue };
        if configs::is_set_on(&resource, &config) {
            outline.configs.insert(config.name.to_string(), value.to_string());
        } else if settings::matters_if_inherited(&config.name) {
            outline.inherited_configs.insert(config.name.to_string(), value.to_string());
        }
    }
    Ok(outline)
}

pub async fn metadata(cluster: &mut Cluster, topic: &str) -> Result<MetadataResponseTopic, ToolError> {
    Ok(leaders::topics(cluster, &[topic.to_owned()]).await?.pop().unwrap_or_default())
}

/// Returns an offset of each partition, by its index. `timestamp` is as for ListOffsets.
pub async fn offsets(
    cluster: &mut Cluster,
    partitions: &BTreeSet<TopicPartition>,
    timestamp: i64,
    is_read_committed: bool,
) -> Result<BTreeMap<i32, i64>, ToolError> {
    let results = leaders::list_offsets(cluster, &leaders::at(partitions, timestamp), is_read_committed).await?;
    let offsets = leaders::tolerate(cluster, "the offsets", results)?;
    Ok(offsets.into_iter().map(|(partition, offset)| (partition.partition.0, offset)).collect_map())
}

/// A topic at the moment when the end of the read was fixed.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub topic: String,
    pub partitions: BTreeSet<TopicPartition>,
    pub selection: Selection,
    topic_id: Uuid,
    partition_count: usize,
    high_watermarks: BTreeMap<i32, i64>,
}

impl Snapshot {
    /// Fixes the offsets to read, and waits until all transactions among them have ended.
    pub async fn take(
        cluster: &mut Cluster,
        topic: &str,
        partitions: &BTreeSet<TopicPartition>,
        bounds: Bounds,
    ) -> Result<Self, ToolError> {
        let found = metadata(cluster, topic).await?;
        let starts = offsets(cluster, partitions, EARLIEST, false).await?;
        let high_watermarks = offsets(cluster, partitions, LATEST, false).await?;
        let mut selection = Selection { offsets: BTreeMap::new(), times: bounds.times };
        for (partition, start) in starts {
            selection.offsets.insert(partition, bounds.offsets(start..high_watermarks[&partition]));
        }
        if let Some(from) = bounds.times.from {
            // All records before the first one at or after that time are too early, so they need not be fetched.
            let firsts = offsets(cluster, partitions, from.max(0), false).await?;
            for (partition, range) in &mut selection.offsets {
                let first = firsts[partition];
                range.start = if first < 0 { range.end } else { first.clamp(range.start, range.end) };
            }
        }
        let snapshot = Self {
            topic: topic.to_owned(),
            partitions: partitions.clone(),
            selection,
            topic_id: Uuid(found.topic_id),
            partition_count: found.partitions.len(),
            high_watermarks,
        };
        snapshot.await_transactions(cluster).await?;
        Ok(snapshot)
    }

    async fn await_transactions(&self, cluster: &mut Cluster) -> Result<(), ToolError> {
        let deadline = monotonic().plus(TRANSACTION_WAIT.min(cluster.patience.timeout()));
        loop {
            let mut blocked = Vec::new();
            for (partition, stable) in offsets(cluster, &self.partitions, LATEST, true).await? {
                let range = &self.selection.offsets[&partition];
                if stable < range.end && !range.is_empty() {
                    blocked.push(format!("{}-{partition} at offset {stable} of {}", self.topic, range.end));
                }
            }
            if blocked.is_empty() {
                return Ok(());
            }
            if monotonic() >= deadline {
                let message = format!(
                    "an open transaction would cut the records short: {}. Find it with `{}`, and run this command \
                     again when it has ended",
                    first_few(blocked),
                    command_line(cluster, &format!("txn blocking {}", self.topic))
                );
                return Err(ToolError::kafka(ErrorCode::ConcurrentTransactions, message));
            }
            host::task::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns true if the range of a partition starts with a record that is older than `time`.
    pub async fn has_records_before(&self, cluster: &mut Cluster, time: i64) -> Result<bool, ToolError> {
        if time <= 0 || self.selection.times.from.is_some_and(|from| from >= time) {
            return Ok(false);
        }
        let first_newer = offsets(cluster, &self.partitions, time, false).await?;
        Ok(self.selection.offsets.iter().any(|(partition, range)| {
            let newer = first_newer[partition];
            !range.is_empty() && (newer < 0 || newer > range.start)
        }))
    }

    /// Returns true if the topic has got more records or partitions since the snapshot. Fails if it has lost its end,
    /// because what was read may then be a mix of two histories.
    pub async fn has_grown(&self, cluster: &mut Cluster) -> Result<bool, ToolError> {
        let found = metadata(cluster, &self.topic).await?;
        let is_same_topic = Uuid(found.topic_id) == self.topic_id;
        let ends = offsets(cluster, &self.partitions, LATEST, false).await?;
        if !is_same_topic || ends.iter().any(|(partition, end)| *end < self.high_watermarks[partition]) {
            let message = format!("{} was truncated or created anew while it was read", self.topic);
            return Err(ToolError::kafka(ErrorCode::OffsetOutOfRange, message));
        }
        Ok(ends != self.high_watermarks || found.partitions.len() > self.partition_count)
    }
}
