//! Selects the records that compaction retains, for many batches at a time. The offset map is fast only if it is asked
//! for a group of keys, and a batch may have just one record.

use std::ops::Range;

use model::Offset;
use model::batch::{Batch, BatchError, for_each_record};

use super::offset_map::{GROUP, KeyHash};
use super::record_filter::{BatchRetention, RecordFilter, RecordRetention};
use super::rewrite::MAX_BYTES;

/// What becomes of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Dropped,
    Kept,
    KeptAsTombstone,
}

/// The fates of the records in some batches. Call [`Selection::add`] for each batch, then [`Selection::finish`].
pub(super) struct Selection<'a> {
    record_filter: &'a RecordFilter<'a>,
    fates: Vec<Fate>,
    /// The keys that are yet to be looked up. Until then, their records count as kept.
    open_hashes: Vec<KeyHash>,
    /// For each of those keys, the record's index in `fates` and its offset.
    open_records: Vec<(usize, Offset)>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(record_filter: &'a RecordFilter<'a>) -> Self {
        Self { record_filter, fates: Vec::new(), open_hashes: Vec::new(), open_records: Vec::new() }
    }

    /// Reads the records of a batch, and returns where their fates will be in the result of [`Self::finish`]. A batch
    /// that loses all its records is not read.
    pub(super) fn add(&mut self, batch: &Batch<'_>, retention: BatchRetention) -> Result<Range<usize>, BatchError> {
        let first = self.fates.len();
        if retention.drop_records {
            return Ok(first..first);
        }
        for_each_record(batch, MAX_BYTES, |record| -> Result<(), BatchError> {
            let kept = if record.value.is_some() { Fate::Kept } else { Fate::KeptAsTombstone };
            match self.record_filter.record_retention(batch, &record) {
                RecordRetention::Keep => self.fates.push(kept),
                RecordRetention::Drop => self.fates.push(Fate::Dropped),
                RecordRetention::KeepIfLatest { key, offset } => {
                    self.open_hashes.push(self.record_filter.map.hash(key));
                    self.open_records.push((self.fates.len(), offset));
                    self.fates.push(kept);
                }
            }
            if self.open_hashes.len() == GROUP {
                self.drop_superseded();
            }
            Ok(())
        })?;
        Ok(first..self.fates.len())
    }

    /// Returns the fates of all records, in their order.
    pub(super) fn finish(mut self) -> Vec<Fate> {
        self.drop_superseded();
        self.fates
    }

    fn drop_superseded(&mut self) {
        let latest_offsets = self.record_filter.map.get_all(&self.open_hashes);
        for ((index, offset), latest) in self.open_records.drain(..).zip(latest_offsets) {
            if latest > Some(offset) {
                self.fates[index] = Fate::Dropped;
            }
        }
        self.open_hashes.clear();
    }
}
