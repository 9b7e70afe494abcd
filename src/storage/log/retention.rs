//! Deletes segments that exceed the retention time or size, or that lie below the log start offset
//! (`UnifiedLog.deleteOldSegments`).

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp};

use super::flush::Unsynced;
use super::segment::Segment;
use super::{Log, ReadError, Search, StorageError, Writer};

/// The number of segments whose files tell the age of a damaged one before them. A repair makes some of them new.
const AGE_WITNESSES: usize = 8;

/// What the deletion of a segment takes away.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// Its records leave the log.
    Whole,
    /// Its records leave the log, and [`Log::delete_before_start`] takes its files.
    Records,
    /// Only the local copy of its records, which must be in remote storage.
    Local,
}

impl Log {
    /// Deletes the oldest segments according to `cleanup.policy`, `retention.bytes` and `retention.ms`
    /// (`deleteRetentionSizeBreachedSegments`, `deleteRetentionMsBreachedSegments`). Stops at the high watermark. Rolls
    /// a new segment if none would remain. Returns the number of deleted segments.
    ///
    /// A tiered log applies `local.retention.bytes` and `local.retention.ms` instead, only to segments that are in
    /// remote storage, and keeps its log start offset.
    pub fn enforce_retention(&self, now: Timestamp) -> Result<usize, StorageError> {
        if self.is_tiered() {
            self.extend_first_epoch()?;
            // The leader epochs and the producer snapshots must be on disk before the segments that they come from go.
            self.flush_sealed()?;
        }
        let mut deleted = self.delete_before_start(now)?;
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let config = self.config.load();
        let whole = if config.is_replicated { Scope::Records } else { Scope::Whole };
        let (retention_bytes, retention_ms, scope) = match config.tier.filter(|tier| !tier.is_copy_disabled) {
            Some(tier) => (tier.local_retention_bytes, tier.local_retention_ms, Scope::Local),
            None if config.delete => (config.retention_bytes, config.retention_ms, whole),
            None => return Ok(deleted),
        };
        // The other replicas may be below the limit, and would follow this one's start offset.
        let is_bloated = config.compact && self.is_cleaning_blocked();
        if !is_bloated && let Ok(max_bytes) = u64::try_from(retention_bytes) {
            let mut surplus = self.size().saturating_sub(max_bytes);
            deleted += self.delete_while(&mut writer, now, scope, |segment, _| {
                let should_delete = surplus > 0 && surplus >= segment.size();
                surplus -= if should_delete { segment.size() } else { 0 };
                Ok(should_delete)
            })?;
        }
        if retention_ms >= 0 {
            deleted += self.delete_while(&mut writer, now, scope, |segment, next| {
                if next.is_some_and(|next| next.base <= self.start_offset()) {
                    return Ok(true);
                }
                let is_old = |it: &Segment| Ok::<_, io::Error>(now.ms_since(it.retention_timestamp()?) > retention_ms);
                if segment.is_sound() {
                    return Ok(is_old(segment)? && self.confirms_age(segment)?);
                }
                Ok(now.ms_since(self.time_of_damaged(segment).unwrap_or(now)) > retention_ms)
            })?;
        }
        drop(writer);
        Ok(deleted + self.delete_before_start(now)?)
    }

    /// Returns the time from which a damaged segment expires, if anything tells it. Its records were written before any
    /// later segment was. The clock may have been behind then, so the next records must have expired too.
    fn time_of_damaged(&self, segment: &Segment) -> Option<Timestamp> {
        let segments = self.segments_from(segment.base);
        let later = segments.get(1..)?;
        let written = later.iter().take(AGE_WITNESSES).filter_map(|it| it.modified().ok()).min()?;
        let next = match later.iter().find(|it| it.size() > 0) {
            Some(next) => next.max_timestamp_so_far().timestamp,
            None if self.holes().iter().all(|hole| hole.search == Search::Lost) => Timestamp::NONE,
            None => return None,
        };
        Some(written.max(next).max(segment.max_timestamp_so_far().timestamp))
    }

