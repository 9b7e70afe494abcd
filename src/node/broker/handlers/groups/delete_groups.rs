//! DeleteGroups v0 to v3: deletes empty groups and their committed offsets (KIP-229).

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use groups::DeleteGroup;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::audit::Caller;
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
            let pending = self.groups.send(&group, DeleteGroup(group.to_string()));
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
                results.push(DeletableGroupResult::default().with_group_id(group).with_error_code(error.code()));
            }
            DeleteGroupsResponse::default().with_results(results)
        })
    }
}
