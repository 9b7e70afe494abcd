//! Restores classic groups after their `__consumer_offsets` partition is loaded: each member gets a full session
//! timeout.

use model::Timestamp;

use super::ClassicGroup;
use crate::history::NO_MEMBER;
use crate::records::GroupMetadataValue;
use crate::{Decision, GroupId, Groups};

impl Groups {
    /// Restores a group from its record, unless the group is empty. If the group is larger than `group.max.size`,
    /// starts a rebalance. The excess members are rejected only when they rejoin, so they have time to commit their
    /// offsets first.
    ///
    /// Also starts a rebalance if the record has no group leader. Such a record is written when a consumer group is
    /// downgraded while some partitions have no owner, for example those of the member that has just left.
    pub(crate) fn load_classic_group(
        &mut self,
        now: Timestamp,
        id: &GroupId,
        saved: &GroupMetadataValue,
        out: &mut Decision,
    ) {
        if saved.members.is_empty() {
            return;
        }
        self.classic_groups.insert(id.clone(), Box::new(ClassicGroup::from_record(id.clone(), saved, out.wall)));
        self.with_classic(now, id, out, |group, ctx| {
            for member in group.members.keys() {
                group.renew_session(ctx, member);
            }
            if usize::try_from(ctx.settings.max_size).is_ok_and(|max| group.members.len() > max) {
                ctx.out.explain(id, NO_MEMBER, "rebalances: it has more members than group.max.size");
                group.prepare_rebalance(ctx);
            } else if saved.leader.is_none() {
                ctx.out.explain(id, NO_MEMBER, "rebalances: it has had no assignment since it became a classic group");
                group.prepare_rebalance(ctx);
            }
        });
    }
}
