//! Protects the streams groups that Apache Kafka left in `__consumer_offsets`. Kafka cannot load a partition
//! in which one id has records of two kinds of group.

use model::{ApiError, ErrorCode};

use crate::State;

/// Rejects a JoinGroup, which would create a classic group with the id of such a group.
pub(crate) fn check_join(state: &State, group: &str) -> Result<(), ErrorCode> {
    if state.unsupported.contains_key(group) { Err(ErrorCode::InconsistentGroupProtocol) } else { Ok(()) }
}

/// Rejects a ConsumerGroupHeartbeat, which would create a consumer group with the id of such a group.
pub(crate) fn check_heartbeat(state: &State, group: &str) -> Result<(), ApiError> {
    let Some(kind) = state.unsupported.get(group) else { return Ok(()) };
    let message = format!("Group {group} is a {kind:?} group, which Ottla does not support.");
    Err(ApiError::new(ErrorCode::GroupIdNotFound, message))
}

/// Rejects the deletion of such a group.
pub(crate) fn check_delete(state: &State, group: &str) -> Result<(), ErrorCode> {
    if state.unsupported.contains_key(group) { Err(ErrorCode::UnsupportedVersion) } else { Ok(()) }
}
