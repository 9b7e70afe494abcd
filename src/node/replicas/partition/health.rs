//! What damage means for a replica's role.

use host::troubles::Held;
use model::Timestamp;
use storage::log::Search;
use wire::own_fields::Verification;

use super::Partition;

/// The checks and repairs of a replica since the broker started.
#[derive(Default)]
pub struct Health {
    pub repairs: i32,
    pub last_repair: Timestamp,
    pub verification: Verification,
    /// Why the scrubber cannot read the replica.
    pub unreadable: Option<Held>,
}

impl Partition {
    /// Returns true if the replica may lack records that its leader has, and so must not join the ISR.
    pub(crate) fn awaits_repair(&self) -> bool {
        let log = self.log();
        log.repair().has_suspects() || log.repair().holes().iter().any(|hole| hole.search == Search::New)
    }

    /// Returns true if the damage that a read has found may still be repaired. The records may come from another
    /// replica or from remote storage, or from this disk if its read error was temporary.
    pub(crate) fn expects_repair(&self) -> bool {
        let log = self.log();
        let holes = log.repair().holes();
        let is_hopeless =
            !log.repair().has_suspects() && !holes.is_empty() && holes.iter().all(|it| it.search == Search::Lost);
        (log.config().is_replicated || log.is_tiered() || log.repair().has_had_read_errors()) && !is_hopeless
    }

    /// Returns true if damaged records keep this replica from working as the leader. Damage above the high watermark
    /// stops further commits, because the followers cannot fetch past it. Damage that keeps the producer state from
    /// being rebuilt stops idempotent writes.
    pub(crate) fn is_blocked_by_damage(&self) -> bool {
        let log = self.log();
        let needed_from =
            log.repair().producers_invalid_from().map_or(log.high_watermark(), |it| it.min(log.high_watermark()));
        log.repair().holes().iter().any(|hole| hole.search != Search::New && hole.offsets.end > needed_from)
    }
}
