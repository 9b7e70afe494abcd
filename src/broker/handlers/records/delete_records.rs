//! DeleteRecords v0 to v2: deletes all records below an offset (KIP-107). The response waits until all live replicas
//! have deleted them (`DelayedDeleteRecords`).

use std::time::Duration;

use indexmap::IndexMap;
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, Offset, PartitionIndex};
use replicas::delete_records::DelayedDelete;
use requests::FileSlice;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DeleteRecordsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteRecordsRequest,
    ) -> HandlerResponse<DeleteRecordsResponse, FileSlice> {
        // If a partition is listed more than once, use the offset of its last entry. Ignore topics without partitions.
        let mut topics: IndexMap<_, IndexMap<i32, i64>> = IndexMap::new();
        for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let requested = topic.partitions.iter().map(|requested| (requested.partition_index, requested.offset));
            topics.entry(topic.name).or_default().extend(requested);
        }
        let rights = self.authorization(context);
        let mut delayed = Vec::new();
        let mut results: Vec<DeleteRecordsTopicResult> = Vec::with_capacity(topics.len());
        for (name, requested) in topics {
            let is_authorized = rights.topic(AclOperation::Delete, &name);
            let mut partitions = Vec::with_capacity(requested.len());
            for (index, offset) in requested {
                let mut response = DeleteRecordsPartitionResult::default().with_partition_index(index);
                let deleted = match is_authorized {
                    true => self.replicas.delete_before(&name, PartitionIndex(index), offset).await,
                    false => Err(ErrorCode::TopicAuthorizationFailed),
                };
                let low_watermark = deleted.as_ref().map_err(|error| *error).and_then(|(it, _)| it.low_watermark());
                set_low_watermark(&mut response, low_watermark);
                if let (Ok((partition, target_offset)), Ok(low_watermark)) = (deleted, low_watermark)
                    && low_watermark < target_offset
                {
                    delayed.push(DelayedDelete { at: (results.len(), partitions.len()), partition, target_offset });
                }
                partitions.push(response);
            }
            results.push(DeleteRecordsTopicResult::default().with_name(name).with_partitions(partitions));
        }
        if delayed.is_empty() {
            return DeleteRecordsResponse::default().with_topics(results).into();
        }
        let replicas = self.replicas.clone();
        let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        HandlerResponse::Later(Box::pin(async move {
            let done = |at: &(usize, usize), low_watermark| {
                if let Some(response) = response_at(&mut results, *at) {
                    set_low_watermark(response, low_watermark);
                }
            };
            // A partition that times out keeps the low watermark that it has in `results`.
            for DelayedDelete { at, .. } in replicas.wait_for_deletions(delayed, timeout, done).await {
                if let Some(response) = response_at(&mut results, at) {
                    response.error_code = ErrorCode::RequestTimedOut.code();
                }
            }
            DeleteRecordsResponse::default().with_topics(results).into()
        }))
    }
}

fn response_at(
    results: &mut [DeleteRecordsTopicResult],
    (topic, partition): (usize, usize),
) -> Option<&mut DeleteRecordsPartitionResult> {
    results.get_mut(topic)?.partitions.get_mut(partition)
}

fn set_low_watermark(response: &mut DeleteRecordsPartitionResult, low_watermark: Result<Offset, ErrorCode>) {
    match low_watermark {
        Ok(low_watermark) => (response.low_watermark, response.error_code) = (low_watermark.0, ErrorCode::None.code()),
        Err(error) => (response.low_watermark, response.error_code) = (-1, error.code()),
    }
}
