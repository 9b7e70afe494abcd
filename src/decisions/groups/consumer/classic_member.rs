//! Handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup for members that belong to a consumer group but use the
//! classic protocol.
//!
//! Such a member has to rejoin for each step towards its target assignment. When the next step is possible, its
//! heartbeats return REBALANCE_IN_PROGRESS to make it rejoin.

mod join;

use std::sync::Arc;

use model::{ErrorCode, Timestamp};

use super::ApiError;
use super::embedded;
use super::group::ConsumerGroup;
use super::member::Member;
use super::partitions::without_epochs;
use super::records::Draft;
use crate::history::LEFT;
use crate::modern::{GroupMember, MemberState, check_instance_id, require_static, unknown_member};
use crate::records::ClassicProtocol;
use crate::{Decision, Groups, Heartbeat, LeaveGroup, LeaveMemberResult, SyncGroup, SyncGroupResult, Timer};

impl Groups {
    /// Handles SyncGroup: returns the member's current assignment (`classicGroupSyncToConsumerGroup`).
    pub(crate) fn classic_sync_in_consumer_group(
        &mut self,
        now: Timestamp,
        group: &ConsumerGroup,
        request: &SyncGroup,
    ) -> Result<SyncGroupResult, ErrorCode> {
        let (member, protocol) =
            self.classic_member(group, &request.group, &request.member, request.instance.as_deref())?;
        if request.generation != member.epoch {
            return Err(ErrorCode::IllegalGeneration);
        }
        let differs =
            |requested: &Option<String>, known: &str| requested.as_deref().is_some_and(|requested| requested != known);
        let is_inconsistent =
            differs(&request.protocol_type, "consumer") || differs(&request.protocol_name, &protocol.name);
        let id = request.group.as_str().into();
        // Make the member rejoin if its epoch is older than that of the target assignment. Do not interrupt a member
        // that is revoking partitions, unless it cannot be served: it rejoins anyway once it has revoked them.
        //
        // Check this before the protocol. The group may have been converted since it told the member which protocol to
        // use, and INCONSISTENT_GROUP_PROTOCOL would be fatal for the member.
        let may_revoke_first = member.state == MemberState::UnrevokedPartitions && !is_inconsistent;
        if group.assignment_epoch > member.epoch && !may_revoke_first {
            self.start_rejoin_timer(now, &id, &member);
            return Err(ErrorCode::RebalanceInProgress);
        }
        if is_inconsistent {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        let assigned = without_epochs(&member.assigned);
        let assignment = embedded::write_assignment(&assigned, &protocol.metadata, &self.cluster);
        let assignment = assignment.ok_or(ErrorCode::UnknownServerError)?;
        self.timers.cancel(&id, Timer::Resync(member.id.clone()));
        self.start_session(now, &id, &member);
        let SyncGroup { protocol_type, protocol_name, .. } = request.clone();
        Ok(SyncGroupResult { error: ErrorCode::None, protocol_type, protocol_name, assignment })
    }

    /// Handles Heartbeat. Returns REBALANCE_IN_PROGRESS if the member has to rejoin: to reach a new epoch, to revoke
    /// partitions, or to get partitions that have been released (`classicGroupHeartbeatToConsumerGroup`).
    pub(crate) fn classic_heartbeat_in_consumer_group(
        &mut self,
        now: Timestamp,
        wall: Timestamp,
        group: &ConsumerGroup,
        request: &Heartbeat,
    ) -> ErrorCode {
        let member = self.classic_member(group, &request.group, &request.member, request.instance.as_deref());
        let member = match member {
            Ok((member, _)) if request.generation == member.epoch => member,
            Ok(_) => return ErrorCode::IllegalGeneration,
            Err(error) => return error,
        };
        let id = request.group.as_str().into();
        self.start_session(now, &id, &member);
        // A new target assignment is computed only during a ConsumerGroupHeartbeat or a JoinGroup. If all members use
        // the classic protocol, nobody sends ConsumerGroupHeartbeat. So when a new target is needed, make this member
        // rejoin.
        let needs_target = group.classic_members() == group.len()
            && (self.is_target_due(wall, &request.group, group) || self.have_topics_changed(&id, group));
        let must_rejoin = needs_target
            || member.epoch < group.assignment_epoch
            || match member.state {
                MemberState::UnrevokedPartitions => true,
                MemberState::UnreleasedPartitions => !waits_for_partitions(group, &member),
                MemberState::Stable | MemberState::Unknown => false,
            };
        if !must_rejoin {
            return ErrorCode::None;
        }
        self.start_rejoin_timer(now, &id, &member);
        ErrorCode::RebalanceInProgress
    }

    /// Handles LeaveGroup. Administrators can remove any member, whether it uses the classic or the consumer protocol.
    pub(crate) fn leave_consumer_group(
        &mut self,
        now: Timestamp,
        group: &ConsumerGroup,
        request: LeaveGroup,
        out: &mut Decision,
    ) -> Vec<LeaveMemberResult> {
        let id = request.group;
        let (mut results, mut leaving, mut draft) = (Vec::new(), Vec::new(), Draft::of(&id, Some(group)));
        for it in request.members {
            let member = match &it.instance {
                None => group.member(&it.member).cloned().ok_or(ApiError::code(ErrorCode::UnknownMemberId)),
                Some(instance) => require_static(group.static_member(instance).cloned(), instance).and_then(|member| {
                    if !it.member.is_empty() {
                        check_instance_id(&member, &it.member, instance)?;
                    }
                    Ok(member)
                }),
            };
            let error = match member {
                Ok(member) => {
                    if !leaving.contains(&member.id) {
                        leaving.push(member.id.clone());
                        draft.explain(member.names(), LEFT.with_given(it.reason.as_deref()));
                    }
                    ErrorCode::None
                }
                Err(ApiError { code, .. }) => code,
            };
            results.push(LeaveMemberResult { member: it.member, instance: it.instance, error });
        }
        self.fence_members(now, draft, &leaving, out);
        results
    }

    /// Returns the classic member that a request identifies, and the first protocol that this member supports.
    fn classic_member(
        &self,
        group: &ConsumerGroup,
        group_id: &str,
        member: &str,
        instance: Option<&str>,
    ) -> Result<(Arc<Member>, ClassicProtocol), ErrorCode> {
        let known = match instance {
            None => group.member(member).cloned().ok_or_else(|| unknown_member(group_id, member)),
            Some(instance) => require_static(group.static_member(instance).cloned(), instance)
                .and_then(|known| check_instance_id(&known, member, instance).map(|()| known)),
        };
        let known = known.map_err(|error| error.code)?;
        let classic = known.classic.as_ref().and_then(|classic| classic.supported_protocols.first().cloned());
        let protocol = classic.ok_or(ErrorCode::UnknownMemberId)?;
        Ok((known, protocol))
    }

    fn start_rejoin_timer(&mut self, now: Timestamp, id: &Arc<str>, member: &Member) {
        self.timers.set_if_absent(
            id,
            Timer::Rejoin(member.id.clone()),
            now.plus_ms(member.rebalance_timeout_ms.into()),
        );
    }
}

/// Returns true if a partition in `member`'s target assignment is still owned by another member.
fn waits_for_partitions(group: &ConsumerGroup, member: &Member) -> bool {
    let target = group.target(&member.id);
    target.iter().any(|(topic, partitions)| {
        let assigned = member.assigned.get(topic);
        let has = |partition| assigned.is_some_and(|assigned| assigned.contains_key(partition));
        partitions.iter().any(|partition| !has(partition) && group.is_owned(*topic, *partition))
    })
}
