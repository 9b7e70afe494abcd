//! The invariants of a leader, as debug assertions.
//!
//! The replicas and the ISR come from the controller, so the assertions do not check them. They check only the
//! decisions that the leader derives from them.

use model::{LeaderEpoch, NodeId, Offset, PartitionEpoch};

use super::Leader;

impl Leader {
    /// Checks the epochs that are about to replace the current ones.
    pub(super) fn assert_next_epochs(&self, leader_epoch: LeaderEpoch, partition_epoch: PartitionEpoch) {
        debug_assert!(leader_epoch >= self.leader_epoch, "the leader epoch should only rise");
        debug_assert!(partition_epoch >= self.partition_epoch, "the partition epoch should only rise");
    }

    /// Checks the offset that is about to become the high watermark.
    pub(super) fn assert_next_high_watermark(&self, next: Offset) {
        debug_assert!(next >= self.high_watermark, "a leader's high watermark should not go back");
        debug_assert!(next <= self.end, "the high watermark should not pass the log end offset");
        debug_assert!(
            self.check_min_isr().is_ok(),
            "the high watermark should not advance while the ISR is below min.insync.replicas"
        );
        debug_assert!(
            self.isr
                .iter()
                .chain(self.pending.iter().flat_map(|pending| &pending.added))
                .all(|id| { self.followers.get(id).is_none_or(|progress| progress.end() >= next) }),
            "the high watermark should not pass a follower that is in the ISR or is joining it"
        );
    }

    /// Checks an ISR that is about to be proposed to the controller.
    pub(super) fn assert_proposal(&self, isr: &[NodeId]) {
        debug_assert!(self.pending.is_none(), "only one ISR change should be in flight");
        debug_assert!(
            isr.contains(&self.broker_id) || !self.isr.contains(&self.broker_id),
            "a leader should not remove itself from the ISR"
        );
        debug_assert!(
            isr.iter().filter(|id| !self.isr.contains(id)).all(|id| {
                self.followers.get(id).is_some_and(|it| it.end() >= self.high_watermark.max(self.epoch_start))
            }),
            "only a replica that has every record that may be committed should join the ISR"
        );
    }
}
