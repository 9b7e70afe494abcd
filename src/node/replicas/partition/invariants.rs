//! The invariants of a replica, as debug assertions.

use super::{Partition, Role, Standing};

impl Partition {
    /// Checks a role that was just changed. The caller still holds the lock that keeps all writes out.
    pub(super) fn assert_role(&self, role: &Role) {
        debug_assert!(!self.is_suspended(), "a replica that has taken its role should not be suspended");
        let (Role::Leader { leader, .. }, true) = (role, cfg!(debug_assertions)) else { return };
        let (leader, log) = (leader.lock(), self.log());
        debug_assert!(leader.epoch_start() <= log.end_offset(), "a leader's log should not be truncated");
        debug_assert!(leader.high_watermark() <= log.high_watermark(), "readers should see all that is committed");
    }

    pub(super) fn assert_next_standing(&self, next: Standing) {
        use Standing::{Away, Draining, Leaving, Serving};
        debug_assert!(
            matches!(
                (self.standing(), next),
                (Serving, Draining) | (Draining, Leaving) | (Leaving, Away) | (_, Serving)
            ),
            "a handover should not go from {:?} to {next:?}",
            self.standing()
        );
    }
}
