//! Checks the records that the broker has stored after a client's scenario.

use anyhow::{Context, Result, bail, ensure};

use super::table::Client;
use crate::raw::batch::put_varint;
use crate::raw::record::{Record, StoredBatch};

const CODECS: &[&str] = &["none", "gzip", "snappy", "lz4", "zstd"];

/// A batch may be left uncompressed if its keys and values total fewer bytes than this, because compression could
/// enlarge it.
const INCOMPRESSIBLE: usize = 100;

/// A record that a scenario must produce, as specified in `clients/README.md`.
#[derive(Debug, Default)]
struct Expected {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(&'static str, &'static [u8])>,
}

/// Compares the stored records of the client's topic, partition by partition, with those that the scenario must
/// produce.
///
/// # Errors
/// The stored records differ.
pub fn check(client: &Client, scenario: &str, stored: &[Vec<StoredBatch>]) -> Result<()> {
    let check_only = |partition, expected: &[Expected]| check_only(stored, partition, expected);
    match scenario {
        "headers" => {
            // Expect no zero byte from kcat: it takes headers from its command line, where zero bytes are impossible.
            let bytes: &'static [u8] = if client.name == "kcat" { &[0xff, 0x80] } else { &[0, 0xff, 0x80] };
            let headers: [(_, &[u8]); 4] = [("a", b"1"), ("b", b"two"), ("bytes", bytes), ("empty", b"")];
            let with_headers = |it| Expected { headers: headers.into(), ..it };
            check_only(0, &numbered(0..10).into_iter().map(with_headers).collect::<Vec<_>>())
        }
        "nulls" => {
            let some = |text: &str| Some(text.as_bytes().to_vec());
            let pairs = [(some("gone"), None), (None, some("value")), (some("empty"), some(""))];
            check_only(0, &pairs.map(|(key, value)| Expected { key, value, ..Expected::default() }))
        }
        "keys" => {
            let mut keys_by_partition = Vec::new();
            for batches in stored {
                let keys = batches.iter().flat_map(|batch| &batch.records).filter_map(|it| it.key.clone());
                keys_by_partition.push(keys.collect::<Vec<_>>());
            }
            let mut keys = keys_by_partition.concat();
            let mut expected: Vec<Vec<u8>> = numbered(0..200).into_iter().filter_map(|it| it.key).collect();
            keys.sort();
            expected.sort();
            ensure!(keys == expected, "the {} stored keys do not match the 200 sent", keys.len());
            client.partitioner.check(&keys_by_partition)
        }
        "time" => {
            check_only(0, &numbered(0..3))?;
            let times: Vec<i64> = records(stored, 0).map(|it| it.timestamp).collect();
            let first = times.first().context("partition 0 has no records")?;
            let deltas: Vec<i64> = times.iter().map(|time| time - first).collect();
            ensure!(deltas == [0, 1000, 2000], "wrong timestamps: {deltas:?} ms after the first record");
            Ok(())
        }
        "large" => {
            let values = b"abc".map(|letter| vec![letter; 990_000]);
            check_only(2, &values.map(|value| Expected { value: Some(value), ..Expected::default() }))
        }
        "batches" => {
            check_only(0, &numbered(0..10_000))?;
            codec(stored, 0, "gzip")?;
            // The client reads from offset 5003, to test a fetch that starts inside a batch.
            let is_aligned = stored.iter().flatten().any(|batch| batch.base == 5003);
            ensure!(!is_aligned, "a batch starts at offset 5003, so the client's read did not start inside a batch");
            Ok(())
        }
        "idempotent" => {
            check_only(0, &numbered(0..500))?;
            let batches = stored.first().context("the topic has no partitions")?;
            let id = batches.first().map_or(-1, |batch| batch.producer.id);
            ensure!(id >= 0, "the batches have no producer id");
            for batch in batches {
                ensure!(batch.producer.id == id, "the producer ids differ: {id} and {}", batch.producer.id);
                ensure!(
                    i64::from(batch.producer.sequence) == batch.base,
                    "the batch at {} has sequence {}",
                    batch.base,
                    batch.producer.sequence
                );
            }
            Ok(())
        }
        "transactions" => transactions(stored.first().context("the topic has no partitions")?),
        "reconnect" => check_only(0, &numbered(0..20)),
        name if CODECS.contains(&name) => {
            check_only(1, &numbered(0..200))?;
            codec(stored, 1, name)
        }
        other => bail!("there are no expected records for {other}"),
    }
}

