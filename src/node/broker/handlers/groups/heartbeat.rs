//! Heartbeat v0 to v4: renews a member's session in a classic group, and tells the member about rebalances.

use coordinator_runtime::coordinator_response;
use kafka_protocol::messages::{HeartbeatRequest, HeartbeatResponse};
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::owned_or_none;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<HeartbeatRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: HeartbeatRequest,
    ) -> HandlerResponse<HeartbeatResponse, FileSlice> {
        if self.sends_member_away(context, &request.group_id) {
            return HandlerResponse::Close;
        }
        let pending = if !self.authorization(context).group(AclOperation::Read, &request.group_id) {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if request.group_id.is_empty() {
            Err(ErrorCode::InvalidGroupId)
        } else {
            let heartbeat = groups::Heartbeat {
                group: request.group_id.to_string(),
                member: request.member_id.to_string(),
                instance: owned_or_none(request.group_instance_id),
                generation: request.generation_id,
            };
            self.groups.send(&request.group_id, heartbeat)
        };
        coordinator_response(pending, move |result| {
            let error = match result {
                Ok(error) => error,
                // Report success while the coordinator is loading, as Apache Kafka does.
                Err(ErrorCode::CoordinatorLoadInProgress) => ErrorCode::None,
                Err(error) => error,
            };
            HeartbeatResponse::default().with_error_code(error.code())
        })
    }
}
