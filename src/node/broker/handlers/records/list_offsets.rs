//! ListOffsets v1 to v11: offsets by timestamp, and by the special negative timestamps (KIP-79, KIP-734, KIP-405,
//! KIP-1005, KIP-1023).

use std::collections::BTreeSet;

use host::task::{JoinSet, TimeSlice};
use indexmap::IndexMap;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex};
use replicas::FetchIsolation;
use replicas::offsets::{OffsetLookup, Requester};
use requests::FileSlice;
use storage::log::TimestampAndOffset;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<ListOffsetsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ListOffsetsRequest,
    ) -> HandlerResponse<ListOffsetsResponse, FileSlice> {
        // Replicas and debugging consumers (replica id -2) see up to the log end offset. Debugging consumers may also
        // query followers.
        let isolation = match (request.replica_id.0, request.isolation_level) {
            (-1, 1) => FetchIsolation::TxnCommitted,
            (-1, _) => FetchIsolation::HighWatermark,
            _ => FetchIsolation::LogEnd,
        };
        let requester = Requester { isolation, of_any_replica: request.replica_id.0 == -2 };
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
        let mut searches = JoinSet::new();
        let mut responses: Vec<ListOffsetsTopicResponse> = Vec::with_capacity(topics.len());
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
                    self.replicas.offset_at(
                        &name,
                        PartitionIndex(index),
                        requested.current_leader_epoch,
                        requested.timestamp,
                        requester,
                    )
                };
                let result = match result {
                    Ok(OffsetLookup::Found(found)) => Ok(found),
                    Ok(OffsetLookup::Remote(search)) => {
                        let place = (responses.len(), partitions.len());
                        searches.spawn(async move { (place, search.await) });
                        Err(ErrorCode::RequestTimedOut)
                    }
                    Err(error) => Err(error),
                };
                partitions.push(partition_response(context, index, result));
            }
            responses.push(ListOffsetsTopicResponse::default().with_name(name).with_partitions(partitions));
        }
        if searches.is_empty() {
            return ListOffsetsResponse::default().with_topics(responses).into();
        }
        // The request's own timeout takes precedence over the broker's (KIP-1075).
        let timeout_ms = match request.timeout_ms {
            ms @ 1.. => ms.into(),
            _ => self.config().remote.list_offsets_timeout_ms,
        };
        let (deadline, context) = (host::clock::monotonic().plus_ms(timeout_ms.unsigned_abs()), context.clone());
        HandlerResponse::Later(Box::pin(async move {
            while let Ok(Some(finished)) = host::task::timeout_at(deadline, searches.join_next()).await {
                if let Ok(((topic, partition), result)) = finished
                    && let Some(response) = responses.get_mut(topic).and_then(|it| it.partitions.get_mut(partition))
                {
                    *response = partition_response(&context, response.partition_index, result);
                }
            }
            ListOffsetsResponse::default().with_topics(responses).into()
        }))
    }
}

fn partition_response(
    context: &Context,
    index: i32,
    result: Result<TimestampAndOffset, ErrorCode>,
) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
    match result {
        Ok(Some((timestamp, offset, epoch))) => {
            let epoch = if context.knows_leader_epoch_of_offsets() { epoch.0 } else { -1 };
            response.with_timestamp(timestamp.0).with_offset(offset.0).with_leader_epoch(epoch)
        }
        Ok(None) => response,
        Err(ErrorCode::OffsetNotAvailable) if !context.knows_offset_not_available() => {
            response.with_error_code(ErrorCode::LeaderNotAvailable.code())
        }
        Err(error) => response.with_error_code(error.code()),
    }
}
