//! Uncommitted records in the log of an observer: appended as the leader sends them, applied once they are committed,
//! truncated if the leader's log diverges (`ReplicatedLog.truncateToEndOffset`).

use bytes::Bytes;
use model::batch::{Batch, BatchError, Batches};
use model::{LeaderEpoch, Offset, Timestamp};

use super::{MetadataStateMachine, StateMachineError};
use crate::files::batches::Damaged;
use crate::files::position::OffsetAndEpoch;

/// Batches that cannot be appended.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidBatches {
    /// A batch is damaged.
    #[error("the batch for offset {0} is damaged: {1}")]
    Damaged(Offset, BatchError),
    /// The offsets do not continue the log.
    #[error("records {from} to {to} do not continue a log that ends at {end}")]
    Offsets { from: Offset, to: Offset, end: Offset },
    /// The epoch is lower than the log's last epoch, or higher than the leader's.
    #[error("the batch for offset {at} has epoch {0}, expected {1} to {2}", found.0, least.0, most.0)]
    Epoch { at: Offset, found: LeaderEpoch, least: LeaderEpoch, most: LeaderEpoch },
}

/// Returns the complete batches at the start of `bytes`. Their offsets must be contiguous from `log_end`, and their
/// epochs must neither decrease nor exceed `leader_epoch`. A partial batch after them is ignored, since a fetch
/// response may end with one.
pub(crate) fn check_batches(
    bytes: &Bytes,
    log_end: OffsetAndEpoch,
    leader_epoch: LeaderEpoch,
) -> Result<Bytes, InvalidBatches> {
    let (mut next, mut last_epoch, mut len) = (log_end.end, log_end.epoch, 0);
    for batch in Batches::new(bytes) {
        let batch = match batch {
            Err(BatchError::Truncated) if len > 0 => break,
            batch => batch.map_err(|e| InvalidBatches::Damaged(next, e))?,
        };
        batch.check_crc().map_err(|e| InvalidBatches::Damaged(next, e))?;
        let (from, to, found) = (batch.base_offset(), batch.last_offset(), batch.leader_epoch());
        if from != next || to < from {
            return Err(InvalidBatches::Offsets { from, to, end: next });
        }
        if found < last_epoch || found > leader_epoch {
            return Err(InvalidBatches::Epoch { at: from, found, least: last_epoch, most: leader_epoch });
        }
        (next, last_epoch) = (batch.next_offset(), found);
        len += batch.len();
    }
    Ok(bytes.slice(..len))
}

impl MetadataStateMachine {
    /// Returns the log end offset and epoch, including uncommitted records.
    pub(crate) fn log_end(&self) -> OffsetAndEpoch {
        let end = self.log.end();
        // After a snapshot the log may be empty, and then it has no last epoch. So if the log has nothing beyond the
        // applied records, return their end offset and epoch.
        if end <= self.mark.position.end {
            self.mark.position
        } else {
            OffsetAndEpoch { end, epoch: self.log.last_epoch() }
        }
    }

    /// Appends batches that have passed [`check_batches`]. They may be uncommitted.
    pub(crate) fn append_uncommitted(&self, batches: &Bytes) -> Result<(), StateMachineError> {
        self.append_to_log(batches)
    }

    /// Applies the batches that lie entirely below `upto`, the leader's high watermark. Returns true if there were any.
    pub(crate) fn commit_upto(&mut self, upto: Offset) -> Result<bool, StateMachineError> {
        let before = self.mark.position;
        let upto = upto.min(self.log.end());
        while self.mark.position.end < upto {
            let next = self.mark.position.end;
            let bytes = self.log.chunk(next, upto)?;
            // Stop if no whole batch is left below `upto`. A later call applies the batch that contains `upto`.
            let Some(last) = Batches::new(&bytes).last() else { break };
            let last = last.map_err(|e| Damaged::Batch(next, e))?;
            // A batch's checksum does not cover its base offset.
            if last.next_offset() <= next || last.next_offset() > upto {
                return Err(Damaged::Batch(next, BatchError::Truncated).into());
            }
            self.advance_image_end(next..last.next_offset())?;
            self.replay(&bytes)?;
            self.mark.position = OffsetAndEpoch { end: last.next_offset(), epoch: last.leader_epoch() };
        }
        debug_assert!(
            self.mark.position == before || (before.end..=self.log.end()).contains(&self.mark.position.end),
            "the committed offset should neither go back nor pass the log's end"
        );
        self.log.publish(self.mark.position.end);
        Ok(self.mark.position != before)
    }

    /// Returns the offset to truncate to, given that `epoch` ends at `end` in the leader's log.
    pub(crate) fn truncation_point(&self, epoch: LeaderEpoch, end: Offset) -> Result<Offset, StateMachineError> {
        let log_end = self.log.end();
        let (found, own_end) = self.log.reader().end_offset_for_epoch(epoch);
        let truncation_point = match found {
            LeaderEpoch(..=0) => end.min(log_end),
            found if found == epoch => end.min(own_end),
            // The local log has no records of that epoch: truncate to the end of the closest earlier epoch.
            _ => own_end,
        };
        if truncation_point <= self.mark.position.end || truncation_point >= log_end {
            return Ok(truncation_point);
        }
        // If the truncation point falls inside a batch, move it back to the start of that batch.
        let bytes = self.log.chunk(truncation_point, log_end)?;
        Ok(Batch::first(&bytes).map_or(truncation_point, |batch| batch.base_offset().min(truncation_point)))
    }

    /// Truncates the log to `to`, which must not be below the end of the applied records.
    pub(crate) fn truncate_to(&mut self, to: Offset, now: Timestamp) -> Result<(), StateMachineError> {
        debug_assert!(to >= self.mark.position.end, "committed records should never be truncated");
        Ok(self.log.truncate(to, now)?)
    }
}