/// Checks that the partition has three transactions, each followed by its marker, and that the second is aborted.
fn transactions(batches: &[StoredBatch]) -> Result<()> {
    const TRANSACTIONAL: i16 = 0x10;
    const CONTROL: i16 = 0x20;
    let (mut open, mut ended) = (Vec::new(), Vec::new());
    for batch in batches {
        ensure!(batch.attributes & TRANSACTIONAL != 0, "the batch at {} is not transactional", batch.base);
        if batch.attributes & CONTROL == 0 {
            open.extend(batch.records.iter().filter_map(|record| record.value.clone()));
        } else {
            let key = batch.records.first().and_then(|marker| marker.key.as_ref());
            ended.push((key.is_some_and(|key| key.ends_with(&[0, 1])), std::mem::take(&mut open)));
        }
    }
    let expected = [(0..10, true), (10..20, false), (20..30, true)].map(|(range, is_committed)| {
        let values = numbered(range).into_iter().filter_map(|record| record.value);
        (is_committed, values.collect::<Vec<_>>())
    });
    let found: Vec<_> = ended.iter().map(|(is_committed, values)| (is_committed, values.len())).collect();
    ensure!(open.is_empty() && ended == expected, "wrong transactions; (committed, record count): {found:?}");
    Ok(())
}

/// Returns records with the key `key-i` and the value `value i`, followed by compressible padding.
fn numbered(range: std::ops::Range<usize>) -> Vec<Expected> {
    let text = |i: usize| format!("value {i} {}", "compressible ".repeat(i % 20));
    let bytes = |text: String| Some(text.into_bytes());
    range.map(|i| Expected { key: bytes(format!("key-{i}")), value: bytes(text(i)), headers: Vec::new() }).collect()
}

/// Checks that this partition has exactly these records, in order from offset 0, and that the others are empty.
fn check_only(stored: &[Vec<StoredBatch>], partition: usize, expected: &[Expected]) -> Result<()> {
    for (other, batches) in stored.iter().enumerate().filter(|(other, _)| *other != partition) {
        ensure!(batches.is_empty(), "partition {other} has batches, but should be empty");
    }
    let found = records(stored, partition).count();
    ensure!(found == expected.len(), "{found} records are stored, not {}", expected.len());
    for ((record, expected), offset) in records(stored, partition).zip(expected).zip(0..) {
        ensure!(record.offset == offset, "offset {} follows {}", record.offset, offset - 1);
        ensure!(record.key == expected.key, "offset {offset} has the key {}", display(record.key.as_ref()));
        ensure!(record.value == expected.value, "offset {offset} has the value {}", display(record.value.as_ref()));
        let headers = String::from_utf8_lossy(&record.headers);
        ensure!(record.headers == encode_headers(&expected.headers)?, "offset {offset} has the headers `{headers}`");
    }
    Ok(())
}

/// Encodes headers in the record format.
fn encode_headers(headers: &[(&str, &[u8])]) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    put_varint(&mut out, i64::try_from(headers.len())?);
    for field in headers.iter().flat_map(|(key, value)| [key.as_bytes(), *value]) {
        put_varint(&mut out, i64::try_from(field.len())?);
        out.extend_from_slice(field);
    }
    Ok(out)
}

