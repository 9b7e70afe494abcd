//! The invariants of classic groups, as debug assertions.

use super::{ClassicGroup, GroupState};

impl ClassicGroup {
    /// Checks the group after an event. `generation` is the group's generation before the event. The check takes
    /// constant time, so that it does not slow down heartbeats.
    pub(super) fn assert_invariants(&self, generation: i32) {
        // A generation wraps around, as Java's `int` does.
        debug_assert!(self.generation.wrapping_sub(generation) >= 0, "the generation should only rise");
        debug_assert!(
            self.state != GroupState::Empty || self.members.is_empty(),
            "an empty group should have no members"
        );
        debug_assert!(
            self.state == GroupState::PreparingRebalance || self.awaiting_join == 0,
            "a JoinGroup should be parked only while the group prepares a rebalance"
        );
    }

    /// Checks the members when the join phase has ended, before they learn the new generation.
    pub(super) fn assert_joined(&self) {
        debug_assert_eq!(
            self.members.values().filter(|member| member.is_awaiting_join()).count(),
            self.awaiting_join,
            "the group should count its parked JoinGroup requests"
        );
        debug_assert!(
            self.leader.as_ref().and_then(|id| self.members.get(id)).is_some_and(|leader| leader.is_awaiting_join()),
            "the group leader should be a member that has joined this generation"
        );
        debug_assert!(
            self.members.values().all(|member| member.sync.is_none()),
            "no SyncGroup should stay parked from one generation to the next"
        );
    }
}
