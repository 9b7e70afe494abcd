//! What the members of consumer, share and streams groups have in common, and the checks of a request's member id and
//! epoch.

use std::sync::Arc;

use model::{ApiError, ErrorCode};

use super::ModernGroup;
use crate::MemberId;

/// The member epoch that a member sends in its heartbeat to leave the group.
pub const LEAVE: i32 = -1;
/// The member epoch that a static member sends in its heartbeat to leave temporarily.
pub const STATIC_LEAVE: i32 = -2;

/// A member of a consumer, share or streams group (`ModernGroupMember`).
pub trait GroupMember {
    /// The member id.
    fn id(&self) -> &MemberId;

    /// The `group.instance.id` of a static member.
    fn instance(&self) -> Option<&Arc<str>>;

    /// The member epoch.
    fn epoch(&self) -> i32;

    /// The previous member epoch. The member may still send it if a response was lost.
    fn previous_epoch(&self) -> i32;

    /// The state of its reconciliation.
    fn state(&self) -> MemberState;

    /// How long the member may take to revoke a part of its assignment, in milliseconds.
    fn rebalance_timeout_ms(&self) -> i32;

    /// The member id, the `client.id` and the address, for the group's rebalance history.
    fn names(&self) -> [&str; 3];

    /// Returns true if the member has reached `epoch` and holds exactly its target assignment.
    fn is_reconciled_to(&self, epoch: i32) -> bool {
        self.state() == MemberState::Stable && self.epoch() == epoch
    }

    /// Returns true if the member has partitions or tasks to revoke, and so must be fenced when its revocation timer
    /// fires. Returns false for a static member that has left temporarily, because only its session timeout applies.
    fn is_revoking(&self) -> bool {
        self.state() == MemberState::UnrevokedPartitions && self.epoch() >= 0
    }
}

/// The state of a member's reconciliation (`MemberState`). It applies to the tasks of a streams member too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// The member holds its full assignment for its member epoch.
    Stable,
    /// The member has to revoke partitions before it can advance to the next epoch.
    UnrevokedPartitions,
    /// The member waits for partitions that other members have not revoked yet.
    UnreleasedPartitions,
    /// An unrecognized state, written by a newer version of Kafka. The member has to rejoin.
    Unknown,
}

impl MemberState {
    /// Returns the code that represents this state in records.
    pub fn code(self) -> i8 {
        match self {
            Self::Stable => 0,
            Self::UnrevokedPartitions => 1,
            Self::UnreleasedPartitions => 2,
            Self::Unknown => 127,
        }
    }

    pub(crate) fn from_code(code: i8) -> Self {
        match code {
            0 => Self::Stable,
            1 => Self::UnrevokedPartitions,
            2 => Self::UnreleasedPartitions,
            _ => Self::Unknown,
        }
    }
}

/// Validates the member epoch of a heartbeat. The response with the new epoch may have been lost, so the previous epoch
/// is accepted too. In that case, everything that the request lists as owned must still be assigned to the member.
pub(crate) fn check_epoch<G: ModernGroup>(
    member: &G::Member,
    received: i32,
    owns_only_assigned: impl FnOnce() -> bool,
) -> Result<(), ApiError> {
    let known = member.epoch();
    let lost_response = || received < known && received == member.previous_epoch() && owns_only_assigned();
    if received == 0 || received == known || lost_response() {
        return Ok(());
    }
    let (kind, relation) = (G::KIND, if received > known { "greater" } else { "smaller" });
    // Only the message for share groups names the previous epoch.
    let previous = match kind == "share" && received < known {
        true => format!(", and it does not match the previous member epoch ({})", member.previous_epoch()),
        false => String::new(),
    };
    let message = format!(
        "The {kind} group member has a {relation} member epoch ({received}) than the one known by the group \
         coordinator ({known}){previous}. The member must abandon all its partitions and rejoin."
    );
    Err(ApiError::new(ErrorCode::FencedMemberEpoch, message))
}

/// Returns UNKNOWN_MEMBER_ID.
pub(crate) fn unknown_member(group: &str, member: &str) -> ApiError {
    ApiError::new(ErrorCode::UnknownMemberId, format!("Member {member} is not a member of group {group}."))
}

/// Returns UNKNOWN_MEMBER_ID if there is no static member with this instance id.
pub(crate) fn require_static<M>(member: Option<Arc<M>>, instance: &str) -> Result<Arc<M>, ApiError> {
    let unknown = || ApiError::new(ErrorCode::UnknownMemberId, format!("Instance id {instance} is unknown."));
    member.ok_or_else(unknown)
}

/// Returns FENCED_INSTANCE_ID unless the member id owns the instance id.
pub(crate) fn check_instance_id(
    member: &Arc<impl GroupMember>,
    received: &str,
    instance: &str,
) -> Result<(), ApiError> {
    if &**member.id() == received {
        return Ok(());
    }
    let message = format!("Static member {received} with instance id {instance} was fenced by member {}.", member.id());
    Err(ApiError::new(ErrorCode::FencedInstanceId, message))
}
