//! Iterates over the records of a batch and validates them, without holding them all in memory.
//! [`for_each_partial_record`] leaves out keys and values (`DefaultRecordBatch.skipKeyValueIterator`). That function is
//! on the hot path, because it visits each appended record.

use super::compression::streaming_limit;
use super::cursor::Cursor;
use super::record::header_count;
use super::stream::Stream;
use super::{Batch, BatchError, Compression, Record, payload};

/// A record without key, value and headers (`PartialDefaultRecord`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartialRecord {
    /// Its offset relative to the batch's base offset.
    pub offset_delta: i32,
    /// Its timestamp relative to the batch's base timestamp, in milliseconds.
    pub timestamp_delta: i64,
    /// Its key's length in bytes, `None` for null.
    pub key_len: Option<usize>,
    /// Its value's length in bytes, `None` for null.
    pub value_len: Option<usize>,
}

/// Calls `visit` for every record of `batch`, in order, and checks that the record count matches the header and that no
/// bytes are left over.
///
/// Compressed records are decompressed as a stream, so memory use depends on the codec's window or block size. `limit`
/// is the maximum decompressed size of the records. A zstd frame with a window above 8 MiB is also limited to 32 MiB of
/// output.
///
/// # Errors
/// [`BatchError::Records`] for malformed records, [`BatchError::TooLarge`] when they exceed `limit` bytes,
/// [`BatchError::Decompress`] for damaged compressed bytes, [`BatchError::Compression`] for an unknown codec.
pub fn for_each_partial_record(
    batch: &Batch<'_>,
    limit: usize,
    visit: impl FnMut(PartialRecord),
) -> Result<(), BatchError> {
    match batch.compression()? {
        Compression::None => visit_slice(batch, visit),
        _ => visit_stream(batch, stream(batch, limit)?, visit),
    }
}

/// Calls `visit` for every record of `batch`, in order, with key, value and headers. Decompresses one record at a time.
/// Stops at the first error, including an error from `visit`.
///
/// # Errors
/// As [`for_each_partial_record`].
pub fn for_each_record<E: From<BatchError>>(
    batch: &Batch<'_>,
    limit: usize,
    mut visit: impl FnMut(Record<'_>) -> Result<(), E>,
) -> Result<(), E> {
    if batch.compression()? == Compression::None {
        return payload(batch, limit)?.records().try_for_each(|record| visit(record?));
    }
    let mut stream = stream(batch, limit)?;
    let mut record_bytes = Vec::new();
    for _ in 0..count(batch)? {
        let length = non_negative(stream.varint()?)?;
        match stream.take_buffered(length) {
            Some(record) => visit(Record::read_inside(record)?)?,
            None => {
                record_bytes.clear();
                stream.read(length, &mut record_bytes)?;
                visit(Record::read_inside(&record_bytes)?)?;
            }
        }
    }
    if stream.at_end()? { Ok(()) } else { Err(TRAILING_BYTES.into()) }
}

fn stream<'a>(batch: &Batch<'a>, limit: usize) -> Result<Stream<'a>, BatchError> {
    let (codec, bytes) = (batch.compression()?, batch.payload());
    Stream::new(codec, bytes, streaming_limit(codec, bytes, limit))
}

fn visit_slice(batch: &Batch<'_>, mut visit: impl FnMut(PartialRecord)) -> Result<(), BatchError> {
    let mut cursor = Cursor { rest: batch.payload() };
    for _ in 0..count(batch)? {
        let length = non_negative(cursor.varint()?)?;
        visit(read_partial(cursor.take(length)?)?);
    }
    if cursor.rest.is_empty() { Ok(()) } else { Err(TRAILING_BYTES) }
}

/// Reads a record from a slice that holds all its fields, from the attributes to the last header.
#[inline(always)]
fn read_partial(record: &[u8]) -> Result<PartialRecord, BatchError> {
    let mut cursor = Cursor { rest: record };
    cursor.u8()?;
    let timestamp_delta = cursor.varlong()?;
    let offset_delta = cursor.varint()?;
    let key_len = cursor.nullable()?.map(<[u8]>::len);
    let value_len = cursor.nullable()?.map(<[u8]>::len);
    let declared_headers = cursor.varint()?;
    for _ in 0..header_count(declared_headers, cursor.rest.len())? {
        let header_key_len = non_negative(cursor.varint()?)?;
        cursor.take(header_key_len)?;
        cursor.nullable()?;
    }
    if cursor.rest.is_empty() {
        Ok(PartialRecord { offset_delta, timestamp_delta, key_len, value_len })
    } else {
        Err(WRONG_LENGTH)
    }
}

fn visit_stream(
    batch: &Batch<'_>,
    mut stream: Stream<'_>,
    mut visit: impl FnMut(PartialRecord),
) -> Result<(), BatchError> {
    for _ in 0..count(batch)? {
        let length = non_negative(stream.varint()?)?;
        visit(match stream.take_buffered(length) {
            Some(record) => read_partial(record)?,
            None => read_partial_from_stream(&mut stream, length)?,
        });
    }
    if stream.at_end()? { Ok(()) } else { Err(TRAILING_BYTES) }
}

/// Reads a record that is not completely in the stream's buffer.
fn read_partial_from_stream(stream: &mut Stream<'_>, length: usize) -> Result<PartialRecord, BatchError> {
    let end = stream.position() + length as u64;
    stream.u8()?;
    let timestamp_delta = stream.varlong()?;
    let offset_delta = stream.varint()?;
    let key_len = stream.skip_nullable()?;
    let value_len = stream.skip_nullable()?;
    let declared_headers = stream.varint()?;
    let left = end.saturating_sub(stream.position());
    for _ in 0..header_count(declared_headers, usize::try_from(left).unwrap_or(usize::MAX))? {
        let header_key_len = non_negative(stream.varint()?)?;
        stream.skip(header_key_len)?;
        stream.skip_nullable()?;
    }
    if stream.position() == end {
        Ok(PartialRecord { offset_delta, timestamp_delta, key_len, value_len })
    } else {
        Err(WRONG_LENGTH)
    }
}

const WRONG_LENGTH: BatchError = BatchError::Records("a record is longer or shorter than its fields");
const TRAILING_BYTES: BatchError = BatchError::Records("bytes follow the last record");

fn non_negative(length: i32) -> Result<usize, BatchError> {
    usize::try_from(length).map_err(|_| BatchError::Records("a length is negative"))
}

fn count(batch: &Batch<'_>) -> Result<i32, BatchError> {
    match batch.count() {
        count @ 0.. => Ok(count),
        _ => Err(BatchError::Records("the number of records is negative")),
    }
}
