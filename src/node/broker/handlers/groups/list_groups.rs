//! ListGroups v0 to v5: the groups whose coordinator is this broker, filtered by state and type (KIP-518, KIP-848).

use coordinator_runtime::coordinator_result;
use groups::ListedGroup as GroupListing;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use model::ErrorCode;
use model::acl::{AclOperation, ResourceType};
use requests::FileSlice;
use requests::text::text;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<ListGroupsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ListGroupsRequest,
    ) -> HandlerResponse<ListGroupsResponse, FileSlice> {
        let rights = self.authorization(context);
        let sees_all = rights.cluster_or_resource(AclOperation::Describe);
        let is_visible =
            move |it: &GroupListing| sees_all || rights.lists(AclOperation::Describe, ResourceType::Group, &it.group);
        let filters = groups::ListGroups::new(&request.states_filter, &request.types_filter);
        let pending_results = self.groups.send_to_all(&filters);
        HandlerResponse::from_future(async move {
            let mut response = ListGroupsResponse::default();
            for pending in pending_results {
                match coordinator_result(pending).await {
                    Ok(groups) => {
                        response.groups.extend(groups.into_iter().filter(&is_visible).map(to_response));
                    }
                    // Skip a `__consumer_offsets` partition that this broker no longer leads: the new coordinator lists
                    // that partition's groups.
                    Err(ErrorCode::NotCoordinator) => {}
                    Err(error) => return ListGroupsResponse::default().with_error_code(error.code()).into(),
                }
            }
            response.into()
        })
        .await
    }
}

fn to_response(group: GroupListing) -> ListedGroup {
    ListedGroup::default()
        .with_group_id(text(group.group).into())
        .with_protocol_type(text(group.protocol_type))
        .with_group_state(text(group.state))
        .with_group_type(text(group.group_type))
}
