//! Flushes the log and advances the recovery point (`UnifiedLog.flush`).
//!
//! Recovery reads only what is after the recovery point and trusts everything before. A flush therefore advances the
//! recovery point only after syncing the records, the indexes of sealed (no longer active) segments, the leader epochs,
//! the producer snapshots, and the directory entries of all these files.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use host::sync::MutexGuard;
use model::{Offset, Timestamp};

use super::segment::Segment;
use super::segment_list::SegmentList;
use super::{CleanError, Log, StorageError, Writer, files, inherited};
use crate::checkpoints;

/// Unsynced changes outside of the segments.
#[derive(Debug, Default)]
pub(super) struct Unsynced {
    /// The partition's directory is new or renamed: `partition.metadata` is unsynced, and so is the partition's entry
    /// in the log directory.
    pub(super) name: bool,
    /// Files were created, renamed or removed.
    pub(super) files: bool,
    /// `leader-epoch-checkpoint` was written.
    pub(super) epochs: bool,
    /// The previous process may have failed to sync the leader epochs or a producer snapshot. See [`inherited`].
    pub(super) is_inherited: bool,
}

impl Log {
    /// Syncs all records below `upto`, then moves the recovery point there. Appends continue meanwhile.
    ///
    /// # Errors
    /// After a failed sync the content of the disk is unknown: the log goes offline.
    pub fn flush(&self, upto: Offset) -> Result<(), StorageError> {
        let writer = self.writer.lock();
        self.check(&writer)?;
        self.flush_held(writer, upto)
    }

