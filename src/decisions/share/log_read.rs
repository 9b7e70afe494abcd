//! The batch headers that a read of the log found. They are all that is needed to acquire records.
//!
//! A share group never returns to an offset that it has passed over. Nobody would notice if a damaged header made the
//! broker or a consumer pass over records. So a read in which [`LogRead::needs_check`] is true must be repeated with a
//! check for damage, and only what [`LogRead::keep_confirmed`] leaves of it may be used.

use std::collections::BTreeSet;
use std::ops::Range;

use model::{Offset, ProducerId};

/// The header of a record batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogBatch {
    /// Its offsets.
    pub offsets: Range<Offset>,
    /// The producer, if the batch belongs to a transaction.
    pub transaction_of: Option<ProducerId>,
    /// True for a transaction marker, and for the stop record of a mirror.
    pub is_control: bool,
    /// True if the batch has no records.
    pub is_empty: bool,
    /// True if the header counts one record for each offset.
    pub is_full: bool,
}

/// The result of a read.
#[derive(Clone, Debug)]
pub struct LogRead {
    /// The offset at which the read started. The log has no record between this offset and the first batch.
    pub from: Offset,
    /// The offset up to which the log may be read: the high watermark or the last stable offset.
    pub end: Offset,
    /// Consecutive batches of the log.
    pub batches: Vec<LogBatch>,
    /// The producer and first offset of each aborted transaction among the batches; empty with `read_uncommitted`.
    pub aborted: Vec<(ProducerId, Offset)>,
}

impl LogRead {
    /// Returns true if these headers claim that some offset has no record to deliver, or reach beyond the read's end.
    pub fn needs_check(&self) -> bool {
        let mut next = self.from;
        for (batch, is_aborted) in self.with_aborts() {
            let follows_gap = batch.offsets.start > next;
            let lacks_records = batch.is_control || batch.is_empty || !batch.is_full;
            if follows_gap || lacks_records || is_aborted || batch.offsets.end > self.end {
                return true;
            }
            next = batch.offsets.end;
        }
        false
    }

    /// Keeps the leading batches that lie below the read's end, and that `earlier` has too.
    ///
    /// The headers of this read were read after the check of its batches, so a bit may have flipped in between. The
    /// headers in `earlier` were read before the check, which would have found any damage in them, unless a repair came
    /// first. A header that is the same in both reads is therefore the one that was checked.
    pub fn keep_confirmed(&mut self, earlier: &Self) {
        let pairs = self.batches.iter().zip(&earlier.batches);
        let confirmed = pairs.take_while(|(batch, before)| batch == before && batch.offsets.end <= self.end).count();
        self.batches.truncate(confirmed);
    }

    /// Returns each batch, and whether its transaction was aborted.
    pub(crate) fn with_aborts(&self) -> impl Iterator<Item = (&LogBatch, bool)> {
        let mut starts = self.aborted.clone();
        starts.sort_by_key(|(_, first_offset)| *first_offset);
        let (mut starts, mut aborting) = (starts.into_iter().peekable(), BTreeSet::new());
        self.batches.iter().map(move |batch| {
            let Some(producer) = batch.transaction_of else { return (batch, false) };
            while let Some((producer, _)) = starts.next_if(|(_, first_offset)| *first_offset < batch.offsets.end) {
                aborting.insert(producer);
            }
            if batch.is_control {
                aborting.remove(&producer);
            }
            (batch, aborting.contains(&producer))
        })
    }
}
