//! JoinGroup v0 to v9: a member joins a classic group, and waits for the join phase of the rebalance to end (KIP-62,
//! KIP-345, KIP-394).

use bytes::Bytes;
use coordinator_runtime::coordinator_response;
use groups::{JoinGroupResult, Protocol};
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::{JoinGroupRequest, JoinGroupResponse};
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::{owned_or_none, reason, text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<JoinGroupRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: JoinGroupRequest,
    ) -> HandlerResponse<JoinGroupResponse, FileSlice> {
        let protocol_is_nullable = context.knows_null_protocol();
        let (group, member) = (request.group_id.to_string(), request.member_id.to_string());
        let reason = reason(request.reason.as_deref());
        let pending = if !self.authorization(context).group(AclOperation::Read, &group) {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if group.is_empty() {
            Err(ErrorCode::InvalidGroupId)
        } else if member.is_empty()
            && let Err(error) = Box::pin(self.storms.admit_group(context, &self.groups, &group)).await
        {
            Err(error)
        } else {
            self.groups.send(&group, to_group_request(context, request, reason.clone()))
        };
        coordinator_response(pending, move |result| {
            let joined = result.unwrap_or_else(|error| JoinGroupResult::failed(error, &member));
            if joined.error == ErrorCode::None {
                let JoinGroupResult { member, generation, .. } = &joined;
                tracing::info!(group, member, generation, ?reason, "a member has joined its group");
            }
            to_response(joined, protocol_is_nullable)
        })
    }
}

fn to_group_request(context: &Context, request: JoinGroupRequest, reason: Option<String>) -> groups::JoinGroup {
    let protocols = request.protocols.into_iter().map(|protocol| Protocol {
        name: protocol.name.to_string(),
        // Copy the bytes: a slice would keep the whole request frame in memory for as long as the member exists.
        metadata: Bytes::copy_from_slice(&protocol.metadata),
    });
    groups::JoinGroup {
        group: request.group_id.to_string(),
        member: request.member_id.to_string(),
        instance: owned_or_none(request.group_instance_id),
        client_id: context.client_id().to_owned(),
        client_host: format!("/{}", context.session().host()),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: match context.has_rebalance_timeout() {
            true => request.rebalance_timeout_ms,
            false => request.session_timeout_ms,
        },
        protocol_type: request.protocol_type.to_string(),
        protocols: protocols.collect(),
        requires_known_member: context.requires_known_member_id(),
        supports_skipping_assignment: context.can_skip_assignment(),
        reason,
        random_id: host::random::uuid(),
    }
}

fn to_response(joined: JoinGroupResult, protocol_is_nullable: bool) -> JoinGroupResponse {
    let members = joined.members.into_iter().map(|member| {
        JoinGroupResponseMember::default()
            .with_member_id(text(member.member))
            .with_group_instance_id(text_or_null(member.instance))
            .with_metadata(member.metadata)
    });
    let protocol = joined.protocol_name.filter(|_| joined.error == ErrorCode::None);
    let protocol = if protocol_is_nullable { protocol } else { Some(protocol.unwrap_or_default()) };
    JoinGroupResponse::default()
        .with_error_code(joined.error.code())
        .with_generation_id(joined.generation)
        .with_protocol_type(text_or_null(joined.protocol_type))
        .with_protocol_name(text_or_null(protocol))
        .with_leader(text(joined.leader))
        .with_skip_assignment(joined.skip_assignment)
        .with_member_id(text(joined.member))
        .with_members(members.collect())
}
