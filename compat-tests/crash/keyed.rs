//! Workloads for compacted topics. Each producer gives every record a record number, and derives the key and value from
//! that number. So the test knows the last value of each key.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::load::{Load, Workload};
use crate::raw::Producer;
use crate::raw::record::{BatchOptions, Codec, NewRecord, StoredBatch, encode_batch};

pub const TOPIC: &str = "keyed";
pub const PARTITIONS: i32 = 2;
/// Number of keys per producer. No two producers share a key.
const KEYS: u64 = 500;
/// Timestamp of record 0. Record `n` has the timestamp `EPOCH_MS + n`. The timestamp therefore identifies every record,
/// even a tombstone, which has no value.
const EPOCH_MS: i64 = 1_700_000_000_000;

/// A workload that writes values and tombstones for a fixed set of keys.
pub const KEYED: Workload = Workload { topic: TOPIC, partitions: PARTITIONS, max_batch: 20, make };

/// Like [`KEYED`], but without tombstones: every written key is kept.
pub const KEPT: Workload = Workload { topic: TOPIC, partitions: PARTITIONS, max_batch: 20, make: make_kept };

/// Returns the key of the record with this number, and whether it is a tombstone.
fn key_and_tombstone(producer: usize, n: u64) -> (u64, bool) {
    let mut rng = Dice::new(n << 8 | producer as u64);
    (rng.below(KEYS), rng.below(20) == 0)
}

fn record_of(producer: usize, n: u64, tombstones: bool) -> Result<NewRecord> {
    let (key, is_tombstone) = key_and_tombstone(producer, n);
    let value = format!("{n:060}").into_bytes();
    Ok(NewRecord {
        timestamp: EPOCH_MS + i64::try_from(n)?,
        key: format!("{producer}:{key}").into_bytes(),
        value: (!(tombstones && is_tombstone)).then_some(value),
    })
}

fn make(producer_number: usize, first: u64, count: u64, producer: Producer, rng: &mut Dice) -> Result<Vec<u8>> {
    make_records(producer_number, first..first + count, producer, rng, true)
}

fn make_kept(producer_number: usize, first: u64, count: u64, producer: Producer, rng: &mut Dice) -> Result<Vec<u8>> {
    make_records(producer_number, first..first + count, producer, rng, false)
}

fn make_records(
    producer_number: usize,
    records: std::ops::Range<u64>,
    producer: Producer,
    rng: &mut Dice,
    tombstones: bool,
) -> Result<Vec<u8>> {
    let records = records.map(|n| record_of(producer_number, n, tombstones)).collect::<Result<Vec<_>>>()?;
    let codec = Codec::ALL.get(rng.index(2 * Codec::ALL.len())).copied().unwrap_or(Codec::None);
    encode_batch(&records, BatchOptions { codec, producer: Some(producer), is_transactional: false })
}

/// Maps each key of one producer to the number of the last record with that key.
pub type Last = BTreeMap<u64, u64>;

/// Reads batches in offset order. For each producer, returns a map from each key to its last record number.
///
/// # Errors
/// A record's key or value does not match its number, or a producer's records are out of order.
pub fn last_records(batches: &[StoredBatch], tombstones: bool) -> Result<BTreeMap<usize, Last>> {
    let mut last: BTreeMap<usize, Last> = BTreeMap::new();
    let mut numbers: BTreeMap<usize, u64> = BTreeMap::new();
    for record in batches.iter().flat_map(|batch| &batch.records) {
        let offset = record.offset;
        let n = u64::try_from(record.timestamp - EPOCH_MS).with_context(|| format!("bad timestamp at {offset}"))?;
        let key = record.key.as_deref().and_then(|key| std::str::from_utf8(key).ok());
        let key_parts = key.and_then(|key| key.split_once(':')).context("a record key names no producer")?;
        let producer: usize = key_parts.0.parse()?;
        let wanted = record_of(producer, n, tombstones)?;
        ensure!(
            record.key.as_ref() == Some(&wanted.key) && record.value == wanted.value,
            "offset {offset} is not record {n} of producer {producer}: {record:?}"
        );
        let before = numbers.insert(producer, n);
        ensure!(before < Some(n), "offset {offset}: record {n} of producer {producer} follows {before:?}");
        last.entry(producer).or_default().insert(key_and_tombstone(producer, n).0, n);
    }
    Ok(last)
}

/// Returns a map from each key to its last acknowledged record number. The log may hold a newer, unacknowledged record
/// for the key.
pub fn expected(producer: usize, acknowledged: u64) -> Last {
    (0..acknowledged).map(|n| (key_and_tombstone(producer, n).0, n)).collect()
}

/// Checks a partition's records against the acknowledgements that the producers received.
///
/// # Errors
/// The last value of a key is lost or outdated, or a record is not at its acknowledged
/// offset.
pub fn verify(batches: &[StoredBatch], loads: &[&Load]) -> Result<()> {
    let mut last_records = last_records(batches, true)?;
    for load in loads {
        let last = last_records.remove(&load.number).unwrap_or_default();
        let (number, expected) = (load.number, expected(load.number, load.acknowledged()));
        let mut deleted: BTreeMap<u64, u64> = BTreeMap::new();
        for n in 0..load.sent() {
            let (key, is_tombstone) = key_and_tombstone(number, n);
            if is_tombstone {
                deleted.insert(key, n);
            }
        }
        for (key, n) in &expected {
            match last.get(key) {
                Some(found) => {
                    ensure!(found >= n, "key {number}:{key} has record {found}, the last acknowledged record is {n}");
                }
                None => ensure!(
                    deleted.get(key) >= Some(n),
                    "key {number}:{key} is lost, the last acknowledged record is {n}"
                ),
            }
        }
        let newest = last.values().max();
        ensure!(newest < Some(&load.sent()), "producer {number} never sent {newest:?}");
        verify_offsets(batches, load)?;
    }
    ensure!(last_records.is_empty(), "there are records of unknown producers: {:?}", last_records.keys());
    Ok(())
}

