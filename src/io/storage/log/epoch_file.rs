//! Decides when `leader-epoch-checkpoint` is written.
//!
//! Replacing the file costs several times as much as an append, and after a failover thousands of logs get a new epoch
//! at once. So writing a new epoch may be delayed. That is safe because recovery reads the epochs above the recovery
//! point from the batches.

use std::io;

use host::sync::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use model::{LeaderEpoch, Offset};
use replication::epochs::EpochCache;

use super::{Log, StorageError, Writer, files};

/// How the file differs from the epochs in memory. A flush writes it in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EpochFile {
    Current,
    /// The file lacks only the newest epoch, which has no record yet.
    LacksEmpty,
    /// The file lacks only the newest epochs. It is written before the next checkpoint of the high watermarks.
    LacksNewest,
    /// The file must be written before the next append.
    Outdated,
}

/// The leader epochs of a log.
#[derive(Debug)]
pub(super) struct LeaderEpochs {
    cache: RwLock<EpochCache>,
    file: Mutex<EpochFile>,
}

impl LeaderEpochs {
    pub(super) fn new(cache: EpochCache, is_file_outdated: bool) -> Self {
        let file = if is_file_outdated { EpochFile::Outdated } else { EpochFile::Current };
        Self { cache: RwLock::new(cache), file: Mutex::new(file) }
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, EpochCache> {
        self.cache.read()
    }

    /// Locks the epochs for a change, after which the caller writes the file.
    pub(super) fn write(&self) -> RwLockWriteGuard<'_, EpochCache> {
        self.cache.write()
    }

    /// Removes the epochs that start at or above `end`. The file is rewritten before the next append.
    pub(super) fn forget_from(&self, end: Offset) {
        if self.write().truncate_from_end(end) {
            *self.file.lock() = EpochFile::Outdated;
        }
    }

    /// Notes in memory that `epoch` starts at `start`.
    pub(super) fn add(&self, epoch: LeaderEpoch, start: Offset) {
        let mut epochs = self.write();
        // Writing the file may be delayed if the new epoch is simply added after the existing ones. The file's first
        // entry must be written before the next append, because a startup uses that entry to find where the log starts.
        let follows = epochs.earliest().is_some_and(|(_, first)| first < start) && epochs.latest_epoch() < Some(epoch);
        if epochs.assign(epoch, start) {
            let mut file = self.file.lock();
            *file = if follows { EpochFile::LacksEmpty.max(*file) } else { EpochFile::Outdated };
        }
    }
}

impl Log {
    /// Records that a batch of `epoch` is about to be appended at `start`, and writes the file if that cannot wait.
    pub(super) fn assign_epoch(
        &self,
        writer: &mut Writer,
        epoch: LeaderEpoch,
        start: Offset,
    ) -> Result<(), StorageError> {
        // Check before taking the write lock, which blocks readers: the epoch is usually unchanged.
        if self.latest_epoch() != Some(epoch) {
            self.epochs.add(epoch, start);
        }
        let may_wait = || {
            let config = self.config.load();
            config.is_replicated && config.tier.is_none()
        };
        let mut file = self.epochs.file.lock();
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
        *self.epochs.file.lock() == EpochFile::LacksNewest
    }

    /// Writes the epochs whose write was delayed during appends.
    pub(crate) fn store_epochs(&self) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        self.write_epochs_if_changed(&mut writer).map_err(|error| self.fail(error))
    }

    /// Writes the file unless it is current.
    pub(super) fn write_epochs_if_changed(&self, writer: &mut Writer) -> io::Result<()> {
        let is_current = *self.epochs.file.lock() == EpochFile::Current;
        if is_current { Ok(()) } else { self.write_epochs(writer) }
    }

    /// Writes the file. It is not synced here: the next flush syncs it, and only then advances the recovery point.
    pub(super) fn write_epochs(&self, writer: &mut Writer) -> io::Result<()> {
        writer.unsynced.epochs = true;
        *self.epochs.file.lock() = EpochFile::Current;
        let text = self.epochs.read().to_checkpoint();
        // Sync the file if the stored log start offset lies below the first local segment, because a torn file could
        // not be rebuilt from the local segments. Do so even if tiering has just been turned off: after a crash, the
        // log may be opened as tiered again.
        if self.durability.has_checkpoints() && self.stored_start_offset() < self.first_segment_base() {
            return host::fs::write_whole(self.partition_dir.path(files::EPOCHS), text.as_bytes());
        }
        files::write_epochs(&self.partition_dir, &text, &self.config.load())
    }
}
