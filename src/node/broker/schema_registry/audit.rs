//! The audit lines of the schema registry.

use registry::{Change, Record, State};
use requests::audit::{Caller, Outcome};

/// The changes of an append that is in progress. They are logged when this value is dropped. If the client disconnects,
/// the wait for the commit is cancelled, but the change may still take effect and must be logged.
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