/// Verifies that every acknowledged record that is still in the log has its acknowledged offset.
fn verify_offsets(batches: &[StoredBatch], load: &Load) -> Result<()> {
    let prefix = format!("{}:", load.number).into_bytes();
    let mine = |key: &Option<Vec<u8>>| key.as_ref().is_some_and(|key| key.starts_with(&prefix));
    let mut acks = load.acks().iter().peekable();
    for record in batches.iter().flat_map(|batch| &batch.records).filter(|record| mine(&record.key)) {
        let n = u64::try_from(record.timestamp - EPOCH_MS)?;
        while acks.next_if(|(first, count, _)| first + count <= n).is_some() {}
        let Some((first, _, base)) = acks.peek() else { return Ok(()) };
        let acknowledged = base + i64::try_from(n - first)?;
        ensure!(
            acknowledged == record.offset,
            "record {n} of producer {} was acknowledged at offset {acknowledged}, and is at {}",
            load.number,
            record.offset
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raw::record::read;

    const ACKNOWLEDGED: u64 = 2000;

    /// Returns a log of producer 0 that holds the records with these numbers. Record `n` is at offset `n`.
    fn log(numbers: &[u64]) -> Vec<StoredBatch> {
        let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };
        let batch_of = |n: &u64| {
            let mut bytes = encode_batch(&[record_of(0, *n, true).unwrap()], options).unwrap();
            bytes[..8].copy_from_slice(&n.to_be_bytes());
            read(&bytes).unwrap().remove(0)
        };
        numbers.iter().map(batch_of).collect()
    }

    /// Verifies a log against a producer whose acknowledged records start at offset `base`, and whose last ten records
    /// are unacknowledged.
    fn check(numbers: &[u64], base: i64) -> Result<(), String> {
        let load = Load::remembered(KEYED, 0, ACKNOWLEDGED + 10, vec![(0, ACKNOWLEDGED, base)]);
        verify(&log(numbers), &[&load]).map_err(|error| error.to_string())
    }

    #[test]
    fn lost_outdated_moved_and_unsent_records_are_detected() {
        let all: Vec<u64> = (0..ACKNOWLEDGED).collect();
        let mut compacted: Vec<u64> = expected(0, ACKNOWLEDGED).into_values().collect();
        compacted.sort();
        assert!(compacted.len() < 500);
        assert_eq!(check(&all, 0), Ok(()));
        assert_eq!(check(&compacted, 0), Ok(()));
        let without_tombstones: Vec<u64> = compacted.iter().copied().filter(|n| !key_and_tombstone(0, *n).1).collect();
        assert!(without_tombstones.len() < compacted.len());
        assert_eq!(check(&without_tombstones, 0), Ok(()));

        // Pick a key that no later tombstone deletes. Drop its last record to simulate a lost value, and add the
        // previous record back to simulate an outdated value.
        let deleted = |key| (ACKNOWLEDGED..ACKNOWLEDGED + 10).any(|n| key_and_tombstone(0, n) == (key, true));
        let older = |last: u64| (0..last).rev().find(|n| key_and_tombstone(0, *n).0 == key_and_tombstone(0, last).0);
        let candidates = without_tombstones.iter().copied().filter(|n| !deleted(key_and_tombstone(0, *n).0));
        let (last, before) = candidates.filter_map(|last| Some((last, older(last)?))).next().unwrap();
        let lost: Vec<u64> = compacted.iter().copied().filter(|n| *n != last).collect();
        let mut outdated = [&lost[..], &[before]].concat();
        outdated.sort();
        let reversed: Vec<u64> = compacted.iter().copied().rev().collect();
        let with_unsent = [&compacted[..], &[ACKNOWLEDGED + 10]].concat();
        for (log, base, message) in [
            (&lost, 0, "is lost"),
            (&outdated, 0, "last acknowledged record"),
            (&reversed, 0, "follows"),
            (&with_unsent, 0, "never sent"),
            (&compacted, 5, "and is at"),
        ] {
            let error = check(log, base).expect_err(message);
            assert!(error.contains(message), "{error:?} should contain {message:?}");
        }
    }

    #[test]
    fn a_resurrected_record_is_detected() {
        let tombstone = (0..).find(|n| key_and_tombstone(0, *n).1).unwrap();
        let (key, _) = key_and_tombstone(0, tombstone);
        let value = (0..).find(|n| key_and_tombstone(0, *n) == (key, false)).unwrap();
        let (first, second) = (value.min(tombstone), value.max(tombstone));
        let load = Load::remembered(KEYED, 0, second + 1, vec![(0, second + 1, 0)]);
        let others: Vec<u64> = expected(0, second + 1).into_values().filter(|n| *n != second).collect();
        let mut resurrected = [&others[..], &[first]].concat();
        resurrected.sort();
        assert!(verify(&log(&resurrected), &[&load]).unwrap_err().to_string().contains("last acknowledged record"));
    }
}
