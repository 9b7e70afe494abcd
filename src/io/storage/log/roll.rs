//! Rolls a new segment when the active one is full or old (`LogSegment.shouldRoll`, `LocalLog.roll`).

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use model::{Offset, Timestamp};

use super::files::{CLEANED, LOG};
use super::segment::Segment;
use super::{Log, StorageError, Writer};
use crate::space::{BYTES_PER_LOG, MIN_ROLLED_BYTES, TopicKind, Work};

impl Log {
    /// Rolls a new segment at the log end offset. Does nothing if the active segment is empty.
    pub fn roll(&self, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        self.roll_at(&mut writer, self.end_offset(), now)
    }

    /// Returns the size of the active segment.
    pub(crate) fn active_bytes(&self) -> u64 {
        self.view.end().size
    }

    /// Returns the bytes that the file system has preallocated beyond the ends of the log's files, as XFS does for a
    /// growing file.
    ///
    /// A segment can keep such blocks for minutes after it has rolled. It never gets new ones, so it is not checked
    /// again once it has none.
    pub(crate) fn allocated_ahead(&self) -> u64 {
        let segments = self.view.segments();
        let mut total = 0;
        for (age, segment) in segments.iter().rev().enumerate() {
            let is_active = age == 0;
            if segment.size() >= MIN_ROLLED_BYTES && (is_active || segment.may_have_blocks_ahead.load(Relaxed)) {
                let ahead = host::fs::allocated_ahead(&segment.path(LOG));
                segment.may_have_blocks_ahead.store(is_active || ahead > 0, Relaxed);
                total += ahead;
            }
        }
        if self.compaction.is_claimed() {
            let files = host::fs::list_dir(self.dir()).unwrap_or_default();
            let copies = files.iter().filter(|file| file.name.ends_with(CLEANED));
            total += copies.map(|file| host::fs::allocated_ahead(&file.path)).sum::<u64>();
        }
        total
    }

    /// Rolls an active segment of at least `min_bytes`, so that retention or compaction can free its space.
    pub(crate) fn roll_to_free_space(&self, min_bytes: u64, now: Timestamp) -> Result<(), StorageError> {
        let volume = &self.disk.volume;
        let new_files = if self.config.load().compact { Work::Compaction } else { Work::NewLog(TopicKind::Ordinary) };
        if self.active_bytes() < min_bytes
            || volume.inodes.are_scarce()
            || volume.check_room(new_files, 0, BYTES_PER_LOG).is_err()
        {
            return Ok(());
        }
        volume.charge(BYTES_PER_LOG);
        self.roll(now)
    }

    /// Rolls an active segment that begins with a batch older than `max.compaction.lag.ms`, so that it can be compacted
    /// even if nothing more is appended.
    ///
    /// This happens at most once in each such period. Records with old timestamps, as from a backfill, are overdue as
    /// soon as they arrive, and each roll makes the cleaner read the whole log. No record waits for longer than the
    /// period because of this limit, since it has arrived after the previous roll.
    pub(crate) fn roll_if_overdue(&self, now: Timestamp) -> Result<(), StorageError> {
        let max_lag_ms = self.config.load().max_compaction_lag_ms;
        let last_roll = *self.compaction.last_overdue_roll.lock();
        // The time since the last roll is negative if the clock was set back.
        let has_just_rolled = last_roll.is_some_and(|last| (0..max_lag_ms).contains(&(now.0 - last.0)));
        if has_just_rolled || !self.compaction().is_active_overdue(now) {
            return Ok(());
        }
        let base = self.view.end().base;
        self.roll_to_free_space(1, now)?;
        if self.view.end().base != base {
            *self.compaction.last_overdue_roll.lock() = Some(now);
        }
        Ok(())
    }

