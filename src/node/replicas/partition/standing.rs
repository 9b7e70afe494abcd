//! The stages in which a replica hands over its leadership, for example because its disk has stalled. `handovers.rs`
//! moves a replica from one stage to the next.
//!
//! ```text
//! Serving <--> Draining --> Leaving --> Away --> Serving
//! ```

use std::sync::atomic::Ordering::SeqCst;

use super::{Acks, Partition, Role};

/// The stage of a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// No handover is in progress.
    Serving,
    /// The leader waits for its followers to fetch all that it has acknowledged. The controller knows nothing yet.
    Draining,
    /// The broker is reporting the replica as offline. The controller may already have that report, and may elect a new
    /// leader at any moment. This stage ends only when the metadata shows the replica as offline, or has removed it.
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

    /// Returns true if every replica in the ISR has all records that were acknowledged without waiting for the ISR.
    pub(crate) fn is_drained(&self) -> bool {
        match &*self.role.read() {
            Role::Leader { acknowledged_early, .. } => acknowledged_early.load(SeqCst) <= self.log().high_watermark().0,
            Role::Follower { .. } => true,
        }
    }

    /// Returns true if consumers may read from this replica as a follower. They may not while the replica cannot
    /// append, for example because its disk is stalled or full. They would wait for new records that never arrive.
    pub(crate) fn keeps_up(&self) -> bool {
        let is_serving = !self.is_suspended() && self.standing() == Standing::Serving;
        is_serving && !self.log.load().disk().is_stalled() && !self.waits_for_room()
    }

    /// Returns true if the leader must refuse writes with these `acks`, although it still has the leader's role. That
    /// happens, for example, while it hands over its leadership or has lost contact with the other nodes.
    pub(super) fn refuses_writes(&self, acks: Acks) -> bool {
        // During a handover, the next leader would lack a record that is acknowledged before it is replicated.
        if self.is_handing_over() && acks != Acks::All {
            return true;
        }
        // A leader that has lost contact with the voters and a follower still accepts acks=0, as long as some broker
        // fetches from it. Such a write has no response, so the only way to refuse it is to close the connection, which
        // drops the records for other partitions too.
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
