//! The records of a batch, borrowed from the batch's bytes or from a decompressed copy (`DefaultRecord`).

use std::borrow::Cow;

use super::compression::decompress;
use super::cursor::Cursor;
use super::{Batch, BatchError, Compression};

/// A record. Offset and timestamp are relative to its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Its offset relative to the batch's base offset.
    pub offset_delta: i32,
    /// Its timestamp relative to the batch's base timestamp, in milliseconds.
    pub timestamp_delta: i64,
    /// Its key, or null.
    pub key: Option<&'a [u8]>,
    /// Its value, or null for a tombstone.
    pub value: Option<&'a [u8]>,
    /// Its headers.
    pub headers: Headers<'a>,
    /// The encoded key, value and headers, kept so that they can be copied unchanged.
    pub(super) body: &'a [u8],
}

/// A header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// Its name. The protocol requires UTF-8, but no broker checks that.
    pub key: &'a [u8],
    /// Its value, or null.
    pub value: Option<&'a [u8]>,
}

/// The headers of a record, parsed on iteration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Headers<'a> {
    count: usize,
    bytes: &'a [u8],
}

impl<'a> Headers<'a> {
    /// Returns the number of headers.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns true if there are no headers.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns an iterator over the headers.
    pub fn iter(&self) -> impl Iterator<Item = Header<'a>> + use<'a> {
        let mut cursor = Cursor { rest: self.bytes };
        (0..self.count).map_while(move |_| header(&mut cursor).ok())
    }
}

fn header<'a>(cursor: &mut Cursor<'a>) -> Result<Header<'a>, BatchError> {
    let key = cursor.nullable()?.ok_or(BatchError::Records("a header has no key"))?;
    Ok(Header { key, value: cursor.nullable()? })
}

impl<'a> Record<'a> {
    /// Reads the record at the start of `cursor`, and moves the cursor past it.
    pub(super) fn read(cursor: &mut Cursor<'a>) -> Result<Self, BatchError> {
        let length = usize::try_from(cursor.varint()?).map_err(|_| BatchError::Records("a length is negative"))?;
        Self::read_inside(cursor.take(length)?)
    }

    /// Reads a record from `bytes`, which must hold exactly one record without its length prefix.
    pub(super) fn read_inside(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let mut cursor = Cursor { rest: bytes };
        cursor.u8()?; // Skip the attributes byte, which Kafka does not use.
        let timestamp_delta = cursor.varlong()?;
        let offset_delta = cursor.varint()?;
        let body = cursor.rest;
        let key = cursor.nullable()?;
        let value = cursor.nullable()?;
        let count = cursor.varint()?;
        let headers = cursor.rest;
        let count = header_count(count, headers.len())?;
        for _ in 0..count {
            header(&mut cursor)?;
        }
        if !cursor.rest.is_empty() {
            return Err(BatchError::Records("a record is longer than its fields"));
        }
        let headers = Headers { count, bytes: headers };
        Ok(Self { offset_delta, timestamp_delta, key, value, headers, body })
    }
}

/// Validates the declared header count against the number of remaining bytes (`left`), and returns the count.
pub(super) fn header_count(declared: i32, left: usize) -> Result<usize, BatchError> {
    match usize::try_from(declared) {
        Ok(count) if count <= left => Ok(count),
        _ => Err(BatchError::Records("invalid number of headers")),
    }
}

/// The uncompressed records of a batch as bytes, with the record count from the batch header.
#[derive(Clone, Debug)]
pub struct Payload<'a> {
    count: i32,
    bytes: Cow<'a, [u8]>,
}

/// Returns the records of `batch`, decompressed if necessary.
///
/// # Errors
/// [`BatchError::TooLarge`] as soon as decompression yields more than `limit` bytes; memory is allocated only for
/// bytes that were really decompressed. [`BatchError::Decompress`] for damaged bytes, [`BatchError::Compression`] for
/// an unknown codec.
pub fn payload<'a>(batch: &Batch<'a>, limit: usize) -> Result<Payload<'a>, BatchError> {
    let bytes = match batch.compression()? {
        Compression::None => Cow::Borrowed(batch.payload()),
        codec => Cow::Owned(decompress(codec, batch.payload(), limit)?),
    };
    Ok(Payload { count: batch.count(), bytes })
}

impl Payload<'_> {
    /// Returns an iterator over the records, which ends after the first error. The iterator also yields an error if
    /// there are fewer records than the header declares, or if bytes follow the last record.
    pub fn records(&self) -> Records<'_> {
        Records { left: Some(self.count), cursor: Cursor { rest: &self.bytes } }
    }

    /// Returns the records' bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

/// Iterator over the records of a [`Payload`].
#[derive(Clone, Debug)]
pub struct Records<'a> {
    /// Number of records left; `None` once iteration has ended.
    left: Option<i32>,
    cursor: Cursor<'a>,
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let record = match self.left.take()? {
            0 if self.cursor.rest.is_empty() => return None,
            0 => Err(BatchError::Records("bytes follow the last record")),
            ..0 => Err(BatchError::Records("the number of records is negative")),
            left => Record::read(&mut self.cursor).inspect(|_| self.left = Some(left - 1)),
        };
        Some(record)
    }
}
