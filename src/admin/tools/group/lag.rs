//! The lag of groups, measured as a number of records and as a duration.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::ClientError;
use client::cluster::Cluster;
use client::consumer::offsets::{committed, offsets_of};
use client::consumer::{ConsumedRecord, Fetcher, Progress};
use client::leaders::{self, LATEST};
use client::protocol::string;
use host::task::compiled_once;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use kafka_protocol::messages::{GroupId, OffsetFetchRequest};
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use super::describe::PartitionOffset;
use super::list::ListedGroup;
use super::share;
use crate::error::ToolError;

/// The fetch size per partition when only one record is needed. It equals the producer's default `batch.size`.
const FIRST_RECORD_BYTES: i32 = 16 << 10;

/// Returns each group's total lag in records, on `topic` or on all topics. A group is omitted if it has no committed
/// offsets or the client may not describe it. The lag is `None` if any part of it is unknown, because a
/// partial sum would look like a group that is catching up.
///
/// # Errors
/// A broker cannot be reached.
#[compiled_once]
pub async fn lags(
    cluster: &mut Cluster,
    groups: &[ListedGroup],
    topic: Option<&str>,
) -> Result<BTreeMap<String, Option<i64>>, ToolError> {
    let (shares, groups): (Vec<&ListedGroup>, Vec<&ListedGroup>) = groups.iter().partition(|group| group.is_share());
    let (mut lags, mut committed) = (share_lags(cluster, &shares, topic).await?, BTreeMap::new());
    for (group, offsets) in committed_offsets(cluster, &groups).await {
        match offsets {
            Ok(mut offsets) => {
                offsets.retain(|partition, _| topic.is_none_or(|topic| *partition.topic == *topic));
                committed.extend((!offsets.is_empty()).then_some((group.name.clone(), offsets)));
            }
            Err(error) if error.is_transient() => {
                let what = format!("the lag of the groups of broker {}", group.coordinator);
                cluster.tolerate::<(), _>(what, Err(error))?;
                // With a `topic`, leave the group out, because it is not even known whether the group reads that topic.
                lags.extend(topic.is_none().then(|| (group.name.clone(), None)));
            }
            Err(_) => {}
        }
    }
    let partitions: BTreeSet<&TopicPartition> = committed.values().flat_map(BTreeMap::keys).collect_set();
    let ends = leaders::list_offsets(cluster, &leaders::at(partitions, LATEST), false).await?;
    cluster.missing().add_partitions("the lag and end offsets", true, leaders::failures(&ends));
    let lag = |(partition, offset): (&TopicPartition, &i64)| match ends.get(partition)? {
        Ok(end) => Some((end - offset).max(0)),
        Err(error) => error.is(ErrorCode::UnknownTopicOrPartition).then_some(0),
    };
    lags.extend(committed.iter().map(|(name, offsets)| (name.clone(), offsets.iter().map(lag).sum())));
    Ok(lags)
}

/// Works like [`lags`] for share groups, whose coordinators compute the lag.
async fn share_lags(
    cluster: &mut Cluster,
    groups: &[&ListedGroup],
    topic: Option<&str>,
) -> Result<BTreeMap<String, Option<i64>>, ToolError> {
    let mut lags = BTreeMap::new();
    for ListedGroup { name, .. } in groups.iter().copied() {
        match share::progress(cluster, name).await {
            Ok(mut progress) => {
                progress.retain(|partition, _| topic.is_none_or(|topic| *partition.topic == *topic));
                cluster.missing().add_partitions("the lag and start offsets", true, leaders::failures(&progress));
                lags.extend((!progress.is_empty()).then(|| (name.clone(), share::total_lag(progress.values()))));
            }
            Err(error) if error.is_transient() => {
                cluster.tolerate::<(), _>(format!("the lag of group {name}"), Err(error))?;
                lags.extend(topic.is_none().then(|| (name.clone(), None)));
            }
            Err(_) => {}
        }
    }
    Ok(lags)
}

/// Returns the committed offsets of each group, with one request to each coordinator.
pub async fn committed_offsets<'a>(
    cluster: &mut Cluster,
    groups: &[&'a ListedGroup],
) -> Vec<(&'a ListedGroup, Result<BTreeMap<TopicPartition, i64>, ClientError>)> {
    let mut requests = BTreeMap::<i32, OffsetFetchRequest>::new();
    for group in groups {
        let requested =
            OffsetFetchRequestGroup::default().with_group_id(GroupId(string(&group.name))).with_topics(None);
        requests.entry(group.coordinator).or_default().groups.push(requested);
    }
    let mut found = BTreeMap::new();
    for (id, response) in cluster.call_brokers(requests.iter().map(|(id, it)| (*id, it)).collect()).await {
        let entry = |group: OffsetFetchResponseGroup| (group.group_id.to_string(), offsets_of(group));
        found.insert(id, response.map(|response| response.groups.into_iter().map(entry).collect_map()));
    }
    let mut all = Vec::new();
    for group in groups {
        let offsets = match found.get_mut(&group.coordinator) {
            // Before Kafka 3.0, a request has only one group.
            Some(Err(error)) if error.is(ErrorCode::UnsupportedVersion) => committed(cluster, &group.name).await,
            Some(Err(error)) => Err(error.clone()),
            Some(Ok(offsets)) => offsets.remove(&group.name).unwrap_or_else(|| Ok(BTreeMap::new())),
            None => Ok(BTreeMap::new()),
        };
        all.push((*group, offsets));
    }
    all
}

/// Returns the timestamp of each partition's first record at or after the committed offset, in milliseconds
/// since the Unix epoch. Partitions without such a record are omitted. Fetching stops at the timeout or at the first
/// error, such as an authorization failure. The timestamps found so far are then returned.
#[compiled_once]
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
