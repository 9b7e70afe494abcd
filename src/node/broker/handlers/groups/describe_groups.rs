//! DescribeGroups v0 to v6: classic groups and their members.

use coordinator_runtime::coordinator_result;
use groups::{DescribeGroup, DescribedGroup as Described};
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId};
use model::ErrorCode;
use model::acl::{AclOperation, ResourceType};
use requests::FileSlice;
use requests::list_response::ListResponse;
use requests::text::{text, text_or_null};
use wire::own_fields::{self, GroupHistory};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeGroupsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeGroupsRequest,
    ) -> HandlerResponse<DescribeGroupsResponse, FileSlice> {
        let (knows_missing_groups, rights) = (context.knows_missing_groups(), self.authorization(context));
        let wants_operations = request.include_authorized_operations && context.knows_group_operations();
        let wants_history = own_fields::is_requested::<GroupHistory>(&request.unknown_tagged_fields);
        let mut list = ListResponse::new::<DescribeGroupsResponse>(context, request.groups.len());
        let Some(node) = self.me() else { return HandlerResponse::Close };
        HandlerResponse::from_future(async move {
            for group in request.groups {
                let mut description = if !rights.group(AclOperation::Describe, &group) {
                    failed(group, ErrorCode::GroupAuthorizationFailed)
                } else if list.is_full() {
                    failed(group, ErrorCode::PolicyViolation)
                } else {
                    let describe = DescribeGroup { group: group.to_string(), knows_missing_groups };
                    match coordinator_result(node.groups.send(&group, describe)).await {
                        Ok(description) => to_response(group, description),
                        Err(error) => failed(group, error),
                    }
                };
                if wants_operations && description.error_code == 0 {
                    description.authorized_operations = rights.operations(ResourceType::Group, &description.group_id);
                }
                // Add the rebalance history (an Ottla extension) if requested. Skip "Dead" groups, because this API
                // also reports live KIP-848 groups as "Dead". A client may see the history of such a group only if it
                // may describe the group's assigned topics. ConsumerGroupDescribe checks that, but this handler does
                // not.
                if wants_history && description.error_code == 0 && description.group_state != *"Dead" {
                    node.groups
                        .add_history(&description.group_id, &rights, &mut description.unknown_tagged_fields)
                        .await;
                }
                list.push(&description).await;
            }
            list.finish()
        })
        .await
    }
}

fn failed(group: GroupId, error: ErrorCode) -> DescribedGroup {
    DescribedGroup::default().with_group_id(group).with_error_code(error.code())
}

fn to_response(group: GroupId, description: Described) -> DescribedGroup {
    let members = description.members.into_iter().map(|member| {
        DescribedGroupMember::default()
            .with_member_id(text(member.member))
            .with_group_instance_id(text_or_null(member.instance))
            .with_client_id(text(member.client_id))
            .with_client_host(text(member.client_host))
            .with_member_metadata(member.metadata)
            .with_member_assignment(member.assignment)
    });
    DescribedGroup::default()
        .with_group_id(group)
        .with_error_code(description.error.code())
        .with_error_message(text_or_null(description.message))
        .with_group_state(text(description.state))
        .with_protocol_type(text(description.protocol_type))
        .with_protocol_data(text(description.protocol))
        .with_members(members.collect())
}
