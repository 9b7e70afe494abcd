//! Removes given records from a mirrored partition, because the mirror's source has compacted them away.
//!
//! The partition's own cleaner cannot remove these records if the mirror has missed their tombstones or markers. One
//! segment at a time is rewritten to a new file, and swapped in as after a compaction. Every batch keeps its header, so
//! the producer state and the transactions stay the same.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use model::batch::{Batch, BatchError, Batches, empty_batch_header, for_each_record};
use model::{Offset, Timestamp};
use sorting::Collect as _;

use super::rewrite::{MAX_BYTES, rebuild};
use super::{CleanError, CleanStep, SegmentGroup, SegmentReader, aborted, checked, output};
use crate::log::{AbortedTxn, Log};

const READ_BYTES: usize = 1 << 20;

/// The rewriting of one segment. It is aborted when dropped.
pub struct RecordRemoval {
    log: Arc<Log>,
    generation: u64,
    /// `None` before the first step, and after the last.
    group: Option<SegmentGroup>,
    /// The offsets to remove, in ascending order. The list is never empty.
    removed: Vec<Range<Offset>>,
    /// The segment's `.txnindex`, by the offsets of the markers.
    aborted: BTreeMap<Offset, AbortedTxn>,
    buffer: Vec<u8>,
    now: Timestamp,
}

impl RecordRemoval {
    /// Starts to remove the records at `removed`, which is in ascending order. Only the segment with the first of these
    /// offsets is rewritten. Returns `None` if the removal must wait for a compaction, a repair or a move, or for the
    /// high watermark to pass the segment.
    ///
    /// # Errors
    /// The active segment cannot be rolled.
    pub fn begin(
        log: &Arc<Log>,
        removed: &[Range<Offset>],
        now: Timestamp,
    ) -> Result<Option<RecordRemoval>, CleanError> {
        let Some(first) = removed.first() else { return Ok(None) };
        let generation = log.compaction.generation();
        if log.view.segments_from(first.start).len() == 1 {
            log.roll(now)?;
        }
        let Some(end) = log.view.segments_from(first.start).get(1).map(|next| next.base) else { return Ok(None) };
        if end > log.high_watermark() || log.compaction().is_blocked() || !log.compaction.claim() {
            return Ok(None);
        }
        Ok(Some(RecordRemoval {
            log: log.clone(),
            generation,
            group: None,
            removed: removed[..removed.partition_point(|offsets| offsets.start < end).max(1)].to_vec(),
            aborted: BTreeMap::new(),
            buffer: Vec::new(),
            now,
        }))
    }

    /// Does the next step. [`CleanStep::Done`] carries the segment's end offset. The removal is over after that result,
    /// or after an error.
    pub fn step(&mut self) -> Result<CleanStep, CleanError> {
        if self.log.compaction.is_aborted(self.generation) || self.log.is_offline() {
            return Err(CleanError::Interrupted);
        }
        let mut group = match self.group.take() {
            Some(group) => group,
            None => self.open()?,
        };
        let Some(mut reader) = group.reader.take() else {
            let end = group.bounds.end;
            self.log.repair().retire_unreadable_files()?;
            group.swap(&self.log, self.generation, self.now)?;
            return Ok(CleanStep::Done(end));
        };
        let bytes = reader.next(&mut self.buffer, READ_BYTES)?;
        for batch in Batches::new(bytes) {
            let batch = checked(batch)?;
            // The checksum does not cover the base offset.
            if batch.base_offset() < group.bounds.start || batch.last_offset() >= group.bounds.end {
                return Err(CleanError::Uncleanable(format!("the batch at {} is misplaced", batch.base_offset())));
            }
            group.bounds.start = batch.next_offset();
            let rest = without(&batch, &self.removed)?;
            group.output.append(rest.as_deref().unwrap_or(batch.bytes()), self.aborted.remove(&batch.base_offset()))?;
        }
        let work = bytes.len() as u64 + group.output.write()?;
        if !reader.is_over() {
            group.reader = Some(reader);
        }
        self.group = Some(group);
        Ok(CleanStep::More(work))
    }

    fn open(&mut self) -> Result<SegmentGroup, CleanError> {
        let segments = self.log.view.segments_from(self.removed[0].start);
        let [segment, next, ..] = &segments[..] else { return Err(CleanError::Interrupted) };
        let transactions = aborted(&self.log, segment.base, next.base)?;
        self.aborted = transactions.into_iter().map(|txn| (txn.last_offset, txn)).collect_map();
        let mut group = SegmentGroup::begin(&self.log, vec![segment.clone()], output::MAX_POSITION, self.now)?;
        group.bounds = segment.base..next.base;
        group.reader = Some(SegmentReader::new(segment.file_uncached()?, 0, segment.size()));
        Ok(group)
    }
}

impl Drop for RecordRemoval {
    fn drop(&mut self) {
        // The unfinished files go first, because the next compaction may use their names.
        self.group = None;
        self.log.compaction.release();
    }
}

/// Returns the batch without the `removed` records, or `None` if the batch is not affected.
fn without(batch: &Batch<'_>, removed: &[Range<Offset>]) -> Result<Option<Vec<u8>>, BatchError> {
    let next_from = |offset: Offset| removed.get(removed.partition_point(|offsets| offsets.end <= offset));
    let is_touched = next_from(batch.base_offset()).is_some_and(|offsets| offsets.start <= batch.last_offset());
    if !is_touched || batch.is_control() {
        return Ok(None);
    }
    let mut should_retain = Vec::new();
    for_each_record(batch, MAX_BYTES, |record| -> Result<(), BatchError> {
        let offset = batch.base_offset().plus(i64::from(record.offset_delta));
        should_retain.push(next_from(offset).is_none_or(|offsets| offset < offsets.start));
        Ok(())
    })?;
    if !should_retain.contains(&true) {
        return Ok(Some(empty_batch_header(batch).to_vec()));
    }
    Ok(Some(rebuild(batch, should_retain, batch.delete_horizon())?.to_vec()))
}
