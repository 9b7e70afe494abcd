//! OffsetCommit v2 to v10: commits the offsets of a group for partitions that exist.

use coordinator_runtime::{coordinator_response, coordinator_result};
use groups::{CommitPartition, CommitTopic, RejectedOffset};
use indexmap::IndexMap;
use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use kafka_protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, TopicName};
use metadata::{Image, Topic};
use mirroring::Tag;
use model::acl::AclOperation;
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId};
use requests::Authorization;
use requests::FileSlice;
use requests::audit::Caller;
use requests::text::owned_or_none;
use wire::{Context, Handle, HandlerResponse};

use crate::handlers::audit;
use crate::handlers::audit::offsets::OutsideCommit;
use crate::handlers::audit::streaks::continues_streak;
use crate::node::Node;

/// Returns true if a commit from a client that is not a group member looks like a consumer's normal progress rather
/// than a reset of offsets. That is so if the client is not an admin client, and the connection has recently committed
/// offsets for the same partitions.
fn is_progress(context: &Context, commit: &groups::OffsetCommit) -> bool {
    let mut is_repeated = !context.client_id().starts_with("adminclient");
    for topic in &commit.topics {
        let first = topic.partitions.iter().map(|partition| partition.index.0).min().unwrap_or(0);
        is_repeated &= continues_streak(context.session(), &format!("{first} {} {}", topic.name, commit.group));
    }
    is_repeated
}

impl Handle<OffsetCommitRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: OffsetCommitRequest,
    ) -> HandlerResponse<OffsetCommitResponse, FileSlice> {
        let by_id = context.topics_by_id();
        let (rights, mut errors) = (self.authorization(context), Vec::new());
        if !rights.group(AclOperation::Read, &request.group_id) {
            if request.generation_id_or_member_epoch < 0 {
                let denial = requests::audit::denial(model::acl::ResourceType::Group);
                Caller::of(context).refused(&format!("group {}", request.group_id.as_str()), &denial);
            }
            let denied = to_response(request.topics, by_id, Err(ErrorCode::GroupAuthorizationFailed));
            return OffsetCommitResponse::default().with_topics(denied).into();
        }
        let (requested, topics) = existing_topics(&self.published().image, &rights, request.topics, by_id, &mut errors);
        if topics.is_empty() {
            return merge_topics(errors).into();
        }
        // A mirror copies a group's offsets from the source cluster. Refuse such a commit once the topic is no longer
        // mirrored. The group may have continued to consume in this cluster, and a late commit would rewind it.
        let is_mirrored = |topic: &CommitTopic| {
            self.metadata.with_image(|image| Tag::of(image, &topic.name).is_some_and(|tag| !tag.state.has_ended()))
        };
        let is_of_mirror = request.unknown_tagged_fields.contains_key(&mirroring::TAG);
        if is_of_mirror && !topics.iter().all(is_mirrored) {
            errors.extend(to_response(requested, by_id, Err(ErrorCode::PolicyViolation)));
            return merge_topics(errors).into();
        }
        let commit = groups::OffsetCommit {
            group: request.group_id.as_str().to_owned(),
            member: request.member_id.as_str().to_owned(),
            instance: owned_or_none(request.group_instance_id),
            generation: request.generation_id_or_member_epoch,
            knows_epochs: context.knows_member_epochs(),
            retention_ms: (request.retention_time_ms != -1).then_some(request.retention_time_ms),
            is_copy: is_of_mirror,
            topics,
        };
        let respond = move |outcome| {
            let entries = to_response(requested, by_id, outcome);
            if errors.is_empty() {
                return OffsetCommitResponse::default().with_topics(entries);
            }
            // List unknown and unauthorized partitions first, followed by the coordinator's results.
            errors.extend(entries);
            merge_topics(errors)
        };
        if commit.generation >= 0 {
            let pending = self.groups.send(&request.group_id, commit);
            return coordinator_response(pending, move |result| respond(result.flatten()));
        }
        let is_streak = continues_streak(context.session(), &commit.group);
        // `admit_group` counts new groups and enforces `ottla.max.groups.per.broker`. If this connection has recently
        // committed for the same group, the group is not new. Skip the call in that case, unless the limit is set.
        if (!is_streak || self.config().guards.max_groups >= 0)
            && let Err(error) = Box::pin(self.storms.admit_group(context, &self.groups, &commit.group)).await
        {
            return respond(Err(error)).into();
        }
        let is_routine = is_of_mirror || is_progress(context, &commit);
        let audited = OutsideCommit::begin(self, Caller::of(context), &commit, is_routine);
        let pending = self.groups.send(&request.group_id, commit);
        if let Err(error) = &pending {
            return respond(Err(*error)).into();
        }
        audit::to_the_end(async move {
            let outcome = coordinator_result(pending).await.flatten();
            audited.finish(&outcome).await;
            respond(outcome)
        })
    }
}

