//! Batches of metadata records, in the log and in snapshots (`RecordsIterator` and `BatchBuilder` of KRaft).

use bytes::Bytes;
use model::batch::{Batch, BatchBuilder, BatchError, BatchSettings, Batches, ControlRecord, payload};
use model::{LeaderEpoch, Offset, Timestamp};

use super::codec::Malformed;
use super::control::Control;

/// Maximum size of a batch in bytes (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`).
pub(crate) const MAX_BATCH: usize = 8 * 1024 * 1024;

/// Corrupt content of a metadata log or snapshot.
#[derive(Debug, thiserror::Error)]
pub enum Damaged {
    /// A batch is damaged.
    #[error("the batch at offset {0} is damaged: {1}")]
    Batch(Offset, BatchError),
    /// A control record is damaged.
    #[error("the control batch at offset {0} is damaged: {1}")]
    Control(Offset, Malformed),
    /// A metadata record is damaged, or of a type that this version does not support.
    #[error("the metadata record at offset {0} cannot be read: {1}")]
    Record(Offset, String),
}

/// One record of a metadata log or snapshot.
#[derive(Debug)]
pub(crate) enum Entry<'a> {
    /// A control record of the quorum.
    Control(Control),
    /// An encoded metadata record, including its frame (type and version).
    Record(&'a [u8]),
}

/// Calls `each` with the offset, batch and content of every record in `bytes` at or after `from`.
pub(crate) fn for_each<E: From<Damaged>>(
    bytes: &[u8],
    from: Offset,
    mut each: impl FnMut(Offset, &Batch<'_>, Entry<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut batch_offset = from;
    for batch in Batches::new(bytes) {
        let batch = batch.map_err(|e| Damaged::Batch(batch_offset, e))?;
        batch_offset = batch.base_offset();
        let damaged = |e| Damaged::Batch(batch_offset, e);
        batch.check_crc().map_err(damaged)?;
        let payload = payload(&batch, 2 * MAX_BATCH).map_err(damaged)?;
        for record in payload.records() {
            let record = record.map_err(damaged)?;
            let offset = batch_offset.plus(record.offset_delta.into());
            if offset < from {
                continue;
            }
            if batch.is_control() {
                let control = ControlRecord::of(&record).map_err(damaged)?;
                if let Some(control) = Control::decode(control).map_err(|e| Damaged::Control(batch_offset, e))? {
                    each(offset, &batch, Entry::Control(control))?;
                }
            } else {
                each(offset, &batch, Entry::Record(record.value.unwrap_or_default()))?;
            }
        }
    }
    Ok(())
}

/// Builds a batch of control records.
pub(crate) fn control_batch(
    base: Offset,
    epoch: LeaderEpoch,
    now: Timestamp,
    records: &[Control],
) -> Result<Bytes, BatchError> {
    let mut batch = builder(base, epoch, true);
    for record in records {
        let (key, value) = record.encode()?;
        batch.append(Some(&key), Some(&value), &[], now);
    }
    batch.build()
}

/// Packs metadata records into batches limited by `max_bytes` and `max_records`. Offsets start at `base`.
pub(crate) fn record_batches(
    base: Offset,
    epoch: LeaderEpoch,
    now: Timestamp,
    records: impl IntoIterator<Item = Bytes>,
    (max_bytes, max_records): (usize, i32),
) -> Result<Vec<Bytes>, BatchError> {
    let mut out = Vec::new();
    let mut next = base;
    let mut batch = builder(base, epoch, false);
    for record in records {
        // Allow 20 bytes for the record's lengths and deltas. That is enough, since it has no key and no headers.
        let full = batch.uncompressed_len() + record.len() + 20 > max_bytes || batch.count() >= max_records;
        if full && !batch.is_empty() {
            out.push(std::mem::replace(&mut batch, builder(next, epoch, false)).build()?);
        }
        batch.append(None, Some(&record), &[], now);
        next = next.plus(1);
    }
    if !batch.is_empty() {
        out.push(batch.build()?);
    }
    Ok(out)
}

fn builder(base_offset: Offset, leader_epoch: LeaderEpoch, is_control: bool) -> BatchBuilder {
    BatchBuilder::new(BatchSettings { base_offset, leader_epoch, is_control, ..BatchSettings::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_read_with_their_offsets() {
        let epoch = LeaderEpoch(3);
        let mut bytes = control_batch(Offset(10), epoch, Timestamp(5), &[Control::KraftVersion(1)]).unwrap().to_vec();
        let records = (0..5u8).map(|i| Bytes::from(vec![i; 40]));
        let batches = record_batches(Offset(11), epoch, Timestamp(6), records, (190, 1024)).unwrap();
        assert_eq!(batches.len(), 3);
        bytes.extend(batches.concat());
        let mut found = Vec::new();
        for_each::<Damaged>(&bytes, Offset(10), |at, batch, entry| {
            assert_eq!(batch.leader_epoch(), epoch);
            found.push((at.0, matches!(entry, Entry::Record(_))));
            Ok(())
        })
        .unwrap();
        assert_eq!(found, [(10, false), (11, true), (12, true), (13, true), (14, true), (15, true)]);
        let mut count = 0;
        for_each::<Damaged>(&bytes, Offset(14), |_, _, _| {
            count += 1;
            Ok(())
        })
        .unwrap();
        assert_eq!(count, 2, "earlier records should be skipped");
        bytes[100] ^= 1;
        assert!(for_each::<Damaged>(&bytes, Offset(0), |_, _, _| Ok(())).is_err());
    }
}
