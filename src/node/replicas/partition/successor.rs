//! What a leader does while it expects a successor in a planned change: it answers acks=1 only when its ISR has the
//! record, and tells when the ISR has the records that it acknowledged before.
//!
//! A write checks whether a successor is expected, and notes its acknowledgement, under the lock of the leader's state.
//! The check for those earlier records takes the same lock. So either that check sees the acknowledgement, or the write
//! sees the planned change.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed, Ordering::SeqCst};

use model::Offset;
use replication::leader::Leader;

use super::{Partition, Role};

/// The reasons to expect a successor that concern one partition.
#[derive(Default)]
pub(crate) struct PlannedChange {
    /// True if the controller has announced that it will elect another leader.
    pub(crate) is_announced: AtomicBool,
    /// True while a reassignment is removing this replica.
    pub(crate) is_being_removed: AtomicBool,
}

impl Partition {
    /// Returns true if a planned change may replace this leader at any moment.
    pub(super) fn expects_successor(&self, leader: &Leader) -> bool {
        // A reassignment may take hours, but it ends with a change that adds a follower to the ISR.
        let may_end_reassignment = self.planned_change.is_being_removed.load(Relaxed) && leader.is_expanding();
        may_end_reassignment || self.planned_change.is_announced.load(Relaxed) || self.brokers.shutdown.has_begun()
    }

    /// Returns true if this broker is stopping, and a replica outside the ISR may lead next.
    ///
    /// For example, three brokers stop together, with `min.insync.replicas=2`. The last follower to leave the ISR stays
    /// eligible to lead. If it starts again before this broker, it is elected, and lacks the later records.
    pub(super) fn may_be_succeeded_from_outside(&self, leader: &Leader) -> bool {
        self.brokers.shutdown.has_begun() && leader.isr().len() == 1 && leader.check_min_isr().is_err()
    }

    /// Returns true if this broker leads, and a follower that could be elected lacks records that were acknowledged.
    pub(crate) fn successor_may_lack_records(&self) -> bool {
        let Role::Leader { leader, acknowledged_early, .. } = &*self.role.read() else { return false };
        let leader = leader.lock();
        let acknowledged = Offset(acknowledged_early.load(SeqCst));
        acknowledged > leader.high_watermark() && !leader.is_replicated(acknowledged)
    }

    /// Returns true if the pending change of the ISR should not be sent yet. It adds a follower, and may be followed at
    /// once by the election of a replica that lacks acknowledged records. The new follower may be that replica, because
    /// it has only had to reach the high watermark.
    pub(crate) fn must_delay_isr_change(&self) -> bool {
        let adds_successor = match &*self.role.read() {
            Role::Leader { leader, .. } => {
                let leader = leader.lock();
                leader.is_expanding() && self.expects_successor(&leader)
            }
            Role::Follower { .. } => false,
        };
        adds_successor && self.successor_may_lack_records()
    }
}
