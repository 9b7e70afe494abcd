//! Expiry of transactional ids.

use crate::{Decision, State, Transactions};

impl Transactions {
    /// Deletes transactional ids that have no open transaction and have been idle for `transactional.id.expiration.ms`.
    pub(crate) fn expire(&mut self, state: &State, out: &mut Decision) {
        let cutoff = self.expiry_clock.now().plus_ms(-self.settings.id_expiration_ms);
        for (id, transaction) in state.iter() {
            if !transaction.state.is_open() && transaction.last_update <= cutoff {
                out.write(id, None);
            }
        }
    }
}
