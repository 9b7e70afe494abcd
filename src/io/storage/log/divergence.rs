//! Finds the records of a follower that cannot be compared with this log, because compaction has left a gap there.
//!
//! A follower must never keep a record that is not in its leader's history, and never drop a committed record that is.
//! Leader epochs tell these two kinds of record apart, but only if each log knows where its epochs begin. A log that is
//! copied or recovered learns that from its batches, so no gap may hide the beginning of an epoch.
//!
//! **If all replicas run Ottla, the cleaner leaves no such gap.** It keeps the offsets and the epoch of each epoch's
//! first batch (`cleaner/record_filter.rs`). So every replica has the same epochs as the leaders that wrote the
//! records. Uncommitted records, and records lost in an unclean election, then show up as an ordinary divergence.
//!
//! **The cleaners of Apache Kafka, and of Ottla up to 0.4.0, do leave such gaps.** So does this cleaner while the
//! partition has a replica on Kafka. A leader cannot tell them from harmless gaps, so it does not order a follower to
//! truncate. If a follower's log ends in a gap before a later epoch, the leader only reports that to the follower
//! (`CompactedTail`).
//!
//! Every gap lies below a committed batch, which such a follower lacks. So the follower is out of sync, and may safely
//! drop its records above its high watermark. It keeps the records below its high watermark
//! (`replicas/fetchers/truncation.rs`). Those are wrong only if the gap hides an unclean election.

use model::{LeaderEpoch, Offset};

use super::{Log, ReadError, StorageError};

impl Log {
    /// Checks whether another replica's log ends inside a gap that compaction has left in this log, so that its last
    /// records cannot be compared with this log. `epoch` and `end` are that replica's last leader epoch and end offset,
    /// and its epochs must agree with this log's.
    ///
    /// If `end` lies in a gap after this log's last batch of `epoch`, returns the offset at which the gap begins.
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
            // The log start offset may have moved meanwhile.
            Ok(_) if end <= self.local_start_offset() => Ok(None),
            Ok(proven) => Ok((proven < end).then_some(proven)),
            // These errors are no evidence of a gap, so report none. If the same error affects the records that the
            // other replica wants, the read of those records will report it.
            Err(ReadError::OutOfRange { .. } | ReadError::Storage(StorageError::Corrupt(_))) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns `from` if a gap really begins there, with intact batches on both sides, and otherwise `upto`. The check
    /// is needed because damage can look like a gap.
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
