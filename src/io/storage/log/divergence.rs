//! Finds records of another replica that compaction has made impossible to compare with this log.
//!
//! A follower must never keep a record that its leader's history lacks, and never drop a committed one that it has.
//! Leader epochs tell the two apart only if each log knows where its epochs begin. A log that is copied or recovered
//! learns that from its batches, so a gap must not hide it.
//!
//! **The cleaner leaves no such gap.** It keeps the offsets and the epoch of each epoch's first batch
//! (`cleaner/record_filter.rs`). So every copy has the epochs of the leaders that wrote them. Uncommitted records, and those
//! that an unclean election has lost, show as an ordinary divergence, also to a follower on Apache Kafka.
//!
//! **The cleaners of Kafka, and of Ottla up to 0.4.0, do leave such gaps,** and a leader cannot tell them from others. So it
//! orders no truncation, but tells a follower that ends in a gap before a later epoch (`CompactedTail`). That follower is
//! not in sync, because a gap lies below a committed batch, so it may drop the records above its high watermark. It keeps
//! the others (`replicas/fetchers/truncation.rs`). They are wrong only if such a gap hides an unclean election.

use model::{LeaderEpoch, Offset};

use super::{Log, ReadError, StorageError};

impl Log {
    /// Takes the last `epoch` and the `end` offset of a replica whose leader epochs agree with this log's. If that
    /// replica ends in a gap after the last batch that this log has of the epoch, returns where the gap begins.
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
