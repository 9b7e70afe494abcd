//! Iterates over the records of a batch, without holding them all in memory.

use super::compression::Provenance;
use super::stream::Stream;
use super::{Batch, BatchError, Compression, Record, payload};

pub(super) const TRAILING_BYTES: BatchError = BatchError::Records("bytes follow the last record");
pub(super) const NEGATIVE_LENGTH: BatchError = BatchError::Records("a length is negative");

/// Calls `visit` for every record of `batch`, in order, with key, value and headers. Decompresses one record at a time.
/// Stops at the first error, including an error from `visit`.
///
/// # Errors
/// Those of a [`Scan`](super::Scan).
pub fn for_each_record<E: From<BatchError>>(
    batch: &Batch<'_>,
    limit: usize,
    mut visit: impl FnMut(Record<'_>) -> Result<(), E>,
) -> Result<(), E> {
    if batch.compression()? == Compression::None {
        return payload(batch, limit)?.records().try_for_each(|record| visit(record?));
    }
    let mut stream = Stream::new(batch, limit, Provenance::Log)?;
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

#[inline]
pub(super) fn non_negative(length: i32) -> Result<usize, BatchError> {
    usize::try_from(length).map_err(|_| NEGATIVE_LENGTH)
}

pub(super) fn count(batch: &Batch<'_>) -> Result<i32, BatchError> {
    match batch.count() {
        count @ 0.. => Ok(count),
        _ => Err(BatchError::Records("the number of records is negative")),
    }
}
