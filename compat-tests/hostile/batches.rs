//! Malformed record batches. Most have a valid CRC, so that they get past the broker's checksum test.

use anyhow::Result;
use seed::Dice;

use super::bombs::Bomb;
use crate::raw::batch::{HEADER, Producer, batch, batch_with_payload, put_varint, update_crc};

const NUMBERS: [i32; 9] = [-1, 0, 1, 2, i32::MIN, i32::MAX, 1 << 20, 0x7fff, 61];

/// Returns a random malformed batch.
///
/// # Errors
/// A batch cannot be encoded.
pub fn malformed(rng: &mut Dice, bombs: &[Bomb]) -> Result<Vec<u8>> {
    let valid = || batch([&b"one"[..], b"two", b"three"], None, 1_700_000_000_000);
    Ok(match rng.below(8) {
        // A wrong number in the header: length, leader epoch, last offset delta, timestamps, producer id, sequence or
        // record count.
        0..=2 => {
            let mut batch = valid()?;
            let at = [8, 12, 23, 27, 35, 43, 53, 57][rng.index(8)];
            let number = NUMBERS[rng.index(NUMBERS.len())].to_be_bytes();
            if let Some(field) = batch.get_mut(at..at + 4) {
                field.copy_from_slice(&number);
            }
            update_crc(&mut batch);
            batch
        }
        // A few bytes overwritten with random values.
        3 => {
            let mut batch = valid()?;
            for _ in 0..=rng.below(4) {
                let at = rng.index(batch.len());
                if let Some(byte) = batch.get_mut(at) {
                    *byte = rng.next_u64().to_le_bytes()[0];
                }
            }
            update_crc(&mut batch);
            batch
        }
        // A payload of random bytes, labelled with a random compression codec that may not exist.
        4 => {
            let length = rng.index(2000);
            let garbage = rng.bytes(length);
            batch_with_payload(i16::try_from(rng.below(8))?, &garbage, 1 + i32::try_from(rng.below(1000))?, None, 1)?
        }
        // A record with a wrong record length, key length, value length or header count.
        5 => {
            let lengths = [-2, -1, 0, 1, i64::from(i32::MAX), i64::from(i32::MIN), i64::MAX, 1 << 30];
            let mut record = vec![0, 0, 0];
            for _ in 0..3 {
                put_varint(&mut record, lengths[rng.index(lengths.len())]);
            }
            let mut payload = Vec::new();
            put_varint(
                &mut payload,
                if rng.below(2) == 0 { i64::try_from(record.len())? } else { lengths[rng.index(8)] },
            );
            payload.extend(record);
            batch_with_payload(0, &payload, 1, None, 1)?
        }
        6 => {
            let mut batch = valid()?;
            batch.truncate(rng.index(batch.len()));
            batch
        }
        _ => {
            // A decompression bomb. Only one batch in eight is a bomb, because decompression takes CPU time away from
            // the well-behaved clients that run during the attacks.
            let (codec, bytes) = &bombs[rng.index(bombs.len())];
            batch_with_payload(*codec, bytes, 1, None, 1)?
        }
    })
}

/// Returns valid batches: one for each codec, one from an idempotent producer, and two concatenated batches.
///
/// # Errors
/// A codec fails.
pub fn seeds() -> Result<Vec<(&'static str, Vec<u8>)>> {
    use std::io::Write;
    let plain = batch([&b"value"[..], b"", &[b'x'; 100]], None, 1_700_000_000_000)?;
    let payload = plain.get(HEADER..).unwrap_or_default();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gzip.write_all(payload)?;
    let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
    lz4.write_all(payload)?;
    let snappy = snap::raw::Encoder::new().compress_vec(payload)?;
    let mut xerial = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    xerial.extend(u32::try_from(snappy.len())?.to_be_bytes());
    xerial.extend_from_slice(&snappy);
    let with_codec = |codec: i16, payload: &[u8]| batch_with_payload(codec, payload, 3, None, 1_700_000_000_000);
    let producer = Producer { id: 1, epoch: 0, sequence: 0 };
    Ok(vec![
        ("none", plain.clone()),
        ("gzip", with_codec(1, &gzip.finish()?)?),
        ("snappy-block", with_codec(2, &snappy)?),
        ("snappy-xerial", with_codec(2, &xerial)?),
        ("lz4", with_codec(3, &lz4.finish()?)?),
        ("zstd", with_codec(4, &zstd::encode_all(payload, 3)?)?),
        ("idempotent", batch([&b"value"[..]], Some(producer), 1)?),
        ("two", [plain.clone(), plain].concat()),
    ])
}
