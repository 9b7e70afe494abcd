//! Removes members that leave a consumer group, and fences members that time out.

use std::sync::Arc;

use model::Timestamp;
use sorting::Collect as _;

use super::ApiError;
use super::group::ConsumerGroup;
use super::heartbeat::ConsumerGroupHeartbeatResult;
use super::member::Member;
use super::partitions::AssignedPartitions;
use super::records::Draft;
use crate::history::{LEFT, Movement, NOT_REVOKED, Reason};
use crate::modern::{GroupMember, STATIC_LEAVE, check_instance_id, require_static, unknown_member};
use crate::{ConsumerGroupHeartbeat, Decision, Group, GroupId, Groups, MemberId, State};

impl Groups {
    pub(crate) fn consumer_leave(
        &mut self,
        state: &State,
        now: Timestamp,
        request: &ConsumerGroupHeartbeat,
        out: &mut Decision,
    ) -> Result<ConsumerGroupHeartbeatResult, ApiError> {
        let id = &request.group;
        let group = state.find::<ConsumerGroup>(id)?;
        let member = match &request.instance {
            None => group.member(&request.member).cloned().ok_or_else(|| unknown_member(id, &request.member))?,
            Some(instance) => {
                let member = require_static(group.static_member(instance).cloned(), instance)?;
                check_instance_id(&member, &request.member, instance)?;
                member
            }
        };
        let mut draft = Draft::of(id, Some(group));
        if request.instance.is_some() && request.member_epoch == STATIC_LEAVE {
            draft.write_assignment(&left_temporarily(&member));
            let text = "left temporarily: its partitions stay assigned until its session expires";
            draft.explain(member.names(), Reason::new(Movement::Left, text));
            self.close_draft(draft, out)?;
        } else {
            draft.explain(member.names(), LEFT);
            self.fence_members(now, draft, std::slice::from_ref(&member.id), out);
        }
        Ok(ConsumerGroupHeartbeatResult {
            member: request.member.clone(),
            epoch: request.member_epoch,
            heartbeat_interval_ms: 0,
            assignment: None,
        })
    }

    /// Removes members (`consumerGroupFenceMembers`). If only classic members remain, the group may be converted to a
    /// classic group.
    pub(crate) fn fence_members(&mut self, now: Timestamp, mut draft: Draft, members: &[MemberId], out: &mut Decision) {
        if members.is_empty() {
            return;
        }
        if self.may_downgrade(&draft.group, members)
            && let Some(classic_group) =
                self.build_downgraded_group(now, &draft.id, draft.group.epoch, &draft.group, members, out)
        {
            return self.downgrade(now, draft, classic_group, true, out);
        }
        // Delete each subscription regex that loses its last subscriber, even if the regex was never resolved to topics
        // (`maybeDeleteResolvedRegularExpressions`).
        let regexes = members.iter().filter_map(|it| draft.group.member(it)?.regex.clone()).collect_set();
        for member in members {
            draft.delete_member(member);
            self.cancel_member_timers(&draft.id, member);
        }
        for regex in regexes {
            if !draft.group.regex_subscribers().contains_key(&regex) {
                draft.delete_regex(&regex);
            }
        }
        self.bump_group_epoch(&mut draft, true);
        // An empty group has nothing to assign, so its target assignment is complete. Store 0 as the time of this
        // assignment. The assignment interval then counts as elapsed, so the next member to join gets its assignment at
        // once (KAFKA-20442).
        if draft.group.is_empty() {
            draft.write_target_epoch(draft.group.epoch, Timestamp(0));
        }
        self.write_draft(draft, out);
    }

    /// Fences a member that missed a deadline, such as its session timeout. `reason` goes into the group's rebalance
    /// history.
    pub(crate) fn on_member_deadline(
        &mut self,
        state: &State,
        now: Timestamp,
        id: &GroupId,
        member: &MemberId,
        reason: Reason,
        out: &mut Decision,
    ) {
        let Some(Group::Consumer(group)) = state.group(id) else { return };
        if let Some(found) = group.member(member) {
            let mut draft = Draft::of(id, Some(group));
            draft.explain(found.names(), reason);
            self.fence_members(now, draft, std::slice::from_ref(member), out);
        }
    }

    /// Fences a member that has not revoked its partitions in time.
    pub(crate) fn on_revocation_deadline(
        &mut self,
        state: &State,
        now: Timestamp,
        id: &GroupId,
        member: &MemberId,
        out: &mut Decision,
    ) {
        let Some(Group::Consumer(group)) = state.group(id) else { return };
        if group.member(member).is_some_and(|member| member.is_revoking()) {
            self.on_member_deadline(state, now, id, member, NOT_REVOKED, out);
        }
    }
}

/// Returns the state of a static member that left temporarily: its partitions stay assigned until its session expires.
fn left_temporarily(member: &Member) -> Member {
    let with_epoch_zero = |(topic, assigned): (&_, &std::collections::BTreeMap<_, _>)| {
        (*topic, assigned.keys().map(|partition| (*partition, 0)).collect_map())
    };
    Member {
        epoch: STATIC_LEAVE,
        assigned: Arc::new(member.assigned.iter().map(with_epoch_zero).collect_map()),
        revoking: AssignedPartitions::new(),
        ..member.clone()
    }
}
