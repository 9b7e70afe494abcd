//! Finds records of another replica that compaction has made impossible to compare with this log.
//!
//! Leader epochs reveal where two logs diverge only if each log knows where its epochs end. A log that was copied or
//! recovered after compaction takes an epoch to begin with its first remaining batch, which may be too late. Another
//! replica may have uncommitted records of the epoch before in that gap.

use model::{LeaderEpoch, Offset};

use super::{Log, ReadError, StorageError};

impl Log {
    /// Takes the last `epoch` and the `end` offset of a replica whose leader epochs agree with this log's. If that
    /// replica ends in a gap after the last batch that this log has of the epoch, returns where the gap begins.
    ///
    /// The replica loses nothing by truncating there. Compaction has removed the records of the gap, and it leaves a
    /// gap only below a committed batch, so the replica is not in sync either.
    ///
    /// # Errors
    /// The read failed.
    pub fn unproven_tail(&self, epoch: LeaderEpoch, end: Offset) -> Result<Option<Offset>, ReadError> {
        let (_, epoch_end) = self.end_offset_for_epoch(epoch);
        if epoch_end >= self.end_offset() || end > epoch_end || end <= self.local_start_offset() {
            return Ok(None);
        }
        let proven = self.read(end, 0, epoch_end, true).and_then(|rest| match rest.len {
            0 => self.retry_if_corrupt(|| self.end_of_batches_below(epoch_end)),
            _ => Ok(end),
        });
        match proven.and_then(|proven| if proven < end { self.confirm_gap(proven, epoch_end) } else { Ok(end) }) {
            // The start may have moved meanwhile.
            Ok(_) if end <= self.local_start_offset() => Ok(None),
            Ok(proven) => Ok((proven < end).then_some(proven)),
            // Neither is a gap. The read of the records reports them, if they concern it.
            Err(ReadError::OutOfRange { .. } | ReadError::Storage(StorageError::Corrupt(_))) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns `from` if intact batches enclose a gap from there, and otherwise `upto`. Damage can look like a gap.
    fn confirm_gap(&self, from: Offset, upto: Offset) -> Result<Offset, ReadError> {
        self.read_checked(from.plus(-1).max(self.local_start_offset())..self.end_offset(), 0)?;
        let after = self.read_checked(from..self.end_offset(), 0)?;
        Ok(if after.len == 0 || after.next_offset > upto { from } else { upto })
    }

    /// Returns the offset after the last batch that begins below `limit`, and at least the local log start offset.
    fn end_of_batches_below(&self, limit: Offset) -> Result<Offset, ReadError> {
        let mut below = limit;
        loop {
            let (segment, _) = self.view.segment_with(below.plus(-1));
            if segment.base >= below {
                break;
            }
            let file = segment.file_uncached()?;
            let mut headers = segment.headers(&file, segment.position_before(limit.plus(-1))?, segment.size());
            let mut end = None;
            while let Some(header) = headers.next()?.filter(|header| header.base_offset < limit) {
                end = Some(header.last_offset.plus(1));
            }
            if let Some(end) = end {
                return Ok(end.max(self.local_start_offset()));
            }
            below = segment.base;
        }
        Ok(self.local_start_offset())
    }
}
