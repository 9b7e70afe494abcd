//! Closes, renames and deletes a log.

use std::io;
use std::path::PathBuf;

use model::{Offset, Timestamp};

use super::flush::Unsynced;
use super::segment_list::SegmentList;
use super::{Log, StorageError, Writer, files};

impl Log {
    /// Flushes everything, so that the next startup needs no recovery, and rejects appends from then on. Does nothing
    /// if the log is already closed.
    pub fn close(&self) -> Result<(), StorageError> {
        let _flushing = self.durability.begin_flush();
        match self.delete_unsynced_trimmed() {
            Ok(()) | Err(StorageError::Closed) => {}
            Err(error) => return Err(error),
        }
        let mut guard = self.writer.lock();
        let writer = &mut *guard;
        if writer.closed {
            return Ok(());
        }
        self.check(writer)?;
        self.compaction.abort();
        let finished = self.finish(writer);
        writer.closed = true;
        for segment in self.view.segments().iter() {
            segment.close_file();
        }
        self.readers.forget_all();
        finished.map_err(|error| self.fail(error))
    }

    /// Writes out the leader epochs, producer state and indexes, then syncs every unsynced file. This is needed even
    /// if there are no new records: after a clean shutdown, the next startup skips recovery and trusts all files.
    fn finish(&self, writer: &mut Writer) -> io::Result<()> {
        let end = self.end_offset();
        self.write_epochs_if_changed(writer)?;
        self.snapshot_producers(writer, end)?;
        let active = self.view.active();
        active.complete_indexes()?;
        active.trim()?;
        self.write_head_if_changed()?;
        self.write_acknowledged(writer)?;
        if self.durability.has_checkpoints() {
            SegmentList::of_closed(&self.view.segments(), self.damage.has_gap_file()).write(&self.partition_dir)?;
        }
        for name in writer.deleted_files.take_due(Timestamp(i64::MAX)) {
            files::remove_if_there(&self.partition_dir.path(&name))?;
        }
        let unsynced = Unsynced { files: true, ..writer.take_unsynced() };
        let dirty: Vec<_> = self.view.segments().iter().filter(|segment| segment.is_dirty()).cloned().collect();
        // Also sync the producer snapshots that were taken at each roll since the last flush.
        let from = self.recovery_point().plus(-1);
        let snapshots: Vec<_> = writer.snapshots.between(from, end).collect();
        self.sync(&unsynced, &dirty, Offset::NONE, &snapshots)?;
        self.durability.note_flush(end, 0);
        Ok(())
    }

    /// Renames the partition's directory. Readers are not affected.
    pub fn rename_dir(&self, to: PathBuf) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.compaction.abort();
        writer.unsynced.name = true;
        self.partition_dir.rename(to).map_err(|error| self.fail(error))
    }

    /// Stops the log from writing to the checkpoints of its log directory, and waits for any such write to finish.
    /// Called when the log is deleted, so that a compaction or append that is still running cannot overwrite the
    /// checkpoints of a new log for the same partition.
    pub(crate) fn detach_checkpoints(&self) {
        self.durability.detach_checkpoints();
    }

    /// Deletes the log and its directory immediately. Readers can still read the files that they have open.
    pub fn delete(&self) -> io::Result<()> {
        let mut writer = self.writer.lock();
        self.compaction.abort();
        writer.closed = true;
        for segment in self.view.segments().iter() {
            segment.close_file();
        }
        self.readers.forget_all();
        match host::fs::remove_dir_all(self.partition_dir.dir()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Removes the files that were renamed to `.deleted` at least `file.delete.delay.ms` ago; returns how many.
    pub fn remove_due_files(&self, now: Timestamp) -> Result<usize, StorageError> {
        let (due, partition_dir) = (self.writer.lock().deleted_files.take_due(now), &self.partition_dir);
        for name in &due {
            files::remove_if_there(&partition_dir.path(name)).map_err(StorageError::Io)?;
        }
        Ok(due.len())
    }

    /// Returns false if [`Log::files_to_remove`] is known to be 0. Waits for no write.
    pub(crate) fn may_have_files_to_remove(&self) -> bool {
        self.writer.try_lock().is_none_or(|writer| writer.deleted_files.len() > 0)
    }

    /// The number of files that were renamed to `.deleted` but are not removed yet.
    pub fn files_to_remove(&self) -> usize {
        self.writer.lock().deleted_files.len()
    }
}
