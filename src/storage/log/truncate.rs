//! Truncates a follower's log, either completely or where it diverges from the leader's log (`UnifiedLog.truncateTo`).

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp};
use replication::producers::Producers;

use super::rebuild::advance;
use super::segment::{Segment, Tail};
use super::{Log, LogEnd, StorageError, Writer};
use crate::checkpoints::Limit;

impl Log {
    /// Removes all records from `offset` on, including the whole batch that contains `offset`. Returns false if
    /// `offset` is at or above the log end offset. A tiered log that has no segment for `offset` loses all records.
    ///
    /// The log then ends after its last remaining batch, which may be below `offset`. A follower must fetch the offsets
    /// in between: only its leader knows whether they have records.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] while the log stays online: the segment must be mended first.
    pub fn truncate_to(&self, offset: Offset, now: Timestamp) -> Result<bool, StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let end = self.end_offset();
        if offset >= end {
            // There are no records to remove, but drop a leader epoch that starts at the log end offset.
            if self.epochs.write().truncate_from_end(end) {
                self.write_epochs(&mut writer).map_err(|error| self.fail(error))?;
            }
            return Ok(false);
        }
        let first_base = self.segments.read().first().map_or(Offset(0), |segment| segment.base);
        self.prepare_cut(&mut writer, offset.max(first_base), now)?;
        let result = if first_base > offset {
            // A tiered log keeps its start offset, so that it never disowns remote segments. Its leader has the rest.
            let restart_at = if self.is_tiered() { offset.min(self.start_offset()) } else { offset };
            let producers = self.producers.lock().below(restart_at);
            self.truncate_fully(&mut writer, producers, now)
        } else {
            let (segment, _) = self.segment_with(offset).ok_or(StorageError::Closed)?;
            let tail = segment.end_below(offset).map_err(|error| self.blame(&segment, error))?;
            self.truncate_tail(&mut writer, tail, now)
        };
        result.map_err(|error| self.fail(error))?;
        self.assert_invariants(&writer);
        Ok(true)
    }

    /// Removes all records and restarts the log at `offset` (`UnifiedLog.truncateFullyAndStartAt`). Called by a
    /// follower whose log ends below the leader's log start offset.
    pub fn truncate_fully_and_start_at(&self, offset: Offset, now: Timestamp) -> Result<(), StorageError> {
        self.start_over(Producers::starting_at(offset), now)
    }

    /// As [`Log::truncate_fully_and_start_at`], at the end offset of `producers`, which the log then remembers.
    pub fn start_over(&self, producers: Producers, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        self.truncate_fully(&mut writer, producers, now).map_err(|error| self.fail(error))?;
        self.assert_invariants(&writer);
        Ok(())
    }

    /// Makes sure that a truncation at `offset` removes no more than it should, and sets committed records aside.
    fn prepare_cut(&self, writer: &mut Writer, offset: Offset, now: Timestamp) -> io::Result<()> {
        let Some((segment, next_base)) = self.segment_with(offset) else { return Ok(()) };
        if self.checkpoints.read().is_none() {
            return Ok(());
        }
        self.check_cut(&segment, next_base.unwrap_or(self.end_offset()), offset)
            .map_err(|it| self.blame(&segment, it))?;
        if offset.max(self.start_offset()) < self.high_watermark() {
            let from = segment.find(&*segment.file()?, offset, segment.size())?.map_or(u64::MAX, |it| it.position);
            self.damage.copy_aside(&self.partition_dir, &segment, from..segment.size(), now)?;
            for later in self.segments_from(offset).iter().skip(1) {
                self.damage.set_aside(&self.partition_dir, later, now)?;
            }
        }
        // The log must not end before its hole: it may be elected, and the others would then drop what it lacks.
        if segment.missing_from().is_some_and(|from| from < offset) {
            self.split_hole(writer, offset, now)?;
        }
        Ok(())
    }

    fn truncate_tail(&self, writer: &mut Writer, tail: Tail, now: Timestamp) -> io::Result<()> {
        let end = tail.next_offset;
        self.truncations.fetch_add(1, Ordering::AcqRel);
        self.abort_cleaning();
        self.truncate_checkpoints(end)?;
        let removed = {
            let mut segments = self.segments.write();
            let kept = segments.partition_point(|segment| segment.base <= end);
            segments.split_off(kept)
        };
        // Delete newest first: a crash in between must not leave a gap in the log.
        for segment in removed.into_iter().rev() {
            self.delete_segment(writer, segment, now)?;
        }
        let Some(active) = self.active() else { return Ok(()) };
        // Lower the cleaner checkpoint, so that records appended to the new active segment get compacted
        // (`maybeTruncateCheckpoint`).
        let was_compacted = self.cleaner_checkpoint().is_some_and(|checkpoint| checkpoint > active.base);
        self.lower_cleaner_checkpoint(active.base);
        // Lower the high watermark before removing records, so that consumers stop at the new end.
        self.high_watermark.fetch_min(end.0, Ordering::AcqRel);
        if !active.truncate(tail)? {
            self.suspect(&active);
        }
        active.set_missing_from(None);
        *self.log_end.write() = LogEnd { end, base: active.base, size: active.size() };
        // Again, for the reads that have seen the old log end.
        active.positions.lock().clear();
        // Lower the high watermark again: a concurrent `set_high_watermark` may have raised it up to the old log end
        // offset.
        self.high_watermark.fetch_min(end.0, Ordering::AcqRel);
        self.start.fetch_min(end.0, Ordering::AcqRel);
        writer.bytes_since_index = 0;
        if self.epochs.write().truncate_from_end(end) {
            self.write_epochs(writer)?;
        }
        self.reload_producers(writer, end, now)?;
        // Append nothing to a segment with offset gaps: recovery could not tell if a power cut took its last records.
        if was_compacted && end > active.base { self.begin_segment(writer, &active, end, now) } else { Ok(()) }
    }

    pub(super) fn truncate_fully(&self, writer: &mut Writer, producers: Producers, now: Timestamp) -> io::Result<()> {
        let offset = producers.end_offset();
        self.truncations.fetch_add(1, Ordering::AcqRel);
        self.abort_cleaning();
        self.truncate_checkpoints(offset.min(self.end_offset()))?;
        self.lower_cleaner_checkpoint(offset);
        let start_at = |start: Offset| {
            for marker in [&self.start, &self.first_base, &self.high_watermark] {
                marker.store(start.0, Ordering::Release);
            }
        };
        // Readers and checkpoints see an empty log from here on, however long its files take to go. Until they are gone
        // the high watermark must not rise: after a crash, it would vouch for their uncommitted records.
        self.high_watermark.fetch_min(offset.0, Ordering::AcqRel);
        let removed = std::mem::take(&mut *self.segments.write());
        *self.log_end.write() = LogEnd { end: offset, base: offset, size: 0 };
        start_at(self.high_watermark());
        for segment in removed.into_iter().rev() {
            self.delete_segment(writer, segment, now)?;
        }
        writer.snapshots.remove(&self.partition_dir, |_| true)?;
        self.erase_epoch_file_below(offset)?;
        if !producers.is_empty() {
            writer.snapshots.restore(&self.partition_dir, offset, &producers.to_snapshot())?;
        }
        start_at(offset);
        let segment = Arc::new(Segment::create(&self.partition_dir, offset, now, None)?);
        self.segments.write().push(segment);
        writer.bytes_since_index = 0;
        self.epochs.write().clear();
        self.write_epochs(writer)?;
        self.change_producers(|state| *state = producers);
        self.disk.has_new_starts.set();
        self.disk.note_change();
        Ok(())
    }

    /// Lowers the checkpoints on disk to at most `end` (`LogManager.truncateTo`). Must run before the segments are
    /// truncated. Otherwise new records could land below the old recovery point, and recovery would not check them
    /// after a power cut.
    fn truncate_checkpoints(&self, end: Offset) -> io::Result<()> {
        self.recovery_point.fetch_min(end.0, Ordering::AcqRel);
        self.stored_start.fetch_min(end.0, Ordering::AcqRel);
        // Truncating a segment does not fsync its indexes, so recovery must rebuild them after a crash. Recovery starts
        // in the segment that contains the recovery point. Keep that point inside the truncated segment: if the log
        // rolls before the crash, `end` may be the base offset of the next segment.
        let base = self.segment_with(end).map_or(end, |(segment, _)| segment.base);
        self.limit_checkpoints(Limit { recovery_point: end.plus(-1).max(base.min(end)), end });
        self.apply_checkpoint_limits()
    }

    pub(super) fn limit_checkpoints(&self, limit: Limit) {
        if let Some((checkpoints, partition)) = &*self.checkpoints.read() {
            checkpoints.limit(partition, limit);
        }
    }

    pub(super) fn apply_checkpoint_limits(&self) -> io::Result<()> {
        let attached = self.checkpoints.read();
        let Some((checkpoints, _)) = &*attached else { return Ok(()) };
        checkpoints.apply_limits().map_err(io::Error::other)
    }

    /// Restores the producer state at `end`, from the newest snapshot at or below `end` and the batches after it.
    fn reload_producers(&self, writer: &mut Writer, end: Offset, now: Timestamp) -> io::Result<()> {
        // Begin with the first segment. A transaction below the log start offset may be open, and a crash can bring
        // its records back.
        let start = self.first_segment_base().min(self.start_offset());
        let expiration = self.config.load().producer_expiration_ms;
        writer.snapshots.remove(&self.partition_dir, |offset| offset > end || offset < start)?;
        let mut producers = self.stored_producers(writer, end, now, expiration)?;
        let segments = self.segments.read().clone();
        self.doubt_producers(self.first_base_if_lacks_tier(&producers))?;
        self.doubt_producers(advance(&mut producers, &segments, end, |_| Ok(()))?)?;
        producers.on_high_watermark(self.high_watermark());
        writer.snapshots.take(&self.partition_dir, &producers)?;
        self.change_producers(|state| *state = producers);
        self.disk.note_change();
        Ok(())
    }
}