    /// Rolls if the active segment is too full or too old for the next append, or if all its records are trimmed. That
    /// append has size `bytes`, offsets from `first` to `last`, and timestamps up to `newest`.
    pub(super) fn roll_if_needed(
        &self,
        writer: &mut Writer,
        bytes: u64,
        first: Offset,
        last: Offset,
        newest: Timestamp,
        now: Timestamp,
    ) -> Result<(), StorageError> {
        let active = self.view.active();
        let config = self.config.load();
        let size = active.size();
        let age_ms = match active.first_timestamp()? {
            Some(Timestamp(ts @ 0..)) => newest.0.saturating_sub(ts),
            _ => now.ms_since(active.created),
        };
        let is_old = size > 0 && age_ms > config.max_segment_ms().saturating_sub(writer.roll_jitter_ms);
        // Roll if `last` is too far from the base offset: the indexes store relative offsets in 31 bits.
        let offset_overflows = last.0 - active.base.0 > i64::from(i32::MAX);
        let is_index_full = size > 0 && active.is_index_full(config.segment_index_bytes);
        let lacks_space = size > self.disk.volume.max_segment_bytes();
        let is_full = size + bytes > config.segment_bytes || is_index_full || offset_overflows || lacks_space;
        // Also roll an active segment whose records are all below the log start offset. That segment can then be
        // deleted, whereas a single new record in it would keep all of it on the disk.
        if is_full || is_old || self.is_active_trimmed() {
            // Start the new segment at the log end offset even if `first` is higher, because recovery would mistake a
            // gap between segments for lost records. Start it at `first` only if `last` would otherwise be too far from
            // the base offset to fit in the indexes.
            let next = self.end_offset();
            let still_overflows = last.0 - next.0 > i64::from(i32::MAX);
            self.roll_at(writer, if still_overflows { first } else { next }, now)?;
        }
        Ok(())
    }

    pub(super) fn roll_at(&self, writer: &mut Writer, offset: Offset, now: Timestamp) -> Result<(), StorageError> {
        let active = self.view.active();
        if active.size() == 0 && active.base == offset {
            return Ok(());
        }
        self.begin_segment(writer, &active, offset, now).map_err(|error| self.fail(error))
    }

    pub(super) fn begin_segment(
        &self,
        writer: &mut Writer,
        old: &Arc<Segment>,
        base: Offset,
        now: Timestamp,
    ) -> io::Result<()> {
        // If the recovery point was lowered only in memory (`has_pending_limit`), checkpoint it now. The segment `old`
        // is about to be sealed, but its indexes are not synced yet. Recovery could trust those indexes if the
        // checkpoint still held the higher recovery point.
        if std::mem::take(&mut writer.has_pending_limit) {
            self.durability.apply_checkpoint_limits()?;
        }
        let config = self.config.load();
        // An offset gap between segments may come from compaction or from lost records. If a compacted log has no
        // recovery point on disk, recovery attributes all gaps to compaction, and would miss a loss. So write the
        // recovery point before the first roll, unless the periodic checkpoint has already written it.
        if config.compact && self.segment_count() == 1 {
            if self.durability.lacks_stored_recovery_point() {
                self.durability.store_recovery_point(|| self.recovery_checkpoint())?;
            }
            self.repair().change_gaps(|_| {})?;
        }
        self.disk.volume.inodes.charge();
        old.complete_indexes()?;
        old.trim()?;
        let allocate = config.preallocate.then_some(config.segment_bytes);
        let segment = Arc::new(Segment::create(&self.partition_dir, base, now, allocate)?);
        self.snapshot_producers(writer, base)?;
        writer.bytes_since_index = 0;
        writer.roll_jitter_ms = config.random_jitter_ms();
        writer.unsynced.files = true;
        self.durability.note_roll();
        self.view.roll(segment);
        self.assert_invariants(writer);
        old.positions.lock().seal();
        self.readers.keep_open(old, base);
        self.disk.note_change();
        tracing::debug!(dir = %self.dir().display(), %base, "rolled a new segment");
        Ok(())
    }
}
