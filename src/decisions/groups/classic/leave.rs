//! LeaveGroup: members leave, or an administrator removes them (KIP-345, KIP-800).

use model::{ErrorCode, Timestamp};

use super::{ClassicGroup, GroupContext, GroupState};
use crate::history::LEFT;
use crate::{Decision, Group, Groups, LeaveGroup, LeaveMemberResult, MemberId, MemberIdentity, State};

impl Groups {
    pub(crate) fn leave_group(
        &mut self,
        state: &State,
        now: Timestamp,
        request: LeaveGroup,
        out: &mut Decision,
    ) -> Result<Vec<LeaveMemberResult>, ErrorCode> {
        if request.group.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        if let Some(Group::Consumer(group)) = state.group(&request.group) {
            return Ok(self.leave_consumer_group(now, group, request, out));
        }
        if !self.classic_groups.contains_key(request.group.as_str()) {
            let unknown_member = |it: MemberIdentity| LeaveMemberResult {
                member: it.member,
                instance: it.instance,
                error: ErrorCode::UnknownMemberId,
            };
            return Ok(request.members.into_iter().map(unknown_member).collect());
        }
        let results = self.with_classic(now, &request.group, out, |group, ctx| group.leave(ctx, request.members));
        Ok(results.unwrap_or_default())
    }
}

impl ClassicGroup {
    fn leave(&mut self, ctx: &mut GroupContext<'_>, members: Vec<MemberIdentity>) -> Vec<LeaveMemberResult> {
        let mut results = Vec::new();
        for leaving in members {
            let error = match self.find_leaving_member(&leaving) {
                Ok(id) => {
                    self.remove(ctx, &id, LEFT.with_given(leaving.reason.as_deref()));
                    self.end_session(ctx, &id);
                    ErrorCode::None
                }
                Err(error) => error,
            };
            results.push(LeaveMemberResult { member: leaving.member, instance: leaving.instance, error });
        }
        if results.iter().any(|result| result.error == ErrorCode::None) {
            match self.state {
                GroupState::Stable | GroupState::CompletingRebalance => self.prepare_rebalance(ctx),
                GroupState::PreparingRebalance => self.complete_if_all_joined(ctx),
                GroupState::Empty => {}
            }
        }
        results
    }

    /// Returns the id of the member that leaves. An administrator identifies a static member by its instance id alone.
    fn find_leaving_member(&self, leaving: &MemberIdentity) -> Result<MemberId, ErrorCode> {
        let id = leaving.member.as_str();
        if id.is_empty() {
            let known = leaving.instance.as_ref().and_then(|instance| self.static_members.get(instance));
            return known.cloned().ok_or(ErrorCode::UnknownMemberId);
        }
        if !self.pending_join.contains(id) {
            self.check_member(id, leaving.instance.as_deref())?;
        }
        Ok(id.into())
    }
}
