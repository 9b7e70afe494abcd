//! Heartbeats in classic groups, and the removal of members that send no heartbeat within their `session.timeout.ms`.

use model::{ErrorCode, Timestamp};

use super::{ClassicGroup, GroupContext, GroupState};
use crate::history::SESSION_EXPIRED;
use crate::{Decision, Group, GroupId, Groups, Heartbeat, MemberId, State};

impl Groups {
    pub(crate) fn heartbeat(
        &mut self,
        state: &State,
        now: Timestamp,
        request: &Heartbeat,
        out: &mut Decision,
    ) -> ErrorCode {
        if request.group.is_empty() {
            return ErrorCode::InvalidGroupId;
        }
        if let Some(Group::Consumer(group)) = state.group(&request.group) {
            return self.classic_heartbeat_in_consumer_group(now, out.wall, group, request);
        }
        let error = self.with_classic(now, &request.group, out, |group, ctx| group.heartbeat(ctx, request));
        error.unwrap_or(ErrorCode::UnknownMemberId)
    }

    /// Renews the session of a member that commits offsets, except while the group leader computes assignments.
    pub(crate) fn on_member_commit(&mut self, now: Timestamp, id: &str, member: &str, out: &mut Decision) {
        self.with_classic(now, id, out, |group, ctx| {
            if matches!(group.state, GroupState::Stable | GroupState::PreparingRebalance) {
                group.renew_session(ctx, member);
            }
        });
    }

    /// Removes a member whose session has expired.
    pub(crate) fn on_session_deadline(&mut self, now: Timestamp, id: &GroupId, member: &MemberId, out: &mut Decision) {
        self.with_classic(now, id, out, |group, ctx| group.expire(ctx, member));
    }
}

impl ClassicGroup {
    fn heartbeat(&mut self, ctx: &mut GroupContext<'_>, request: &Heartbeat) -> ErrorCode {
        if let Err(error) = self.check_member(&request.member, request.instance.as_deref()) {
            return error;
        }
        if request.generation != self.generation {
            return ErrorCode::IllegalGeneration;
        }
        match self.state {
            GroupState::Empty => ErrorCode::UnknownMemberId,
            GroupState::PreparingRebalance => {
                self.renew_session(ctx, &request.member);
                ErrorCode::RebalanceInProgress
            }
            GroupState::CompletingRebalance | GroupState::Stable => {
                self.renew_session(ctx, &request.member);
                ErrorCode::None
            }
        }
    }

    /// Removes an expired member (`expireClassicGroupMemberHeartbeat`).
    fn expire(&mut self, ctx: &mut GroupContext<'_>, member: &MemberId) {
        if self.pending_join.remove(member) {
            if self.state == GroupState::PreparingRebalance && self.have_all_joined() {
                self.complete_join(ctx);
            }
            return;
        }
        if self.members.get(member).is_none_or(|it| it.has_satisfied_heartbeat()) {
            return;
        }
        self.remove(ctx, member, SESSION_EXPIRED);
        match self.state {
            GroupState::Stable | GroupState::CompletingRebalance => self.prepare_rebalance(ctx),
            GroupState::PreparingRebalance if self.have_all_joined() => self.complete_join(ctx),
            GroupState::PreparingRebalance | GroupState::Empty => {}
        }
    }
}