fn records(stored: &[Vec<StoredBatch>], partition: usize) -> impl Iterator<Item = &Record> {
    stored.get(partition).into_iter().flatten().flat_map(|batch| &batch.records)
}

/// Checks that every batch has the codec `name`. Small batches may be uncompressed, because librdkafka and franz-go
/// skip compression when it saves no space. Such batches occur when a client sends its first record alone.
fn codec(stored: &[Vec<StoredBatch>], partition: usize, name: &str) -> Result<()> {
    let length = |field: &Option<Vec<u8>>| field.as_ref().map_or(0, Vec::len);
    for batch in stored.get(partition).into_iter().flatten() {
        let found = usize::try_from(batch.attributes & 7).ok().and_then(|codec| CODECS.get(codec)).copied();
        let bytes: usize = batch.records.iter().map(|record| length(&record.key) + length(&record.value)).sum();
        ensure!(
            found == Some(name) || found == Some("none") && bytes < INCOMPRESSIBLE,
            "the batch at offset {} ({} records, {bytes} bytes) has the codec {found:?}, not {name}",
            batch.base,
            batch.records.len()
        );
    }
    Ok(())
}

fn display(bytes: Option<&Vec<u8>>) -> String {
    let short = |bytes: &Vec<u8>| {
        let head: Vec<u8> = bytes.iter().take(60).copied().collect();
        format!("`{}` ({} bytes)", String::from_utf8_lossy(&head), bytes.len())
    };
    bytes.map_or("null".to_owned(), short)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compat::libraries::clients::table::CLIENTS;
    use crate::raw::Producer;

    fn batch(base: i64, attributes: i16, expected: Vec<Expected>) -> StoredBatch {
        let record = |(it, n): (Expected, i64)| Record {
            offset: base + n,
            timestamp: 0,
            key: it.key,
            value: it.value,
            headers: encode_headers(&it.headers).unwrap(),
        };
        let records: Vec<Record> = expected.into_iter().zip(0..).map(record).collect();
        StoredBatch {
            base,
            last_delta: i32::try_from(records.len()).unwrap() - 1,
            leader_epoch: 0,
            attributes,
            base_timestamp: 0,
            max_timestamp: 0,
            producer: Producer { id: 5, epoch: 0, sequence: i32::try_from(base).unwrap() },
            records,
        }
    }

    fn fault(scenario: &str, stored: &[Vec<StoredBatch>]) -> Option<String> {
        check(&CLIENTS[0], scenario, stored).err().map(|error| error.to_string())
    }

    #[test]
    fn a_batch_with_the_wrong_codec_is_rejected() {
        let stored = |codec| {
            let batches = vec![batch(0, 1, numbered(0..100)), batch(100, codec, numbered(100..200))];
            vec![Vec::new(), batches, Vec::new(), Vec::new()]
        };
        assert_eq!(fault("gzip", &stored(1)), None);
        let fault = fault("gzip", &stored(0)).unwrap();
        assert!(fault.starts_with("the batch at offset 100 (100 records"), "{fault}");
    }

    #[test]
    fn a_small_batch_may_be_uncompressed() {
        let stored = |codec| vec![Vec::new(), vec![batch(0, 0, numbered(0..1)), batch(1, codec, numbered(1..200))]];
        assert_eq!(fault("zstd", &stored(4)), None);
        assert!(fault("zstd", &stored(0)).is_some());
    }

    #[test]
    fn a_wrong_sequence_or_an_unexpected_null_value_is_rejected() {
        let mut all = batch(0, 0, numbered(0..500));
        assert_eq!(fault("idempotent", &[vec![all.clone()]]), None);
        all.producer.sequence = 1;
        assert_eq!(fault("idempotent", &[vec![all.clone()]]).as_deref(), Some("the batch at 0 has sequence 1"));
        all.producer.sequence = 0;
        all.records[7].value = None;
        assert_eq!(fault("idempotent", &[vec![all]]).as_deref(), Some("offset 7 has the value null"));
    }
}
