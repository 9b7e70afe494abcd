//! DeleteRecords v0 to v2: deletes all records below an offset (KIP-107). The response waits until all live replicas
//! have deleted them (`DelayedDeleteRecords`).

use std::sync::Arc;

use indexmap::IndexMap;
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, Offset, PartitionIndex, TopicName};
use tokio::sync::Notify;
use wire::{Context, Handle, HandlerResponse};

use crate::node::{FileSlice, Node};
use crate::partition::Partition;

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
                    true => self.delete_before(&name, index, offset),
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
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let timeout_ms = request.timeout_ms;
        HandlerResponse::Later(Box::pin(async move {
            node.wait_for_replicas(&mut results, delayed, timeout_ms).await;
            DeleteRecordsResponse::default().with_topics(results).into()
        }))
    }
}

/// A deletion that is complete on this leader, but not yet on all live replicas.
struct DelayedDelete {
    /// Position in the response: index of the topic, and of the partition in it.
    at: (usize, usize),
    partition: Arc<Partition>,
    target_offset: Offset,
}

impl Node {
    /// Waits until the low watermark of each partition reaches the requested offset. Sets the error code of partitions
    /// that fail or time out. A partition that times out keeps the low watermark already in `results`.
    async fn wait_for_replicas(
        &self,
        results: &mut [DeleteRecordsTopicResult],
        mut delayed: Vec<DelayedDelete>,
        timeout_ms: i32,
    ) {
        let deadline = host::clock::monotonic().plus_ms(u64::try_from(timeout_ms).unwrap_or(0));
        let watcher = Arc::new(Notify::new());
        delayed.iter().for_each(|delayed| delayed.partition.delayed_deletes.park(&watcher));
        let check = || {
            // Keep only the deletions that must still wait. `watcher` was registered before the first check, so no
            // wakeup is lost.
            delayed.retain(|DelayedDelete { at, partition, target_offset }| {
                let low_watermark = self
                    .led_partition(partition.topic_id, partition.id.partition)
                    .and_then(|partition| partition.low_watermark());
                let is_done =
                    low_watermark.is_err() || low_watermark.is_ok_and(|low_watermark| low_watermark >= *target_offset);
                if let (true, Some(response)) = (is_done, response_at(results, *at)) {
                    set_low_watermark(response, low_watermark);
                }
                !is_done
            });
            delayed.is_empty().then_some(())
        };
        if host::task::wait_for_until(deadline, &watcher, check).await.is_none() {
            for DelayedDelete { at, .. } in delayed {
                if let Some(response) = response_at(results, at) {
                    response.error_code = ErrorCode::RequestTimedOut.code();
                }
            }
        }
    }

    /// Deletes the records on this leader; offset -1 means the high watermark. Returns the partition and the log start
    /// offset that all replicas must reach.
    fn delete_before(&self, topic: &str, index: i32, offset: i64) -> Result<(Arc<Partition>, Offset), ErrorCode> {
        if TopicName::from(topic).is_internal() {
            return Err(ErrorCode::InvalidTopicException);
        }
        let partition = self.led_partition_by_name(topic, PartitionIndex(index))?;
        let config = partition.log().config();
        if config.compact && !config.delete {
            return Err(ErrorCode::PolicyViolation);
        }
        let high_watermark = partition.log().high_watermark();
        let delete_offset = if offset == -1 { high_watermark } else { Offset(offset) };
        if delete_offset.0 < 0 || delete_offset > high_watermark {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        partition.delete_records(delete_offset)?.map_err(|error| self.read_failed(&partition.id, &error))?;
        partition.consumer_fetches.wake();
        Ok((partition, delete_offset))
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
