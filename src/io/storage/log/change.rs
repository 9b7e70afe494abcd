//! Moves a log's start offset and removes records from the log. All such changes go through [`Log::apply`].
//!
//! Each change has three steps. It is computed without modifying the log, then published to readers atomically, and
//! then carried out on the files.
//!
//! | change | what the next startup finds after a crash during the change |
//! |---|---|
//! | `Advance` | The log starts at the last start offset that was stored, and has all records from there on |
//! | `DropSegments` | The start offset is unchanged. Some of the dropped segments may still exist |
//! | `Truncate` | The log ends at a batch boundary, somewhere between its new end and its old end |
//! | `Reset` | Either nothing has changed, or the head file describes the reset, and the startup finishes it |

pub(super) mod reset;
mod truncate;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use model::{Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::head::{Beginning, Head};
use replication::producers::Producers;

use super::segment::Segment;
use super::view::{self, Shape};
use super::{Log, ReadError, StorageError, Writer, head_file};

pub(super) enum Change {
    /// Raises the log start offset, at most to the high watermark. No segment is deleted yet.
    Advance(Offset),
    /// Removes the segments that end at or below this offset. They must lie below the log start offset that is stored
    /// on disk, or be in remote storage. The first remaining segment must be safe from a power cut
    /// ([`Log::secure_first_remaining`]).
    DropSegments(Offset, Timestamp),
    /// Removes the records from this offset on.
    Truncate(Offset, Timestamp),
    /// Removes all records, and starts over.
    Reset(Box<Beginning>, Timestamp),
}

impl Log {
    /// Raises the log start offset to `offset` (KIP-107, `maybeIncrementLogStartOffset`). The next
    /// [`Log::enforce_retention`] deletes the segments below it. Does nothing if the start is higher already.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if `offset` is above the high watermark.
    pub fn increment_log_start_offset(&self, offset: Offset) -> Result<(), ReadError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        if offset > self.high_watermark() {
            return Err(ReadError::OutOfRange { offset, start: self.start_offset(), end: self.high_watermark() });
        }
        Ok(self.apply(&mut writer, Change::Advance(offset))?)
    }

    /// Adopts the high watermark and the log start offset of the log that this one replicates. `start` is ignored while
    /// it is above this log's high watermark.
    pub fn follow(&self, start: Offset, high_watermark: Offset) -> Result<(), StorageError> {
        self.set_high_watermark(high_watermark);
        match self.increment_log_start_offset(start) {
            Ok(()) | Err(ReadError::OutOfRange { .. }) => Ok(()),
            Err(ReadError::Storage(error)) => Err(error),
        }
    }

    /// Adopts the log start offset of the log that this one replicates, if that trims all records of this log. Call it
    /// before appending what was read along with `start`, so that the append rolls and the trimmed bytes can be deleted.
    pub fn follow_full_trim(&self, start: Offset) -> Result<(), StorageError> {
        if start != self.end_offset() || start == self.start_offset() {
            return Ok(());
        }
        // Only committed records are trimmed, so the other log's high watermark is at least `start`.
        self.follow(start, start)
    }

    /// Removes all records from `offset` on, including the whole batch that contains `offset`. Returns false if
    /// `offset` is at or above the log end offset. A tiered log that has no segment for `offset` loses all records.
    ///
    /// The log then ends after its last remaining batch, which may be below `offset`. A follower must fetch the offsets
    /// in between, because only its leader knows whether they have records.
    ///
    /// If committed records are removed, they are saved in `*.aside` files, and [`Log::lost_end`] reports the loss.
    /// Records below [`Log::acknowledged_end`] are saved too.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if the segment with `offset` is damaged. If the log is still online, the truncation
    /// can be retried once that segment has been repaired.
    pub fn truncate_to(&self, offset: Offset, now: Timestamp) -> Result<bool, StorageError> {
        let mut writer = self.writer.lock();
        let has_records = offset < self.end_offset();
        self.apply(&mut writer, Change::Truncate(offset, now))?;
        Ok(has_records)
    }

    /// Removes all records, and starts over.
    pub fn reset(&self, beginning: Beginning, now: Timestamp) -> Result<(), StorageError> {
        self.apply(&mut self.writer.lock(), Change::Reset(beginning.into(), now))
    }

    /// Records that the partition continues without the committed records at `offsets`. The log then no longer waits to
    /// get lost records back, so [`Log::lost_end`] returns `None`. With an empty range, the log stops waiting but
    /// records no loss. Does not wait for the disk.
    pub fn give_up(&self, offsets: Range<Offset>, now: Timestamp) {
        if !offsets.is_empty() {
            let last = offsets.end.plus(-1);
            tracing::error!(dir = %self.dir().display(), first = %offsets.start, %last, "committed records are dropped");
        }
        self.view.publish(|shape| shape.head.give_up(offsets, now));
        self.disk.has_new_starts.set();
    }

    /// As [`Log::give_up`], but [`Log::lost_end`] is unchanged, and the caller logs the loss.
    pub fn note_dropped(&self, offsets: Range<Offset>, now: Timestamp) {
        self.view.publish(|shape| shape.head.note_dropped(offsets, now));
        self.disk.has_new_starts.set();
    }

