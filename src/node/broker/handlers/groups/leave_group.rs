//! LeaveGroup v0 to v5: members leave a classic group, or an administrator removes them (KIP-345).

use coordinator_runtime::coordinator_response;
use groups::{LeaveMemberResult, MemberIdentity};
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::{owned_or_none, reason, text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<LeaveGroupRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: LeaveGroupRequest,
    ) -> HandlerResponse<LeaveGroupResponse, FileSlice> {
        let in_batch = context.leaves_in_batch();
        let group = request.group_id.to_string();
        let mut reasons = Vec::new();
        let pending = if !self.authorization(context).group(AclOperation::Read, &request.group_id) {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if request.group_id.is_empty() {
            Err(ErrorCode::InvalidGroupId)
        } else {
            let members = match in_batch {
                true => request
                    .members
                    .into_iter()
                    .map(|member| {
                        let reason = reason(member.reason.as_deref());
                        reasons.push(reason.clone());
                        MemberIdentity {
                            member: member.member_id.to_string(),
                            instance: owned_or_none(member.group_instance_id),
                            reason,
                        }
                    })
                    .collect(),
                false => vec![MemberIdentity { member: request.member_id.to_string(), instance: None, reason: None }],
            };
            let leave = groups::LeaveGroup { group: request.group_id.to_string(), members };
            self.groups.send(&request.group_id, leave)
        };
        coordinator_response(pending, move |result| {
            let outcome = result.flatten();
            let with_reasons = outcome.iter().flatten().zip(reasons.iter().map(Some).chain(std::iter::repeat(None)));
            for (LeaveMemberResult { member, instance, .. }, reason) in
                with_reasons.filter(|(member, _)| member.error == ErrorCode::None)
            {
                let reason = reason.and_then(Option::as_deref);
                tracing::info!(group, member, ?instance, ?reason, "a member has left its group");
            }
            match outcome {
                Err(error) => LeaveGroupResponse::default().with_error_code(error.code()),
                Ok(members) if in_batch => {
                    LeaveGroupResponse::default().with_members(members.into_iter().map(to_response).collect())
                }
                Ok(members) => {
                    let error = members.first().map_or(ErrorCode::UnknownServerError, |member| member.error);
                    LeaveGroupResponse::default().with_error_code(error.code())
                }
            }
        })
    }
}

fn to_response(result: LeaveMemberResult) -> MemberResponse {
    MemberResponse::default()
        .with_member_id(text(result.member))
        .with_group_instance_id(text_or_null(result.instance))
        .with_error_code(result.error.code())
}
