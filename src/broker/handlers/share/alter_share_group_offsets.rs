//! AlterShareGroupOffsets v0: sets the offsets at which an empty share group continues.

use std::collections::BTreeMap;

use coordinator_runtime::coordinator_response;
use groups::share::{AlterShareGroupOffsets, PartitionErrors};
use model::acl::AclOperation;
use model::{ApiError, ErrorCode, TopicId};
use requests::FileSlice;
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestTopic as RequestTopic, AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition as Partition, AlterShareGroupOffsetsResponseTopic as Topic,
};
use wire::{Context, Handle, HandlerResponse};

use super::code_and_message;
use crate::node::Node;

impl Handle<AlterShareGroupOffsetsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: AlterShareGroupOffsetsRequest,
    ) -> HandlerResponse<AlterShareGroupOffsetsResponse, FileSlice> {
        let (rights, group) = (self.authorization(context), request.group_id);
        if let Err(error) = self.admit_share_admin(&rights, AclOperation::Read, &group) {
            return failed(ApiError::code(error)).into();
        }
        let (mut topics, mut offsets) = (Vec::with_capacity(request.topics.len()), BTreeMap::new());
        for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let found = self.metadata.topic_id(&topic.topic_name);
            let id = match rights.topic(AclOperation::Read, &topic.topic_name) {
                true => found.ok_or(ErrorCode::UnknownTopicOrPartition),
                false => Err(ErrorCode::TopicAuthorizationFailed),
            };
            if let Ok(id) = id {
                offsets.extend(topic.partitions.iter().map(|it| ((id, it.partition_index), it.start_offset)));
            }
            // As in Kafka, the response has the id even of a topic that the client may not read.
            topics.push((topic, found.unwrap_or_default(), id.err()));
        }
        let pending = self.groups.send(&group.clone(), AlterShareGroupOffsets { group, offsets });
        coordinator_response(pending, |result| match result.map_err(ApiError::code).flatten() {
            Ok(errors) => {
                let responses =
                    topics.into_iter().map(|(topic, id, error)| to_response(topic, id, error, &errors)).collect();
                AlterShareGroupOffsetsResponse { responses, ..Default::default() }
            }
            Err(error) => failed(error),
        })
    }
}

fn to_response(topic: RequestTopic, id: TopicId, of_topic: Option<ErrorCode>, errors: &PartitionErrors) -> Topic {
    let partitions = topic.partitions.iter().map(|it| it.partition_index).map(|partition_index| {
        let error = of_topic.map(ApiError::code).or_else(|| errors.get(&(id, partition_index)).cloned());
        let (error_code, error_message) = error.map(code_and_message).unwrap_or_default();
        Partition { partition_index, error_code, error_message, ..Default::default() }
    });
    let partitions = partitions.collect();
    Topic { topic_name: topic.topic_name, topic_id: id, partitions, ..Default::default() }
}

fn failed(error: ApiError) -> AlterShareGroupOffsetsResponse {
    let (error_code, error_message) = code_and_message(error);
    AlterShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
}
