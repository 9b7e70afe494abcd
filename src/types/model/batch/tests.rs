//! Tests of record batches: round trips, malformed bytes, and batches written by Java.

mod golden;
mod hostile;
mod round_trip;
mod unreadable;

use super::*;
use crate::Timestamp;

const LIMIT: usize = 1 << 20;

/// Returns all records of a batch as text, or the error.
fn text(bytes: &[u8]) -> Result<Vec<String>, BatchError> {
    let batch = Batch::first(bytes)?;
    let payload = payload(&batch, LIMIT)?;
    let show = |bytes: Option<&[u8]>| bytes.map_or("null".to_owned(), |b| String::from_utf8_lossy(b).into_owned());
    let line = |record: Record<'_>| {
        let headers: Vec<_> =
            record.headers.iter().map(|h| format!("{}={}", show(Some(h.key)), show(h.value))).collect();
        let timestamp = batch.timestamp_of(record.timestamp_delta);
        let (key, value) = (show(record.key), show(record.value));
        format!("{} @{timestamp} {key}: {value} {headers:?}", record.offset_delta)
    };
    payload.records().map(|record| record.map(line)).collect()
}

/// Returns all records of a batch, omitting their keys and values.
fn partial_records(bytes: &[u8]) -> Result<Vec<PartialRecord>, BatchError> {
    let mut partial_records = Vec::new();
    for_each_partial_record(&Batch::first(bytes)?, LIMIT, |record| partial_records.push(record)).outcome?;
    Ok(partial_records)
}

fn from_hex(text: &str) -> Vec<u8> {
    let digit = |c: u8| (c as char).to_digit(16).unwrap() as u8;
    text.as_bytes().chunks(2).map(|pair| digit(pair[0]) << 4 | digit(pair[1])).collect()
}

/// Returns a batch with this compression, and one record for each value.
fn batch_of(compression: Compression, values: &[&[u8]]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchSettings { compression, ..BatchSettings::default() });
    for (index, value) in values.iter().enumerate() {
        builder.append(None, Some(value), &[], Timestamp(1000 + index as i64));
    }
    builder.build().unwrap().to_vec()
}

const CODECS: [Compression; 5] =
    [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
