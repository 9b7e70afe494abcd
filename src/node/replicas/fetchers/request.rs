//! Builds the requests of a follower and reads the responses (Fetch v17, ListOffsets).

use std::io;

use indexmap::IndexMap;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse};
use kafka_protocol::protocol::StrBytes;
use model::{ErrorCode, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicName};
use replication::follower::{FetchRequestData, PartitionRequest, PartitionResponse, TopicIdPartition};
use wire::own_fields::{CompactedTail, OwnField};

use crate::metadata_cache::MetadataCache;

/// Returns the Fetch request. `wait_limit_ms` caps its `max_wait_ms`, for example so that the fetch returns in time
/// to retry a partition that is backing off.
pub fn fetch(metadata: &MetadataCache, request: &FetchRequestData, wait_limit_ms: Option<i64>) -> FetchRequest {
    let config = metadata.config();
    let replication = &config.replication;
    // Keep the partitions in order: start a new topic entry whenever the topic changes. A topic may thus be listed more
    // than once.
    let mut topics: Vec<(TopicId, Vec<FetchPartition>)> = Vec::new();
    for ((topic, index), request) in &request.partitions {
        let next = partition(*index, request, replication.fetch_max_bytes);
        match topics.last_mut() {
            Some((last, partitions)) if *last == *topic => partitions.push(next),
            _ => topics.push((*topic, vec![next])),
        }
    }
    let mut forgotten: IndexMap<TopicId, Vec<i32>> = IndexMap::new();
    for (topic, index) in &request.forgotten {
        forgotten.entry(*topic).or_default().push(index.0);
    }
    let wait_limit_ms = wait_limit_ms.map_or(i32::MAX, |ms| i32::try_from(ms.max(1)).unwrap_or(i32::MAX));
    let state =
        ReplicaState::default().with_replica_id(BrokerId(metadata.id().0)).with_replica_epoch(metadata.epoch().0);
    FetchRequest::default()
        .with_replica_state(state)
        .with_max_wait_ms(replication.fetch_wait_max_ms.min(wait_limit_ms))
        .with_min_bytes(replication.fetch_min_bytes)
        .with_max_bytes(replication.fetch_response_max_bytes)
        .with_session_id(request.session_id)
        .with_session_epoch(request.epoch)
        .with_topics(
            topics
                .into_iter()
                .map(|(id, partitions)| FetchTopic::default().with_topic_id(id.0).with_partitions(partitions))
                .collect(),
        )
        .with_forgotten_topics_data(
            forgotten
                .into_iter()
                .map(|(id, partitions)| ForgottenTopic::default().with_topic_id(id.0).with_partitions(partitions))
                .collect(),
        )
}

fn partition(index: PartitionIndex, request: &PartitionRequest, max_bytes: i32) -> FetchPartition {
    FetchPartition::default()
        .with_partition(index.0)
        .with_fetch_offset(request.fetch_offset.0)
        .with_log_start_offset(request.log_start.0)
        .with_current_leader_epoch(request.leader_epoch.0)
        .with_last_fetched_epoch(request.last_fetched_epoch.unwrap_or(LeaderEpoch::NONE).0)
        .with_partition_max_bytes(max_bytes)
}

/// Returns the partitions of a response.
pub fn partitions(response: FetchResponse) -> impl Iterator<Item = (TopicIdPartition, PartitionData)> {
    response.responses.into_iter().flat_map(|topic| {
        let id = TopicId::from(topic.topic_id);
        topic.partitions.into_iter().map(move |data| ((id, PartitionIndex(data.partition_index)), data))
    })
}

/// Returns the kind of a partition's response: an error, a diverging epoch or records.
pub fn partition_response(data: &PartitionData) -> PartitionResponse {
    match error(data.error_code) {
        ErrorCode::None if data.diverging_epoch.epoch >= 0 => PartitionResponse::Diverging {
            epoch: LeaderEpoch(data.diverging_epoch.epoch),
            end: Offset(data.diverging_epoch.end_offset),
        },
        ErrorCode::None => PartitionResponse::Records { log_start: Offset(data.log_start_offset) },
        error => PartitionResponse::Failed(error),
    }
}

/// Returns true if the leader reports that its compaction has removed the offsets at which the follower's log ends, and
/// that a later leader epoch follows. The two logs cannot be compared there.
pub fn is_tail_compacted(data: &PartitionData) -> bool {
    data.unknown_tagged_fields.contains_key(&CompactedTail::TAG)
}

/// Returns a follower's ListOffsets request for one of the special negative timestamps.
pub fn offsets(
    node: NodeId,
    topic: &TopicName,
    index: PartitionIndex,
    epoch: LeaderEpoch,
    timestamp: i64,
) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(index.0)
        .with_current_leader_epoch(epoch.0)
        .with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default()
        .with_name(StrBytes::from(topic.to_string()).into())
        .with_partitions(vec![partition]);
    ListOffsetsRequest::default().with_replica_id(BrokerId(node.0)).with_topics(vec![topic])
}

/// Returns the leader epoch and the offset in the response to [`offsets`].
pub fn only_offset(response: &ListOffsetsResponse) -> io::Result<(LeaderEpoch, Offset)> {
    let found = response.topics.first().and_then(|topic| topic.partitions.first()).ok_or(io::ErrorKind::InvalidData)?;
    match error(found.error_code) {
        ErrorCode::None => Ok((LeaderEpoch(found.leader_epoch), Offset(found.offset))),
        error => Err(io::Error::other(error.name())),
    }
}

/// Converts the error code of a response. A code that Ottla does not recognize becomes UNKNOWN_SERVER_ERROR.
pub fn error(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::TestBroker;

    #[test]
    fn a_fetch_keeps_the_order_of_partitions_across_topics() {
        let from_start = PartitionRequest {
            fetch_offset: Offset(0),
            log_start: Offset(0),
            leader_epoch: LeaderEpoch(0),
            last_fetched_epoch: None,
        };
        let (a, b) = (TopicId::from_bytes([1; 16]), TopicId::from_bytes([2; 16]));
        let partitions = [(a, 1), (a, 2), (b, 0), (a, 0)].map(|(id, index)| ((id, PartitionIndex(index)), from_start));
        let data = FetchRequestData { session_id: 0, epoch: 0, partitions: partitions.to_vec(), forgotten: vec![] };
        let request = fetch(&TestBroker::new().replicas.metadata, &data, None);
        let topics: Vec<_> = request.topics.iter().map(|it| (it.topic_id, it.partitions.len())).collect();
        assert_eq!(topics, [(a.0, 2), (b.0, 1), (a.0, 1)]);
    }
}
