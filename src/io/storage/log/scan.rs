//! Scans a segment, reading either whole batches or only their headers.

use std::io;
use std::ops::ControlFlow;

use host::fs::File;
use model::batch::{Batch, BatchError, HEADER_LENGTH, LOG_OVERHEAD, crc32c_append};
use model::{LeaderEpoch, Offset, ProducerId, Timestamp};

/// The read size in bytes when scanning headers. It usually exceeds the distance between two index entries.
const WINDOW: u64 = 4096 + 1024;
/// The read size in bytes when scanning whole batches.
const LARGE: u64 = 1 << 20;
/// Position of a batch's checksum, which covers all bytes after it.
const CRC_AT: u64 = 17;
/// Flags in the low byte of a batch's attributes.
const TRANSACTIONAL: u8 = 0x10;
const CONTROL: u8 = 0x20;

/// The header fields that are needed to read from a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchHeader {
    /// Position in the segment, in bytes.
    pub(super) position: u64,
    /// The length of the batch in bytes, including the header.
    pub(super) len: u64,
    pub(super) base_offset: Offset,
    pub(super) last_offset: Offset,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) max_timestamp: Timestamp,
    /// The producer, if the batch belongs to a transaction.
    pub(super) transaction_of: Option<ProducerId>,
    pub(super) is_control: bool,
    /// True if the batch has no records.
    pub(super) is_empty: bool,
    /// True if the header counts one record for each offset.
    pub(super) is_full: bool,
}

impl BatchHeader {
    /// The position after the batch.
    pub(super) fn end(&self) -> u64 {
        self.position + self.len
    }

    /// See [`super::Slice::is_known_ordinary`].
    pub(super) fn is_ordinary(&self) -> bool {
        !self.is_empty && (self.transaction_of.is_some() || !self.is_control)
    }
}

/// Iterates over the batch headers between two positions. A batch's checksum does not cover its base offset or length.
/// The iterator therefore checks that each batch fits in the segment, and that its offsets are above those of the
/// previous batch.
pub(super) struct BatchHeaders<'f> {
    file: &'f File,
    /// The lowest base offset that the next batch may have.
    min_offset: Offset,
    /// The highest offset that the segment can have.
    max_offset: Offset,
    position: u64,
    limit: u64,
    window: Vec<u8>,
    window_at: u64,
}

impl<'f> BatchHeaders<'f> {
    /// Iterates from `position` to `limit`, which must both be batch boundaries. `base` is the segment's base offset.
    pub(super) fn new(file: &'f File, base: Offset, position: u64, limit: u64) -> Self {
        // Indexes store relative offsets in 31 bits, so no valid offset is more than `i32::MAX` above the base offset.
        let max_offset = Offset(base.0.saturating_add(i64::from(i32::MAX)));
        Self { file, min_offset: base, max_offset, position, limit, window: Vec::new(), window_at: 0 }
    }

    /// As [`BatchHeaders::new`], without a bound on the offsets.
    pub(super) fn of_any_segment(file: &'f File, position: u64, limit: u64) -> Self {
        Self { max_offset: Offset(i64::MAX - 1), ..Self::new(file, Offset(0), position, limit) }
    }

    /// Returns the next header; `None` at the limit.
    ///
    /// # Errors
    /// `InvalidData` if there is no valid header, or the batch ends after the limit: the segment is corrupt, or was
    /// truncated and rewritten meanwhile.
    pub(super) fn next(&mut self) -> io::Result<Option<BatchHeader>> {
        if self.position >= self.limit {
            return Ok(None);
        }
        let Some(header) = self.header()? else { return Err(self.no_batch()) };
        let length = i32::from_be_bytes(part(&header, 8));
        let delta = i32::from_be_bytes(part(&header, 23));
        let base_offset = Offset(i64::from_be_bytes(part(&header, 0)));
        let total_len = LOG_OVERHEAD as u64 + u64::try_from(length).unwrap_or(0);
        let last_offset = Offset(base_offset.0.saturating_add(i64::from(delta)));
        let is_batch = header[16] == 2 && total_len >= HEADER_LENGTH as u64 && delta >= 0;
        if !is_batch
            || base_offset < self.min_offset
            || last_offset > self.max_offset
            || total_len > self.limit - self.position
        {
            return Err(self.no_batch());
        }
        self.min_offset = last_offset.plus(1);
        let parsed = BatchHeader {
            position: self.position,
            len: total_len,
            base_offset,
            last_offset,
            leader_epoch: LeaderEpoch(i32::from_be_bytes(part(&header, 12))),
            max_timestamp: Timestamp(i64::from_be_bytes(part(&header, 35))),
            transaction_of: (header[22] & TRANSACTIONAL != 0)
                .then(|| ProducerId(i64::from_be_bytes(part(&header, 43)))),
            is_control: header[22] & CONTROL != 0,
            // Tell an empty batch by its length, not by its record count. This scan verifies no checksum, so it would
            // miss a damaged count. It does notice a damaged length, because the next header is then in the wrong
            // place.
            is_empty: total_len == HEADER_LENGTH as u64,
            is_full: i64::from(i32::from_be_bytes(part(&header, 57))) == i64::from(delta) + 1,
        };
        self.position = parsed.end();
        Ok(Some(parsed))
    }

