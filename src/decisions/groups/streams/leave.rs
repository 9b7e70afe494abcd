//! Removes members that leave a streams group, and fences members that time out.

use std::sync::Arc;

use model::{ApiError, Timestamp};
use sorting::Collect as _;

use super::group::StreamsGroup;
use super::member::Member;
use super::request::{StreamsGroupHeartbeat, StreamsGroupHeartbeatResult};
use crate::history::{LEFT, Movement, Reason, SESSION_EXPIRED};
use crate::modern::{Draft, GroupMember, STATIC_LEAVE};
use crate::{Decision, GroupId, Groups, MemberId, State, Timer};

/// The reason for the removal of a member that did not give up its tasks in time.
const NOT_GIVEN_UP: Reason =
    Reason::new(Movement::MissedPoll, "was removed: it did not give up its tasks within the rebalance timeout");

impl Groups {
    pub(super) fn streams_leave(
        &mut self,
        state: &State,
        request: &StreamsGroupHeartbeat,
        out: &mut Decision,
    ) -> Result<StreamsGroupHeartbeatResult, ApiError> {
        let group: &StreamsGroup = state.find(&request.group)?;
        let mut draft = Draft::of(&request.group, Some(group));
        // A member that was fenced in the meantime can still shut the application down.
        if request.shutdown_application {
            let member = || model::cut(&request.member, 300).into();
            self.streams.entry(&draft.id).shutdown_by.get_or_insert_with(member);
        }
        let member = group.named_member(request)?;
        if request.member_epoch == STATIC_LEAVE {
            // When this static member returns, it starts at epoch 0. A member may commit offsets only for tasks that it
            // got in or before the epoch of its commit. So record all its tasks as assigned in epoch 0.
            let assigned = Arc::new(member.assigned.keys().map(|task| (task.clone(), 0)).collect_map());
            let text = "left temporarily: its tasks stay assigned until its session expires";
            draft.explain(member.names(), Reason::new(Movement::Left, text));
            draft.write_assignment(&Member { epoch: STATIC_LEAVE, assigned, revoking: Arc::default(), ..member });
            self.close_draft(draft, out)?;
        } else {
            self.fence_streams_member(draft, &member, LEFT, out);
        }
        let (member, epoch) = (request.member.clone(), request.member_epoch);
        Ok(StreamsGroupHeartbeatResult { member, epoch, acceptable_recovery_lag: -1, ..Default::default() })
    }

    /// Fences a member that missed the deadline of its session, or the one for giving up tasks.
    pub(crate) fn on_streams_timer(&mut self, id: &GroupId, group: &StreamsGroup, timer: &Timer, out: &mut Decision) {
        let (Timer::Session(member) | Timer::Revocation(member)) = timer else { return };
        let draft = Draft::of(id, Some(group));
        match (group.member(member), timer) {
            // The member does not exist, because the records of its join were not written.
            (None, _) => self.forget_streams_member(id, member),
            (Some(member), Timer::Session(_)) => self.fence_streams_member(draft, member, SESSION_EXPIRED, out),
            (Some(member), _) if member.is_revoking() => self.fence_streams_member(draft, member, NOT_GIVEN_UP, out),
            (Some(_), _) => {}
        }
    }

    fn fence_streams_member(
        &mut self,
        mut draft: Draft<StreamsGroup>,
        member: &Member,
        reason: Reason,
        out: &mut Decision,
    ) {
        draft.explain(member.names(), reason);
        draft.delete_member(&member.id);
        draft.bump_epoch(draft.group.metadata_hash, &draft.group.basis.clone());
        if draft.group.is_empty() {
            // The timestamp 0 lets the next member get its assignment without waiting for the assignment interval.
            draft.write_target_epoch(draft.group.epoch, Timestamp(0));
        }
        self.forget_streams_member(&draft.id, &member.id);
        self.write_draft(draft, out);
    }

    pub(super) fn forget_streams_member(&mut self, group: &GroupId, member: &MemberId) {
        self.cancel_member_timers(group, member);
        self.streams.forget_member(group, member);
    }
}
