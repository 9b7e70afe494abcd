//! ShareGroupHeartbeat v1: a member joins a share group, renews its session, changes its subscription, or leaves.

use coordinator_runtime::coordinator_response;
use groups::share::{HeartbeatResult, ShareGroupHeartbeat};
use model::acl::AclOperation;
use model::{ApiError, ErrorCode};
use requests::FileSlice;
use wire::messages::share_group_heartbeat::{
    Assignment, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicPartitions,
};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

/// The maximum length of a member id, in UTF-16 code units: that of a UUID with hyphens.
const MAX_MEMBER_ID: usize = 36;

impl Handle<ShareGroupHeartbeatRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ShareGroupHeartbeatRequest,
    ) -> HandlerResponse<ShareGroupHeartbeatResponse, FileSlice> {
        if self.sends_member_away(context, &request.group_id) {
            return HandlerResponse::Close;
        }
        if let Err(error) = self.admit_share_heartbeat(context, &request) {
            return error_response(ApiError::code(error)).into();
        }
        let heartbeat = ShareGroupHeartbeat {
            group: request.group_id,
            member: request.member_id,
            member_epoch: request.member_epoch,
            rack: request.rack_id,
            topics: request.subscribed_topic_names,
            client_id: context.client_id().to_owned(),
            client_host: format!("/{}", context.session().host()),
        };
        if let Err(error) = heartbeat.check() {
            return error_response(error).into();
        }
        if heartbeat.member_epoch == 0
            && let Err(error) = Box::pin(self.storms.admit_group(context, &self.groups, &heartbeat.group)).await
        {
            return error_response(ApiError::code(error)).into();
        }
        let pending = self.groups.send(&heartbeat.group.clone(), Box::new(heartbeat));
        let rebalances = self.groups.share_rebalances.clone();
        coordinator_response(pending, move |result| {
            let result = result.map_err(ApiError::code).flatten();
            result.inspect(|it| rebalances.add(it.began_rebalance.into())).map_or_else(error_response, to_response)
        })
    }
}

impl Node {
    fn admit_share_heartbeat(&self, context: &Context, request: &ShareGroupHeartbeatRequest) -> Result<(), ErrorCode> {
        let rights = self.authorization(context);
        let mut subscribed = request.subscribed_topic_names.iter().flatten();
        if !crate::share::is_enabled(&self.metadata) {
            Err(ErrorCode::UnsupportedVersion)
        } else if !rights.group(AclOperation::Read, &request.group_id) {
            Err(ErrorCode::GroupAuthorizationFailed)
        } else if !(1..=MAX_MEMBER_ID).contains(&request.member_id.encode_utf16().count()) {
            Err(ErrorCode::InvalidRequest)
        } else if rights.is_restricted() && !subscribed.all(|name| rights.topic(AclOperation::Describe, name)) {
            Err(ErrorCode::TopicAuthorizationFailed)
        } else {
            Ok(())
        }
    }
}

fn to_response(heartbeat: HeartbeatResult) -> ShareGroupHeartbeatResponse {
    let assignment = heartbeat.assignment.map(|partitions| {
        let topics = partitions.into_iter().map(|(topic_id, partitions)| TopicPartitions {
            topic_id,
            partitions: partitions.into_iter().collect(),
            ..Default::default()
        });
        Assignment { topic_partitions: topics.collect(), ..Default::default() }
    });
    ShareGroupHeartbeatResponse {
        member_id: Some(heartbeat.member),
        member_epoch: heartbeat.epoch,
        heartbeat_interval_ms: heartbeat.heartbeat_interval_ms,
        assignment,
        ..Default::default()
    }
}

fn error_response(error: ApiError) -> ShareGroupHeartbeatResponse {
    ShareGroupHeartbeatResponse { error_code: error.code.code(), error_message: error.message, ..Default::default() }
}