/// Selects the partitions that exist and that the client may read. Returns them in two forms: as entries of the
/// request, and as [`CommitTopic`]s for the group coordinator. Adds error entries for all other partitions to `errors`.
pub(super) fn existing_topics(
    image: &Image,
    rights: &Authorization,
    topics: Vec<OffsetCommitRequestTopic>,
    by_id: bool,
    errors: &mut Vec<OffsetCommitResponseTopic>,
) -> (Vec<OffsetCommitRequestTopic>, Vec<CommitTopic>) {
    let (mut requested, mut commits) = (topics, Vec::new());
    commits.reserve_exact(requested.len());
    requested.retain_mut(|topic| {
        let existing = match by_id {
            true => image.topic_by_id(TopicId::from(topic.topic_id)),
            false => image.topic(&topic.name),
        };
        let name = existing.map_or(topic.name.as_str(), |existing| &existing.name);
        if (existing.is_some() || !by_id) && !rights.topic(AclOperation::Read, name) {
            errors.push(error_entry(topic, by_id, |_| true, ErrorCode::TopicAuthorizationFailed));
            return false;
        }
        let Some(existing) = existing else {
            let error = if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
            errors.push(error_entry(topic, by_id, |_| true, error));
            return false;
        };
        let exists = |index: i32| existing.partitions.contains_key(&PartitionIndex(index));
        if topic.partitions.iter().any(|it| !exists(it.partition_index)) {
            errors.push(error_entry(topic, by_id, |index| !exists(index), ErrorCode::UnknownTopicOrPartition));
            topic.partitions.retain(|it| exists(it.partition_index));
        }
        let is_not_empty = !topic.partitions.is_empty();
        if is_not_empty {
            commits.push(commit(existing, topic));
        }
        is_not_empty
    });
    (requested, commits)
}

fn commit(topic: &Topic, requested: &OffsetCommitRequestTopic) -> CommitTopic {
    let partitions = requested.partitions.iter().map(|it| CommitPartition {
        index: PartitionIndex(it.partition_index),
        offset: Offset(it.committed_offset),
        leader_epoch: LeaderEpoch(it.committed_leader_epoch),
        metadata: it.committed_metadata.as_ref().map(|text| text.as_str().to_owned()),
    });
    CommitTopic { name: topic.name.clone(), id: topic.id, partitions: partitions.collect() }
}

/// The response entry of a topic, with an error for each partition that `which` selects.
fn error_entry(
    topic: &OffsetCommitRequestTopic,
    by_id: bool,
    which: impl Fn(i32) -> bool,
    error: ErrorCode,
) -> OffsetCommitResponseTopic {
    let partitions = topic.partitions.iter().map(|it| it.partition_index).filter(|index| which(*index));
    let partitions = partitions.map(|index| partition(index, error)).collect();
    topic_entry(topic.name.clone(), topic.topic_id, by_id).with_partitions(partitions)
}

/// Builds the response entries of the `requested` partitions. `result` is either an error for all of them, or the
/// partitions that the coordinator rejected, in request order.
pub(super) fn to_response(
    requested: Vec<OffsetCommitRequestTopic>,
    by_id: bool,
    result: Result<Vec<RejectedOffset>, ErrorCode>,
) -> Vec<OffsetCommitResponseTopic> {
    let (rejected, group_error) = match result {
        Ok(rejected) => (rejected, ErrorCode::None),
        Err(error) => (vec![], error),
    };
    let mut rejected = rejected.into_iter().peekable();
    let mut topics = Vec::with_capacity(requested.len());
    for (topic_position, topic) in requested.into_iter().enumerate() {
        let partitions = topic.partitions.iter().enumerate().map(|(position, requested)| {
            let rejection =
                rejected.next_if(|rejection| (rejection.topic, rejection.partition) == (topic_position, position));
            partition(requested.partition_index, rejection.map_or(group_error, |rejection| rejection.error))
        });
        let partitions = partitions.collect();
        topics.push(topic_entry(topic.name, topic.topic_id, by_id).with_partitions(partitions));
    }
    topics
}

/// Merges entries for the same topic into one (`OffsetCommitResponse.Builder.merge`).
pub(super) fn merge_topics(topics: Vec<OffsetCommitResponseTopic>) -> OffsetCommitResponse {
    let mut merged: IndexMap<(TopicName, uuid::Uuid), OffsetCommitResponseTopic> = IndexMap::new();
    for mut topic in topics {
        let key = (topic.name.clone(), topic.topic_id);
        match merged.get_mut(&key) {
            Some(entry) => entry.partitions.append(&mut topic.partitions),
            None => drop(merged.insert(key, topic)),
        }
    }
    OffsetCommitResponse::default().with_topics(merged.into_values().collect())
}

/// Creates the response entry of a topic. Identifies the topic by id or by name, whichever the request used.
fn topic_entry(name: TopicName, id: uuid::Uuid, by_id: bool) -> OffsetCommitResponseTopic {
    match by_id {
        true => OffsetCommitResponseTopic::default().with_topic_id(id),
        false => OffsetCommitResponseTopic::default().with_name(name),
    }
}

fn partition(index: i32, error: ErrorCode) -> OffsetCommitResponsePartition {
    OffsetCommitResponsePartition::default().with_partition_index(index).with_error_code(error.code())
}
