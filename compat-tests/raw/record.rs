//! Encodes and decodes record batches without Ottla's code. Supports keys, tombstones and every compression codec.

use std::io::{Read, Write};

use anyhow::{Context, Result, bail, ensure};

use super::batch::{HEADER, Producer, batch_with_payload, put_varint, split_batches, update_crc, varint};

/// Compression codec of a batch: the low bits of its attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Codec {
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    fn number(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }
}

/// A record to encode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewRecord {
    /// Milliseconds since 1970.
    pub timestamp: i64,
    pub key: Vec<u8>,
    /// `None` is a tombstone.
    pub value: Option<Vec<u8>>,
}

/// Properties of a batch besides its records.
#[derive(Clone, Copy, Debug)]
pub struct BatchOptions {
    pub codec: Codec,
    pub producer: Option<Producer>,
    pub is_transactional: bool,
}

/// Encodes a batch.
///
/// # Errors
/// There is no record, or a codec fails.
pub fn encode_batch(records: &[NewRecord], options: BatchOptions) -> Result<Vec<u8>> {
    let base_timestamp = records.first().context("a batch needs at least one record")?.timestamp;
    let (mut payload, mut count, mut max_timestamp) = (Vec::new(), 0i32, base_timestamp);
    for new in records {
        let mut record = vec![0];
        put_varint(&mut record, new.timestamp - base_timestamp);
        put_varint(&mut record, i64::from(count));
        for field in [Some(&new.key), new.value.as_ref()] {
            put_varint(&mut record, field.map_or(Ok(-1), |bytes| i64::try_from(bytes.len()))?);
            record.extend_from_slice(field.map_or(&[], Vec::as_slice));
        }
        put_varint(&mut record, 0);
        put_varint(&mut payload, i64::try_from(record.len())?);
        payload.extend_from_slice(&record);
        count += 1;
        max_timestamp = max_timestamp.max(new.timestamp);
    }
    let attributes = options.codec.number() | if options.is_transactional { 0x10 } else { 0 };
    let mut batch =
        batch_with_payload(attributes, &compressed(options.codec, payload)?, count, options.producer, base_timestamp)?;
    if let Some(header_field) = batch.get_mut(35..43) {
        header_field.copy_from_slice(&max_timestamp.to_be_bytes());
    }
    update_crc(&mut batch);
    Ok(batch)
}

/// A decoded record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    /// The encoded headers: all bytes after the value.
    pub headers: Vec<u8>,
}

/// A decoded batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBatch {
    pub base: i64,
    pub last_delta: i32,
    pub leader_epoch: i32,
    pub attributes: i16,
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    pub producer: Producer,
    pub records: Vec<Record>,
}

impl StoredBatch {
    /// Returns the delete horizon: the time from which tombstones and markers may be removed. If set, it is stored in
    /// the base timestamp field (KIP-534).
    pub fn delete_horizon(&self) -> Option<i64> {
        (self.attributes & 0x40 != 0).then_some(self.base_timestamp)
    }
}

/// Decodes batches with their records. Verifies each CRC.
///
/// # Errors
/// A batch is malformed or incomplete.
pub fn read(bytes: &[u8]) -> Result<Vec<StoredBatch>> {
    let mut batches = Vec::new();
    let mut bytes_read = 0;
    for batch in split_batches(bytes) {
        bytes_read += batch.bytes.len();
        batches.push(read_one(batch.bytes).with_context(|| format!("the batch at offset {}", batch.base))?);
    }
    ensure!(bytes_read == bytes.len(), "the last {} bytes are an incomplete batch", bytes.len() - bytes_read);
    Ok(batches)
}

fn read_one(bytes: &[u8]) -> Result<StoredBatch> {
    let at = |from: usize| bytes.get(from..).context("the batch header is truncated");
    let i64_at = |from: usize| -> Result<i64> { Ok(i64::from_be_bytes(*at(from)?.first_chunk().context("cut off")?)) };
    let i32_at = |from: usize| -> Result<i32> { Ok(i32::from_be_bytes(*at(from)?.first_chunk().context("cut off")?)) };
    let i16_at = |from: usize| -> Result<i16> { Ok(i16::from_be_bytes(*at(from)?.first_chunk().context("cut off")?)) };
    ensure!(i32_at(17)?.cast_unsigned() == crc32c::crc32c(at(21)?), "the CRC does not match");
    let (base, attributes, base_timestamp, count) = (i64_at(0)?, i16_at(21)?, i64_at(27)?, i32_at(57)?);
    let payload = decompressed(attributes & 7, at(HEADER)?)?;
    let mut rest = payload.as_slice();
    let mut records = Vec::new();
    for _ in 0..count {
        let length = usize::try_from(varint(&mut rest)?)?;
        let (mut record, after) = rest.split_at_checked(length).context("a record is longer than its batch")?;
        rest = after;
        record = record.get(1..).context("a record is empty")?;
        let timestamp = base_timestamp + varint(&mut record)?;
        let offset = base + varint(&mut record)?;
        let (key, value) = (field(&mut record)?, field(&mut record)?);
        records.push(Record { offset, timestamp, key, value, headers: record.to_vec() });
    }
    ensure!(rest.is_empty(), "{} bytes follow the records", rest.len());
    Ok(StoredBatch {
        base,
        last_delta: i32_at(23)?,
        leader_epoch: i32_at(12)?,
        attributes,
        base_timestamp,
        max_timestamp: i64_at(35)?,
        producer: Producer { id: i64_at(43)?, epoch: i16_at(51)?, sequence: i32_at(53)? },
        records,
    })
}

