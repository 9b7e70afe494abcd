//! ShareGroupDescribe v1: share groups with their members and assignments.

use coordinator_runtime::coordinator_result;
use groups::consumer::NamedPartitions;
use groups::share::{DescribedShareGroup, ShareGroupDescribe};
use model::acl::{AclOperation, ResourceType};
use model::{ApiError, ErrorCode};
use requests::list_response::{Element, ListResponse, TOO_LARGE};
use requests::{Authorization, FileSlice};
use wire::messages::share_group_describe::{
    Assignment, DescribedGroup, Member, ShareGroupDescribeRequest, ShareGroupDescribeResponse, TopicPartitions,
};
use wire::own_fields::{GroupHistory, OwnField, TaggedFields};
use wire::{Context, Handle, HandlerResponse};

use crate::handlers::groups::HIDDEN_TOPICS;
use crate::node::Node;

impl Handle<ShareGroupDescribeRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ShareGroupDescribeRequest,
    ) -> HandlerResponse<ShareGroupDescribeResponse, FileSlice> {
        let rights = self.authorization(context);
        let wants_history = request.unknown_tags.contains_key(&GroupHistory::TAG.cast_unsigned());
        let mut list = ListResponse::new::<ShareGroupDescribeResponse>(context, request.group_ids.len());
        let Some(node) = self.me() else { return HandlerResponse::Close };
        HandlerResponse::from_future(async move {
            for group_id in request.group_ids {
                let described = match list.is_full() {
                    true => Err(ApiError::new(ErrorCode::PolicyViolation, TOO_LARGE)),
                    false => node.describe_share_group(&rights, &group_id).await,
                };
                let mut group = described.map_or_else(failed, to_response);
                if request.include_authorized_operations && group.error_code == 0 {
                    group.authorized_operations = rights.operations(ResourceType::Group, &group_id);
                }
                if wants_history && group.error_code == 0 {
                    let mut fields = TaggedFields::new();
                    node.groups.add_history(&group_id, &rights, &mut fields).await;
                    group.unknown_tags.extend(fields.into_iter().map(|(tag, value)| (tag.cast_unsigned(), value)));
                }
                list.push(&Element(DescribedGroup { group_id, ..group })).await;
            }
            list.finish()
        })
        .await
    }
}

impl Node {
    async fn describe_share_group(&self, rights: &Authorization, id: &str) -> Result<DescribedShareGroup, ApiError> {
        let admitted = self.admit_share_admin(rights, AclOperation::Describe, id);
        let pending = admitted.and_then(|()| self.groups.send(id, ShareGroupDescribe(id.to_owned())));
        let group = coordinator_result(pending).await.map_err(ApiError::code)??;
        let mut topics = group.members.iter().flat_map(|(_, assignment)| assignment);
        if rights.is_restricted() && !topics.all(|topic| rights.topic(AclOperation::Describe, &topic.name)) {
            return Err(ApiError::new(ErrorCode::TopicAuthorizationFailed, HIDDEN_TOPICS));
        }
        Ok(group)
    }
}

fn failed(error: ApiError) -> DescribedGroup {
    DescribedGroup { error_code: error.code.code(), error_message: error.message, ..Default::default() }
}

fn to_response(group: DescribedShareGroup) -> DescribedGroup {
    let members = group.members.into_iter().map(|(member, assignment)| Member {
        member_id: member.id.to_string(),
        rack_id: member.rack.clone(),
        member_epoch: member.epoch,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        subscribed_topic_names: member.topics.iter().cloned().collect(),
        assignment: Assignment { topic_partitions: assignment.into_iter().map(topic).collect(), ..Default::default() },
        ..Default::default()
    });
    DescribedGroup {
        group_state: group.state.to_owned(),
        group_epoch: group.epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor.to_owned(),
        members: members.collect(),
        ..Default::default()
    }
}

fn topic(NamedPartitions { id, name, partitions }: NamedPartitions) -> TopicPartitions {
    TopicPartitions {
        topic_id: id,
        topic_name: name,
        partitions: partitions.into_iter().collect(),
        ..Default::default()
    }
}
