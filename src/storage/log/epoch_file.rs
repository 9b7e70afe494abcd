//! Decides when `leader-epoch-checkpoint` is written.
//!
//! Replacing the file costs several times as much as an append, and after a failover thousands of logs have a new epoch
//! at once. Recovery reads the epochs above the recovery point from the batches, so a new one may wait.

use std::io;

use model::{LeaderEpoch, Offset};

use super::{Log, StorageError, Writer, files};

/// How the file differs from the epochs in memory. A flush writes it in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EpochFile {
    Current,
    /// It lacks only the newest epoch, which has no record.
    LacksEmpty,
    /// It lacks only the newest epochs. It is written before the high watermarks are.
    LacksNewest,
    /// It is written before the next append.
    Outdated,
}

impl Log {
    /// Notes in memory that `epoch` starts at `start`.
    pub(super) fn add_epoch(&self, epoch: LeaderEpoch, start: Offset) {
        let mut epochs = self.epochs.write();
        // The first entry also says where the log starts.
        let follows = epochs.earliest().is_some_and(|(_, first)| first < start) && epochs.latest_epoch() < Some(epoch);
        if epochs.assign(epoch, start) {
            let mut file = self.epoch_file.lock();
            *file = if follows { EpochFile::LacksEmpty.max(*file) } else { EpochFile::Outdated };
        }
    }

    /// Prepares for a batch of `epoch` at `start`.
    pub(super) fn assign_epoch(
        &self,
        writer: &mut Writer,
        epoch: LeaderEpoch,
        start: Offset,
    ) -> Result<(), StorageError> {
        // Check before taking the write lock, which blocks readers: the epoch is usually unchanged.
        if self.latest_epoch() != Some(epoch) {
            self.add_epoch(epoch, start);
        }
        let may_wait = || {
            let config = self.config.load();
            config.is_replicated && config.tier.is_none()
        };
        let mut file = self.epoch_file.lock();
        match *file {
            EpochFile::Current => {}
            EpochFile::LacksEmpty | EpochFile::LacksNewest if may_wait() => *file = EpochFile::LacksNewest,
            _ => {
                drop(file);
                self.write_epochs(writer).map_err(|error| self.fail(error))?;
            }
        }
        Ok(())
    }

    /// Returns true if [`Log::store_epochs`] is due. Does not wait for the disk.
    pub(crate) fn has_unstored_epochs(&self) -> bool {
        *self.epoch_file.lock() == EpochFile::LacksNewest
    }

    /// Writes the epochs that appends have left for later.
    pub(crate) fn store_epochs(&self) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        self.write_epochs_if_changed(&mut writer).map_err(|error| self.fail(error))
    }

    /// Empties the file durably, before a log without segments gets one at `base`. To recovery, an epoch below the first
    /// segment means that records are lost or in the tier.
    pub(super) fn erase_epoch_file_below(&self, base: Offset) -> io::Result<()> {
        let mut epochs = self.leader_epochs();
        if epochs.earliest().is_some_and(|(_, from)| from < base) {
            epochs.clear();
            files::write_epochs(&self.partition_dir, &epochs.to_checkpoint(), &self.config.load())?;
            self.partition_dir.open("", host::fs::sync_dir)?;
        }
        Ok(())
    }

    /// Writes the file unless it is current.
    pub(super) fn write_epochs_if_changed(&self, writer: &mut Writer) -> io::Result<()> {
        let is_current = *self.epoch_file.lock() == EpochFile::Current;
        if is_current { Ok(()) } else { self.write_epochs(writer) }
    }

    /// Writes the file. It is not synced here: the next flush syncs it, and only then advances the recovery point.
    pub(super) fn write_epochs(&self, writer: &mut Writer) -> io::Result<()> {
        writer.unsynced.epochs = true;
        *self.epoch_file.lock() = EpochFile::Current;
        let text = self.epochs.read().to_checkpoint();
        files::write_epochs(&self.partition_dir, &text, &self.config.load())
    }
}
