//! The history of cluster changes, written by the metadata state machine and shown by the console.

use std::sync::Arc;

use host::sync::{Mutex, MutexGuard};
use metadata::history::{Change, History};

/// The latest changes to partition leaders, ISRs and brokers. The history holds at most 2,000 changes, and none from
/// before the snapshot that this node started from. Clones share the history.
#[derive(Clone, Debug)]
pub struct ChangeHistory(Arc<Mutex<History>>);

impl ChangeHistory {
    pub(crate) fn new(history: History) -> Self {
        Self(Arc::new(Mutex::new(history)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock()
    }

    /// Returns the changes, the latest first.
    pub fn latest(&self) -> Vec<Arc<Change>> {
        self.lock().latest().cloned().collect()
    }
}
