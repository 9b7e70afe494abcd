//! Record batches (magic 2, KIP-98), encoded and decoded without Ottla's code. With shared code, a bug would affect
//! both the broker and the test, and go unnoticed.

use anyhow::{Context, Result, bail, ensure};

/// Size of a batch header: the bytes before the records.
pub const HEADER: usize = 61;

/// The header fields that an idempotent producer sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
    /// Sequence number of the first record.
    pub sequence: i32,
}

/// Encodes one uncompressed batch with these values, without keys. All records have the same timestamp (milliseconds
/// since 1970).
pub fn batch<'a>(
    values: impl IntoIterator<Item = &'a [u8]>,
    producer: Option<Producer>,
    timestamp: i64,
) -> Result<Vec<u8>> {
    let (mut payload, mut count) = (Vec::new(), 0i32);
    for value in values {
        let mut record = vec![0, 0];
        put_varint(&mut record, i64::from(count));
        put_varint(&mut record, -1);
        put_varint(&mut record, i64::try_from(value.len())?);
        record.extend_from_slice(value);
        put_varint(&mut record, 0);
        put_varint(&mut payload, i64::try_from(record.len())?);
        payload.extend_from_slice(&record);
        count += 1;
    }
    batch_with_payload(0, &payload, count, producer, timestamp)
}

/// Encodes a batch with a valid CRC, even if the payload is malformed. The low bits of `attributes` are the codec.
pub fn batch_with_payload(
    attributes: i16,
    payload: &[u8],
    count: i32,
    producer: Option<Producer>,
    timestamp: i64,
) -> Result<Vec<u8>> {
    let producer = producer.unwrap_or(Producer { id: -1, epoch: -1, sequence: -1 });
    let mut batch = Vec::with_capacity(HEADER + payload.len());
    batch.extend(0i64.to_be_bytes());
    batch.extend(i32::try_from(HEADER - 12 + payload.len())?.to_be_bytes());
    batch.extend((-1i32).to_be_bytes());
    batch.push(2);
    batch.extend([0; 4]);
    batch.extend(attributes.to_be_bytes());
    batch.extend((count - 1).to_be_bytes());
    batch.extend(timestamp.to_be_bytes());
    batch.extend(timestamp.to_be_bytes());
    batch.extend(producer.id.to_be_bytes());
    batch.extend(producer.epoch.to_be_bytes());
    batch.extend(producer.sequence.to_be_bytes());
    batch.extend(count.to_be_bytes());
    batch.extend_from_slice(payload);
    update_crc(&mut batch);
    Ok(batch)
}

/// Recomputes the CRC of a batch.
pub fn update_crc(batch: &mut [u8]) {
    if let Some((head, crc_input)) = batch.split_at_mut_checked(21)
        && let Some(crc_field) = head.get_mut(17..21)
    {
        crc_field.copy_from_slice(&crc32c::crc32c(crc_input).to_be_bytes());
    }
}

/// The bytes of one complete batch, with its base offset and the number of offsets it spans.
#[derive(Clone, Copy, Debug)]
pub struct RawBatch<'a> {
    pub base: i64,
    pub offsets: i64,
    pub bytes: &'a [u8],
}

/// Splits bytes into complete batches by their headers. An incomplete batch at the end is left out.
pub fn split_batches(mut bytes: &[u8]) -> impl Iterator<Item = RawBatch<'_>> {
    std::iter::from_fn(move || {
        let base = i64::from_be_bytes(*bytes.first_chunk()?);
        let length = i32::from_be_bytes(*bytes.get(8..)?.first_chunk()?);
        let (whole, rest) = bytes.split_at_checked(usize::try_from(length).ok()? + 12)?;
        let last_offset_delta = i32::from_be_bytes(*whole.get(23..)?.first_chunk()?);
        bytes = rest;
        Some(RawBatch { base, offsets: i64::from(last_offset_delta) + 1, bytes: whole })
    })
}

/// Decodes uncompressed batches into the offset and value of each record. Verifies each CRC.
///
/// # Errors
/// A batch is malformed, has a wrong CRC, or has nonzero attributes (for example, it is compressed or transactional).
pub fn records(bytes: &[u8]) -> Result<Vec<(i64, Vec<u8>)>> {
    let mut records = Vec::new();
    for batch in split_batches(bytes) {
        let stored_crc = u32::from_be_bytes(*batch.bytes.get(17..).and_then(<[u8]>::first_chunk).context("no CRC")?);
        let crc_input = batch.bytes.get(21..).context("no attributes")?;
        ensure!(stored_crc == crc32c::crc32c(crc_input), "the batch at offset {} has a wrong CRC", batch.base);
        ensure!(crc_input.first_chunk() == Some(&[0, 0]), "the batch at offset {} has nonzero attributes", batch.base);
        let count = i32::from_be_bytes(*batch.bytes.get(57..).and_then(<[u8]>::first_chunk).context("no count")?);
        let mut rest = batch.bytes.get(HEADER..).context("no records")?;
        for _ in 0..count {
            let length = usize::try_from(varint(&mut rest)?)?;
            let (mut record, after) = rest.split_at_checked(length).context("a record is longer than its batch")?;
            rest = after;
            record = record.get(1..).context("an empty record")?;
            varint(&mut record)?;
            let offset_delta = varint(&mut record)?;
            let key_length = varint(&mut record)?;
            record = record.get(usize::try_from(key_length.max(0))?..).context("a key is longer than its record")?;
            let length = usize::try_from(varint(&mut record)?)?;
            let value = record.get(..length).context("a value is longer than its record")?;
            records.push((batch.base + offset_delta, value.to_vec()));
        }
        ensure!(rest.is_empty(), "the batch at offset {} has bytes after its records", batch.base);
    }
    Ok(records)
}

/// Appends a zigzag varint, the encoding of record fields.
pub fn put_varint(out: &mut Vec<u8>, value: i64) {
    put_unsigned(out, (value << 1 ^ value >> 63).cast_unsigned());
}

/// Appends an unsigned varint, the encoding of compact lengths.
pub fn put_unsigned(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.push(value.to_le_bytes()[0]);
}

/// Reads a zigzag varint and advances `bytes` past it.
///
/// # Errors
/// The bytes end within the varint, or it is longer than 64 bits.
pub fn varint(bytes: &mut &[u8]) -> Result<i64> {
    let (mut value, mut shift) = (0u64, 0);
    while let Some((byte, rest)) = bytes.split_first() {
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
        }
        shift += 7;
        if shift > 63 {
            break;
        }
    }
    bail!("a varint is truncated or longer than 64 bits")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encoded_batch_decodes_and_a_flipped_bit_is_an_error() {
        let values: Vec<Vec<u8>> = (0..200u8).map(|n| vec![n; usize::from(n)]).collect();
        let mut bytes = batch(values.iter().map(Vec::as_slice), None, 1).unwrap();
        let expected: Vec<(i64, Vec<u8>)> = (0..).zip(values).collect();
        assert_eq!(records(&bytes).unwrap(), expected);
        let at = bytes.len() / 2;
        bytes[at] ^= 1;
        assert!(records(&bytes).is_err());
    }
}