    /// Deletes the segments below the log start offset; returns their number.
    pub fn delete_before_start(&self, now: Timestamp) -> Result<usize, StorageError> {
        let start = self.start_offset();
        let has_any = self.segments.read().get(1).is_some_and(|second| second.base <= start);
        // Otherwise the next startup could take the segments for lost.
        if has_any && self.config.load().is_replicated && self.stored_start_offset() < start {
            self.prepare_start()?;
        }
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let start = start.min(self.start_offset());
        self.delete_while(&mut writer, now, Scope::Whole, |_, next| Ok(next.is_some_and(|next| next.base <= start)))
    }

    /// Returns true if [`Log::delete_trimmed`] would free space, and no compaction is reading the segments.
    pub(crate) fn has_trimmed_segments(&self) -> bool {
        let start = self.start_offset();
        let has_sealed = self.segments.read().get(1).is_some_and(|second| second.base <= start);
        (has_sealed || self.is_active_trimmed()) && !self.cleaning.load(Ordering::Acquire)
    }

    /// Returns true if the active segment has records, and all of them are below the log start offset.
    pub(super) fn is_active_trimmed(&self) -> bool {
        let log_end = *self.log_end.read();
        log_end.size > 0 && log_end.end <= self.start_offset()
    }

    /// As [`Log::delete_before_start`], but also deletes the active segment if nothing in it is left to read.
    pub(crate) fn delete_trimmed(&self, now: Timestamp) -> Result<(), StorageError> {
        if self.is_active_trimmed() {
            self.roll(now)?;
        }
        self.delete_before_start(now).map(drop)
    }

