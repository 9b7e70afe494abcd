//! Records that a new leader has loaded from the log, and that might still be uncommitted.

use std::collections::BTreeSet;

use model::Offset;

use crate::Scope;

/// Loaded records that may be uncommitted. This leader never reverts them, since a leader never truncates its log, but
/// they can still be lost if the leader fails before they are committed.
#[derive(Default)]
pub(crate) struct LoadedRecords {
    /// The parts of the state that the records changed; empty once all the records are committed.
    scopes: BTreeSet<Scope>,
    /// The offset after the last loaded record.
    end: Offset,
}

impl LoadedRecords {
    pub(crate) fn new(mut scopes: BTreeSet<Scope>, end: Offset) -> Self {
        scopes.remove(&Scope::Independent); // Ignore independent records: no response has to wait for them.
        Self { scopes, end }
    }

    /// Returns the offset up to which the log must be committed before a request about `scope` gets its response.
    /// Returns `None` if the loaded records did not change that part of the state.
    pub(crate) fn dependency(&self, scope: Scope) -> Option<Offset> {
        let depends = match scope {
            Scope::Independent => false,
            Scope::All => !self.scopes.is_empty(),
            Scope::Part(_) => self.scopes.contains(&scope) || self.scopes.contains(&Scope::All),
        };
        depends.then_some(self.end)
    }

    pub(crate) fn on_committed(&mut self, high_watermark: Offset) {
        if high_watermark >= self.end {
            self.scopes.clear();
        }
    }
}
