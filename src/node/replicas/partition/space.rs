//! What a replica may write when its disk is short of space.

use storage::space::Writer;

use super::Partition;

/// How the partition's metadata lists this broker's replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Membership {
    /// It is in the ISR.
    InSync,
    /// It has to catch up.
    #[default]
    Lagging,
    /// A reassignment adds it, and it has not caught up yet.
    Adding,
}

impl Partition {
    pub(crate) fn membership(&self) -> Membership {
        *self.membership.lock()
    }

    pub(crate) fn set_membership(&self, membership: Membership) {
        *self.membership.lock() = membership;
    }

    /// Returns true if this replica is out of sync, and has no room to catch up.
    pub(super) fn waits_for_room(&self) -> bool {
        !self.has_room_for(Writer::Follower) && self.membership() != Membership::InSync
    }

    /// Returns true if the disk of this replica admits a writer.
    pub(crate) fn has_room_for(&self, writer: Writer) -> bool {
        self.log.load().disk().volume.admits(writer, &self.id.topic)
    }
}
