//! The local part of a tiered log (KIP-405): where it starts, how far it is copied, and how a replica begins in the
//! middle of it.
//!
//! The log start offset, the leader epochs and the producer state cover both tiers. Only segments are missing below the
//! local log start offset. The epochs of those offsets cannot be rebuilt from local files, so a tiered log syncs them.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use model::{LeaderEpoch, Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::producers::Producers;

use super::files::SNAPSHOT;
use super::segment::Segment;
use super::{Log, LogEnd, StorageError, Writer, scan, snapshots};

/// What a replica must know of the records that it leaves in remote storage (`TierStateMachine`).
#[derive(Debug)]
pub struct RemoteLogAuxState {
    start: Offset,
    epochs: EpochCache,
    producers: Producers,
    snapshot: Bytes,
}

impl RemoteLogAuxState {
    /// Checks the leader epoch checkpoint and the producer snapshot of the offsets `start..local_start`.
    ///
    /// # Errors
    /// `InvalidData` if either is damaged, or has nothing to say about these offsets.
    pub fn parse(
        start: Offset,
        local_start: Offset,
        leader_epochs: &[u8],
        snapshot: Bytes,
        now: Timestamp,
    ) -> io::Result<Self> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let mut epochs = EpochCache::from_checkpoint(&String::from_utf8_lossy(leader_epochs))
            .map_err(|error| invalid(format!("the leader epochs are damaged: {error}")))?;
        epochs.truncate_from_end(local_start);
        epochs.truncate_from_start(start);
        // The broker that copied the segment may have had a higher start offset than today's leader.
        let Some(start) = epochs.earliest().map(|(_, first)| first.max(start)).filter(|it| *it < local_start) else {
            return Err(invalid(format!("there is no leader epoch for the offsets from {start} to {local_start}")));
        };
        // Idle producers expire at the next periodic check.
        let producers = Producers::from_snapshot(&snapshot, local_start, now, i64::MAX)
            .map_err(|error| invalid(format!("the producer snapshot is damaged: {error}")))?;
        Ok(Self { start, epochs, producers, snapshot })
    }

    /// The first offset that the replica will have on its disk.
    pub fn local_start(&self) -> Offset {
        self.producers.end_offset()
    }

    /// The leader epoch of the last record that stays in remote storage.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest_epoch()
    }
}

impl Log {
    /// Returns whether the log has a remote tier.
    pub fn is_tiered(&self) -> bool {
        self.config.load().tier.is_some()
    }

    /// The first offset that can be read from this disk. It is the log start offset, unless the log is tiered.
    pub fn local_start_offset(&self) -> Offset {
        Offset(self.first_base.load(Ordering::Acquire)).max(self.start_offset())
    }

    /// Returns a copy of the leader epochs, which cover both tiers.
    pub fn leader_epochs(&self) -> EpochCache {
        self.epochs.read().clone()
    }

    /// The last offset that is known to be in remote storage; -1 if none is.
    pub fn highest_remote_offset(&self) -> Offset {
        let Some((epoch, offset)) = *self.highest_remote.lock() else { return Offset::NONE };
        // After a truncation, the copy may hold other records than this log has at the same offsets.
        let is_own = offset < self.start_offset() || self.epoch_at(offset) == Some(epoch);
        if is_own && self.is_tiered() { offset } else { Offset::NONE }
    }

    /// Records that the log is in remote storage up to and including `offset`, whose record has the leader epoch
    /// `epoch`. Local retention may then delete that far. Does not block, and may race with a truncation: the offset
    /// counts only while this log has the same epoch there.
    pub fn set_highest_remote_offset(&self, epoch: LeaderEpoch, offset: Offset) {
        if self.is_tiered() {
            *self.highest_remote.lock() = Some((epoch, offset));
        }
    }

    /// Lets the first leader epoch begin at the log start offset, if the disk shows that no record lies between them, as
    /// in a replica that copied a compacted log. A copy needs an epoch for each offset, and once the first segment has
    /// left the disk, only the epochs tell where the log starts.
    pub(super) fn extend_first_epoch(&self) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let (start, earliest) = (self.start_offset(), self.epochs.read().earliest());
        let Some((epoch, known)) = earliest else { return Ok(()) };
        if known <= start || self.local_start_offset() > start {
            return Ok(());
        }
        for segment in self.segments_from(start).iter().take_while(|segment| segment.base < known) {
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
        if self.check(&writer).is_ok()
            && let Err(error) = self.move_start(&mut writer, self.local_start_offset())
        {
            self.fail(error);
        }
    }

