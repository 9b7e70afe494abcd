//! ConsumerGroupDescribe v0 to v1: consumer groups with the current and target assignments of their members (KIP-848).

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use groups::ConsumerGroupDescribe;
use groups::consumer::{ApiError, DescribedConsumer, DescribedConsumerGroup, NamedPartitions};
use kafka_protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId};
use model::ErrorCode;
use model::acl::{AclOperation, ResourceType};
use requests::Authorization;
use requests::FileSlice;
use requests::list_response::{ListResponse, TOO_LARGE};
use requests::text::{text, text_or_null, topic_name};
use sorting::Collect as _;
use wire::own_fields::{self, GroupHistory};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

/// Error message sent with TOPIC_AUTHORIZATION_FAILED.
pub const HIDDEN_TOPICS: &str = "The group has described topic(s) that the client is not authorized to describe.";
/// The `member_type` codes for the classic protocol and the consumer protocol (KIP-1099).
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

impl Handle<ConsumerGroupDescribeRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ConsumerGroupDescribeRequest,
    ) -> HandlerResponse<ConsumerGroupDescribeResponse, FileSlice> {
        let (is_supported, rights) = (crate::groups::has_consumer_groups(&self.metadata), self.authorization(context));
        let wants_operations = request.include_authorized_operations;
        let wants_history = own_fields::is_requested::<GroupHistory>(&request.unknown_tagged_fields);
        let mut list = ListResponse::new::<ConsumerGroupDescribeResponse>(context, request.group_ids.len());
        let Some(node) = self.me() else { return HandlerResponse::Close };
        HandlerResponse::from_future(async move {
            for group in request.group_ids {
                let mut described = if !is_supported {
                    failed(group, ApiError::code(ErrorCode::UnsupportedVersion))
                } else if !rights.group(AclOperation::Describe, &group) {
                    failed(group, ApiError::code(ErrorCode::GroupAuthorizationFailed))
                } else if group.is_empty() {
                    failed(group, ApiError::code(ErrorCode::InvalidGroupId))
                } else if list.is_full() {
                    failed(group, ApiError { code: ErrorCode::PolicyViolation, message: Some(TOO_LARGE.to_owned()) })
                } else {
                    match coordinator_result(node.groups.send(&group, ConsumerGroupDescribe(group.to_string()))).await {
                        Ok(Ok(described)) => to_response(group, described),
                        Ok(Err(error)) => failed(group, error),
                        Err(error) => failed(group, ApiError::code(error)),
                    }
                };
                if !may_describe_topics(&described, &rights) {
                    let message = Some(HIDDEN_TOPICS.to_owned());
                    described =
                        failed(described.group_id, ApiError { code: ErrorCode::TopicAuthorizationFailed, message });
                }
                if wants_operations && described.error_code == 0 {
                    described.authorized_operations = rights.operations(ResourceType::Group, &described.group_id);
                }
                if wants_history && described.error_code == 0 {
                    node.groups.add_history(&described.group_id, &rights, &mut described.unknown_tagged_fields).await;
                }
                list.push(&described).await;
            }
            list.finish()
        })
        .await
    }
}

/// Returns true if the client may describe all topics in the members' current and target assignments.
fn may_describe_topics(group: &DescribedGroup, rights: &Authorization) -> bool {
    let assignments = group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
    let topics: BTreeSet<&str> =
        assignments.flat_map(|it| &it.topic_partitions).map(|topic| topic.topic_name.as_str()).collect_set();
    !rights.is_restricted() || topics.into_iter().all(|topic| rights.topic(AclOperation::Describe, topic))
}

fn failed(group: GroupId, error: ApiError) -> DescribedGroup {
    DescribedGroup::default()
        .with_group_id(group)
        .with_error_code(error.code.code())
        .with_error_message(text_or_null(error.message))
}

fn to_response(group: GroupId, described: DescribedConsumerGroup) -> DescribedGroup {
    DescribedGroup::default()
        .with_group_id(group)
        .with_group_state(text(described.state))
        .with_group_epoch(described.epoch)
        .with_assignment_epoch(described.assignment_epoch)
        .with_assignor_name(text(described.assignor))
        .with_members(described.members.into_iter().map(member).collect())
}

fn member(described: DescribedConsumer) -> Member {
    let member = &described.member;
    Member::default()
        .with_member_id(text(&*member.id))
        .with_instance_id(text_or_null(member.instance.as_deref()))
        .with_rack_id(text_or_null(member.rack.clone()))
        .with_member_epoch(member.epoch)
        .with_client_id(text(member.client_id.as_str()))
        .with_client_host(text(member.client_host.as_str()))
        .with_subscribed_topic_names(member.topics.iter().map(topic_name).collect())
        .with_subscribed_topic_regex(Some(text(member.regex.as_deref().unwrap_or_default())))
        .with_assignment(assignment(described.assignment))
        .with_target_assignment(assignment(described.target))
        .with_member_type(if member.classic.is_some() { CLASSIC } else { CONSUMER })
}

fn assignment(topics: Vec<NamedPartitions>) -> Assignment {
    let topics = topics.into_iter().map(|topic| {
        TopicPartitions::default()
            .with_topic_id(topic.id.0)
            .with_topic_name(topic_name(&topic.name))
            .with_partitions(topic.partitions.into_iter().map(|partition| partition.0).collect())
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
