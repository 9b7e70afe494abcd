//! Compares and replaces the uncommitted batches that a mirror has copied from a compacted log.
//!
//! Two successive leaders of the mirrored partition may copy the same offsets, one before and one after the source
//! compacts them. Their logs then differ. But both logs have the source's leader epochs, so the usual check of the
//! epochs finds no divergence. Only a comparison of the bytes does.

use bytes::{Buf, Bytes};
use model::batch::{Batch, Batches};
use model::{LeaderEpoch, Offset, Timestamp};

use super::{AppendError, Log, ReadError, StorageError};

impl Log {
    /// Records whether the uncommitted batches may have been copied by a mirror: see [`Repair::has_mirrored_tail`]. The
    /// flag is stored on disk. The mirror may end while this replica is down, and the replica must still know after its
    /// restart where those batches came from.
    ///
    /// # Errors
    /// The disk failed.
    pub fn set_mirrored_tail(&self, is_mirrored: bool) -> Result<(), StorageError> {
        if self.repair().has_mirrored_tail() == is_mirrored {
            return Ok(());
        }
        let writer = self.writer.lock();
        self.check(&writer)?;
        self.repair().change_gaps(|gaps| gaps.has_mirrored_tail = is_mirrored).map_err(|error| self.fail(error))
    }

    /// Compares this log with `other`, the batches of another log from the offset `from` on. Returns the offset up to
    /// which both logs are identical, and the remaining bytes of `other`. Damage in this log counts as a difference.
    ///
    /// # Errors
    /// The disk failed.
    pub fn skip_equal<'a>(&self, mut from: Offset, mut other: &'a [u8]) -> Result<(Offset, &'a [u8]), StorageError> {
        let mut own = Bytes::new();
        for batch in Batches::new(other).map_while(Result::ok) {
            if Batch::first(&own).is_err() {
                own = match self.read_checked(from..self.end_offset(), other.len()) {
                    Ok(slice) => slice.read_all()?,
                    Err(ReadError::OutOfRange { .. } | ReadError::Storage(StorageError::Corrupt(_))) => break,
                    Err(ReadError::Storage(error)) => return Err(error),
                };
            }
            if !own.starts_with(batch.bytes()) {
                break;
            }
            own.advance(batch.len());
            other.advance(batch.len());
            from = batch.next_offset();
        }
        Ok((from, other))
    }

    /// Replaces all batches from the offset `from` on with `bytes`, which come from the leader of `epoch`. Syncs the
    /// new batches. Otherwise a power cut could bring the old batches back after the high watermark has passed them.
    ///
    /// # Errors
    /// Those of [`Log::truncate_to`] and [`Log::append_as_follower`].
    pub fn replace_tail(
        &self,
        from: Offset,
        bytes: &[u8],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        let (start, high_watermark) = (self.start_offset(), self.high_watermark());
        self.truncate_to(Batch::first(bytes).map_or(from, |first| first.base_offset().min(from)), now)?;
        for batch in Batches::new(bytes) {
            self.append_as_follower(batch?.bytes(), epoch, now)?;
        }
        self.flush(self.end_offset())?;
        // Restore the log start offset and the high watermark. The truncation ends the log at a batch boundary, which
        // may lie below `from`, so it may have lowered either offset.
        Ok(self.follow(start, high_watermark)?)
    }
}
