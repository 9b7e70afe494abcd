//! The local part of a tiered log (KIP-405): where that part starts, how far the log is uploaded, and how a new replica
//! starts in the middle of the log.
//!
//! The log start offset, the leader epochs and the producer state cover both tiers. Only the segments are missing below
//! the local log start offset. The epochs of those offsets cannot be rebuilt from local files, so a tiered log syncs
//! its epoch file.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use model::{LeaderEpoch, Offset, Timestamp};
use replication::epochs::EpochCache;

use super::change::Change;
use super::error::corrupt;
use super::files::SNAPSHOT;
use super::{Beginning, Log, StorageError, scan};

impl Log {
    /// Returns whether the log has a remote tier.
    pub fn is_tiered(&self) -> bool {
        self.config.load().tier.is_some()
    }

    /// The first offset that can be read from this disk. It is the log start offset, unless the log is tiered.
    pub fn local_start_offset(&self) -> Offset {
        self.view.local_start()
    }

    /// Returns a copy of the leader epochs, which cover both tiers.
    pub fn leader_epochs(&self) -> EpochCache {
        self.epochs.read().clone()
    }

    /// The last offset that is known to be in remote storage; -1 if none is.
    pub fn highest_remote_offset(&self) -> Offset {
        let Some((epoch, offset)) = *self.highest_remote.lock() else { return Offset::NONE };
        // After a truncation, the remote segment may hold different records than this log has at the same offsets.
        let is_own = offset < self.start_offset() || self.epoch_at(offset) == Some(epoch);
        if is_own && self.is_tiered() { offset } else { Offset::NONE }
    }

    /// Records that the log is in remote storage up to and including `offset`, whose record has the leader epoch
    /// `epoch`. Local retention may then delete that far. Does not block.
    ///
    /// A concurrent truncation may replace the record at `offset`. So the offset is ignored whenever this log has
    /// another epoch there.
    pub fn set_highest_remote_offset(&self, epoch: LeaderEpoch, offset: Offset) {
        if self.is_tiered() {
            *self.highest_remote.lock() = Some((epoch, offset));
        }
    }

    /// Extends the first leader epoch back to the log start offset, if the local segments show that no record lies in
    /// between.
    ///
    /// A replica that has copied a compacted log may start at offset 0, but have its first batch and its first epoch at
    /// offset 50. Tiering needs an epoch from 0 on, for two reasons. An upload needs an epoch for each offset. And once
    /// the first segment is deleted locally, only the epochs tell where the log starts.
    pub(super) fn extend_first_epoch(&self) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let (start, earliest) = (self.start_offset(), self.epochs.read().earliest());
        let Some((epoch, known)) = earliest else { return Ok(()) };
        if known <= start || self.local_start_offset() > start {
            return Ok(());
        }
        for segment in self.view.segments_from(start).iter().take_while(|segment| segment.base < known) {
            let mut has_record = false;
            let (_, damage) = scan::batches(&*segment.file_uncached()?, 0, segment.size(), |_, batch| {
                if batch.last_offset() < start {
                    return Ok(ControlFlow::Continue(()));
                }
                has_record = batch.base_offset() < known;
                Ok(ControlFlow::Break(()))
            })?;
            if has_record || damage.is_some() || !segment.is_sound() {
                return Ok(());
            }
        }
        self.epochs.write().correct(epoch, start..known);
        self.write_epochs(&mut writer).map_err(|error| self.fail(error))
    }

    /// Gives up the offsets that are only in remote storage, after tiering was turned off (KIP-950).
    pub(super) fn leave_tier(&self) {
        let mut writer = self.writer.lock();
        *self.highest_remote.lock() = None;
        // After an error the log is offline or closed, which its next use reports.
        let _ = self.apply(&mut writer, Change::Advance(self.local_start_offset()));
    }

    /// Returns the start offset, leader epochs and producer state that a future log needs in order to begin at this
    /// log's first local segment. Returns `None` if all of this log's records are on the local disk.
    pub(super) fn beginning_behind_tier(&self, now: Timestamp) -> Result<Option<Beginning>, StorageError> {
        let (start, base, epochs) = {
            let _writer = self.writer.lock();
            (self.start_offset(), self.local_start_offset(), self.leader_epochs())
        };
        if start >= base {
            return Ok(None);
        }
        let Some(snapshot) = self.producer_snapshot_at(base, now)? else { return Ok(None) };
        Ok(Some(Beginning::behind_tier(start..base, epochs.to_checkpoint().as_bytes(), &snapshot).map_err(corrupt)?))
    }

    /// Returns the producer snapshot at a segment's base offset; `None` if there is no such segment. A snapshot that is
    /// missing or damaged is rebuilt from an older one.
    pub(super) fn producer_snapshot_at(&self, base: Offset, now: Timestamp) -> Result<Option<Bytes>, StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let segments = self.view.segments();
        if !segments.iter().any(|segment| segment.base == base) {
            return Ok(None);
        }
        let mut producers = self.repair().stored_producers(&mut writer, base, now, i64::MAX)?;
        let lacking = self.repair().first_base_if_lacks_tier(&producers);
        self.repair().invalidate_producers(lacking)?;
        if lacking.is_some() || self.repair().producers_invalid_from().is_some_and(|from| from < base) {
            return Err(StorageError::Corrupt(format!("the producer state at offset {base} waits for its repair")));
        }
        if writer.snapshots.has_any(base, base) {
            return Ok(Some(host::fs::read(self.partition_dir.file(base, SNAPSHOT))?.into()));
        }
        drop(writer);
        if let Some(damaged) = super::producer_replay::advance(&mut producers, &segments, base, |_| Ok(()))? {
            self.repair().announce_damage();
            return Err(StorageError::Corrupt(format!("the segment at offset {damaged} lacks batches")));
        }
        let snapshot = producers.to_snapshot();
        // Store the snapshot, so that the next segment's snapshot need not be rebuilt from the start too.
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let (current, _) = self.view.segment_with(base);
        if !segments.iter().any(|segment| segment.base == base && Arc::ptr_eq(segment, &current)) {
            return Ok(None);
        }
        writer.snapshots.restore(&self.partition_dir, base, &snapshot)?;
        Ok(Some(snapshot))
    }
}
