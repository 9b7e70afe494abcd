//! ConsumerGroupHeartbeat v0 to v1: a member joins a consumer group, renews its session, changes its subscription, or
//! leaves (KIP-848).

use coordinator_runtime::coordinator_response;
use groups::VisibleTopics;
use groups::consumer::partitions::Partitions;
use groups::consumer::{ApiError, ConsumerGroupHeartbeatResult};
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions as OwnedTopic;
use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use model::acl::{AclOperation, ResourceType};
use model::{ErrorCode, PartitionIndex, TopicId};
use requests::FileSlice;
use requests::text::{owned_or_none, text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<ConsumerGroupHeartbeatRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ConsumerGroupHeartbeatRequest,
    ) -> HandlerResponse<ConsumerGroupHeartbeatResponse, FileSlice> {
        if self.sends_member_away(context, &request.group_id) {
            return HandlerResponse::Close;
        }
        if !crate::groups::has_consumer_groups(&self.metadata) {
            return error_response(ApiError::code(ErrorCode::UnsupportedVersion)).into();
        }
        let rights = self.authorization(context);
        if !rights.group(AclOperation::Read, &request.group_id) {
            return error_response(ApiError::code(ErrorCode::GroupAuthorizationFailed)).into();
        }
        let subscribed = request.subscribed_topic_names.iter().flatten();
        if rights.is_restricted() && !subscribed.clone().all(|name| rights.topic(AclOperation::Describe, name)) {
            return error_response(ApiError::code(ErrorCode::TopicAuthorizationFailed)).into();
        }
        let may_describe = move |topic: &str| rights.lists(AclOperation::Describe, ResourceType::Topic, topic);
        let heartbeat = to_group_request(context, request, VisibleTopics::new(may_describe));
        // Validate the request before looking up the group's coordinator, as Apache Kafka does.
        if let Err(error) = heartbeat.check(self.groups.assignors()) {
            return error_response(error).into();
        }
        if heartbeat.member_epoch == 0
            && let Err(error) = Box::pin(self.storms.admit_group(context, &self.groups, &heartbeat.group)).await
        {
            return error_response(ApiError::code(error)).into();
        }
        let pending = self.groups.send(&heartbeat.group.clone(), Box::new(heartbeat));
        coordinator_response(pending, move |result| match result {
            Ok(Ok(heartbeat)) => to_response(heartbeat),
            Ok(Err(error)) => error_response(error),
            Err(error) => error_response(ApiError::code(error)),
        })
    }
}

fn to_group_request(
    context: &Context,
    request: ConsumerGroupHeartbeatRequest,
    visible_topics: VisibleTopics,
) -> groups::ConsumerGroupHeartbeat {
    groups::ConsumerGroupHeartbeat {
        group: request.group_id.to_string(),
        member: request.member_id.to_string(),
        member_epoch: request.member_epoch,
        instance: owned_or_none(request.instance_id),
        rack: owned_or_none(request.rack_id),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        topics: request
            .subscribed_topic_names
            .map(|names| names.iter().map(|name| name.to_string().as_str().into()).collect()),
        regex: owned_or_none(request.subscribed_topic_regex),
        assignor: owned_or_none(request.server_assignor),
        owned: request.topic_partitions.map(owned),
        client_id: context.client_id().to_owned(),
        client_host: format!("/{}", context.session().host()),
        client_names_member: context.client_generates_member_id(),
        visible_topics,
        random_id: host::random::uuid(),
    }
}

/// The partitions that the member owns. Topics without partitions are ignored.
fn owned(topics: Vec<OwnedTopic>) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
        let held = topic.partitions.into_iter().map(PartitionIndex);
        partitions.entry(TopicId::from(topic.topic_id)).or_default().extend(held);
    }
    partitions
}

fn to_response(heartbeat: ConsumerGroupHeartbeatResult) -> ConsumerGroupHeartbeatResponse {
    let assignment = heartbeat.assignment.map(|partitions| {
        let topics = partitions.into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|partition| partition.0).collect();
            TopicPartitions::default().with_topic_id(topic.0).with_partitions(partitions)
        });
        Assignment::default().with_topic_partitions(topics.collect())
    });
    ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(text(heartbeat.member)))
        .with_member_epoch(heartbeat.epoch)
        .with_heartbeat_interval_ms(heartbeat.heartbeat_interval_ms)
        .with_assignment(assignment)
}

fn error_response(error: ApiError) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default()
        .with_error_code(error.code.code())
        .with_error_message(text_or_null(error.message))
        .with_member_id(None)
        .with_assignment(None)
}
