//! Reads record fields from a decompressor through a buffer (the window), and limits the total decompressed size.

use std::io::Read;

use super::compression::{self, Provenance, streaming_limit};
use super::{Batch, BatchError, Compression, lz4};

/// gzip is faster with a large window. A small batch gets a small one, because a new window has to be zeroed.
const MIN_WINDOW: usize = 16 * 1024;
const MAX_WINDOW: usize = 64 * 1024;
/// Few batches expand by more than this factor.
const WINDOW_PER_BYTE: usize = 8;

/// A stream of decompressed bytes.
pub(super) struct Stream<'a> {
    codec: Compression,
    source: Source<'a>,
    window: Vec<u8>,
    at: usize,
    filled: usize,
    /// The number of decompressed bytes that precede the window's contents.
    before: u64,
    limit: usize,
}

enum Source<'a> {
    /// Each decompressed lz4 block is used directly as the window, which saves a copy.
    Lz4(lz4::Reader<'a>),
    Other(Box<dyn Read + 'a>),
}

impl<'a> Stream<'a> {
    /// Returns the records of a batch as a stream of at most `limit` bytes.
    pub(super) fn new(batch: &Batch<'a>, limit: usize, provenance: Provenance) -> Result<Self, BatchError> {
        let codec = batch.compression()?;
        let bytes = batch.payload();
        let limit = streaming_limit(codec, bytes, limit);
        let window_len = bytes.len().saturating_mul(WINDOW_PER_BYTE).clamp(MIN_WINDOW, MAX_WINDOW);
        let (source, window) = match codec {
            Compression::Lz4 => (Source::Lz4(lz4::Reader::new(bytes, provenance)), Vec::new()),
            _ => (Source::Other(compression::reader(codec, bytes, provenance)?), vec![0; window_len]),
        };
        Ok(Self { codec, source, window, at: 0, filled: 0, before: 0, limit })
    }

    /// Returns the number of bytes read.
    pub(super) fn position(&self) -> u64 {
        self.before + self.at as u64
    }

    /// Returns the number of bytes that were decompressed, including those that are not read yet.
    pub(super) fn decompressed(&self) -> usize {
        self.before as usize + self.filled
    }

    /// Decompresses and discards all that is left.
    pub(super) fn skip_to_end(&mut self) -> Result<(), BatchError> {
        while !self.refill()? {}
        Ok(())
    }

    /// Returns whether the stream has ended.
    #[inline]
    pub(super) fn at_end(&mut self) -> Result<bool, BatchError> {
        if self.at < self.filled { Ok(false) } else { self.refill() }
    }

    /// Reads the next bytes into the window. Returns true if the stream has ended.
    fn refill(&mut self) -> Result<bool, BatchError> {
        self.before += self.filled as u64;
        self.at = 0;
        self.filled = 0;
        let read = match &mut self.source {
            Source::Lz4(reader) => reader.next_block(&mut self.window).map(|()| self.window.len()),
            Source::Other(reader) => reader.read(&mut self.window),
        };
        self.filled = read.map_err(|_| BatchError::Decompress(self.codec))?;
        if self.before + self.filled as u64 > self.limit as u64 {
            return Err(BatchError::TooLarge(self.limit));
        }
        Ok(self.filled == 0)
    }

    /// Returns the next `length` bytes, if they are in the window already.
    #[inline]
    pub(super) fn take_buffered(&mut self, length: usize) -> Option<&[u8]> {
        let end = self.at.checked_add(length).filter(|end| *end <= self.filled)?;
        let taken = self.window.get(self.at..end);
        self.at = end;
        taken
    }

    #[inline]
    fn require_byte(&mut self) -> Result<(), BatchError> {
        if self.at_end()? { Err(BatchError::Records("the bytes end inside a record")) } else { Ok(()) }
    }

    #[inline]
    pub(super) fn u8(&mut self) -> Result<u8, BatchError> {
        self.require_byte()?;
        let byte = self.window.get(self.at).copied().unwrap_or_default();
        self.at += 1;
        Ok(byte)
    }

    fn skip(&mut self, length: usize) -> Result<(), BatchError> {
        let mut left = length;
        while left > 0 {
            self.require_byte()?;
            let step = left.min(self.filled - self.at);
            self.at += step;
            left -= step;
        }
        Ok(())
    }

    /// Reads a length-prefixed field, and returns its length; `None` if the length is negative, which means null.
    /// Replaces the contents of `start` with the field's first `wanted` bytes, and skips the others.
    pub(super) fn start_of_nullable(
        &mut self,
        wanted: usize,
        start: &mut Vec<u8>,
    ) -> Result<Option<usize>, BatchError> {
        start.clear();
        let Ok(length) = usize::try_from(self.varint()?) else { return Ok(None) };
        self.read(length.min(wanted), start)?;
        self.skip(length - start.len())?;
        Ok(Some(length))
    }

    pub(super) fn varint(&mut self) -> Result<i32, BatchError> {
        let value = self.unsigned(5)? as u32;
        Ok((value >> 1) as i32 ^ -((value & 1) as i32))
    }

    pub(super) fn varlong(&mut self) -> Result<i64, BatchError> {
        let value = self.unsigned(10)?;
        Ok((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// Appends the next `length` bytes to `out`. Grows `out` as bytes arrive, since `length` is untrusted.
    pub(super) fn read(&mut self, length: usize, out: &mut Vec<u8>) -> Result<(), BatchError> {
        let mut left = length;
        while left > 0 {
            self.require_byte()?;
            let step = left.min(self.filled - self.at);
            out.extend_from_slice(self.window.get(self.at..self.at + step).unwrap_or_default());
            self.at += step;
            left -= step;
        }
        Ok(())
    }

    fn unsigned(&mut self, max_bytes: u32) -> Result<u64, BatchError> {
        let mut value = 0u64;
        for group in 0..max_bytes {
            let byte = self.u8()?;
            value |= u64::from(byte & 0x7f) << (7 * group);
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(BatchError::Records("a varint is too long"))
    }
}
