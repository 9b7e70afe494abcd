//! Marks a segment for examination when a read of one of its files fails with a disk error.
//!
//! The watcher is attached to each open file. So it also learns of errors in readers that have no access to the log,
//! such as `sendfile` or an upload.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use host::fs::ReadWatcher;
use host::sync::Mutex;

use super::Condition;
use crate::log::files::PartitionDir;

#[derive(Debug)]
pub(in crate::log) struct SegmentWatcher {
    pub(in crate::log) condition: Arc<Mutex<Condition>>,
    pub(in crate::log) dir: Arc<PartitionDir>,
}

impl ReadWatcher for SegmentWatcher {
    fn on_unreadable(&self, error: &io::Error) {
        let mut condition = self.condition.lock();
        condition.is_suspect = true;
        let was_known = std::mem::replace(&mut condition.had_read_error, true);
        drop(condition);
        self.dir.had_read_error.store(true, SeqCst);
        if was_known {
            return;
        }
        tracing::warn!(%error, "the disk has refused a read; the segment will be examined");
        let disk = &self.dir.disk;
        disk.read_errors.count(error);
        disk.has_damage.set();
        disk.has_chores.set();
    }
}
