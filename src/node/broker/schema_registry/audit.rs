//! The audit lines of the schema registry.

use registry::{Change, Record, State};
use requests::audit::{Caller, Outcome};

/// The changes of an append that is under way. Dropping it logs them, because a client that goes away ends the wait for
/// the commit and not the change.
pub struct PendingChanges<'a> {
    caller: &'a Caller,
    changes: Vec<Change>,
    outcome: Outcome<'static>,
}

impl<'a> PendingChanges<'a> {
    pub fn new(caller: &'a Caller, state: &State, records: &[Record]) -> Self {
        Self { caller, changes: state.changes(records), outcome: Outcome::Unknown }
    }

    pub fn commit(mut self) {
        self.outcome = Outcome::Done;
    }
}

impl Drop for PendingChanges<'_> {
    fn drop(&mut self) {
        for change in &self.changes {
            self.caller.log(self.outcome, &change.resource, &change.old, &change.new);
        }
    }
}
