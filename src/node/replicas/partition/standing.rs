//! How far a replica on a stalled disk has got in handing over its leadership. `handovers.rs` moves it along.
//!
//! ```text
//! Serving <--> Draining --> Leaving --> Away --> Serving
//! ```

use std::sync::atomic::Ordering::SeqCst;

use super::{Acks, Partition, Role};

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

    /// Returns true if the leader takes no such write, although `role` does not say so.
    pub(super) fn refuses_writes(&self, acks: Acks) -> bool {
        // A successor would lack a record that is acknowledged before it is replicated.
        if self.is_handing_over() && acks != Acks::All {
            return true;
        }
        // Refusing acks=0 closes the connection, which drops the records for other partitions too.
        if self.is_cut_off() && acks != Acks::None {
            return true;
        }
        self.refuses_all_writes()
    }

    /// Returns true if the leader takes no write, whatever its `acks`.
    pub(super) fn refuses_all_writes(&self) -> bool {
        let would_get_stuck = self.is_handing_over() && self.log.load().disk().is_slow();
        self.is_suspended() || would_get_stuck || self.sends_clients_away()
    }

    fn is_handing_over(&self) -> bool {
        matches!(self.standing(), Standing::Draining | Standing::Leaving)
    }
}
