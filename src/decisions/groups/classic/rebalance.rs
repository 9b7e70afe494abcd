//! Rebalances of classic groups. The join phase ends when all members have joined or the rebalance timeout expires.

use model::{ErrorCode, Timestamp};

use super::{ClassicGroup, GroupContext, GroupState};
use crate::history::{NO_MEMBER, NOT_REJOINED, NOT_SYNCED};
use crate::timers::Timer;
use crate::{Decision, GroupId, Groups};

impl Groups {
    /// Completes the join phase at its deadline, or extends the initial delay if members were added.
    pub(crate) fn on_join_deadline(&mut self, now: Timestamp, id: &GroupId, out: &mut Decision) {
        self.with_classic(now, id, out, |group, ctx| match group.initial_delay.take() {
            _ if group.state != GroupState::PreparingRebalance => {}
            Some((waited_ms, remaining_ms)) if group.new_member_added && remaining_ms != 0 => {
                group.new_member_added = false;
                let next = ctx.settings.initial_rebalance_delay_ms.min(remaining_ms);
                group.extend_initial_delay(ctx, next, remaining_ms.saturating_sub(waited_ms).max(0));
            }
            _ => group.complete_join(ctx),
        });
    }

    /// Removes the members that did not send SyncGroup in time, and starts another rebalance.
    pub(crate) fn on_sync_deadline(&mut self, now: Timestamp, id: &GroupId, out: &mut Decision) {
        self.with_classic(now, id, out, |group, ctx| {
            if !matches!(group.state, GroupState::CompletingRebalance | GroupState::Stable)
                || group.pending_sync.is_empty()
            {
                return;
            }
            for member in std::mem::take(&mut group.pending_sync) {
                group.remove(ctx, &member, NOT_SYNCED);
                group.end_session(ctx, &member);
            }
            group.prepare_rebalance(ctx);
        });
    }
}

/// The minimum delay before rechecking a rebalance that no member has joined, in milliseconds. Avoids a busy loop when
/// the rebalance timeout is 0.
const MIN_REJOIN_WAIT_MS: i32 = 1_000;

impl ClassicGroup {
    pub(super) fn rebalance_or_complete(&mut self, ctx: &mut GroupContext<'_>) {
        match self.state {
            GroupState::PreparingRebalance => self.complete_if_all_joined(ctx),
            GroupState::Empty | GroupState::CompletingRebalance | GroupState::Stable => self.prepare_rebalance(ctx),
        }
    }

    /// Starts a rebalance: all members must rejoin (`prepareRebalance`). If the group was empty, the rebalance begins
    /// with an initial delay, so that more members can join (KIP-134).
    pub(super) fn prepare_rebalance(&mut self, ctx: &mut GroupContext<'_>) {
        if self.state == GroupState::CompletingRebalance {
            self.respond_to_syncs(ctx, ErrorCode::RebalanceInProgress);
        }
        self.pending_sync.clear();
        ctx.timers.cancel(&self.id, Timer::Sync);
        let is_initial = self.state == GroupState::Empty;
        self.transition_to(GroupState::PreparingRebalance, ctx.out.wall);
        if is_initial {
            let delay = ctx.settings.initial_rebalance_delay_ms;
            self.extend_initial_delay(ctx, delay, self.rebalance_timeout_ms().saturating_sub(delay).max(0));
        } else if self.have_all_joined() {
            self.complete_join(ctx);
        } else {
            self.wait_for_rejoins(ctx);
        }
    }

    fn extend_initial_delay(&mut self, ctx: &mut GroupContext<'_>, delay_ms: i32, remaining_ms: i32) {
        self.initial_delay = Some((delay_ms, remaining_ms));
        ctx.set_timer(&self.id, Timer::Join, delay_ms);
    }

    fn wait_for_rejoins(&mut self, ctx: &mut GroupContext<'_>) {
        self.initial_delay = None;
        ctx.set_timer(&self.id, Timer::Join, self.rebalance_timeout_ms());
    }

    /// Completes the join phase if all members have joined. The first rebalance of a previously empty group is an
    /// exception: it always waits for its deadline.
    pub(super) fn complete_if_all_joined(&mut self, ctx: &mut GroupContext<'_>) {
        if self.state == GroupState::PreparingRebalance
            && self.previous_state != GroupState::Empty
            && self.have_all_joined()
        {
            self.complete_join(ctx);
        }
    }

    /// Ends the join phase: removes dynamic members that have not joined, and sends the new generation to the members
    /// that have (`completeClassicGroupJoin`).
    pub(super) fn complete_join(&mut self, ctx: &mut GroupContext<'_>) {
        ctx.timers.cancel(&self.id, Timer::Join);
        self.initial_delay = None;
        let late = self.members.values().filter(|it| !it.is_awaiting_join() && it.instance.is_none());
        let late: Vec<_> = late.map(|member| member.id.clone()).collect();
        for member in &late {
            self.remove(ctx, member, NOT_REJOINED);
            self.end_session(ctx, member);
        }
        if self.members.is_empty() {
            self.generation = self.generation.wrapping_add(1);
            self.protocol = None;
            self.leader = None;
            self.next_generation(ctx, GroupState::Empty);
            let record = self.record(|_| bytes::Bytes::new());
            ctx.out.records.push(record);
        } else if !self.elect_leader() {
            // All remaining members are static, and none has rejoined. Wait until they rejoin or their sessions expire.
            ctx.set_timer(&self.id, Timer::Join, self.rebalance_timeout_ms().max(MIN_REJOIN_WAIT_MS));
        } else {
            self.generation = self.generation.wrapping_add(1);
            self.protocol = self.select_protocol();
            self.next_generation(ctx, GroupState::CompletingRebalance);
            self.assert_joined();
            self.respond_to_joins(ctx);
        }
    }

    /// Begins a new generation in `state`. The caller has already incremented the generation id.
    fn next_generation(&mut self, ctx: &mut GroupContext<'_>, state: GroupState) {
        let reason = format!("generation {} began (members: {})", self.generation, self.members.len());
        ctx.out.explain(&self.id, NO_MEMBER, reason);
        // Do not decode the subscriptions if they are too large for the group's record. Decoding takes a lot of memory,
        // and would be wasted: SyncGroup has to write that record, so the rebalance will fail anyway.
        let fits = self.metadata_bytes() <= ctx.settings.max_batch_bytes;
        self.subscribed = if fits { self.subscribed_topics() } else { None };
        self.pending_sync.clear();
        self.transition_to(state, ctx.out.wall);
    }

    /// If the group leader has not rejoined, elects a member that has. Returns false if no member has rejoined.
    fn elect_leader(&mut self) -> bool {
        let joined = |id: &str| self.members.get(id).is_some_and(|member| member.is_awaiting_join());
        if self.leader.as_deref().is_some_and(joined) {
            return true;
        }
        let Some(next) = self.members.values().find(|member| member.is_awaiting_join()) else { return false };
        self.leader = Some(next.id.clone());
        true
    }

    fn respond_to_joins(&mut self, ctx: &mut GroupContext<'_>) {
        let ids: Vec<_> = self.members.keys().cloned().collect();
        for id in &ids {
            let response = self.join_result(id);
            let Some(member) = self.members.get_mut(id) else { continue };
            member.is_new = false;
            if let Some(token) = member.join.take() {
                self.awaiting_join -= 1;
                ctx.respond(token, response);
            }
            self.renew_session(ctx, id);
        }
        self.pending_sync.extend(ids);
        ctx.set_timer(&self.id, Timer::Sync, self.rebalance_timeout_ms());
    }
}
