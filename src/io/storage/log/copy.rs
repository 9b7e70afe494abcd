//! Copies the current log to a future log in another log directory (KIP-113). `replication::alter_log_dirs` decides
//! each step of the copy.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use model::{LeaderEpoch, Offset, Timestamp};
use replication::alter_log_dirs::{self, FutureLogStep};
use replication::follower::LogView;

use super::{AppendError, Beginning, Log, ReadError, StorageError};

/// The result of a copy step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep {
    /// The number of bytes copied; 0 if the future log was truncated instead. Call again.
    Copied(u64),
    /// The future log has all records of the current one.
    CaughtUp,
    /// No complete batch can be copied yet, or the current log was truncated during the read. Try again later.
    NotReady,
}

/// Why a copy step failed. The variant tells which of the two logs failed.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// Reading the current log failed.
    #[error("the current log: {0}")]
    Current(StorageError),
    /// Writing the future log failed.
    #[error("the future log: {0}")]
    Future(StorageError),
    /// A batch of the current log was rejected by the future log.
    #[error("the future log rejected a batch: {0}")]
    Rejected(AppendError),
}

impl LogView for Log {
    fn start(&self) -> Offset {
        self.start_offset()
    }

    fn end(&self) -> Offset {
        self.end_offset()
    }

    fn high_watermark(&self) -> Offset {
        Log::high_watermark(self)
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        Log::latest_epoch(self)
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.end_offset_for_epoch(epoch)
    }
}

impl Log {
    /// The number of truncations since the log was opened, including any that is in progress.
    pub fn truncations(&self) -> u64 {
        self.view.truncations()
    }

    /// Does one copy step. If this future log diverges from `current`, truncates it. Otherwise copies up to
    /// `max_bytes`, or one batch if that is larger. Also copies the high watermark and the log start offset.
    pub fn copy_from(&self, current: &Self, max_bytes: usize, now: Timestamp) -> Result<CopyStep, CopyError> {
        // Read the high watermark of `current` before comparing the two logs. After the comparison, `current` may be
        // truncated, and may commit other records at the same offsets. A high watermark that was read later would mark
        // this log's outdated records as committed.
        let (committed, has_mirrored_tail) = (Log::high_watermark(current), current.repair().has_mirrored_tail());
        let copied = self.size();
        let room = self.disk.volume.claim_room(self.dir(), copied, current.size().saturating_sub(copied));
        let step = match self.next_copy_step(current)? {
            FutureLogStep::Copy(from) if from < current.local_start_offset() => {
                match current.beginning_behind_tier(now).map_err(CopyError::Current)? {
                    Some(state) => self.reset(state, now).map(|()| CopyStep::Copied(0)).map_err(CopyError::Future)?,
                    None => CopyStep::NotReady,
                }
            }
            FutureLogStep::UpToDate => CopyStep::CaughtUp,
            FutureLogStep::Truncate(offset) => {
                self.truncate_to(offset, now).map_err(CopyError::Future)?;
                // The remaining records may diverge too, so do not copy the high watermark and the log start offset
                // yet.
                return Ok(CopyStep::Copied(0));
            }
            FutureLogStep::StartAt(offset) => {
                self.reset(Beginning::after(current.producers_below(offset)), now).map_err(CopyError::Future)?;
                CopyStep::Copied(0)
            }
            // Even without room for records, copy the log start offset below: DeleteRecords waits for it.
            FutureLogStep::Copy(_) if room.is_err() => CopyStep::NotReady,
            FutureLogStep::Copy(from) => {
                let limit = max_bytes.min(usize::try_from(self.config().segment_bytes).unwrap_or(max_bytes));
                let bytes = current.read_untruncated(from, limit).map_err(CopyError::Current)?;
                if bytes.is_empty() {
                    CopyStep::NotReady
                } else {
                    let start = current.start_offset();
                    self.follow_full_trim(start).map_err(CopyError::Future)?;
                    self.append_copy(&bytes, start, now)?
                }
            }
        };
        self.set_mirrored_tail(has_mirrored_tail || current.repair().has_mirrored_tail()).map_err(CopyError::Future)?;
        self.follow(current.start_offset(), committed.min(Log::high_watermark(current))).map_err(CopyError::Future)?;
        match (step, room) {
            (CopyStep::NotReady, Err(refused)) => Err(CopyError::Future(StorageError::Full(refused.into()))),
            _ => Ok(step),
        }
    }

