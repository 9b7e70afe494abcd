//! The timeouts of a group's members.

use model::Timestamp;

use super::{GroupMember, MemberState, Membership};
use crate::{GroupConfig, GroupId, Groups, MemberId, Timer};

impl Groups {
    /// The group's configuration overrides, if any.
    pub(crate) fn group_config(&self, id: &str) -> Option<&GroupConfig> {
        self.cluster.configs.get(id)
    }

    /// Starts each member's session timer, and its revocation timer if it has something to revoke. Running timers keep
    /// their deadlines. Called after the group is loaded. Also called after the log has rejected an append, because
    /// undoing those records may bring back members that were removed.
    pub(crate) fn load_members<M: GroupMember, T>(
        &mut self,
        now: Timestamp,
        id: &GroupId,
        group: &Membership<M, T>,
        session_timeout_ms: i32,
    ) {
        for member in group.members() {
            self.timers.set_if_absent(id, Timer::Session(member.id().clone()), now.plus_ms(session_timeout_ms.into()));
            if member.state() == MemberState::UnrevokedPartitions {
                let at = now.plus_ms(member.rebalance_timeout_ms().into());
                self.timers.set_if_absent(id, Timer::Revocation(member.id().clone()), at);
            }
        }
    }

    /// Starts the revocation timer if the member has to revoke a part of its assignment. Otherwise cancels the timer.
    pub(crate) fn set_revocation_timer(&mut self, now: Timestamp, id: &GroupId, member: &impl GroupMember) {
        let timer = Timer::Revocation(member.id().clone());
        if member.state() == MemberState::UnrevokedPartitions {
            self.timers.set(id, timer, now.plus_ms(member.rebalance_timeout_ms().into()));
        } else {
            self.timers.cancel(id, timer);
        }
    }

    /// Cancels all timers of a member.
    pub(crate) fn cancel_member_timers(&mut self, id: &GroupId, member: &MemberId) {
        for timer in [Timer::Session, Timer::Revocation, Timer::Rejoin, Timer::Resync] {
            self.timers.cancel(id, timer(member.clone()));
        }
    }

    /// Forgets that a group's topics were checked for changes, and that its regular expressions are being refreshed.
    /// Called, for example, when the group is deleted or its changes are reverted.
    pub(crate) fn forget(&mut self, group: &str) {
        self.topic_checks.forget(group);
        self.consumer.refreshing_regexes.remove(group);
    }
}
