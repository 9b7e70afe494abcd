//! The lag of consumer groups, measured as a number of records and as a duration.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{GroupId, OffsetFetchRequest};
use model::TopicPartition;

use super::describe::PartitionOffset;
use super::list::ListedGroup;
use super::offsets::offsets_of;
use crate::cluster::Cluster;
use crate::consume::fetcher::{Fetcher, Progress};
use crate::consume::format::ConsumedRecord;
use crate::error::ToolError;
use crate::leaders::{self, LATEST};
use crate::protocol::string;

/// The fetch size per partition when only one record is needed. It equals the producer's default `batch.size`.
const FIRST_RECORD_BYTES: i32 = 16 << 10;

/// Returns each group's total lag in records, on `topic` or on all topics. A group is omitted if it has no committed
/// offsets or the client may not describe it. The lag is `None` if none of the group's partitions has a leader.
///
/// # Errors
/// A broker cannot be reached.
pub async fn lags(
    cluster: &mut Cluster,
    groups: &[ListedGroup],
    topic: Option<&str>,
) -> Result<BTreeMap<String, Option<i64>>, ToolError> {
    let mut by_coordinator = BTreeMap::<i32, Vec<OffsetFetchRequestGroup>>::new();
    for group in groups.iter().filter(|group| group.r#type != "share") {
        let requested =
            OffsetFetchRequestGroup::default().with_group_id(GroupId(string(&group.name))).with_topics(None);
        by_coordinator.entry(group.coordinator).or_default().push(requested);
    }
    let mut committed = BTreeMap::<String, BTreeMap<TopicPartition, i64>>::new();
    for (coordinator, groups) in by_coordinator {
        let request = OffsetFetchRequest::default().with_groups(groups);
        for group in cluster.call_broker(coordinator, &request).await?.groups {
            let name = group.group_id.to_string();
            if let Ok(mut offsets) = offsets_of(group) {
                offsets.retain(|partition, _| topic.is_none_or(|topic| *partition.topic == *topic));
                committed.insert(name, offsets);
            }
        }
    }
    let partitions: BTreeSet<&TopicPartition> = committed.values().flat_map(BTreeMap::keys).collect();
    let ends = leaders::list_offsets(cluster, &leaders::at(partitions, LATEST), false).await?;
    let lag =
        |(partition, offset): (&TopicPartition, &i64)| Some((ends.get(partition)?.as_ref().ok()? - offset).max(0));
    let sum = |offsets: &BTreeMap<TopicPartition, i64>| offsets.iter().filter_map(lag).reduce(|sum, lag| sum + lag);
    let with_offsets = committed.iter().filter(|(_, offsets)| !offsets.is_empty());
    Ok(with_offsets.map(|(name, offsets)| (name.clone(), sum(offsets))).collect())
}

/// Returns the timestamp of each partition's first record at or after the committed offset, in milliseconds
/// since the Unix epoch. Partitions without such a record are omitted. Fetching stops at the timeout or at the first
/// error, such as an authorization failure. The timestamps found so far are then returned.
pub async fn first_unread_timestamps(
    cluster: Cluster,
    offsets: &[PartitionOffset],
    timeout: Duration,
) -> BTreeMap<TopicPartition, i64> {
    let ranges = offsets.iter().filter_map(|offset| {
        let partition = TopicPartition::new(offset.topic.as_str(), offset.partition);
        Some(((partition.clone(), offset.committed_offset?), (partition, offset.end_offset?)))
    });
    let (starts, ends) = ranges.unzip();
    let mut fetcher = Fetcher::new(cluster, starts, Some(ends), false).with_max_partition_bytes(FIRST_RECORD_BYTES);
    let mut timestamps = BTreeMap::new();
    let read = async {
        loop {
            let visit = |record: ConsumedRecord<'_>| {
                timestamps.entry(TopicPartition::new(record.topic, record.partition)).or_insert(record.timestamp);
            };
            let Ok(Progress::Continues) = fetcher.next(visit).await else { break };
            fetcher.retain(|partition| !timestamps.contains_key(partition));
        }
    };
    let _ = host::task::timeout(timeout, read).await;
    // Omit partitions whose first unread record has no timestamp (-1).
    timestamps.retain(|_, timestamp| *timestamp >= 0);
    timestamps
}
