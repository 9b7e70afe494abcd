//! Classic groups, in which one member, the group leader, computes the assignment (`ClassicGroup`).
//!
//! A group's metadata record in `__consumer_offsets` describes only the last generation. The full state of the group
//! is a [`ClassicGroup`]. It is called *soft state*, because it is kept only in memory. A group has soft state while it
//! has members or pending members; otherwise only its record exists. A *pending member* has been given an id but has
//! not yet rejoined with it (KIP-394).
//!
//! States and transitions:
//!
//! - `Empty` to `PreparingRebalance`: the first member joins.
//! - `PreparingRebalance` to `CompletingRebalance`: all members have joined, or the rebalance timeout has passed.
//! - `PreparingRebalance` to `Empty`: no member is left when the join phase ends.
//! - `CompletingRebalance` to `Stable`: the group leader has sent the assignment with SyncGroup.
//! - `CompletingRebalance` or `Stable` to `PreparingRebalance`: a member joins, changes its metadata, leaves or
//!   expires.

mod convert;
mod group;
mod heartbeat;
mod invariants;
mod join;
mod leave;
mod load;
mod member;
mod protocols;
mod rebalance;
mod static_member;
mod sync;

use machine::Call;
use model::Timestamp;

use crate::timers::{Timer, Timers};
use crate::{Decision, GroupId, Groups, Record, ReplyTo, Request, Response, Settings};
pub(crate) use group::{ClassicGroup, GroupState};
pub(crate) use member::Member;

/// The maximum time that a new member waits for its first JoinGroup response, regardless of its session timeout
/// (`CLASSIC_GROUP_NEW_MEMBER_JOIN_TIMEOUT_MS`). A member sends no heartbeats while it waits. Without this limit, the
/// member could stay in the group long after its client is gone.
const NEW_MEMBER_JOIN_TIMEOUT_MS: i32 = 5 * 60 * 1000;

/// The parts of the coordinator that a classic group uses while it handles an event.
struct GroupContext<'a> {
    settings: &'a Settings,
    timers: &'a mut Timers,
    now: Timestamp,
    out: &'a mut Decision,
}

impl GroupContext<'_> {
    fn respond<C: Call<Request, Response>>(&mut self, to: ReplyTo<C>, reply: C::Reply) {
        self.out.respond(to, reply);
    }

    fn set_timer(&mut self, group: &GroupId, timer: Timer, in_ms: i32) {
        let at = Timestamp(self.now.0.saturating_add(i64::from(in_ms.max(0))));
        self.timers.set(group, timer, at);
    }

    /// Returns true if the offsets topic accepts a record of this size.
    fn fits_in_batch(&self, record: &Record) -> bool {
        const BATCH_OVERHEAD: usize = 100;
        record.encoded_len().is_ok_and(|bytes| bytes + BATCH_OVERHEAD <= self.settings.max_batch_bytes)
    }
}

impl Groups {
    /// Runs `decide` on the soft state of a classic group, then drops that state if the group is empty and has no
    /// pending members. Returns `None` for a group without soft state.
    fn with_classic<T>(
        &mut self,
        now: Timestamp,
        id: &str,
        out: &mut Decision,
        decide: impl FnOnce(&mut ClassicGroup, &mut GroupContext<'_>) -> T,
    ) -> Option<T> {
        let group = self.classic_groups.get_mut(id)?;
        let mut ctx = GroupContext { settings: &self.settings, timers: &mut self.timers, now, out };
        let generation = group.generation;
        let result = decide(group, &mut ctx);
        group.assert_invariants(generation);
        if group.is_idle() {
            self.drop_classic_group(id);
        }
        Some(result)
    }

    /// Drops the soft state of a classic group, with its timers.
    pub(crate) fn drop_classic_group(&mut self, id: &str) {
        if let Some((id, _)) = self.classic_groups.remove_entry(id) {
            self.timers.cancel_all(&id);
        }
    }

    /// The soft state of a classic group, if it has any.
    pub(crate) fn classic_group(&self, id: &str) -> Option<&ClassicGroup> {
        self.classic_groups.get(id).map(|group| &**group)
    }
}
