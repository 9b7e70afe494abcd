//! Reads and writes what only the share coordinators know: which records a group has finished beyond its start offsets,
//! and whether its members have fetched. These APIs need the right ClusterAction, so the source's share coordinators
//! are asked only during a promotion.

use std::ops::Range;

use client::admin::offsets::ShareState;
use client::cluster::{Cluster, CoordinatorType};
use client::{ClientError, error};
use mirroring::joined_within;
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition};
use replicas::MetadataCache;
use wire::messages::{
    read_share_group_state as read, read_share_group_state_summary as summary, write_share_group_state as write,
};

use super::{Ends, Offsets, backlog};
use crate::Result;
use crate::calls::unanswered;

/// The states of records that are not delivered again.
const ACKNOWLEDGED: i8 = 2;
const ARCHIVED: i8 = 4;

/// The records of a partition that are finished, from the start offset on.
pub struct Finished {
    partition: TopicPartition,
    start: i64,
    ranges: Vec<Range<i64>>,
}

/// Returns true if another attempt to [`read`] may succeed. FENCED_LEADER_EPOCH does not count, because it lasts until
/// the partition gets another leader.
pub fn may_pass(error: &ClientError) -> bool {
    error.is_transient() && !error.is(ErrorCode::FencedLeaderEpoch)
}

/// Returns the partitions in which a group has finished records beyond `offsets`.
pub async fn read(source: &mut Cluster, group: &str, offsets: &Offsets, ends: &Ends) -> Result<Vec<Finished>> {
    let mut asked = Vec::new();
    for (partition, position) in offsets {
        if let Some(backlog) = backlog(position)
            && let Some(end) = ends.get(partition)
        {
            asked.push((partition, backlog, position.offset..*end));
        }
    }
    let keys = Vec::from_iter(asked.iter().map(|(partition, backlog, _)| (backlog.topic_id, partition.partition)));
    let mut requests = Vec::new();
    for ((partition, backlog, _), broker) in asked.iter().zip(coordinators(source, group, &keys).await?) {
        requests.push((broker, read_request(group, partition.partition, *backlog)));
    }
    let mut finished = Vec::new();
    for ((partition, _, bounds), response) in asked.into_iter().zip(source.call_spread(&requests).await) {
        let state = response?.results.pop().and_then(|mut topic| topic.partitions.pop()).ok_or_else(unanswered)?;
        error::check(state.error_code, state.error_message.as_deref())?;
        let mut ranges = Vec::new();
        for batch in state.state_batches {
            if [ACKNOWLEDGED, ARCHIVED].contains(&batch.delivery_state) {
                ranges.push(batch.first_offset.0..batch.last_offset.0.saturating_add(1));
            }
        }
        // The start offset may have moved on since it was read.
        ranges.push(bounds.start..state.start_offset.0);
        let ranges = joined_within(ranges, &bounds);
        if !ranges.is_empty() {
            finished.push(Finished { partition: partition.clone(), start: bounds.start, ranges });
        }
    }
    Ok(finished)
}

/// Returns true if a member of the group has fetched from the partition in this cluster.
///
/// On a member's first fetch, the partition's leader reads the state, which fences all lower leader epochs. A copy's
/// leader epoch is always above 0, so a read with epoch 0 is then fenced. If no member has fetched, the state still has
/// epoch 0, and such a read changes nothing.
pub async fn was_fetched(
    here: &mut Cluster,
    metadata: &MetadataCache,
    group: &str,
    partition: &TopicPartition,
) -> Result<bool> {
    let topic_id = metadata.topic_id(&partition.topic).ok_or_else(gone)?;
    let broker = coordinator(here, group, topic_id, partition.partition).await?;
    let state = ShareState { lag: None, topic_id, leader_epoch: LeaderEpoch(0) };
    let request = read_request(group, partition.partition, state);
    let mut response = here.call_broker(broker, &request).await?;
    let state = response.results.pop().and_then(|mut topic| topic.partitions.pop()).ok_or_else(unanswered)?;
    if state.error_code == ErrorCode::FencedLeaderEpoch.code() {
        return Ok(true);
    }
    error::check(state.error_code, state.error_message.as_deref())?;
    Ok(false)
}

