//! Looks at the part of a log that a consumer has not read: whether it has a record for the consumer, and how soon
//! retention will delete that record.

use std::ops::Range;

use model::{Offset, Timestamp};

use super::{Log, ReadError};

/// One search reads the batch headers of about this many bytes.
const SEARCHED_BYTES: usize = 64 << 10;

/// The result of a search for a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unread {
    /// Every consumer gets the batch with this offset.
    At(Offset),
    /// Before this offset there are only markers, aborted records and empty batches.
    NoneBefore(Offset),
}

impl Log {
    /// Finds the first record in `offsets` that every consumer would get, ignoring markers and aborted records.
    /// Searches only about the first 64 KiB. `offsets` must lie below the last stable offset. Blocks on the disk.
    ///
    /// # Errors
    /// As [`Log::read`].
    pub fn first_unread(&self, offsets: Range<Offset>) -> Result<Unread, ReadError> {
        let slice = self.read(offsets.start, SEARCHED_BYTES, offsets.end, true)?;
        let batches = slice.boundaries(offsets.end).map_err(super::StorageError::Io)?;
        let has_transactions = batches.iter().any(|batch| batch.transaction_of.is_some());
        let aborted = if has_transactions { self.aborted_in(&slice)? } else { Vec::new() };
        for batch in batches {
            let first = *batch.offsets.start();
            let is_aborted = aborted.iter().any(|txn| {
                batch.transaction_of == Some(txn.producer_id) && (txn.first_offset..txn.last_offset).contains(&first)
            });
            if !batch.is_control && !batch.is_empty && !is_aborted {
                return Ok(Unread::At(first.max(offsets.start)));
            }
        }
        Ok(Unread::NoneBefore(slice.next_offset))
    }

    /// Returns how close the segment with `offset` is to being deleted, as a percentage of `retention.ms` or of
    /// `retention.bytes`, whichever is higher. At 100 it is deleted. Reads no file.
    pub fn retention_used(&self, offset: Offset, now: Timestamp) -> i64 {
        let config = self.config.load();
        if !config.delete || (config.retention_ms < 0 && config.retention_bytes < 0) {
            return 0;
        }
        if offset < self.local_start_offset() {
            // The sizes and ages of remote segments are not known here, so estimate. If retention has already moved the
            // log start offset, assume that the log is at its limit: its start is at 100 percent, and its end is at 0.
            let start = self.start_offset();
            let end = self.end_offset();
            return if start.0 > 0 { percent(end.0 - offset.0, end.0 - start.0) } else { 0 };
        }
        let segments = self.view.segments_from(offset);
        let Some((segment, later)) = segments.split_first() else { return 0 };
        let newest = segment.max_timestamp_so_far().timestamp;
        let mut used = 0;
        if config.retention_ms >= 0 && newest.0 >= 0 {
            used = percent(now.ms_since(newest), config.retention_ms);
        }
        if config.retention_bytes >= 0 {
            let later_bytes: u64 = later.iter().map(|segment| segment.size()).sum();
            used = used.max(percent(later_bytes as i64, config.retention_bytes));
        }
        used
    }
}

fn percent(part: i64, whole: i64) -> i64 {
    (i128::from(part) * 100 / i128::from(whole.max(1))).clamp(0, 100) as i64
}
