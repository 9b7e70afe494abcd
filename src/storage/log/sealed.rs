//! Sealed (no longer active) segments, and their parts for a copy to remote storage (`LogSegmentData`).

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use host::fs::File;
use model::batch::Batch;
use model::{Offset, Timestamp};
use replication::epochs::EpochCache;

use super::files::{INDEX, TIME_INDEX, TXN_INDEX};
use super::segment::Segment;
use super::{Log, StorageError, scan};

/// A segment that gets no more appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealedSegment {
    /// The base offset.
    pub base: Offset,
    /// The base offset of the next segment.
    pub next_base: Offset,
    /// The size in bytes.
    pub size: u64,
    /// The largest timestamp of its records; -1 if none has one.
    pub max_timestamp: Timestamp,
}

/// All that remote storage keeps of a segment. It stays readable after the log has deleted the segment.
#[derive(Clone, Debug)]
pub struct SegmentData {
    /// The segment. If no record has a timestamp, `max_timestamp` is the file's modification time.
    pub segment: SealedSegment,
    /// The `.log` file, of which the first `segment.size` bytes count. A truncation can change them, so a copy is valid
    /// only if the replica has led the partition until the last byte was read.
    pub file: Arc<File>,
    /// The `.index` file.
    pub offset_index: Bytes,
    /// The `.timeindex` file.
    pub time_index: Bytes,
    /// The `.txnindex` file, if a transaction was aborted in the segment.
    pub txn_index: Option<Bytes>,
    /// The producer snapshot at the base offset of the next segment.
    pub producer_snapshot: Bytes,
    /// The leader epochs from the log start offset to the end of the segment.
    pub leader_epochs: EpochCache,
}

impl SegmentData {
    /// Reads all batches, and checks their checksums and what those do not cover. Blocks on the disk.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] names the first damaged batch.
    pub fn verify(&self) -> Result<(), StorageError> {
        let (mut next, mut damage) = (self.segment.base, None);
        let (position, unreadable) = scan::batches(&self.file, 0, self.segment.size, |_, batch| {
            damage = self.damage_in(&batch, next);
            if damage.is_some() {
                return Ok(ControlFlow::Break(()));
            }
            next = batch.next_offset();
            Ok(ControlFlow::Continue(()))
        })?;
        let Some(damage) = damage.or(unreadable.map(|error| error.to_string())) else { return Ok(()) };
        Err(StorageError::Corrupt(format!("position {position} of {:020}.log: {damage}", self.segment.base.0)))
    }

    /// Describes what is wrong with a batch, if the one before it ends at `next`.
    fn damage_in(&self, batch: &Batch<'_>, next: Offset) -> Option<String> {
        let (first, epoch, end) = (batch.base_offset(), batch.leader_epoch(), self.segment.next_base);
        if let Err(error) = batch.check_crc() {
            return Some(error.to_string());
        }
        if !(next..end).contains(&first) || batch.last_offset() >= end {
            return Some(format!("the batch at offset {first} does not lie between {next} and {end}"));
        }
        let known = self.leader_epochs.epoch_for_offset(first)?;
        (epoch != known).then(|| format!("the batch at offset {first} has leader epoch {epoch} instead of {known}"))
    }
}

impl Log {
    /// Returns the sealed segments that have offsets at or above `from`, oldest first. Does not block.
    pub fn sealed_segments(&self, from: Offset) -> Vec<SealedSegment> {
        let segments = self.segments_from(from);
        segments.iter().zip(segments.iter().skip(1)).map(|(segment, next)| segment.sealed(next.base)).collect()
    }

    /// Returns the parts of the sealed segment with this base offset; `None` if there is none. Blocks on the disk.
    pub fn segment_data(&self, base: Offset, now: Timestamp) -> Result<Option<SegmentData>, StorageError> {
        // With the lock, no truncation is half done when they are counted.
        let (truncations, found, mut leader_epochs) = {
            let writer = self.writer.lock();
            self.check(&writer)?;
            (self.truncations(), self.segment_with(base), self.leader_epochs())
        };
        let Some((segment, Some(next_base))) = found.filter(|(segment, _)| segment.base == base) else {
            return Ok(None);
        };
        leader_epochs.truncate_from_end(next_base);
        let read = || -> Result<_, StorageError> {
            let Some(producer_snapshot) = self.producer_snapshot_at(next_base, now)? else { return Ok(None) };
            let txn_index = segment.has_aborted().then(|| segment.read_whole(TXN_INDEX)).transpose()?;
            Ok(Some(SegmentData {
                segment: SealedSegment { max_timestamp: segment.retention_timestamp()?, ..segment.sealed(next_base) },
                file: segment.file_uncached()?,
                offset_index: segment.read_whole(INDEX)?,
                time_index: segment.read_whole(TIME_INDEX)?,
                txn_index: txn_index.filter(|index| !index.is_empty()),
                producer_snapshot,
                leader_epochs,
            }))
        };
        let data = read();
        // An error that comes from a truncation or a deletion meanwhile is no failure of the disk.
        self.check(&self.writer.lock())?;
        if self.truncations() == truncations { data } else { Ok(None) }
    }
}

impl Segment {
    fn sealed(&self, next_base: Offset) -> SealedSegment {
        let max_timestamp = self.max_timestamp_so_far().timestamp;
        SealedSegment { base: self.base, next_base, size: self.size(), max_timestamp }
    }
}