    /// Syncs all records if `flush.ms` has passed since the last time-based flush. Called periodically. Returns true if
    /// any records were flushed.
    pub fn flush_if_due(&self, now: Timestamp) -> Result<bool, StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        if now.ms_since(writer.last_flush) < self.config.load().flush_ms {
            return Ok(false);
        }
        writer.last_flush = now;
        let end = self.end_offset();
        let has_unflushed = end > self.recovery_point();
        self.flush_held(writer, end)?;
        Ok(has_unflushed)
    }

    /// Syncs the sealed segments; returns whether any was unsynced. Rolling a segment does not sync it, so a background
    /// thread calls this method (Kafka's `flush-log` task). As a result, only the newest segments can lose data in a
    /// crash, and only they need recovery.
    pub fn flush_sealed(&self) -> Result<bool, StorageError> {
        let has_unflushed = self.has_unflushed_segments();
        if has_unflushed {
            self.flush(self.view.end().base)?;
        }
        Ok(has_unflushed)
    }

    /// As [`Log::flush_sealed`], but syncs no segment if trims leave no sealed one. The recovery point then stays below
    /// the log's only segment, which a recovery reads in any case.
    pub(crate) fn flush_sealed_unless_trimmed(&self) -> Result<(), StorageError> {
        let flushing = self.durability.begin_flush();
        self.delete_unsynced_trimmed()?;
        drop(flushing);
        if self.needs_background_flush() {
            self.flush_sealed()?;
        }
        Ok(())
    }

    /// Returns true if [`Log::flush_sealed_unless_trimmed`] has something to do.
    pub(crate) fn needs_background_flush(&self) -> bool {
        self.has_unflushed_segments() && self.segment_count() > 1
    }

    /// Returns whether a sealed segment is unsynced.
    pub fn has_unflushed_segments(&self) -> bool {
        self.view.end().base > self.recovery_point() || self.durability.unsynced_rolls() > 0
    }

    /// Syncs the sealed segments and writes the recovery point to disk. Called before compacted segments are swapped
    /// in. Without the sync, a crash could lose a key's latest record after compaction has removed the older ones.
    /// Without the write, the offset gaps left by compaction could lie above the stored recovery point, and recovery
    /// would mistake them for data loss.
    pub(super) fn secure_sealed(&self) -> Result<(), CleanError> {
        self.flush_sealed()?;
        Ok(self.durability.store_recovery_point(|| self.recovery_checkpoint())?)
    }

    /// Returns true if `flush.messages` demands a sync before the records below `end` are acknowledged.
    pub fn needs_sync(&self, end: Offset) -> bool {
        end.0 - self.recovery_point().0 >= self.config.load().flush_messages.max(1)
    }

    /// Syncs all records if `flush.messages` demands it. Appends continue meanwhile.
    pub fn sync_if_needed(&self) -> Result<(), StorageError> {
        let writer = self.writer.lock();
        let end = self.end_offset();
        if !self.needs_sync(end) {
            return Ok(());
        }
        self.flush_held(writer, end)
    }

    pub(super) fn flush_held(&self, writer: MutexGuard<'_, Writer>, upto: Offset) -> Result<(), StorageError> {
        // Release the writer lock, so that appends continue while this flush waits for the `flushing` lock.
        drop(writer);
        // Wait for any concurrent flush to finish. It may still be syncing files that must be on disk before this flush
        // advances the recovery point.
        let _flushing = self.durability.begin_flush();
        self.delete_unsynced_trimmed()?;
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let log_end = self.view.end();
        // If the active segment has to be synced anyway, extend the flush to everything appended meanwhile.
        let upto = if upto > log_end.base { log_end.end } else { upto };
        let from = self.recovery_point();
        let rolls = self.durability.unsynced_rolls();
        if upto <= from && rolls == 0 {
            return Ok(());
        }
        // Rewrite the leader epoch checkpoint if it is stale, for example after recovery.
        self.write_epochs_if_changed(&mut writer).map_err(|error| self.fail(error))?;
        if rolls > 0 {
            self.list_segments(&mut writer).map_err(|error| self.fail(error))?;
        }
        let unsynced = writer.take_unsynced();
        let segments = self.unsynced_segments(from, upto);
        let snapshots: Vec<_> = writer.snapshots.between(from.plus(-1), upto).collect();
        let truncations = self.truncations();
        drop(writer);
        let began = host::clock::monotonic();
        let synced = self.sync(&unsynced, &segments, log_end.base, &snapshots);
        self.disk.flushes.lock().add(host::clock::monotonic().duration_since(began));
        let has_synced_sealed = synced.is_ok() && (rolls > 0 || from < log_end.base);
        if has_synced_sealed {
            self.store_first_head();
        }
        let writer = self.writer.lock();
        if let Err(error) = synced {
            // If the log was closed meanwhile, do not report a disk failure: its files may have been deleted.
            return Err(if writer.closed { StorageError::Closed } else { self.fail(error) });
        }
        if self.truncations() == truncations {
            self.durability.note_flush(upto, rolls);
        }
        Ok(())
    }

    /// Updates the file that lists the segments with a `.txnindex`, from which a startup can tell that such an index
    /// was lost. A segment must be listed before the recovery point passes it, because from then on recovery does not
    /// rebuild its indexes.
    pub(super) fn list_segments(&self, writer: &mut Writer) -> io::Result<()> {
        let list = SegmentList::of_open(&self.view.segments());
        if self.durability.has_checkpoints() && list.with_aborted != writer.listed_with_aborted {
            list.write(&self.partition_dir)?;
            writer.listed_with_aborted = list.with_aborted;
        }
        Ok(())
    }

    /// Notes that this replica has been in sync. Until then, a replicated log checkpoints no high watermark of 0.
    ///
    /// That lets the next startup tell two kinds of empty log apart. If the log has a checkpointed high watermark, the
    /// partition really was empty. If it has none, the log may have been created in place of a lost log.
    pub(crate) fn note_has_been_in_sync(&self) {
        if !self.damage.has_been_in_sync.swap(true, Ordering::AcqRel) {
            self.disk().has_new_high_watermarks.set();
        }
    }

    /// Returns the offset to write in the checkpoint file `name`, or `None` if the log gets no entry there. The log
    /// start offset is written even if the first segment implies it, because a power cut can bring deleted segments
    /// back.
    pub(crate) fn checkpoint_entry(&self, name: &str) -> Option<Offset> {
        match name {
            checkpoints::RECOVERY_POINT => Some(self.recovery_checkpoint()),
            checkpoints::HIGH_WATERMARK => {
                let is_known = !self.config().is_replicated || self.damage.has_been_in_sync.load(Ordering::Acquire);
                Some(self.high_watermark_checkpoint()).filter(|offset| offset.0 > 0 || is_known)
            }
            checkpoints::CLEANED => self.compaction().checkpoint(),
            _ => Some(self.start_offset()).filter(|start| self.is_tiered() || start.0 > 0),
        }
    }

    /// Returns the value for `recovery-point-offset-checkpoint`. This is normally the recovery point. If the segment
    /// with the last flushed record has unsynced indexes, returns the recovery point minus one, so that recovery
    /// includes that segment and rebuilds its indexes.
    pub fn recovery_checkpoint(&self) -> Offset {
        let point = self.recovery_point();
        let last = point.plus(-1);
        let (segment, _) = self.view.segment_with(last);
        if segment.base <= last && segment.is_dirty() { last } else { point }
    }

    /// Returns the unsynced segments that overlap the offset range `from..upto`. Also includes an unsynced segment that
    /// ends exactly at `from`: its records are on disk, but its indexes may not be.
    fn unsynced_segments(&self, from: Offset, upto: Offset) -> Vec<Arc<Segment>> {
        let segments = self.view.segments_from(from.plus(-1)).into_iter();
        segments.take_while(|segment| segment.base < upto.max(from)).filter(|segment| segment.is_dirty()).collect()
    }

    /// Syncs the given segments and producer snapshots, and the files flagged in `unsynced`. Skips the offset and time
    /// indexes of the segment whose base offset is `active`.
    pub(super) fn sync(
        &self,
        unsynced: &Unsynced,
        segments: &[Arc<Segment>],
        active: Offset,
        snapshots: &[Offset],
    ) -> io::Result<()> {
        let sync_file = |name| match self.partition_dir.open(name, host::fs::File::open_read) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            file => file?.sync_data(),
        };
        if unsynced.is_inherited {
            inherited::rewrite_lost_pages_of(&self.partition_dir, files::EPOCHS)?;
            // Recovery has written all later snapshots anew.
            if let Some(first) = snapshots.first() {
                inherited::rewrite_lost_pages_of(&self.partition_dir, &files::name(*first, files::SNAPSHOT))?;
            }
        }
        if unsynced.epochs {
            sync_file(files::EPOCHS)?;
        }
        for segment in segments {
            if segment.base == active { segment.sync_records()? } else { segment.sync()? }
        }
        for snapshot in snapshots {
            super::snapshots::sync(&self.partition_dir, *snapshot)?;
        }
        if unsynced.name {
            sync_file(files::METADATA)?;
        }
        if unsynced.files || unsynced.epochs || unsynced.name {
            self.partition_dir.open("", host::fs::sync_dir)?;
        }
        if !unsynced.name {
            return Ok(());
        }
        let parent = |dir: PathBuf| dir.parent().filter(|dir| !dir.as_os_str().is_empty()).map(Path::to_owned);
        self.partition_dir.open("", |dir| host::fs::sync_dir(parent(dir).unwrap_or_else(|| ".".into())))
    }
}

impl Writer {
    pub(super) fn take_unsynced(&mut self) -> Unsynced {
        std::mem::take(&mut self.unsynced)
    }
}
