//! How far a replica on a stalled disk has got in handing over its leadership. `handovers.rs` moves it along.
//!
//! ```text
//! Serving <--> Draining --> Leaving --> Away --> Serving
//! ```

use std::sync::atomic::Ordering::SeqCst;

use super::{Partition, Role};

/// The stage of a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// There is none.
    Serving,
    /// The leader waits for its followers to fetch all that it has acknowledged. The controller knows nothing yet.
    Draining,
    /// The controller may have been told, and may elect a successor at any moment. Only the metadata can end this.
    Leaving,
    /// The metadata shows the replica as offline.
    Away,
}

impl Partition {
    /// Returns the stage of the handover.
    pub fn standing(&self) -> Standing {
        [Standing::Serving, Standing::Draining, Standing::Leaving, Standing::Away][self.standing.load(SeqCst)]
    }

    pub(crate) fn set_standing(&self, standing: Standing) {
        self.assert_next_standing(standing);
        self.standing.store(standing as usize, SeqCst);
    }

    /// Returns true if every replica in the ISR has all records that were acknowledged without waiting for it.
    pub(crate) fn is_drained(&self) -> bool {
        match &*self.role.read() {
            Role::Leader { acknowledged_early, .. } => acknowledged_early.load(SeqCst) <= self.log().high_watermark().0,
            Role::Follower { .. } => true,
        }
    }

    /// Returns true if a consumer may read here although this broker does not lead. One that stayed with a replica
    /// that cannot write would wait in vain.
    pub(crate) fn keeps_up(&self) -> bool {
        let is_serving = !self.is_suspended() && self.standing() == Standing::Serving;
        is_serving && !self.log.load().disk().is_stalled() && !self.waits_for_room()
    }

    /// Returns true if the leader takes no write, although `role` does not say so. A successor would lack one that is
    /// acknowledged before it is replicated. One with acks=all is safe, but would get stuck in the disk.
    pub(super) fn refuses_writes(&self, acks_all: bool) -> bool {
        let is_handing_over = matches!(self.standing(), Standing::Draining | Standing::Leaving);
        self.is_suspended() || self.is_cut_off() || (is_handing_over && (!acks_all || self.log.load().disk().is_slow()))
    }
}
