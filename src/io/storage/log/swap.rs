//! Replaces segments by compacted ones (`LocalLog.replaceSegments`).

use std::io;
use std::sync::Arc;

use model::Timestamp;

use super::files::SWAP;
use super::segment::Segment;
use super::{Log, StorageError};

/// Gives the synced segments `new` their final names. The callback `delete_old` must mark the replaced segments as
/// deleted.
///
/// After a crash, the next start either keeps the old segments or completes the swap (`LogLoader`). To guarantee this,
/// all files of the new segments are renamed to `.swap`, last segment first, before any old segment is deleted.
pub(super) fn put_in_place<T>(new: &[Arc<Segment>], delete_old: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    for segment in new.iter().rev() {
        segment.rename(SWAP)?;
    }
    let deleted = delete_old()?;
    for segment in new {
        segment.rename("")?;
    }
    Ok(deleted)
}

impl Log {
    /// Replaces `old`, a sequence of segments, by `new`, whose files must already be synced and named `*.cleaned`.
    /// Returns false if the compaction was aborted. Reads in progress on the old segments are not interrupted.
    pub(super) fn replace_segments(
        &self,
        old: Vec<Arc<Segment>>,
        new: &[Arc<Segment>],
        generation: u64,
        now: Timestamp,
    ) -> Result<bool, StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let Some(at) = self.index_of(&old).filter(|_| !self.compaction.is_aborted(generation)) else {
            return Ok(false);
        };
        let swapped = put_in_place(new, || {
            self.view.splice(at..at + old.len(), new);
            for segment in old {
                let base = segment.base;
                self.delete_segment_files(&mut writer, segment, now)?;
                if !new.iter().any(|new| new.base == base) {
                    self.delete_snapshot(&mut writer, base, now)?;
                }
            }
            Ok(())
        });
        swapped.and_then(|()| self.list_segments(&mut writer)).map_err(|error| self.fail(error))?;
        self.assert_invariants(&writer);
        drop(writer);
        // Sync the renames without the writer lock, so that appends continue. A power cut before the sync leaves a
        // partial swap, which recovery resolves.
        match self.partition_dir.open("", host::fs::sync_dir) {
            Err(error) if self.compaction.is_aborted(generation) => {
                tracing::debug!(%error, "ignoring a failed directory sync: the log may have been moved or deleted");
            }
            synced => synced.map_err(|error| self.fail(error))?,
        }
        Ok(true)
    }

    /// Returns the index at which `old` starts in the segment list. Returns `None` if a segment of `old` is no longer
    /// in the list, or is the active segment.
    fn index_of(&self, old: &[Arc<Segment>]) -> Option<usize> {
        let segments = self.view.segments();
        let first = old.first()?;
        let at = segments.iter().position(|segment| Arc::ptr_eq(segment, first))?;
        let current = segments.get(at..at + old.len()).filter(|_| at + old.len() < segments.len())?;
        current.iter().zip(old).all(|(a, b)| Arc::ptr_eq(a, b)).then_some(at)
    }
}