    /// Removes all records, and restarts the log behind those that `state` describes. A crash on the way leaves a log
    /// that lacks its end, never one that lacks its beginning: as a leader, that one would expire the remote segments.
    pub fn restart_from_tier(&self, state: RemoteLogAuxState, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        self.truncate_fully(&mut writer, Producers::starting_at(state.start), now).map_err(|error| self.fail(error))?;
        self.skip_remote_offsets(&mut writer, state, now).map_err(|error| self.fail(error))?;
        self.assert_invariants(&writer);
        Ok(())
    }

    fn skip_remote_offsets(&self, writer: &mut Writer, state: RemoteLogAuxState, now: Timestamp) -> io::Result<()> {
        let base = state.local_start();
        if let Some(empty) = self.active() {
            self.delete_segment(writer, empty, now)?;
        }
        writer.snapshots.take_with(&self.partition_dir, base, || state.snapshot)?;
        snapshots::sync(&self.partition_dir, base)?;
        host::fs::write_atomically(
            self.partition_dir.path(super::files::EPOCHS),
            state.epochs.to_checkpoint().as_bytes(),
        )?;
        let segment = Arc::new(Segment::create(&self.partition_dir, base, now, None)?);
        self.first_base.store(base.0, Ordering::Release);
        *self.segments.write() = vec![segment];
        *self.epochs.write() = state.epochs;
        self.change_producers(|producers| *producers = state.producers);
        *self.log_end.write() = LogEnd { end: base, base, size: 0 };
        self.set_high_watermark(base);
        Ok(())
    }

    /// Returns what a copy of this log needs in order to begin at the same local segment; `None` if nothing is only in
    /// remote storage.
    pub(super) fn remote_aux_state(&self, now: Timestamp) -> Result<Option<RemoteLogAuxState>, StorageError> {
        let (start, base, epochs) = {
            let _writer = self.writer.lock();
            (self.start_offset(), self.local_start_offset(), self.leader_epochs())
        };
        if start >= base {
            return Ok(None);
        }
        let Some(snapshot) = self.producer_snapshot_at(base, now)? else { return Ok(None) };
        Ok(Some(RemoteLogAuxState::parse(start, base, epochs.to_checkpoint().as_bytes(), snapshot, now)?))
    }

    /// Returns the producer snapshot at a segment's base offset; `None` if there is no such segment. A snapshot that is
    /// missing or damaged is rebuilt from an older one.
    pub(super) fn producer_snapshot_at(&self, base: Offset, now: Timestamp) -> Result<Option<Bytes>, StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let segments = self.segments.read().clone();
        if !segments.iter().any(|segment| segment.base == base) {
            return Ok(None);
        }
        let mut producers = self.stored_producers(&mut writer, base, now, i64::MAX)?;
        let lacking = self.first_base_if_lacks_tier(&producers);
        self.doubt_producers(lacking)?;
        if lacking.is_some() || self.producers_doubted_from().is_some_and(|from| from < base) {
            return Err(StorageError::Corrupt(format!("the producer state at offset {base} waits for its repair")));
        }
        if writer.snapshots.has_any(base, base) {
            return Ok(Some(host::fs::read(self.partition_dir.file(base, SNAPSHOT))?.into()));
        }
        drop(writer);
        if let Some(damaged) = super::rebuild::advance(&mut producers, &segments, base, |_| Ok(()))? {
            self.announce_damage();
            return Err(StorageError::Corrupt(format!("the segment at offset {damaged} lacks batches")));
        }
        let snapshot = producers.to_snapshot();
        // Keep it, so that the next segment's snapshot is not rebuilt from the start too.
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        let is_there = |old: &Arc<Segment>| self.segment_with(base).is_some_and(|(it, _)| Arc::ptr_eq(&it, old));
        if !segments.iter().any(|segment| segment.base == base && is_there(segment)) {
            return Ok(None);
        }
        writer.snapshots.restore(&self.partition_dir, base, &snapshot)?;
        Ok(Some(snapshot))
    }
}