fn field(record: &mut &[u8]) -> Result<Option<Vec<u8>>> {
    let Ok(length) = usize::try_from(varint(record)?) else { return Ok(None) };
    let (bytes, rest) = record.split_at_checked(length).context("a key or value is longer than its record")?;
    *record = rest;
    Ok(Some(bytes.to_vec()))
}

fn compressed(codec: Codec, payload: Vec<u8>) -> Result<Vec<u8>> {
    Ok(match codec {
        Codec::None => payload,
        Codec::Gzip => {
            let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
            out.write_all(&payload)?;
            out.finish()?
        }
        // Use xerial framing, as the Java client does.
        Codec::Snappy => {
            let block = snap::raw::Encoder::new().compress_vec(&payload)?;
            let length = u32::try_from(block.len())?.to_be_bytes();
            [XERIAL, &[0, 0, 0, 1, 0, 0, 0, 1], &length, &block].concat()
        }
        Codec::Lz4 => {
            let mut out = lz4_flex::frame::FrameEncoder::new(Vec::new());
            out.write_all(&payload)?;
            // The flush keeps the content size out of the frame, as in the frames of real clients.
            out.flush()?;
            out.finish()?
        }
        Codec::Zstd => zstd::encode_all(payload.as_slice(), 0)?,
    })
}

const XERIAL: &[u8] = b"\x82SNAPPY\0";

fn decompressed(codec: i16, payload: &[u8]) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    match codec {
        // Skip decompression: a batch whose records were all removed by compaction has no compressed frame.
        _ if payload.is_empty() => {}
        0 => out.extend_from_slice(payload),
        1 => drop(flate2::read::MultiGzDecoder::new(payload).read_to_end(&mut out)?),
        2 => {
            let Some(mut blocks) = payload.strip_prefix(XERIAL).and_then(|rest| rest.get(8..)) else {
                return Ok(snap::raw::Decoder::new().decompress_vec(payload)?);
            };
            while let Some((length, rest)) = blocks.split_first_chunk() {
                let length = usize::try_from(u32::from_be_bytes(*length))?;
                let (block, rest) = rest.split_at_checked(length).context("a block is longer than its batch")?;
                out.extend(snap::raw::Decoder::new().decompress_vec(block)?);
                blocks = rest;
            }
        }
        3 => drop(lz4_flex::frame::FrameDecoder::new(payload).read_to_end(&mut out)?),
        4 => out = zstd::decode_all(payload)?,
        other => bail!("there is no codec {other}"),
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encoded_batch_decodes_with_every_codec() {
        let new_records: Vec<NewRecord> = (0..50u8)
            .map(|n| NewRecord {
                timestamp: 1000 - i64::from(n % 7),
                key: vec![n; usize::from(n)],
                value: (n % 3 > 0).then(|| vec![n; 10 * usize::from(n)]),
            })
            .collect();
        for codec in Codec::ALL {
            let producer = Producer { id: 5, epoch: 1, sequence: 7 };
            let bytes =
                encode_batch(&new_records, BatchOptions { codec, producer: Some(producer), is_transactional: true })
                    .unwrap();
            let batch = read(&bytes).unwrap().pop().unwrap();
            assert_eq!((batch.last_delta, batch.max_timestamp, batch.base_timestamp), (49, 1000, 1000), "{codec:?}");
            assert_eq!((batch.producer, batch.attributes), (producer, codec.number() | 0x10), "{codec:?}");
            let decoded: Vec<NewRecord> = batch
                .records
                .into_iter()
                .map(|it| NewRecord { timestamp: it.timestamp, key: it.key.unwrap(), value: it.value })
                .collect();
            assert_eq!(decoded, new_records, "{codec:?}");
        }
    }
}
