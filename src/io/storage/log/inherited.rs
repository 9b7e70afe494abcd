//! Makes sure that the records which a log has recovered can still reach the disk.
//!
//! Recovery reads through the page cache. If a sync of the previous process has failed, the cache has records that the
//! disk lacks, and that no later sync would write ([`host::fs::rewrite_lost_pages`]). That process may have been killed
//! before it could leave a note. So all bytes above the recovery point count as *inherited* until they have been
//! compared with the disk.
//!
//! The comparison reads up to a whole segment of each log from the disk, so a start does not wait for it. A segment
//! compares its inherited bytes before it is synced, so the recovery point never passes them unchecked. A background
//! task does it right after the start, before the kernel has a reason to evict the pages.

use std::io;
use std::sync::atomic::Ordering::SeqCst;

use host::sync::MutexGuard;
use model::Offset;

use super::error::unless_corrupt;
use super::files::{LOG, PartitionDir};
use super::segment::Segment;
use super::{Log, StorageError};

/// The bytes that are compared at a time. A truncation or deletion of the segment waits that long.
const STEP_BYTES: u64 = 4 << 20;

impl Log {
    /// Returns true if [`Log::rewrite_lost_pages`] may have something to do. Does not block.
    pub(crate) fn may_have_lost_pages(&self) -> bool {
        self.has_inherited_bytes.load(SeqCst)
    }

    /// Writes the recovered records again that a failed sync has left only in the page cache. Does not sync them.
    /// Appends continue meanwhile.
    ///
    /// # Errors
    /// The disk has failed, and the log goes offline.
    pub fn rewrite_lost_pages(&self) -> Result<(), StorageError> {
        for segment in self.view.segments().iter() {
            if let Err(error) = segment.rewrite_lost_pages() {
                // The files of a deleted log may be gone.
                self.check(&self.writer.lock())?;
                return Err(self.fail(error));
            }
        }
        self.has_inherited_bytes.store(false, SeqCst);
        Ok(())
    }
}

impl Segment {
    /// Notes that another process has written the batches from `offset` on, and may have failed to sync them.
    pub(super) fn inherit_from(&self, offset: Offset) -> io::Result<()> {
        let start = if offset <= self.base { 0 } else { self.position_before(offset)? };
        *self.inherited.lock() = start..self.size();
        Ok(())
    }

    /// Compares the inherited bytes with the disk, and writes those again that it lacks.
    pub(super) fn rewrite_lost_pages(&self) -> io::Result<()> {
        loop {
            let mut inherited = self.inherited.lock();
            if inherited.is_empty() {
                return Ok(());
            }
            let step = inherited.start..inherited.end.min(inherited.start + STEP_BYTES);
            self.files.unless_deleted(LOG, |path| unless_gone(host::fs::rewrite_lost_pages(path, step.clone())))?;
            inherited.start = step.end;
            // Hand the lock to a truncation that is waiting for it.
            MutexGuard::unlock_fair(inherited);
        }
    }
}

/// Writes those pages of a small file again that the disk lacks.
pub(super) fn rewrite_lost_pages_of(dir: &PartitionDir, name: &str) -> io::Result<()> {
    unless_gone(dir.open(name, |path| host::fs::rewrite_lost_pages(path, 0..u64::MAX)))
}

/// Ignores that a file is missing or too short. Its bytes cannot be saved then, and the repair of such damage begins
/// with a flush, which must not fail.
fn unless_gone(rewritten: io::Result<()>) -> io::Result<()> {
    match unless_corrupt(rewritten) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
