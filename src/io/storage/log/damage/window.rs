//! Reads batches from a segment in which any byte may be wrong or unreadable.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use host::fs::{File, UNCACHED_ALIGNMENT};
use model::batch::{Batch, HEADER_LENGTH, LEADER_EPOCH_AT, LOG_OVERHEAD};
use model::{LeaderEpoch, Offset};

/// The size of a read, in bytes.
const READ_BYTES: u64 = 256 << 10;
/// The size up to which damaged bytes are tried as one batch with a wrong length.
pub(super) const MAX_MENDED_BYTES: u64 = 16 << 20;
/// The unit in which bytes count as unreadable.
const BLOCK: u64 = UNCACHED_ALIGNMENT as u64;
/// If one segment has more unreadable bytes than this, the disk counts as failed. The limit is high because one bad
/// sector can make 2 MiB unreadable through the page cache.
const MAX_UNREADABLE_BYTES: u64 = 8 << 20;
pub(super) const MAGIC_AT: usize = LEADER_EPOCH_AT + 4;
pub(super) const HEADER: u64 = HEADER_LENGTH as u64;

/// The fields of a batch whose checksum is right.
#[derive(Clone, Copy)]
pub(super) struct Intact {
    pub(super) base: Offset,
    /// The number of its offsets.
    pub(super) width: i64,
    pub(super) epoch: LeaderEpoch,
    pub(super) end_position: u64,
}

impl Intact {
    pub(super) fn of(bytes: &[u8], end_position: u64) -> Option<Self> {
        let batch = Batch::first(bytes).ok().filter(|it| it.last_offset_delta() >= 0 && it.check_crc().is_ok())?;
        let width = i64::from(batch.last_offset_delta()) + 1;
        Some(Self { base: batch.base_offset(), width, epoch: batch.leader_epoch(), end_position })
    }
}

/// Buffered reads of a segment, aligned as [`File::bypass_cache`] needs them.
pub(super) struct Window {
    /// `None` if the file is gone.
    file: Option<Arc<File>>,
    /// The size that the segment should have.
    pub(super) size: u64,
    /// Nothing is read ahead beyond this position.
    pub(super) wanted_end: u64,
    buffer: Vec<u8>,
    /// The part of `buffer` that has the file's bytes from `buffered_from` on.
    filled: Range<usize>,
    buffered_from: u64,
    /// The positions of the blocks that the disk has failed to read. These blocks are not read again, and a batch that
    /// overlaps one counts as damaged.
    unreadable: BTreeSet<u64>,
    /// The last read error. Its text names the file.
    pub(super) read_error: Option<String>,
}

impl Window {
    pub(super) fn new(file: Option<Arc<File>>, size: u64) -> Self {
        Self {
            file,
            size,
            wanted_end: size,
            buffer: Vec::new(),
            filled: 0..0,
            buffered_from: 0,
            unreadable: BTreeSet::new(),
            read_error: None,
        }
    }

    /// Returns another window on the same file.
    pub(super) fn twin(&self) -> Self {
        Self::new(self.file.clone(), self.size)
    }

    /// Returns the bytes at `positions`; fewer if the file ends before. Fails if any is unreadable.
    pub(super) fn bytes(&mut self, positions: Range<u64>) -> io::Result<&[u8]> {
        let place = self.load(positions.clone())?;
        if self.is_unreadable(&positions) {
            return Err(host::fs::unreadable(self.read_error.clone().unwrap_or_default()));
        }
        Ok(&self.buffer[place])
    }

    /// Like [`Window::bytes`], but returns an empty slice if any of the bytes is unreadable.
    pub(super) fn bytes_or_nothing(&mut self, positions: Range<u64>) -> io::Result<&[u8]> {
        let place = self.load(positions.clone())?;
        Ok(if self.is_unreadable(&positions) { &[] } else { &self.buffer[place] })
    }

    /// Returns true if the disk has refused one of these bytes.
    pub(super) fn is_unreadable(&self, positions: &Range<u64>) -> bool {
        let first_block = positions.start - positions.start % BLOCK;
        !positions.is_empty() && self.unreadable.range(first_block..positions.end).next().is_some()
    }

    /// Returns the place of `positions` in the buffer, where unreadable blocks are zeros.
    fn load(&mut self, positions: Range<u64>) -> io::Result<Range<usize>> {
        let start = positions.start;
        let end = positions.end.min(self.size).max(positions.start);
        if start < self.buffered_from || end > self.buffered_from + self.filled.len() as u64 {
            self.fill(start..end.max(self.wanted_end.min(start + READ_BYTES)))?;
        }
        let within = |position: u64| self.filled.end.min(self.filled.start + (position - self.buffered_from) as usize);
        Ok(within(start)..within(end))
    }

