//! AlterShareGroupOffsets v0: sets the offsets at which an empty share group continues.

use std::collections::BTreeMap;

use coordinator_runtime::coordinator_result;
use groups::share::{AlterShareGroupOffsets, PartitionErrors};
use mirroring::Tag;
use model::acl::AclOperation;
use model::{ApiError, ErrorCode, TopicId};
use requests::FileSlice;
use requests::audit::Caller;
use sorting::Collect as _;
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestTopic as RequestTopic, AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition as Partition, AlterShareGroupOffsetsResponseTopic as Topic,
};
use wire::{Context, Handle, HandlerResponse};

use super::code_and_message;
use crate::handlers::audit;
use crate::handlers::audit::offsets::{Offsets, is_rewind, log_moves, share_offsets};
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
        if let Err(error) = Box::pin(self.storms.admit_group(context, &self.groups, &group)).await {
            return failed(ApiError::code(error)).into();
        }
        // A mirror copies a group's offsets from the source cluster. Refuse such a request once the topic is no longer
        // mirrored. The group may have continued to consume in this cluster, and a late request would rewind it.
        let is_mirrored = |topic: &RequestTopic| {
            self.metadata.with_image(|image| Tag::of(image, &topic.topic_name).is_some_and(|it| !it.state.has_ended()))
        };
        let is_of_mirror = request.unknown_tags.contains_key(&(mirroring::TAG as u32));
        if is_of_mirror && !request.topics.iter().all(is_mirrored) {
            return failed(ApiError::code(ErrorCode::PolicyViolation)).into();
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
        let names = topics.iter().map(|(topic, id, _)| (*id, topic.topic_name.clone())).collect_map();
        let wanted = names.values().collect_set();
        let old = share_offsets(self, &group, |name| wanted.contains(name)).await;
        let alter = AlterShareGroupOffsets { group: group.clone(), offsets: offsets.clone() };
        let pending = self.groups.send(&group, alter);
        if let Err(error) = &pending {
            return failed(ApiError::code(*error)).into();
        }
        let caller = Caller::of(context);
        audit::to_the_end(async move {
            let result = coordinator_result(pending).await.map_err(ApiError::code).flatten();
            let mut new = Offsets::new();
            for ((id, index), offset) in offsets {
                if !result.as_ref().is_ok_and(|errors| errors.contains_key(&(id, index))) {
                    new.extend(names.get(&id).map(|name| ((name.clone(), index), offset)));
                }
            }
            let code = result.as_ref().map_or_else(|error| error.code, |_| ErrorCode::None);
            let is_routine = is_of_mirror && !is_rewind(&old, &new);
            if !is_routine && !new.is_empty() {
                log_moves(&caller, code, &group, &old, &new);
            } else if is_routine && code == ErrorCode::None {
                caller.sum_up(&format!("group {group}"));
            }
            match result {
                Ok(errors) => {
                    let responses =
                        topics.into_iter().map(|(topic, id, error)| to_response(topic, id, error, &errors)).collect();
                    AlterShareGroupOffsetsResponse { responses, ..Default::default() }
                }
                Err(error) => failed(error),
            }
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
