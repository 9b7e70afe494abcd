//! SyncGroup: the group leader sends the assignment, and each member receives its part once the group's metadata record
//! is committed.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::{ErrorCode, Timestamp};
use sorting::Collect as _;

use super::{ClassicGroup, GroupContext, GroupState};
use crate::history::NO_MEMBER;
use crate::timers::Timer;
use crate::{Decision, Group, Groups, ReplyTo, State, SyncGroup, SyncGroupResult};

impl Groups {
    pub(crate) fn sync_group(
        &mut self,
        state: &State,
        now: Timestamp,
        to: ReplyTo<SyncGroup>,
        request: SyncGroup,
        out: &mut Decision,
    ) {
        let fail = SyncGroupResult::failed;
        if request.group.is_empty() {
            out.respond(to, fail(ErrorCode::InvalidGroupId));
            return;
        }
        if let Some(Group::Consumer(group)) = state.group(&request.group) {
            let synced =
                self.classic_sync_in_consumer_group(now, group, &request).unwrap_or_else(SyncGroupResult::failed);
            out.respond(to, synced);
            return;
        }
        let id = request.group.clone();
        // `with_classic` returns `None` if the group has no in-memory state. Such a group has no members, so reject the
        // request.
        if self.with_classic(now, &id, out, |group, ctx| group.sync(ctx, to, request)).is_none() {
            out.respond(to, fail(ErrorCode::UnknownMemberId));
        }
    }

    /// Starts a new rebalance after the group metadata record that holds the assignment could not be appended.
    pub(crate) fn on_assignment_rejected(&mut self, now: Timestamp, id: &str, out: &mut Decision) {
        self.with_classic(now, id, out, |group, ctx| group.restart_rebalance(ctx, ErrorCode::CoordinatorNotAvailable));
    }
}

impl ClassicGroup {
    fn sync(&mut self, ctx: &mut GroupContext<'_>, to: ReplyTo<SyncGroup>, request: SyncGroup) {
        let id = request.member.as_str();
        let error = self.check_sync(&request).err().unwrap_or(ErrorCode::None);
        let Some(member) = self.members.get_mut(id).filter(|_| error == ErrorCode::None) else {
            ctx.respond(to, SyncGroupResult::failed(error));
            return;
        };
        if self.state == GroupState::CompletingRebalance {
            if let Some(earlier) = member.sync.replace(to) {
                ctx.respond(earlier, SyncGroupResult::failed(ErrorCode::RebalanceInProgress));
            }
        } else {
            let assignment = member.assignment.clone();
            let synced = self.sync_result(assignment);
            ctx.respond(to, synced);
        }
        self.pending_sync.remove(id);
        if self.pending_sync.is_empty() {
            ctx.timers.cancel(&self.id, Timer::Sync);
        }
        if self.state == GroupState::CompletingRebalance && self.is_leader(id) {
            self.assign(ctx, request.assignments);
        }
    }

    /// Validates a request (`validateSyncGroup`).
    fn check_sync(&self, request: &SyncGroup) -> Result<(), ErrorCode> {
        if self.state == GroupState::Empty {
            return Err(ErrorCode::UnknownMemberId);
        }
        self.check_member(&request.member, request.instance.as_deref())?;
        if request.generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        // Check this before the protocol. Just after a downgrade, a member may name the protocol that the consumer
        // group told it to use. It has to rejoin, and INCONSISTENT_GROUP_PROTOCOL would be fatal for it.
        if self.state == GroupState::PreparingRebalance {
            return Err(ErrorCode::RebalanceInProgress);
        }
        let differ = |a: &Option<String>, b: &Option<String>| a.is_some() && b.is_some() && a != b;
        if differ(&request.protocol_type, &self.protocol_type) || differ(&request.protocol_name, &self.protocol) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(())
    }

    /// Stores the group leader's assignment. Members receive their parts when the record is committed; a member that
    /// the leader omitted receives an empty assignment.
    fn assign(&mut self, ctx: &mut GroupContext<'_>, assignments: Vec<(String, Bytes)>) {
        let mut by_member: BTreeMap<String, Bytes> = assignments.collect_map();
        let record = self.record(|member| by_member.get(&*member.id).cloned().unwrap_or_default());
        if !ctx.fits_in_batch(&record) {
            self.restart_rebalance(ctx, ErrorCode::UnknownServerError);
            return;
        }
        for member in self.members.values_mut() {
            member.assignment = by_member.remove(&*member.id).unwrap_or_default();
        }
        ctx.out.records.push(record);
        self.respond_to_syncs(ctx, ErrorCode::None);
        self.transition_to(GroupState::Stable, ctx.out.wall);
    }

    /// Starts a new rebalance because the assignment could not be written. Parked SyncGroup requests (those still
    /// waiting for a response) fail with `error`.
    fn restart_rebalance(&mut self, ctx: &mut GroupContext<'_>, error: ErrorCode) {
        ctx.out.explain(&self.id, NO_MEMBER, "rebalances again: the assignment could not be written");
        self.respond_to_syncs(ctx, error);
        self.prepare_rebalance(ctx);
    }

    /// Responds to all waiting SyncGroup requests and restarts those members' session timeouts.
    pub(super) fn respond_to_syncs(&mut self, ctx: &mut GroupContext<'_>, error: ErrorCode) {
        let mut waiting = Vec::new();
        for member in self.members.values_mut() {
            waiting.extend(member.sync.take().map(|token| (token, member.id.clone(), member.assignment.clone())));
        }
        for (token, member, assignment) in waiting {
            let synced = match error {
                ErrorCode::None => self.sync_result(assignment),
                error => SyncGroupResult::failed(error),
            };
            ctx.respond(token, synced);
            self.renew_session(ctx, &member);
        }
    }

    fn sync_result(&self, assignment: Bytes) -> SyncGroupResult {
        SyncGroupResult {
            error: ErrorCode::None,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            assignment,
        }
    }
}
