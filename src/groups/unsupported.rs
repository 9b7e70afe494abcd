//! Protects the share and streams groups that Apache Kafka left in `__consumer_offsets`. Kafka cannot load a partition
//! in which one id has records of two kinds of group.

use model::{ApiError, ErrorCode};

use crate::{JoinGroupResult, Request, Response, State};

/// Returns the response to a request that would create or delete a group with the id of such a group.
pub(crate) fn refusal(state: &State, request: &Request) -> Option<Response> {
    let kind = |group: &str| state.unsupported.get(group);
    match request {
        Request::JoinGroup(join) => kind(&join.group)
            .map(|_| Response::JoinGroup(JoinGroupResult::failed(ErrorCode::InconsistentGroupProtocol, &join.member))),
        Request::ConsumerGroupHeartbeat(heartbeat) => kind(&heartbeat.group).map(|kind| {
            let message = format!("Group {} is a {kind:?} group, which Ottla does not support.", heartbeat.group);
            Response::ConsumerGroupHeartbeat(Err(ApiError::new(ErrorCode::GroupIdNotFound, message)))
        }),
        Request::DeleteGroup(group) => kind(group).map(|_| Response::DeleteGroup(ErrorCode::UnsupportedVersion)),
        _ => None,
    }
}
