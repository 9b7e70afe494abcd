//! ListOffsets v1 to v11: offsets by timestamp, and by the special negative timestamps (KIP-79, KIP-734, KIP-405,
//! KIP-1005, KIP-1023).

use std::collections::BTreeSet;

use host::task::TimeSlice;
use indexmap::IndexMap;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp};
use wire::{Context, Handle, HandlerResponse};

use crate::node::{FileSlice, Node};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The end of the log as the requester sees it.
#[derive(Clone, Copy)]
enum VisibleEnd {
    LastStableOffset,
    HighWatermark,
    LogEnd,
}

#[derive(Clone, Copy)]
struct Requester {
    visible_end: VisibleEnd,
    of_any_replica: bool,
}

type FoundOffset = Option<(Timestamp, Offset, LeaderEpoch)>;

impl Handle<ListOffsetsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ListOffsetsRequest,
    ) -> HandlerResponse<ListOffsetsResponse, FileSlice> {
        // Replicas and debugging consumers (replica id -2) see up to the log end offset. Debugging consumers may also
        // query followers.
        let visible_end = match (request.replica_id.0, request.isolation_level) {
            (-1, 1) => VisibleEnd::LastStableOffset,
            (-1, _) => VisibleEnd::HighWatermark,
            _ => VisibleEnd::LogEnd,
        };
        let requester = Requester { visible_end, of_any_replica: request.replica_id.0 == -2 };
        let mut time_slice = TimeSlice::default();
        let mut topics: IndexMap<_, IndexMap<i32, _>> = IndexMap::new();
        let mut duplicates = BTreeSet::new();
        for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let partitions = topics.entry(topic.name.clone()).or_default();
            for requested in topic.partitions {
                if partitions.insert(requested.partition_index, requested.clone()).is_some() {
                    duplicates.insert((topic.name.clone(), requested.partition_index));
                }
            }
        }
        let rights = self.authorization(context);
        let mut responses = Vec::with_capacity(topics.len());
        for (name, requested) in topics {
            let is_authorized = rights.topic(AclOperation::Describe, &name);
            let mut partitions = Vec::with_capacity(requested.len());
            for (index, requested) in requested {
                // Each lookup by timestamp may decompress a large batch, so yield to other expensive requests between
                // lookups.
                time_slice.yield_if_over().await;
                let result = if !is_authorized {
                    Err(ErrorCode::TopicAuthorizationFailed)
                } else if duplicates.contains(&(name.clone(), index)) {
                    Err(ErrorCode::InvalidRequest)
                } else if !context.knows_special_time(requested.timestamp) {
                    Err(ErrorCode::UnsupportedVersion)
                } else {
                    self.offset_at(&name, index, requested.current_leader_epoch, requested.timestamp, requester)
                };
                let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
                partitions.push(match result {
                    Ok(Some((timestamp, offset, epoch))) => {
                        let epoch = if context.knows_leader_epoch_of_offsets() { epoch.0 } else { -1 };
                        response.with_timestamp(timestamp.0).with_offset(offset.0).with_leader_epoch(epoch)
                    }
                    Ok(None) => response,
                    Err(ErrorCode::OffsetNotAvailable) if !context.knows_offset_not_available() => {
                        response.with_error_code(ErrorCode::LeaderNotAvailable.code())
                    }
                    Err(error) => response.with_error_code(error.code()),
                });
            }
            responses.push(ListOffsetsTopicResponse::default().with_name(name).with_partitions(partitions));
        }
        ListOffsetsResponse::default().with_topics(responses).into()
    }
}

impl Node {
    fn offset_at(
        &self,
        topic: &str,
        index: i32,
        current_epoch: i32,
        timestamp: i64,
        Requester { visible_end, of_any_replica }: Requester,
    ) -> Result<FoundOffset, ErrorCode> {
        let partition = self.replica_by_name(topic, PartitionIndex(index))?;
        match of_any_replica {
            true => partition.check_epoch(current_epoch)?,
            false => partition.check_leads(current_epoch)?,
        }
        let log = partition.log();
        let end = match visible_end {
            VisibleEnd::LastStableOffset => log.last_stable_offset(),
            VisibleEnd::HighWatermark => log.high_watermark(),
            VisibleEnd::LogEnd => log.end_offset(),
        };
        let storage_error = |error| self.read_failed(&partition.id, &error);
        // A new leader's high watermark may lag behind the previous leader's. Until the high watermark catches up,
        // return OFFSET_NOT_AVAILABLE instead of an answer that might miss committed records (KIP-207).
        let may_lag = !matches!(visible_end, VisibleEnd::LogEnd) && partition.is_high_watermark_behind();
        let unknown = || if may_lag { Err(ErrorCode::OffsetNotAvailable) } else { Ok(None) };
        let if_visible = |found: FoundOffset| match found.filter(|(_, offset, _)| *offset < end) {
            None => unknown(),
            found => Ok(found),
        };
        let epoch_of = |offset| log.epoch_at(offset).unwrap_or(LeaderEpoch::NONE);
        Ok(match timestamp {
            LATEST if may_lag => return unknown(),
            LATEST => Some((Timestamp::NONE, end, partition.leader_epoch())),
            EARLIEST | EARLIEST_LOCAL => {
                let start = log.start_offset();
                Some((Timestamp::NONE, start, epoch_of(start)))
            }
            // There is no tiered storage, so report these offsets as unknown (-1).
            LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Some((Timestamp::NONE, Offset::NONE, LeaderEpoch::NONE)),
            MAX_TIMESTAMP => if_visible(log.max_timestamp_offset().map_err(storage_error)?)?,
            time if time >= 0 => if_visible(log.offset_for_timestamp(Timestamp(time)).map_err(storage_error)?)?,
            _ => return Err(ErrorCode::UnsupportedVersion),
        })
    }
}