    fn no_batch(&self) -> io::Error {
        let message = format!("no batch at position {} of a segment", self.position);
        io::Error::new(io::ErrorKind::InvalidData, message)
    }

    fn header(&mut self) -> io::Result<Option<[u8; HEADER_LENGTH]>> {
        if let Some(header) = self.in_window() {
            return Ok(Some(header));
        }
        self.window.resize(WINDOW.min(self.limit - self.position) as usize, 0);
        self.window_at = self.position;
        let mut filled = 0;
        while filled < self.window.len() {
            match self.file.read_at(&mut self.window[filled..], self.position + filled as u64)? {
                0 => break,
                read => filled += read,
            }
        }
        self.window.truncate(filled);
        Ok(self.in_window())
    }

    fn in_window(&self) -> Option<[u8; HEADER_LENGTH]> {
        let at = usize::try_from(self.position.checked_sub(self.window_at)?).ok()?;
        self.window.get(at..)?.first_chunk().copied()
    }
}

fn part<const N: usize>(header: &[u8; HEADER_LENGTH], at: usize) -> [u8; N] {
    let mut bytes = [0; N];
    bytes.copy_from_slice(&header[at..at + N]);
    bytes
}

/// If the batch at `position` is longer than `LARGE`, checks its CRC in chunks. Called before a batch is read as
/// a whole: a corrupt length could otherwise cause an allocation as large as the segment.
pub(super) fn check_large(file: &File, position: u64, len: u64) -> io::Result<Result<(), BatchError>> {
    if len <= LARGE {
        return Ok(Ok(()));
    }
    let mut stored = [0; 4];
    file.read_exact_at(&mut stored, position + CRC_AT)?;
    let (mut at, end) = (position + CRC_AT + stored.len() as u64, position + len);
    let (mut computed, mut piece) = (0, vec![0; LARGE as usize / 4]);
    while at < end {
        piece.truncate(usize::try_from(end - at).unwrap_or(usize::MAX));
        file.read_exact_at(&mut piece, at)?;
        computed = crc32c_append(computed, &piece);
        at += piece.len() as u64;
    }
    let stored = u32::from_be_bytes(stored);
    Ok(if stored == computed { Ok(()) } else { Err(BatchError::Crc { stored, computed }) })
}

/// Calls `visit` for each complete batch from `position` to `limit`, until `visit` returns `Break`. Returns the end
/// position of the last batch for which `visit` returned `Continue`. If the scan stopped at an invalid batch, also
/// returns the error.
///
/// Checks the length and magic byte. Checking the CRC is up to `visit`: this function checks it only before growing the
/// buffer for a large batch.
pub(super) fn batches(
    file: &File,
    mut position: u64,
    limit: u64,
    mut visit: impl FnMut(u64, Batch<'_>) -> io::Result<ControlFlow<()>>,
) -> io::Result<(u64, Option<BatchError>)> {
    let mut size = LARGE;
    let mut buffer = Vec::new();
    while position < limit {
        buffer.resize(size.min(limit - position) as usize, 0);
        match file.read_exact_at(&mut buffer, position) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Ok((position, Some(BatchError::Truncated)));
            }
            read => read?,
        }
        let start = position;
        loop {
            let rest = buffer.get((position - start) as usize..).unwrap_or_default();
            match Batch::first(rest) {
                Ok(batch) => {
                    if visit(position, batch)?.is_break() {
                        return Ok((position, None));
                    }
                    position += batch.len() as u64;
                }
                Err(BatchError::Truncated) => break,
                Err(error) => return Ok((position, Some(error))),
            }
        }
        if position == start {
            // The buffer is too small for this batch: grow it, unless the batch ends after the limit.
            let needed = buffer.get(8..LOG_OVERHEAD).and_then(|b| b.first_chunk()).map(|b| i32::from_be_bytes(*b));
            let needed = needed.and_then(|len| u64::try_from(len).ok()).map(|len| len + LOG_OVERHEAD as u64);
            match needed {
                Some(needed) if needed > size && needed <= limit - position => {
                    if let Err(error) = check_large(file, position, needed)? {
                        return Ok((position, Some(error)));
                    }
                    size = needed;
                }
                _ => return Ok((position, Some(BatchError::Truncated))),
            }
        }
    }
    Ok((position, None))
}
