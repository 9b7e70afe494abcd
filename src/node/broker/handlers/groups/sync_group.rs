//! SyncGroup v0 to v5: the leader of a classic group sends the assignments, and each member receives its own.

use bytes::Bytes;
use coordinator_runtime::coordinator_response;
use groups::SyncGroupResult;
use kafka_protocol::messages::{SyncGroupRequest, SyncGroupResponse};
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::{owned_or_none, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<SyncGroupRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: SyncGroupRequest,
    ) -> HandlerResponse<SyncGroupResponse, FileSlice> {
        let has_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
        let pending = if context.must_name_protocol() && !has_protocol {
            Err(ErrorCode::InconsistentGroupProtocol)
        } else if !self.authorization(context).group(AclOperation::Read, &request.group_id) {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if request.group_id.is_empty() {
            Err(ErrorCode::InvalidGroupId)
        } else {
            let group = request.group_id.to_string();
            let assignments = request.assignments.into_iter();
            let assignments = assignments.map(|it| (it.member_id.to_string(), Bytes::copy_from_slice(&it.assignment)));
            let request = groups::SyncGroup {
                group: group.clone(),
                member: request.member_id.to_string(),
                instance: owned_or_none(request.group_instance_id),
                generation: request.generation_id,
                protocol_type: owned_or_none(request.protocol_type),
                protocol_name: owned_or_none(request.protocol_name),
                assignments: assignments.collect(),
            };
            self.groups.send(&group, request)
        };
        coordinator_response(pending, move |result| {
            let synced = match result {
                Ok(synced) => synced,
                // Java clients treat COORDINATOR_LOAD_IN_PROGRESS as fatal here, so make the member rejoin instead.
                Err(ErrorCode::CoordinatorLoadInProgress) => SyncGroupResult::failed(ErrorCode::RebalanceInProgress),
                Err(error) => SyncGroupResult::failed(error),
            };
            SyncGroupResponse::default()
                .with_error_code(synced.error.code())
                .with_protocol_type(text_or_null(synced.protocol_type))
                .with_protocol_name(text_or_null(synced.protocol_name))
                .with_assignment(synced.assignment)
        })
    }
}
