//! A member of a classic group, for measuring heartbeats.

use anyhow::{Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{HeartbeatRequest, JoinGroupRequest, SyncGroupRequest};
use kafka_protocol::protocol::StrBytes;

use crate::raw::{Connection, admin};

/// The JoinGroup version: the newest in which a member joins with a single request (before KIP-394).
const JOIN: i16 = 3;
const SYNC: i16 = 3;
pub const HEARTBEAT: i16 = 3;
/// Subscription (version 0) to one topic.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x06joined\xff\xff\xff\xff";
/// Assignment (version 0) of no partition.
const ASSIGNMENT: &[u8] = b"\0\0\0\0\0\0\xff\xff\xff\xff";
/// Session timeout, long enough that no member expires between its heartbeats.
const SESSION_MS: i32 = 300_000;

/// Joins a new group as its only member. Returns the member's heartbeat.
///
/// # Errors
/// The member is rejected.
pub fn join_alone(connection: &mut Connection, group: &str) -> Result<HeartbeatRequest> {
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(StrBytes::from_static_str("range"))
        .with_metadata(Bytes::from_static(SUBSCRIPTION));
    let join = JoinGroupRequest::default()
        .with_group_id(admin::group(group))
        .with_session_timeout_ms(SESSION_MS)
        .with_rebalance_timeout_ms(SESSION_MS)
        .with_protocol_type(StrBytes::from_static_str("consumer"))
        .with_protocols(vec![protocol]);
    let joined = connection.call(JOIN, &join)?;
    ensure!(joined.error_code == 0, "JoinGroup returned error {}", joined.error_code);
    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(Bytes::from_static(ASSIGNMENT));
    let sync = SyncGroupRequest::default()
        .with_group_id(admin::group(group))
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id.clone())
        .with_assignments(vec![assignment]);
    let error = connection.call(SYNC, &sync)?.error_code;
    ensure!(error == 0, "SyncGroup returned error {error}");
    Ok(HeartbeatRequest::default()
        .with_group_id(admin::group(group))
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id))
}
