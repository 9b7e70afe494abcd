//! StreamsGroupHeartbeat v0 to v1: a stream thread joins its group, gets its tasks, or leaves (KIP-1071).

mod request;

use coordinator_runtime::coordinator_response;
use groups::streams::tasks::{Role, by_subtopology};
use groups::streams::{
    EndpointPartitions, StatusCode, StreamsGroupHeartbeat, StreamsGroupHeartbeatResult, TopicPartitions,
};
use model::acl::AclOperation;
use model::{ApiError, ErrorCode};
use requests::{Authorization, FileSlice};
use wire::messages::streams_group_heartbeat::{
    Endpoint, EndpointToPartitions, Status, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TaskIds,
    TopicPartition,
};
use wire::{Context, Handle, HandlerResponse};

use crate::groups::{Patience, has_streams_groups};
use crate::node::Node;

/// The maximum number of topics that a status names when their creation has failed.
const NAMED_FAILURES: usize = 3;

impl Handle<StreamsGroupHeartbeatRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: StreamsGroupHeartbeatRequest,
    ) -> HandlerResponse<StreamsGroupHeartbeatResponse, FileSlice> {
        if self.sends_member_away(context, &request.group_id) {
            return HandlerResponse::Close;
        }
        if !has_streams_groups(&self.metadata) {
            return error_response(ApiError::code(ErrorCode::UnsupportedVersion)).into();
        }
        let rights = self.authorization(context);
        let heartbeat = match admit(context, &rights, request) {
            Ok(heartbeat) => heartbeat,
            Err(error) => return error_response(error).into(),
        };
        if heartbeat.member_epoch == 0
            && let Err(error) = Box::pin(self.storms.admit_group(context, &self.groups, &heartbeat.group)).await
        {
            return error_response(ApiError::code(error)).into();
        }
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let (pending, context) = (self.groups.send(&heartbeat.group.clone(), Box::new(heartbeat)), context.clone());
        coordinator_response(pending, move |result| match result {
            Ok(Ok(mut result)) => {
                node.groups.streams_rebalances.add(result.began_rebalance.into());
                let trouble = create_topics(&node, &context, &rights, &mut result);
                let status = result.status.iter_mut().find(|it| it.code == StatusCode::MissingInternalTopics);
                if let Some((status, trouble)) = status.zip(trouble) {
                    status.detail = format!("{}; {trouble}.", status.detail);
                }
                to_response(result)
            }
            Ok(Err(error)) => error_response(error),
            Err(error) => error_response(ApiError::code(error)),
        })
    }
}

/// Checks the request and the client's rights, before the group's coordinator is looked up.
fn admit(
    context: &Context,
    rights: &Authorization,
    mut request: StreamsGroupHeartbeatRequest,
) -> Result<StreamsGroupHeartbeat, ApiError> {
    if !rights.group(AclOperation::Read, &request.group_id) {
        return Err(ApiError::code(ErrorCode::GroupAuthorizationFailed));
    }
    let topology = request.topology.take().map(request::topology);
    if let Some(topology) = &topology {
        topology.check_topics()?;
        if rights.is_restricted() && !topology.topics().all(|topic| rights.topic(AclOperation::Describe, topic)) {
            return Err(ApiError::code(ErrorCode::TopicAuthorizationFailed));
        }
    }
    request::heartbeat(context, request, topology)
}

/// Starts to create the internal topics that the group lacks. Returns the reason why they cannot be created, if one is
/// known.
fn create_topics(
    node: &Node,
    client: &Context,
    rights: &Authorization,
    result: &mut StreamsGroupHeartbeatResult,
) -> Option<String> {
    let topics = Some(std::mem::take(&mut result.missing_topics)).filter(|topics| !topics.is_empty())?;
    if !rights.cluster_or_resource(AclOperation::Create) {
        let names = topics.iter().map(|topic| topic.name.as_str());
        let denied: Vec<_> = names.filter(|name| !rights.topic(AclOperation::Create, name)).collect();
        if !denied.is_empty() {
            return Some(format!("Unauthorized to CREATE on topics {}", denied.join(", ")));
        }
    }
    let patience = Patience {
        timeout_ms: node.config().server.request_timeout_ms,
        backoff_ms: result.heartbeat_interval_ms.saturating_mul(2),
    };
    let failures = node.groups.streams_topics.create(&node.controllers, client, topics, patience);
    let named: Vec<_> =
        failures.iter().take(NAMED_FAILURES).map(|(topic, reason)| format!("{topic} ({reason})")).collect();
    match failures.len() - named.len() {
        _ if named.is_empty() => None,
        0 => Some(format!("Creation failed: {}", named.join(", "))),
        more => Some(format!("Creation failed: {} and {more} more", named.join(", "))),
    }
}

fn to_response(result: StreamsGroupHeartbeatResult) -> StreamsGroupHeartbeatResponse {
    let [active_tasks, standby_tasks, warmup_tasks] = Role::ALL.map(|role| {
        let lists = by_subtopology(result.assignment.as_ref()?.keys(), &[role]).into_iter();
        Some(
            lists
                .map(|(id, partitions)| TaskIds { subtopology_id: id.to_string(), partitions, ..Default::default() })
                .collect(),
        )
    });
    let status = result.status.into_iter();
    let status = status.map(|it| Status {
        status_code: it.code as i8,
        status_detail: bounded(&it.detail),
        ..Default::default()
    });
    StreamsGroupHeartbeatResponse {
        member_id: result.member,
        member_epoch: result.epoch,
        heartbeat_interval_ms: result.heartbeat_interval_ms,
        task_offset_interval_ms: result.task_offset_interval_ms,
        acceptable_recovery_lag: result.acceptable_recovery_lag,
        status: Some(status.collect()),
        active_tasks,
        standby_tasks,
        warmup_tasks,
        endpoint_information_epoch: result.endpoint_epoch,
        partitions_by_user_endpoint: result.endpoints.map(|all| all.into_iter().map(endpoint).collect()),
        ..Default::default()
    }
}

fn endpoint(EndpointPartitions { endpoint, active, standby }: EndpointPartitions) -> EndpointToPartitions {
    let list = |topics: Vec<TopicPartitions>| {
        topics
            .into_iter()
            .map(|(topic, partitions)| TopicPartition { topic, partitions, ..Default::default() })
            .collect()
    };
    EndpointToPartitions {
        user_endpoint: Endpoint { host: endpoint.host, port: endpoint.port, ..Default::default() },
        active_partitions: list(active),
        standby_partitions: list(standby),
        ..Default::default()
    }
}

/// Truncates a message that quotes the client's ids or lists its topics, because a string in a response may have at
/// most 32,767 bytes.
pub(super) fn bounded(message: &str) -> String {
    model::cut(message, 8_000).to_owned()
}

fn error_response(error: ApiError) -> StreamsGroupHeartbeatResponse {
    let (error_code, error_message) = (error.code.code(), error.message.as_deref().map(bounded));
    StreamsGroupHeartbeatResponse { error_code, error_message, status: Some(vec![]), ..Default::default() }
}