    /// Raises the log start offset to `offset` (KIP-107, `maybeIncrementLogStartOffset`). The next
    /// [`Log::enforce_retention`] deletes the segments below it. Does nothing if the log start offset is higher
    /// already.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if `offset` is above the high watermark.
    pub fn increment_log_start_offset(&self, offset: Offset) -> Result<(), ReadError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let (start, end) = (self.start_offset(), self.high_watermark());
        if offset > end {
            return Err(ReadError::OutOfRange { offset, start, end });
        }
        self.move_start(&mut writer, offset).map_err(|error| self.fail(error))?;
        self.assert_invariants(&writer);
        Ok(())
    }

    /// The log start offset that a crash cannot undo. `LogManager::store_starts` raises it.
    pub fn stored_start_offset(&self) -> Offset {
        Offset(self.stored_start.load(Ordering::Acquire)).min(self.start_offset())
    }

    /// Syncs the leader epochs, which must confirm a stored log start offset. Returns that offset, and the number of
    /// truncations so far.
    pub(crate) fn prepare_start(&self) -> Result<(Offset, u64), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        self.write_epochs_if_changed(&mut writer).map_err(|error| self.fail(error))?;
        let prepared = (self.start_offset(), self.truncations());
        drop(writer);
        let synced = self.sync(&Unsynced { name: false, files: true, epochs: true }, &[], Offset::NONE, &[]);
        self.check(&self.writer.lock())?;
        synced.map(|()| prepared).map_err(|error| self.fail(error))
    }

    /// Takes the result of [`Log::prepare_start`], once the checkpoint is written.
    pub(crate) fn set_stored_start(&self, (start, truncations): (Offset, u64)) {
        let _writer = self.writer.lock();
        if self.truncations() == truncations {
            self.stored_start.fetch_max(start.0, Ordering::AcqRel);
        } else {
            self.disk.has_new_starts.set();
        }
    }

    pub(super) fn move_start(&self, writer: &mut Writer, offset: Offset) -> io::Result<()> {
        if offset <= self.start_offset() {
            return Ok(());
        }
        self.start.store(offset.0, Ordering::Release);
        self.on_log_start(writer, offset)
    }

    /// Updates the producer state and the leader epochs after the log start offset was raised to `offset`.
    fn on_log_start(&self, writer: &mut Writer, offset: Offset) -> io::Result<()> {
        self.change_producers(|producers| producers.on_log_start(offset));
        self.disk.has_new_high_watermarks.set();
        self.disk.has_trimmed.set();
        self.disk.has_new_starts.set();
        if self.epochs.write().truncate_from_start(offset) {
            self.write_epochs(writer)?;
        }
        Ok(())
    }

    /// Deletes segments, oldest first, while `should_delete` returns true. The predicate receives a segment and its
    /// successor. Stops at the high watermark, and returns the number of deleted segments.
    fn delete_while(
        &self,
        writer: &mut Writer,
        now: Timestamp,
        scope: Scope,
        mut should_delete: impl FnMut(&Segment, Option<&Segment>) -> io::Result<bool>,
    ) -> Result<usize, StorageError> {
        let segments = self.segments.read().clone();
        let high_watermark = self.high_watermark();
        let copied_end = self.highest_remote_offset().plus(1).min(self.recovery_point());
        let mut count = 0;
        for (at, segment) in segments.iter().enumerate() {
            let next = segments.get(at + 1).map(Arc::as_ref);
            let segment_end = next.map_or_else(|| self.end_offset(), |next| next.base);
            let is_last_and_empty = next.is_none() && segment.size() == 0;
            if is_last_and_empty || high_watermark < segment_end || !should_delete(segment, next)? {
                break;
            }
            if scope == Scope::Local && (next.is_none() || copied_end < segment_end) {
                // Only a sealed segment is copied, so the records of an idle partition would stay on the disk.
                if next.is_none() {
                    self.roll_at(writer, self.end_offset(), now)?;
                }
                break;
            }
            count += 1;
        }
        if count == 0 {
            return Ok(0);
        }
        if count == segments.len() {
            self.roll_at(writer, self.end_offset(), now)?;
        }
        // Drop this copy of the list, which would keep the files of all deleted segments open.
        drop(segments);
        let start = self.segments.read().get(count).map_or(Offset(0), |segment| segment.base);
        // The next segment's name may be all that tells where the log ends. Without it, offsets would begin again at 0.
        if start >= self.recovery_point() && self.has_unflushed_segments() {
            self.partition_dir.open("", host::fs::sync_dir).map_err(|error| self.fail(error))?;
        }
        if scope == Scope::Records {
            return self.move_start(writer, start).map(|()| 0).map_err(|error| self.fail(error));
        }
        // Raise the log start offset before removing the segments. Otherwise a concurrent read would silently skip the
        // deleted records instead of failing as out of range.
        let start_was_raised = scope == Scope::Whole && self.start.fetch_max(start.0, Ordering::AcqRel) < start.0;
        self.first_base.store(start.0, Ordering::Release);
        let mut finish = || -> io::Result<()> {
            let deleted: Vec<_> = self.segments.write().drain(..count).collect();
            if !deleted.iter().all(|segment| segment.is_sound()) {
                self.note_repair();
            }
            for segment in deleted {
                self.delete_segment(writer, segment, now)?;
            }
            if start_was_raised { self.on_log_start(writer, start) } else { Ok(()) }
        };
        finish().map_err(|error| self.fail(error))?;
        self.assert_invariants(writer);
        Ok(count)
    }

    /// Deletes the files and the producer snapshot of a segment that is no longer in the segment list. All files are
    /// renamed first and removed later.
    ///
    /// The segment keeps the renamed files open for readers until it is dropped. The caller must not keep a reference
    /// to it, or deleting many segments would exceed the limit on open files.
    pub(super) fn delete_segment(&self, writer: &mut Writer, segment: Arc<Segment>, now: Timestamp) -> io::Result<()> {
        let base = segment.base;
        self.delete_segment_files(writer, segment, now)?;
        self.delete_snapshot(writer, base, now)
    }

    /// Deletes the producer snapshot at a segment's base offset. It is renamed first and removed later.
    pub(super) fn delete_snapshot(&self, writer: &mut Writer, base: Offset, now: Timestamp) -> io::Result<()> {
        let due = now.plus_ms(self.config.load().file_delete_delay_ms);
        writer.snapshots.delete_later(&self.partition_dir, &mut writer.deleted_files, base, due)
    }

    /// Like [`Log::delete_segment`], but keeps the producer snapshot.
    pub(super) fn delete_segment_files(
        &self,
        writer: &mut Writer,
        segment: Arc<Segment>,
        now: Timestamp,
    ) -> io::Result<()> {
        let due = now.plus_ms(self.config.load().file_delete_delay_ms);
        writer.deleted_files.renamed(segment.mark_deleted()?, due);
        self.recently_read.lock().retain(|cached| !Arc::ptr_eq(cached, &segment));
        segment.close_file();
        writer.unsynced.files = true;
        self.disk.note_change();
        Ok(())
    }
}
