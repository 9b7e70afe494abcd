//! Sealed (no longer active) segments, and their parts for a copy to remote storage (`LogSegmentData`).

use std::sync::{Arc, Weak};

use bytes::Bytes;
use host::fs::File;
use model::{Offset, Timestamp};
use replication::epochs::EpochCache;

use super::files::{INDEX, TIME_INDEX, TXN_INDEX};
use super::segment::Segment;
use super::{CheckStep, Log, Source, StorageError};
use crate::log::Check;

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

/// Everything that remote storage keeps of a segment. The data stays readable after the log has deleted the segment.
#[derive(Clone, Debug)]
pub struct SegmentData {
    /// The segment. If no record has a timestamp, `max_timestamp` is the file's modification time.
    pub segment: SealedSegment,
    /// The `.log` file, of which only the first `segment.size` bytes count. A truncation can change those bytes, so an
    /// upload is valid only if this replica was the leader until the last byte was read.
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
    source: Weak<Segment>,
}

impl Log {
    /// Returns the base offset of each segment that readers see, and whether its files have their final names yet. The
    /// simulator's checks need both to find the right files while segments are being replaced. Waits for no disk.
    pub fn published_segments(&self) -> Vec<(Offset, bool)> {
        self.view.segments().iter().map(|segment| (segment.base, segment.has_final_name())).collect()
    }

    /// Returns the sealed segments that have offsets at or above `from`, oldest first. Does not block.
    pub fn sealed_segments(&self, from: Offset) -> Vec<SealedSegment> {
        let segments = self.view.segments_from(from);
        segments.iter().zip(segments.iter().skip(1)).map(|(segment, next)| segment.sealed(next.base)).collect()
    }

    /// Looks for damage in the local segment from which `data` was taken, and in its indexes. Blocks on the disk.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if it is damaged; [`StorageError::Closed`] if the log no longer has it.
    pub fn verify_copied(self: &Arc<Self>, data: &SegmentData) -> Result<(), StorageError> {
        let mut check = Check::begin(self, data.segment.base, Source::PageCache)?;
        while Arc::as_ptr(&self.view.segment_with(data.segment.base).0) == data.source.as_ptr() {
            match check.step(|_| {})? {
                CheckStep::More(_) => {}
                CheckStep::Sound => return Ok(()),
                CheckStep::Damaged => return Err(StorageError::Corrupt("the segment is damaged".to_owned())),
                CheckStep::Changed => break,
            }
        }
        Err(StorageError::Closed)
    }

    /// Returns the parts of the sealed segment with this base offset; `None` if there is none. Blocks on the disk.
    pub fn segment_data(&self, base: Offset, now: Timestamp) -> Result<Option<SegmentData>, StorageError> {
        self.extend_first_epoch()?;
        // Take the writer lock, so that no truncation is half done while the truncation count is read.
        let (truncations, found, mut leader_epochs) = {
            let writer = self.writer.lock();
            self.check(&writer)?;
            (self.truncations(), self.view.segment_with(base), self.leader_epochs())
        };
        let (segment, next_base) = match found {
            (segment, Some(next_base)) if segment.base == base => (segment, next_base),
            _ => return Ok(None),
        };
        if !segment.is_sound() {
            return Err(StorageError::Corrupt(format!("the segment at offset {base} waits for its repair")));
        }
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
                source: Arc::downgrade(&segment),
            }))
        };
        let data = read();
        // If the log was truncated or deleted meanwhile, a read error must not count as a disk failure.
        self.check(&self.writer.lock())?;
        if self.truncations() != truncations {
            return Ok(None);
        }
        data.inspect_err(|error| {
            if matches!(error, StorageError::Corrupt(_)) {
                self.repair().suspect(&segment);
            }
        })
    }
}

impl Segment {
    fn sealed(&self, next_base: Offset) -> SealedSegment {
        let max_timestamp = self.max_timestamp_so_far().timestamp;
        SealedSegment { base: self.base, next_base, size: self.size(), max_timestamp }
    }
}
