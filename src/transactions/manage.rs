//! Expiry of transactional ids.

use crate::{Decision, State, Transactions};

impl Transactions {
    /// Deletes transactional ids that have no open transaction and have been idle for `transactional.id.expiration.ms`.
    pub(crate) fn expire(&mut self, state: &State, out: &mut Decision) {
        // The wall clock can jump, but `out.now` advances steadily. Use the earlier of the two, so that a forward jump
        // cannot expire an id early.
        let cutoff = out.wall.min(out.now).plus_ms(-self.settings.id_expiration_ms);
        for (id, transaction) in state.iter() {
            if !transaction.state.is_open() && transaction.last_update <= cutoff {
                out.write(id, None);
            }
        }
    }
}
