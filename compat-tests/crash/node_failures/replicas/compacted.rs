//! Compares two replicas that may have been compacted up to different offsets.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use bytes::Bytes;
use kafka_protocol::records::RecordBatchDecoder;

/// The key of a marker that aborts a transaction.
const ABORT: &[u8] = &[0, 0, 0, 0];

#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    epoch: i32,
    producer: (i64, i16),
    is_marker: bool,
    is_aborted: bool,
    key: Option<Bytes>,
    value: Option<Bytes>,
}

/// Records by offset.
type Records = BTreeMap<i64, Record>;

/// Fails unless each record below `end` is on both replicas, is aborted, or is superseded below `end`.
pub fn compare(one: &[u8], other: &[u8], end: i64) -> Result<()> {
    let one = records_below(one, end)?;
    let other = records_below(other, end)?;
    check_covers(&one, &other)?;
    check_covers(&other, &one)
}

fn check_covers(log: &Records, other: &Records) -> Result<()> {
    let latest: BTreeMap<_, _> = log
        .iter()
        .filter(|(_, record)| !record.is_marker && !record.is_aborted)
        .map(|(offset, record)| (record.key.as_deref(), *offset))
        .collect();
    for (offset, record) in other {
        if let Some(own) = log.get(offset) {
            ensure!(own == record, "the records at offset {offset} differ: {own:?} and {record:?}");
        } else if !record.is_aborted {
            ensure!(!record.is_marker, "one log lacks the marker at offset {offset}");
            let is_superseded = latest.get(&record.key.as_deref()) > Some(offset);
            ensure!(is_superseded, "one log lacks offset {offset}, and has no later record with its key");
        }
    }
    Ok(())
}

fn records_below(log: &[u8], end: i64) -> Result<Records> {
    let batches = RecordBatchDecoder::decode_all(&mut Bytes::copy_from_slice(log))?;
    let mut is_next_marker_an_abort = BTreeMap::new();
    let mut records = Records::new();
    for record in batches.into_iter().flat_map(|batch| batch.records).rev() {
        if record.control {
            is_next_marker_an_abort.insert(record.producer_id, record.key.as_deref() == Some(ABORT));
        }
        let is_in_transaction = record.transactional && !record.control;
        let is_aborted = is_in_transaction && is_next_marker_an_abort.get(&record.producer_id) == Some(&true);
        if record.offset < end {
            let kept = Record {
                epoch: record.partition_leader_epoch,
                producer: (record.producer_id, record.producer_epoch),
                is_marker: record.control,
                is_aborted,
                key: record.key,
                value: record.value,
            };
            records.insert(record.offset, kept);
        }
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::batch::{BatchBuilder, BatchSettings};

    use super::*;

    fn log(records: &[(i64, &str, &str)]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (offset, key, value) in records {
            let mut batch = BatchBuilder::new(BatchSettings::default());
            batch.append(Some(key.as_bytes()), Some(value.as_bytes()), &[], Timestamp(1));
            bytes.extend(offset.to_be_bytes());
            bytes.extend(&batch.build().unwrap()[8..]);
        }
        bytes
    }

    #[test]
    fn only_a_superseded_record_may_be_missing() {
        let whole = log(&[(0, "a", "1"), (1, "b", "1"), (2, "a", "2")]);
        let compacted = log(&[(1, "b", "1"), (2, "a", "2")]);
        assert!(compare(&whole, &compacted, 3).is_ok());
        assert!(compare(&whole, &compacted, 2).is_err(), "a record of the active segment supersedes none");
        assert!(compare(&whole, &log(&[(2, "a", "2")]), 3).is_err());
        assert!(compare(&log(&[(0, "a", "1"), (1, "b", "1")]), &whole, 3).is_err());
        assert!(compare(&whole, &log(&[(0, "a", "x"), (1, "b", "1"), (2, "a", "2")]), 3).is_err());
    }
}