    fn fill(&mut self, positions: Range<u64>) -> io::Result<()> {
        let from = positions.start - positions.start % BLOCK;
        let kept = self.whole_blocks_from(from);
        self.buffered_from = from;
        let needed = (positions.end - self.buffered_from) as usize;
        let len = needed.next_multiple_of(UNCACHED_ALIGNMENT);
        if self.buffer.len() < len + UNCACHED_ALIGNMENT {
            let mut larger = vec![0; len + 2 * UNCACHED_ALIGNMENT];
            larger[kept.clone()].copy_from_slice(&self.buffer[kept.clone()]);
            self.buffer = larger;
        }
        let start = self.buffer.as_ptr().addr().wrapping_neg() % UNCACHED_ALIGNMENT;
        self.filled = start..start + kept.len();
        self.buffer.copy_within(kept, start);
        let Some(file) = self.file.clone() else { return Ok(()) };
        let mut is_block_by_block = self.is_unreadable(&positions);
        while self.filled.len() < needed {
            let position = self.buffered_from + self.filled.len() as u64;
            let read = if is_block_by_block {
                self.read_block(&file, position)?
            } else {
                match file.read_at(&mut self.buffer[self.filled.end..start + len], position) {
                    Err(error) if host::fs::is_unreadable(&error) => {
                        is_block_by_block = true;
                        continue;
                    }
                    read => read?,
                }
            };
            self.filled.end += read;
            if read == 0 || (self.filled.len() < needed && position + read as u64 >= file.len()?) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the place of the buffered blocks from the one at `position` on, which need not be read again.
    fn whole_blocks_from(&self, position: u64) -> Range<usize> {
        let whole = self.filled.len() - self.filled.len() % UNCACHED_ALIGNMENT;
        match position.checked_sub(self.buffered_from) {
            Some(skipped) if skipped < whole as u64 => self.filled.start + skipped as usize..self.filled.start + whole,
            _ => 0..0,
        }
    }

    /// Reads from `position` to the end of its block into the buffer. If the block is unreadable, puts zeros there
    /// instead. Returns the number of bytes added.
    fn read_block(&mut self, file: &File, position: u64) -> io::Result<usize> {
        let block = position - position % BLOCK;
        let rest = &mut self.buffer[self.filled.end..][..(block + BLOCK - position) as usize];
        if !self.unreadable.contains(&block) {
            let error = match file.read_at(rest, position) {
                Err(error) if host::fs::is_unreadable(&error) => error,
                read => return read,
            };
            if self.unreadable.len() as u64 * BLOCK >= MAX_UNREADABLE_BYTES {
                let mib = MAX_UNREADABLE_BYTES >> 20;
                return Err(io::Error::other(format!("over {mib} MiB of a segment are unreadable: {error}")));
            }
            self.unreadable.insert(block);
            self.read_error = Some(error.to_string());
        }
        rest.fill(0);
        Ok(rest.len())
    }

    /// Returns where the batch at `position` claims to end, if that is possible.
    pub(super) fn end_of_batch(&mut self, position: u64) -> io::Result<Option<u64>> {
        let head = self.bytes_or_nothing(position..position + HEADER)?;
        let length = head.get(8..).and_then(<[u8]>::first_chunk).map_or(0, |length| u32::from_be_bytes(*length));
        let end = position + LOG_OVERHEAD as u64 + u64::from(length);
        Ok((position + HEADER..=self.size).contains(&end).then_some(end))
    }

    /// Returns the base offset at `position`, if the bytes there have a batch's magic byte and a possible length.
    pub(super) fn claimed_base(&mut self, position: u64) -> io::Result<Option<Offset>> {
        let head = self.bytes_or_nothing(position..position + HEADER)?;
        if head.get(MAGIC_AT) != Some(&2) {
            return Ok(None);
        }
        let base = head.first_chunk().map(|bytes| Offset(i64::from_be_bytes(*bytes)));
        let has_possible_length = self.end_of_batch(position)?.is_some();
        Ok(if has_possible_length { base } else { None })
    }

    pub(super) fn intact_at(&mut self, position: u64) -> io::Result<Option<Intact>> {
        let Some(end) = self.end_of_batch(position)? else { return Ok(None) };
        if end - position > MAX_MENDED_BYTES && !self.has_right_checksum(position..end)? {
            return Ok(None);
        }
        Ok(Intact::of(self.bytes_or_nothing(position..end)?, end))
    }

    /// Returns the first intact batch that begins within `positions` and `offsets`, and its position.
    pub(super) fn search(
        &mut self,
        positions: Range<u64>,
        offsets: &Range<Offset>,
    ) -> io::Result<Option<(u64, Intact)>> {
        let is_header = |header: &[u8]| {
            header[MAGIC_AT] == 2
                && header.first_chunk().is_some_and(|it| offsets.contains(&Offset(i64::from_be_bytes(*it))))
        };
        let mut at = positions.start;
        while at < positions.end && at + HEADER <= self.size {
            let place = self.load(at..at + READ_BYTES / 4)?;
            // The rest of a preallocated segment need not be read.
            let is_zero = self.buffer[place.clone()].iter().all(|byte| *byte == 0);
            if is_zero && self.file.as_ref().and_then(|file| file.data_end()).is_some_and(|end| end <= at) {
                break;
            }
            let Some(skipped) = self.buffer[place].windows(MAGIC_AT + 1).position(is_header) else {
                at += READ_BYTES / 4 - MAGIC_AT as u64;
                continue;
            };
            at += skipped as u64;
            if let Some(batch) = self.intact_at(at)?
                && at < positions.end
            {
                return Ok(Some((at, batch)));
            }
            at += 1;
        }
        Ok(None)
    }

    /// Verifies a batch's checksum piece by piece, so that a damaged length field cannot cause a huge allocation.
    fn has_right_checksum(&mut self, batch: Range<u64>) -> io::Result<bool> {
        let covered = batch.start + MAGIC_AT as u64 + 5;
        let stored = self.bytes_or_nothing(covered - 4..covered)?.to_vec();
        let mut computed = 0;
        for at in (covered..batch.end).step_by(READ_BYTES as usize) {
            computed =
                model::batch::crc32c_append(computed, self.bytes_or_nothing(at..batch.end.min(at + READ_BYTES))?);
        }
        Ok(stored == computed.to_be_bytes())
    }
}
