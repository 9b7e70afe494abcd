//! DeleteGroups v0 to v3: deletes empty groups and their committed offsets (KIP-229).

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use groups::DeleteGroup;
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use wire::messages::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DeleteGroupsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteGroupsRequest,
    ) -> HandlerResponse<DeleteGroupsResponse, FileSlice> {
        let rights = self.authorization(context);
        let mut seen = BTreeSet::new();
        let groups = request.groups_names.into_iter().filter(|group| seen.insert(group.clone()));
        let pending = groups.map(|group| {
            let pending = match rights.group(AclOperation::Delete, &group) {
                true => self.groups.send(&group, DeleteGroup(group.clone())),
                false => Err(ErrorCode::GroupAuthorizationFailed),
            };
            (group, pending)
        });
        let pending: Vec<_> = pending.collect();
        HandlerResponse::from_future(async move {
            let mut results = Vec::with_capacity(pending.len());
            for (group, pending) in pending {
                let error = coordinator_result(pending).await.unwrap_or_else(|error| error);
                results.push(DeletableGroupResult { group_id: group, error_code: error.code(), ..Default::default() });
            }
            DeleteGroupsResponse { results, ..Default::default() }.into()
        })
        .await
    }
}
