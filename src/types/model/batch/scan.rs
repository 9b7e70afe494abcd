//! Validates the records of a producer's batch in one pass, without holding a whole key or value in memory
//! (`DefaultRecordBatch.skipKeyValueIterator`). This is on the hot path, because it visits each appended record.

use super::compression::Provenance;
use super::cursor::Cursor;
use super::iterate::{NEGATIVE_LENGTH, TRAILING_BYTES, count, non_negative};
use super::record::header_count;
use super::stream::Stream;
use super::{Batch, BatchError, Compression};

const WRONG_LENGTH: BatchError = BatchError::Records("a record is longer or shorter than its fields");

/// A [`Visitor`] sees at least this many bytes of a field, or else the whole field.
pub(super) const VISIBLE_BYTES: usize = 32;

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

/// The result of a pass over the records of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct Scan {
    /// The number of bytes that the pass has decompressed, even if it has failed.
    pub decompressed_bytes: usize,
    /// [`BatchError::Records`] for malformed records, [`BatchError::TooLarge`] when they exceed the limit,
    /// [`BatchError::Decompress`] for damaged compressed bytes, [`BatchError::Compression`] for an unknown codec.
    pub outcome: Result<(), BatchError>,
}

/// Receives the fields of each record in order, and then the record itself. A field may be truncated to
/// [`VISIBLE_BYTES`].
pub(super) trait Visitor {
    /// If true, an error of the decompression is reported even if a malformed record comes before it.
    const DECOMPRESSES_ALL: bool = false;

    fn key(&mut self, _key: Option<&[u8]>) {}

    fn value(&mut self, _value: Option<&[u8]>) {}

    fn header(&mut self, _key: &[u8], _value: Option<&[u8]>) {}

    fn record(&mut self, record: PartialRecord);
}

/// A visitor that looks at no field.
struct RecordsOnly<F>(F);

impl<F: FnMut(PartialRecord)> Visitor for RecordsOnly<F> {
    #[inline(always)]
    fn record(&mut self, record: PartialRecord) {
        (self.0)(record);
    }
}

/// Calls `visit` for every record of `batch`, in order, and checks that the record count matches the header and that no
/// bytes are left over.
///
/// Compressed records are decompressed as a stream, so memory use depends on the codec's window or block size. `limit`
/// is the maximum decompressed size of the records. A zstd frame with a window above 8 MiB is also limited to 32 MiB of
/// output.
pub fn for_each_partial_record(batch: &Batch<'_>, limit: usize, visit: impl FnMut(PartialRecord)) -> Scan {
    scan(batch, limit, &mut RecordsOnly(visit))
}

pub(super) fn scan<V: Visitor>(batch: &Batch<'_>, limit: usize, visitor: &mut V) -> Scan {
    if batch.compression() == Ok(Compression::None) {
        return Scan { decompressed_bytes: 0, outcome: visit_slice(batch, visitor) };
    }
    let mut stream = match Stream::new(batch, limit, Provenance::Producer) {
        Ok(stream) => stream,
        Err(error) => return Scan { decompressed_bytes: 0, outcome: Err(error) },
    };
    let mut outcome = visit_stream(batch, &mut stream, visitor);
    if V::DECOMPRESSES_ALL && matches!(outcome, Err(BatchError::Records(_))) {
        outcome = stream.skip_to_end().and(outcome);
    }
    Scan { decompressed_bytes: stream.decompressed(), outcome }
}

fn visit_slice(batch: &Batch<'_>, visitor: &mut impl Visitor) -> Result<(), BatchError> {
    let mut cursor = Cursor { rest: batch.payload() };
    for _ in 0..count(batch)? {
        let length = non_negative(cursor.varint()?)?;
        let record = read_partial(cursor.take(length)?, visitor)?;
        visitor.record(record);
    }
    if cursor.rest.is_empty() { Ok(()) } else { Err(TRAILING_BYTES) }
}

/// Reads a record from a slice that holds all its fields, from the attributes to the last header.
#[inline(always)]
fn read_partial(record: &[u8], visitor: &mut impl Visitor) -> Result<PartialRecord, BatchError> {
    let mut cursor = Cursor { rest: record };
    cursor.u8()?;
    let timestamp_delta = cursor.varlong()?;
    let offset_delta = cursor.varint()?;
    let key = cursor.nullable()?;
    visitor.key(key);
    let value = cursor.nullable()?;
    visitor.value(value);
    let declared_headers = cursor.varint()?;
    for _ in 0..header_count(declared_headers, cursor.rest.len())? {
        let header_key = cursor.nullable()?.ok_or(NEGATIVE_LENGTH)?;
        visitor.header(header_key, cursor.nullable()?);
    }
    if !cursor.rest.is_empty() {
        return Err(WRONG_LENGTH);
    }
    Ok(PartialRecord {
        offset_delta,
        timestamp_delta,
        key_len: key.map(<[u8]>::len),
        value_len: value.map(<[u8]>::len),
    })
}

fn visit_stream(batch: &Batch<'_>, stream: &mut Stream<'_>, visitor: &mut impl Visitor) -> Result<(), BatchError> {
    for _ in 0..count(batch)? {
        let length = non_negative(stream.varint()?)?;
        let record = match stream.take_buffered(length) {
            Some(record) => read_partial(record, visitor)?,
            None => read_partial_from_stream(stream, length, visitor)?,
        };
        visitor.record(record);
    }
    if stream.at_end()? { Ok(()) } else { Err(TRAILING_BYTES) }
}

/// Reads a record that is not completely in the stream's buffer.
fn read_partial_from_stream(
    stream: &mut Stream<'_>,
    length: usize,
    visitor: &mut impl Visitor,
) -> Result<PartialRecord, BatchError> {
    let end = stream.position() + length as u64;
    stream.u8()?;
    let timestamp_delta = stream.varlong()?;
    let offset_delta = stream.varint()?;
    let mut key = Vec::new();
    let mut value = Vec::new();
    let key_len = stream.start_of_nullable(VISIBLE_BYTES, &mut key)?;
    visitor.key(key_len.and(Some(key.as_slice())));
    let value_len = stream.start_of_nullable(VISIBLE_BYTES, &mut value)?;
    visitor.value(value_len.and(Some(value.as_slice())));
    let declared_headers = stream.varint()?;
    let left = end.saturating_sub(stream.position());
    for _ in 0..header_count(declared_headers, usize::try_from(left).unwrap_or(usize::MAX))? {
        stream.start_of_nullable(VISIBLE_BYTES, &mut key)?.ok_or(NEGATIVE_LENGTH)?;
        let header_value_len = stream.start_of_nullable(VISIBLE_BYTES, &mut value)?;
        visitor.header(&key, header_value_len.and(Some(value.as_slice())));
    }
    if stream.position() != end {
        return Err(WRONG_LENGTH);
    }
    Ok(PartialRecord { offset_delta, timestamp_delta, key_len, value_len })
}