    fn next_copy_step(&self, current: &Self) -> Result<FutureLogStep, CopyError> {
        if self.repair().has_suspects() || !self.repair().holes().is_empty() {
            return Ok(FutureLogStep::StartAt(current.start_offset()));
        }
        let step = alter_log_dirs::next_step(current, self);
        if matches!(step, FutureLogStep::Copy(_) | FutureLogStep::UpToDate)
            && (self.repair().has_mirrored_tail() || current.repair().has_mirrored_tail())
            && let Some(from) = self.first_difference(current)?
        {
            return Ok(FutureLogStep::Truncate(from));
        }
        let (FutureLogStep::Copy(from), Some(epoch)) = (step, self.latest_epoch()) else { return Ok(step) };
        match current.unproven_tail(epoch, from) {
            Err(ReadError::Storage(error)) => Err(CopyError::Current(error)),
            tail => Ok(tail.ok().flatten().map_or(step, FutureLogStep::Truncate)),
        }
    }

    /// Returns the offset from which the uncommitted batches of this future log differ from those of `current`.
    fn first_difference(&self, current: &Self) -> Result<Option<Offset>, CopyError> {
        const READ_BYTES: usize = 256 << 10;
        let mut from = Log::high_watermark(self).max(current.start_offset());
        while from < self.end_offset() {
            let bytes = current.read_untruncated(from, READ_BYTES).map_err(CopyError::Current)?;
            let (equal_upto, _) = self.skip_equal(from, &bytes).map_err(CopyError::Future)?;
            if equal_upto == from {
                return Ok(Some(from));
            }
            from = equal_upto;
        }
        Ok(None)
    }

    /// Copies the state that does not come with the records: the cleaner checkpoint, the highest remote offset, a
    /// leader epoch that has no records yet, and the [head](Log::head). The head says why the log starts where it does,
    /// and which records it has lost or dropped. Called once this future log has caught up with `current`.
    ///
    /// # Errors
    /// The disk failed.
    pub fn finish_copy(&self, current: &Self) -> Result<(), StorageError> {
        if let Some(epoch) = alter_log_dirs::epoch_to_begin(current, self) {
            self.begin_epoch(epoch)?;
        }
        // Flush the whole future log before the current log is deleted. The current log may already have flushed all
        // its records, and the copy must be just as durable.
        self.flush(self.end_offset())?;
        self.compaction().copy_checkpoint(current);
        self.inherit_head(current.head())?;
        self.note_acknowledged(current.acknowledged_end(), true);
        self.is_leading.store(current.is_leading.load(Ordering::Acquire), Ordering::Release);
        let highest_remote = *current.highest_remote.lock();
        *self.highest_remote.lock() = highest_remote;
        Ok(())
    }

    /// Reads complete batches, starting at the offset `from`. Returns no bytes if the log was truncated during the
    /// read.
    ///
    /// # Errors
    /// The read failed, or the first batch is damaged ([`StorageError::Corrupt`]).
    fn read_untruncated(&self, from: Offset, max_bytes: usize) -> Result<Bytes, StorageError> {
        let before = self.truncations();
        let read = match self.read_checked(from..self.end_offset(), max_bytes) {
            Ok(slice) => slice.read_all().map_err(StorageError::from),
            Err(ReadError::OutOfRange { .. }) => Ok(Bytes::new()),
            Err(ReadError::Storage(error)) => Err(error),
        };
        // Discard a read that raced with a truncation: the read may mix old and new batches.
        if self.truncations() == before { read } else { Ok(Bytes::new()) }
    }

    fn append_copy(&self, bytes: &[u8], current_start: Offset, now: Timestamp) -> Result<CopyStep, CopyError> {
        let any_epoch = LeaderEpoch(i32::MAX);
        match self.append_fetched(bytes, current_start, any_epoch, now) {
            Ok(_) => self.sync_if_needed().map_err(CopyError::Future)?,
            Err(AppendError::Storage(error)) => return Err(CopyError::Future(error)),
            Err(error) => return Err(CopyError::Rejected(error)),
        }
        Ok(CopyStep::Copied(bytes.len() as u64))
    }
}
