//! DeleteRecords v0 to v2: deletes all records below an offset (KIP-107). The response waits until all live replicas
//! have deleted them (`DelayedDeleteRecords`).

use std::sync::Arc;
use std::time::Duration;

use config::topic_rule::is_repartition_topic;
use indexmap::IndexMap;
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, Offset, PartitionIndex};
use replicas::Partition;
use replicas::delete_records::DelayedDelete;
use requests::audit::Caller;
use requests::{Authorization, FileSlice};
use wire::{Context, Handle, HandlerResponse};

use crate::handlers::audit;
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
        let caller = Caller::of(context);
        let mut delayed = Vec::new();
        let mut results: Vec<DeleteRecordsTopicResult> = Vec::with_capacity(topics.len());
        for (name, requested) in topics {
            let permitted = self.may_trim(&rights, &caller, &name);
            let is_routine = is_repartition_topic(&name) && audit::streaks::continues_streak(context.session(), &name);
            let mut partitions = Vec::with_capacity(requested.len());
            for (index, offset) in requested {
                let mut response = DeleteRecordsPartitionResult::default().with_partition_index(index);
                let deleted = match permitted {
                    Ok(()) => self.trim(&caller, &name, PartitionIndex(index), offset, is_routine).await,
                    Err(error) => Err(error),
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

impl Node {
    fn may_trim(&self, rights: &Authorization, caller: &Caller, topic: &str) -> Result<(), ErrorCode> {
        if !rights.topic(AclOperation::Delete, topic) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        self.metadata.with_image(|image| controller::rules::check_trim(image, topic)).map_err(|error| {
            caller.refused(&format!("topic {topic}"), &error);
            error.code
        })
    }

    /// Raises the log start offset of a partition, and writes the audit line.
    async fn trim(
        &self,
        caller: &Caller,
        topic: &str,
        index: PartitionIndex,
        offset: i64,
        is_routine: bool,
    ) -> Result<(Arc<Partition>, Offset), ErrorCode> {
        let old = self.replicas.partitions.led_by_name(topic, index).map(|partition| partition.log().start_offset());
        let deleted = self.replicas.delete_before(topic, index, offset).await;
        let resource = format!("partition {topic}-{index}");
        match (old, &deleted) {
            (Ok(old), Ok((_, new))) if *new <= old => {}
            (_, Ok(_)) if is_routine => caller.sum_up(&resource),
            (old, Ok((_, new))) => {
                let old = old.map(|old| format!("start={old}")).unwrap_or_default();
                caller.changed(&resource, &old, &format!("start={new}"));
            }
            (_, Err(error)) => audit::log(caller, *error, &resource, "", &format!("start={offset}")),
        }
        deleted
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
