//! One timer for each transactional id: the timeout of its transaction, or the next attempt to write its markers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Timestamp;

use crate::{Decision, Transaction, TransactionalId, Transactions};

/// The running timers.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    by_id: BTreeMap<TransactionalId, Timestamp>,
    by_time: BTreeSet<(Timestamp, TransactionalId)>,
}

impl Timers {
    /// Sets the timer of a transactional id, replacing any previous deadline.
    pub(crate) fn set(&mut self, id: &TransactionalId, at: Timestamp) {
        self.cancel(id);
        self.by_id.insert(id.clone(), at);
        self.by_time.insert((at, id.clone()));
    }

    /// Cancels the timer of a transactional id.
    pub(crate) fn cancel(&mut self, id: &TransactionalId) {
        if let Some(at) = self.by_id.remove(id) {
            self.by_time.remove(&(at, id.clone()));
        }
    }

    /// Returns the earliest deadline.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes the first timer that is due, and returns its transactional id.
    pub(crate) fn pop_due(&mut self, now: Timestamp) -> Option<TransactionalId> {
        if self.next()? > now {
            return None;
        }
        let (_, id) = self.by_time.pop_first()?;
        self.by_id.remove(&id);
        Some(id)
    }
}

impl Transactions {
    /// Schedules the timeout of an open transaction. Transactions with two-phase commit have a timeout of `i32::MAX`
    /// and never expire (KIP-939).
    pub(crate) fn set_timeout(&mut self, id: &TransactionalId, transaction: &Arc<Transaction>, out: &Decision) {
        if transaction.timeout_ms == i32::MAX {
            return self.timers.cancel(id);
        }
        let wall_deadline = transaction.start.plus_ms(transaction.timeout_ms.into());
        // Convert the deadline from the wall clock to the steady clock, which the timers use.
        self.timers.set(id, out.now.plus_ms(wall_deadline.ms_since(out.wall).max(0)));
    }
}