/// Marks records as acknowledged in this cluster. The group's start offsets must have been set before.
pub async fn write(here: &mut Cluster, metadata: &MetadataCache, group: &str, finished: &[Finished]) -> Result<()> {
    for one in finished {
        let index = one.partition.partition;
        let topic_id = metadata.topic_id(&one.partition.topic).ok_or_else(gone)?;
        let (_, leader_epoch) = metadata.leader_of(topic_id, index).ok_or_else(gone)?;
        let broker = coordinator(here, group, topic_id, index).await?;

        let mut response = here.call_broker(broker, &summary_request(group, topic_id, index)).await?;
        let state = response.results.pop().and_then(|mut topic| topic.partitions.pop()).ok_or_else(unanswered)?;
        error::check(state.error_code, state.error_message.as_deref())?;

        let partition = write::PartitionData { state_epoch: state.state_epoch, leader_epoch, ..one.to_update() };
        let topic = write::WriteStateData { topic_id, partitions: vec![partition], ..Default::default() };
        let request = write::WriteShareGroupStateRequest {
            group_id: group.to_owned(),
            topics: vec![topic],
            ..Default::default()
        };
        let mut response = here.call_broker(broker, &request).await?;
        let result = response.results.pop().and_then(|mut topic| topic.partitions.pop()).ok_or_else(unanswered)?;
        error::check(result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}

impl Finished {
    fn to_update(&self) -> write::PartitionData {
        let batch = |range: &Range<i64>| write::StateBatch {
            first_offset: Offset(range.start),
            last_offset: Offset(range.end - 1),
            delivery_state: ACKNOWLEDGED,
            delivery_count: 1,
            ..Default::default()
        };
        let count: i64 = self.ranges.iter().map(|range| range.end - range.start).sum();
        write::PartitionData {
            partition: self.partition.partition,
            start_offset: Offset(self.start),
            delivery_complete_count: i32::try_from(count).unwrap_or(i32::MAX),
            state_batches: self.ranges.iter().map(batch).collect(),
            ..Default::default()
        }
    }
}

fn gone() -> ClientError {
    ClientError::kafka(ErrorCode::UnknownTopicOrPartition, "one of its topics has been deleted here")
}

async fn coordinator(cluster: &mut Cluster, group: &str, topic_id: TopicId, index: PartitionIndex) -> Result<i32> {
    coordinators(cluster, group, &[(topic_id, index)]).await?.pop().ok_or_else(unanswered)
}

async fn coordinators(
    cluster: &mut Cluster,
    group: &str,
    partitions: &[(TopicId, PartitionIndex)],
) -> Result<Vec<i32>> {
    let keys = Vec::from_iter(partitions.iter().map(|(topic_id, index)| format!("{group}:{topic_id}:{index}")));
    let mut found = cluster.coordinators(CoordinatorType::Share, &keys).await?;
    keys.iter().map(|key| found.remove(key).unwrap_or_else(|| Err(unanswered()))).collect()
}

fn read_request(group: &str, partition: PartitionIndex, backlog: ShareState) -> read::ReadShareGroupStateRequest {
    let partitions = vec![read::PartitionData { partition, leader_epoch: backlog.leader_epoch, ..Default::default() }];
    let topics = vec![read::ReadStateData { topic_id: backlog.topic_id, partitions, ..Default::default() }];
    read::ReadShareGroupStateRequest { group_id: group.to_owned(), topics, ..Default::default() }
}

fn summary_request(
    group: &str,
    topic_id: TopicId,
    partition: PartitionIndex,
) -> summary::ReadShareGroupStateSummaryRequest {
    let partitions = vec![summary::PartitionData { partition, ..Default::default() }];
    let topics = vec![summary::ReadStateSummaryData { topic_id, partitions, ..Default::default() }];
    summary::ReadShareGroupStateSummaryRequest { group_id: group.to_owned(), topics, ..Default::default() }
}
