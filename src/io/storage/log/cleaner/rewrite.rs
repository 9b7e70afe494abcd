//! Rewrites a batch without the records that compaction removes (`MemoryRecords.filterTo`).

use bytes::Bytes;
use model::batch::{
    Batch, BatchBuilder, BatchError, BatchSettings, HEADER_LENGTH, TimestampType, empty_batch_header, for_each_record,
};
use model::{Sequence, Timestamp};

use super::record_filter::{BatchRetention, RecordFilter};
use super::selection::Fate;

/// Maximum decompressed size of a batch.
pub(super) const MAX_BYTES: usize = i32::MAX as usize;

/// The retained part of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kept {
    /// Nothing.
    Nothing,
    /// The whole batch, byte for byte.
    Verbatim,
    /// A rewritten batch with the same offsets, sequence numbers, timestamps and codec.
    Rewritten(Bytes),
}

/// The result of filtering a batch, with its record counts (`FilterResult`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FilterResult {
    pub(super) kept: Kept,
    pub(super) records: u64,
    pub(super) records_kept: u64,
}

/// Removes the records whose fate is to be dropped. A batch can be large, so its records are read a second time here,
/// instead of being buffered since they were selected.
pub(super) fn filter_batch(
    batch: &Batch<'_>,
    retention: BatchRetention,
    fates: &[Fate],
    record_filter: &RecordFilter<'_>,
) -> Result<FilterResult, BatchError> {
    if retention.drop_records {
        return Ok(FilterResult {
            kept: nothing(batch, retention)?,
            records: batch.count().max(0) as u64,
            records_kept: 0,
        });
    }
    let should_retain = fates.iter().map(|fate| *fate != Fate::Dropped);
    let records = fates.len() as u64;
    let records_kept = should_retain.clone().map(u64::from).sum();
    let keeps_tombstone = fates.contains(&Fate::KeptAsTombstone);
    let is_deletion = keeps_tombstone || retention.is_obsolete_marker;
    let needs_horizon = is_deletion && batch.delete_horizon().is_none() && !record_filter.is_partial;
    let kept = if records_kept == 0 {
        nothing(batch, retention)?
    } else if records_kept == records && !needs_horizon && !lacks_sequence(batch) {
        Kept::Verbatim
    } else {
        let horizon = if needs_horizon { Some(record_filter.new_horizon()) } else { batch.delete_horizon() };
        Kept::Rewritten(rebuild(batch, should_retain, horizon)?)
    };
    Ok(FilterResult { kept, records, records_kept })
}

/// Builds a batch of the records for which `should_retain` is true. At least one record must be retained.
pub(super) fn rebuild(
    batch: &Batch<'_>,
    should_retain: impl IntoIterator<Item = bool>,
    horizon: Option<Timestamp>,
) -> Result<Bytes, BatchError> {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: batch.base_offset(),
        leader_epoch: batch.leader_epoch(),
        compression: batch.compression()?,
        level: None,
        append_time: (batch.timestamp_type() == TimestampType::LogAppendTime).then(|| batch.max_timestamp()),
        producer_id: batch.producer_id(),
        producer_epoch: batch.producer_epoch(),
        base_sequence: if lacks_sequence(batch) { Sequence(0) } else { batch.base_sequence() },
        is_transactional: batch.is_transactional(),
        is_control: batch.is_control(),
        delete_horizon: horizon,
        last_offset_delta: Some(batch.last_offset_delta()),
    });
    let mut should_retain = should_retain.into_iter();
    for_each_record(batch, MAX_BYTES, |record| -> Result<(), BatchError> {
        if should_retain.next() == Some(true) {
            builder.append_record(&record, record.offset_delta, batch.timestamp_of(record.timestamp_delta));
        }
        Ok(())
    })?;
    builder.build()
}

/// Returns true for a transactional data batch without a sequence number. Ottla 0.4.0 and earlier wrote transactional
/// offset commits like that. If Kafka's cleaner has to remove some records from such a batch, it gives up on the whole
/// log. So Ottla's cleaner rewrites the batch with sequence number 0.
fn lacks_sequence(batch: &Batch<'_>) -> bool {
    batch.is_transactional() && !batch.is_control() && batch.base_sequence() == Sequence::NONE
}

/// Returns what remains of a batch when none of its records are retained.
fn nothing(batch: &Batch<'_>, retention: BatchRetention) -> Result<Kept, BatchError> {
    let header = if retention.keep_empty {
        empty_batch_header(batch)
    } else if retention.begins_epoch {
        header_without_producer(batch)?
    } else {
        return Ok(Kept::Nothing);
    };
    // A batch that is already empty needs no rewrite.
    let is_unchanged = batch.count() == 0 && (retention.keep_empty || !batch.producer_id().is_some());
    Ok(if is_unchanged { Kept::Verbatim } else { Kept::Rewritten(Bytes::copy_from_slice(&header)) })
}

/// Returns an empty batch with only the offsets, the leader epoch and the timestamp of `batch`. The producer id is left
/// out, because with a producer id the batch could open a transaction on each replica that copies it. That
/// transaction's marker could then never be removed, since this batch stays in the log.
fn header_without_producer(batch: &Batch<'_>) -> Result<[u8; HEADER_LENGTH], BatchError> {
    let mut builder = BatchBuilder::new(BatchSettings {
        base_offset: batch.base_offset(),
        leader_epoch: batch.leader_epoch(),
        last_offset_delta: Some(batch.last_offset_delta()),
        ..BatchSettings::default()
    });
    builder.append(None, None, &[], batch.max_timestamp());
    Ok(empty_batch_header(&Batch::first(&builder.build()?)?))
}
