//! DeleteGroups v0 to v3: deletes empty groups and their committed offsets (KIP-229).

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use groups::DeleteGroup;
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::audit::Caller;
use wire::messages::delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse};
use wire::{Context, Handle, HandlerResponse};

use crate::handlers::audit;
use crate::handlers::audit::offsets::{OldOffsets, log_deletion};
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
            if !rights.group(AclOperation::Delete, &group) {
                return (group, None, Err(ErrorCode::GroupAuthorizationFailed));
            }
            let old = OldOffsets::ask(self, &group, None);
            let pending = self.groups.send(&group, DeleteGroup(group.clone()));
            (group, pending.is_ok().then_some(old), pending)
        });
        let pending: Vec<_> = pending.collect();
        let caller = Caller::of(context);
        audit::to_the_end(async move {
            let mut results = Vec::with_capacity(pending.len());
            for (group, old, pending) in pending {
                let error = coordinator_result(pending).await.unwrap_or_else(|error| error);
                if let Some(old) = old {
                    log_deletion(&caller, error, &group, &old.get().await);
                }
                results.push(DeletableGroupResult { group_id: group, error_code: error.code(), ..Default::default() });
            }
            DeleteGroupsResponse { results, ..Default::default() }
        })
    }
}
