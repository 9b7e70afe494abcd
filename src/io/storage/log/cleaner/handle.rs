//! Queries and controls a log's compaction from outside the running compaction.

use std::io;
use std::sync::Arc;

use host::troubles::Held;
use model::{Offset, Timestamp};

use super::range::{CleanableRange, LogState};
use crate::log::Log;
use crate::log::segment::Segment;

/// How far a log is compacted, and whether the cleaner may work on it.
#[derive(Clone, Copy)]
pub struct Compaction<'a> {
    pub(in crate::log) log: &'a Log,
}

impl Compaction<'_> {
    /// Returns the range that can be compacted.
    ///
    /// # Errors
    /// The disk failed, or a segment was deleted meanwhile.
    pub fn cleanable(&self, now: Timestamp) -> io::Result<CleanableRange> {
        // The generation is a counter that is bumped to abort compactions, for example on truncation. Read it before
        // the segments, so that any later truncation invalidates the range.
        let generation = self.log.compaction.generation();
        let segments = self.log.view.segments();
        let config = self.log.config();
        let state = LogState {
            segments: segments.iter().map(|segment| (segment.base, segment.size())).collect(),
            checkpoint: self.checkpoint(),
            start: self.log.start_offset(),
            end: self.log.end_offset(),
            last_stable: self.log.last_stable_offset(),
            min_lag_ms: config.min_compaction_lag_ms,
            max_lag_ms: config.max_compaction_lag_ms,
            now,
        };
        let gone = || io::Error::from(io::ErrorKind::NotFound);
        let range = state.cleanable_range(
            |at| segments.get(at).ok_or_else(gone)?.retention_timestamp(),
            |at| segments.get(at).ok_or_else(gone)?.first_timestamp(),
        )?;
        if let Some(checkpoint) = state.checkpoint
            && checkpoint != range.first_dirty
        {
            let (dir, start) = (self.log.dir(), range.first_dirty);
            // Do not warn if `cleanup.policy` includes `delete`: retention routinely deletes past the checkpoint.
            if !config.delete {
                tracing::warn!(
                    dir = %dir.display(), %checkpoint, %start,
                    "invalid cleaner checkpoint: compacting from the start"
                );
            }
            self.set_checkpoint(start, generation);
        }
        Ok(CleanableRange { generation, ..range })
    }

    /// Returns whether the log must not be compacted now: a compaction is running, compaction is paused, or the log is
    /// uncleanable or damaged.
    pub fn is_blocked(&self) -> bool {
        self.is_being_copied() || self.log.compaction.is_uncleanable() || self.log.repair().has_damage()
    }

    /// Returns true if the last stable offset keeps a sealed segment from being compacted.
    pub(crate) fn has_unstable_sealed_records(&self) -> bool {
        self.log.last_stable_offset() < self.log.view.end().base
    }

    /// Returns true if a compaction has been completed since the log was opened.
    pub(crate) fn has_run(&self) -> bool {
        self.log.compaction.has_run()
    }

    /// Returns true if the active segment begins with a batch that is older than `max.compaction.lag.ms`.
    pub(crate) fn is_active_overdue(&self, now: Timestamp) -> bool {
        let cutoff = now.plus_ms(self.log.config().max_compaction_lag_ms.max(0).saturating_neg());
        if cutoff <= Timestamp(0) {
            return false;
        }
        matches!(self.log.view.active().first_timestamp(), Ok(Some(first)) if first > Timestamp(0) && first < cutoff)
    }

    /// Returns true during a compaction, a repair, or a move to another log directory.
    pub fn is_being_copied(&self) -> bool {
        self.log.compaction.is_claimed() || self.log.compaction.is_paused()
    }

    /// Aborts a running compaction and prevents new ones until [`Compaction::resume`]
    /// (`LogCleaner.abortAndPauseCleaning`).
    pub fn pause(&self) {
        self.log.compaction.set_paused(true);
        self.log.compaction.abort();
    }

    /// Allows compactions again.
    pub fn resume(&self) {
        self.log.compaction.set_paused(false);
    }

    /// Marks the log as uncleanable: it is not compacted until it is repaired, or the broker restarts.
    pub fn set_uncleanable(&self, reason: Held) {
        self.log.compaction.set_uncleanable(Some(reason));
    }

    /// Returns the segments from the one that contains `from` up to the last one with a base offset below `to`.
    pub(super) fn segments_within(&self, from: Offset, to: Offset) -> Vec<Arc<Segment>> {
        self.log.view.segments_from(from).into_iter().take_while(|segment| segment.base < to).collect()
    }

    /// The offset up to which the log is compacted, for `cleaner-offset-checkpoint`.
    pub fn checkpoint(&self) -> Option<Offset> {
        self.log.compaction.checkpoint()
    }

    /// Takes over the cleaner checkpoint of `other`, the log from which this one was copied.
    pub fn copy_checkpoint(&self, other: &Log) {
        let _writer = self.log.writer.lock();
        self.log.compaction.set_checkpoint(other.compaction().checkpoint());
    }

    /// Returns whether the cleaner checkpoint was lowered since the last call. If so, `cleaner-offset-checkpoint` must
    /// be rewritten.
    pub fn take_checkpoint_lowered(&self) -> bool {
        self.log.compaction.take_lowered()
    }

    /// Lowers the cleaner checkpoint to at most `offset`, so that the records from `offset` onward count as dirty.
    pub(in crate::log) fn lower_checkpoint(&self, offset: Offset) {
        if self.log.compaction.lower_checkpoint(offset) {
            self.log.disk.note_change();
        }
    }

    /// Sets the cleaner checkpoint after a compaction; returns false if the compaction was aborted.
    pub(in crate::log) fn set_checkpoint(&self, offset: Offset, generation: u64) -> bool {
        let _writer = self.log.writer.lock();
        let is_current = !self.log.compaction.is_aborted(generation);
        if is_current {
            self.log.compaction.set_checkpoint(Some(offset));
        }
        is_current
    }
}