    /// Copies the [`Head`] of the log that this one replaces (why it starts where it does, and which records it has
    /// lost or dropped), and stores the result. This log keeps its own start offset.
    pub(super) fn inherit_head(&self, replaced: Head) -> Result<(), StorageError> {
        self.view.publish(|shape| shape.head = Head { start: shape.head.start, ..replaced });
        self.store_head()
    }

    pub(super) fn apply(&self, writer: &mut Writer, change: Change) -> Result<(), StorageError> {
        self.check(writer)?;
        match change {
            Change::Advance(start) => self.advance(writer, start).map_err(|error| self.fail(error))?,
            Change::DropSegments(below, now) => {
                self.drop_segments(writer, below, now).map_err(|error| self.fail(error))?;
            }
            Change::Truncate(offset, now) => truncate::apply(self, writer, offset, now)?,
            Change::Reset(beginning, now) => reset::apply(self, writer, &beginning, now)?,
        }
        self.assert_invariants(writer);
        Ok(())
    }

    fn advance(&self, writer: &mut Writer, start: Offset) -> io::Result<()> {
        if start <= self.start_offset() {
            return Ok(());
        }
        debug_assert!(start <= self.high_watermark(), "only committed records should be deleted");
        let mut epochs = self.epochs.write();
        let has_new_epochs = epochs.truncate_from_start(start);
        self.view.publish(|shape| shape.head.advance(start));
        drop(epochs);
        self.producers.change(|producers| producers.on_log_start(start));
        self.disk.has_new_high_watermarks.set();
        self.disk.has_trimmed.set();
        self.disk.has_new_starts.set();
        if has_new_epochs {
            self.write_epochs(writer)?;
        }
        Ok(())
    }

    fn drop_segments(&self, writer: &mut Writer, below: Offset, now: Timestamp) -> io::Result<()> {
        let count = view::index_of(&self.view.segments(), below);
        if count == 0 {
            return Ok(());
        }
        // After this deletion, the log's oldest records exist only in remote storage, so the first local segment no
        // longer shows the log start offset. Make sure that the head file has that offset, in case the checkpoints get
        // lost.
        if below > self.start_offset() && !host::fs::exists(self.partition_dir.path(head_file::HEAD_FILE)) {
            let stored = self.head_file.lock();
            self.write_head(&stored, None)?;
        }
        let dropped = self.view.splice(0..count, &[]);
        if !dropped.iter().all(|segment| segment.is_sound()) {
            self.repair().note_repair();
        }
        for segment in dropped {
            self.delete_segment(writer, segment, now)?;
        }
        Ok(())
    }

    /// Shows readers a log whose records from `cut` on are gone, with its leader epochs and its producer state.
    fn publish_cut(&self, cut: Offset, epochs: EpochCache, producers: Producers, change: impl FnOnce(&mut Shape)) {
        self.durability.lower_recovery_point(cut);
        self.acknowledged.truncate(cut);
        self.producers.replace_during(producers, || {
            let mut published = self.epochs.write();
            *published = epochs;
            self.view.publish(change);
            self.high_watermark()
        });
        self.view.count_truncation();
        self.compaction.abort();
    }

    /// Writes and syncs the head file if the head has changed. Appends continue meanwhile.
    pub(crate) fn store_head(&self) -> Result<(), StorageError> {
        self.check_online()?;
        let Err(error) = self.write_head_if_changed() else { return Ok(()) };
        // The directory of a deleted log may be gone.
        self.check(&self.writer.lock())?;
        Err(self.fail(error))
    }

    /// Stores the log start offset in the head file, if that file does not exist yet. If the first segments are later
    /// missing, a startup can then tell a loss from a deliberate deletion. The leader epochs are not enough for that,
    /// because a power cut can empty their file.
    pub(super) fn store_first_head(&self) {
        let mut stored = self.head_file.lock();
        if host::fs::exists(self.partition_dir.path(head_file::HEAD_FILE)) {
            return;
        }
        let head = self.view.head();
        // Ignore an error: no record depends on this file, and the next roll tries again.
        if self.write_head(&head, None).is_ok() {
            self.head_file.note(&mut stored, head);
        }
    }

    pub(super) fn write_head_if_changed(&self) -> io::Result<()> {
        let mut stored = self.head_file.lock();
        let head = self.view.head();
        // If a reset has failed and taken the log offline, the head file describes that reset. Do not overwrite the
        // file, so that the next startup can finish the reset.
        if head == *stored || self.is_offline() {
            return Ok(());
        }
        self.write_head(&head, None)?;
        self.head_file.note(&mut stored, head);
        Ok(())
    }

    /// A log without checkpoints is told its start by its owner, and has no head file.
    fn write_head(&self, head: &Head, reset: Option<&Beginning>) -> io::Result<()> {
        if self.durability.has_checkpoints() { head_file::write(&self.partition_dir, head, reset) } else { Ok(()) }
    }

    /// Deletes the files and the producer snapshot of a segment that is no longer in the segment list. All files are
    /// renamed first and removed later.
    ///
    /// The segment keeps the renamed files open for readers until it is dropped. The caller must not keep a reference
    /// to it, or deleting many segments would exceed the limit on open files.
    fn delete_segment(&self, writer: &mut Writer, segment: Arc<Segment>, now: Timestamp) -> io::Result<()> {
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
        self.readers.forget(&segment);
        segment.close_file();
        writer.unsynced.files = true;
        self.disk.note_change();
        Ok(())
    }
}
