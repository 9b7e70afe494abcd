//! Judges the batches of a segment one by one, and finds the next intact one after damage.
//!
//! A checksum does not cover the base offset, the length, the leader epoch and the magic byte. Those are compared with
//! the neighbouring batches and the leader epoch cache.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use host::fs::{File, UNCACHED_ALIGNMENT};
use model::batch::{Batch, HEADER_LENGTH, LEADER_EPOCH_AT, LOG_OVERHEAD, patch_base_offset_and_epoch};
use model::{LeaderEpoch, Offset};
use replication::epochs::EpochCache;

/// The size of a read, in bytes.
const READ_BYTES: u64 = 256 << 10;
/// The size up to which damaged bytes are tried as one batch with a wrong length.
const MAX_MENDED_BYTES: u64 = 16 << 20;
const MAGIC_AT: usize = LEADER_EPOCH_AT + 4;
const HEADER: u64 = HEADER_LENGTH as u64;

/// What the batches of a segment are compared with.
#[derive(Clone)]
pub(super) struct Expected {
    /// The offset at which the next segment begins or the log ends; `None` while the end of the log is recovered.
    pub(super) end: Option<Offset>,
    pub(super) epochs: EpochCache,
    /// From this offset on, `epochs` may be older than the batches.
    pub(super) stale_epochs_from: Offset,
    /// An offset at which a batch has ended, for want of `end`.
    pub(super) boundary: Offset,
    /// True while there is no sign of compaction.
    pub(super) is_dense: bool,
    /// True if a doubtful batch can be fetched again.
    pub(super) is_replicated: bool,
}

/// The next stretch of a segment.
pub(super) enum Found {
    /// An intact batch at these positions.
    Batch(Range<u64>),
    /// A batch whose checksum is right, and whose other fields must be as in [`mended`].
    Mendable(Range<u64>, Offset, LeaderEpoch),
    /// Bytes without a usable batch.
    Garbage(Range<u64>),
}

/// The fields of a batch whose checksum is right.
#[derive(Clone, Copy)]
struct Intact {
    base: Offset,
    width: i64,
    epoch: LeaderEpoch,
    end_position: u64,
}

pub(super) struct Walk {
    pub(super) window: Window,
    pub(super) expected: Expected,
    pub(super) position: u64,
    /// The offset after the last good batch.
    pub(super) next: Offset,
    /// The leader epoch of the last good batch.
    pub(super) epoch: LeaderEpoch,
    is_after_garbage: bool,
    /// True if that garbage was no batch with a right checksum, so the damage may reach into the next header.
    is_after_noise: bool,
}

impl Walk {
    pub(super) fn new(window: Window, expected: Expected, position: u64, next: Offset) -> Self {
        Self {
            window,
            expected,
            position,
            next,
            epoch: LeaderEpoch::NONE,
            is_after_garbage: false,
            is_after_noise: false,
        }
    }

    /// Returns the next batch if it is intact, and otherwise `None`.
    pub(super) fn next_intact(&mut self) -> io::Result<Option<Range<u64>>> {
        let Some(batch) = self.intact_at(self.position)? else { return Ok(None) };
        let Found::Batch(bytes) = self.judge(batch)? else { return Ok(None) };
        Ok(Some(bytes))
    }

    /// Returns the next stretch. `starts` are positions at which batches should begin, in order.
    pub(super) fn advance(&mut self, starts: &[u64]) -> io::Result<Option<Found>> {
        let position = self.position;
        if position >= self.window.size {
            return Ok(None);
        }
        if let Some(batch) = self.intact_at(position)? {
            return self.judge(batch).map(Some);
        }
        let end = self.resume_after(position, starts)?;
        let Some(batch) = self.with_length(position..end)? else {
            self.is_after_noise = true;
            return Ok(Some(self.garbage(end)));
        };
        Ok(Some(match self.judge(batch)? {
            Found::Batch(bytes) => Found::Mendable(bytes, batch.base, batch.epoch),
            found => found,
        }))
    }

    fn judge(&mut self, batch: Intact) -> io::Result<Found> {
        let (bytes, last_base) = (self.position..batch.end_position, self.offset_limit().plus(-batch.width));
        let base = if batch.base == self.next && batch.base <= last_base && !self.is_after_garbage {
            batch.base
        } else {
            match self.place(batch, last_base)? {
                Ok(base) => base,
                Err(end_position) => return Ok(self.garbage(end_position)),
            }
        };
        let epoch = self.epoch_of(Intact { base, ..batch })?;
        self.expected.is_dense &= base == self.next || self.is_after_garbage;
        (self.position, self.next, self.epoch) = (bytes.end, base.plus(batch.width), epoch);
        self.is_after_garbage = false;
        let is_intact = (base, epoch) == (batch.base, batch.epoch);
        Ok(if is_intact { Found::Batch(bytes) } else { Found::Mendable(bytes, base, epoch) })
    }

    /// Returns the base offset of a batch that does not follow on the last one, or else where the doubtful bytes end.
    fn place(&mut self, batch: Intact, last_base: Offset) -> io::Result<Result<Offset, u64>> {
        let (after, is_last) = (self.intact_at(batch.end_position)?, batch.end_position == self.window.size);
        let after_base = if is_last { self.expected.end } else { after.map(|after| after.base) };
        let (is_dense, end_without_gap) = (self.expected.is_dense, self.next.plus(batch.width));
        let is_doubtful = std::mem::take(&mut self.is_after_noise) && self.expected.is_replicated;
        // Any other difference may come from a write of another batch to the wrong place.
        let has_flipped = (batch.base.0 ^ self.next.0).count_ones() == 1 || !(0..=last_base.0).contains(&batch.base.0);
        if is_dense && after_base == Some(end_without_gap) && self.next <= last_base && !self.is_after_garbage {
            return Ok(if has_flipped { Ok(self.next) } else { Err(batch.end_position) });
        }
        // Garbage has had at least one offset.
        if !(self.next.plus(self.is_after_garbage.into())..=last_base).contains(&batch.base) {
            return Ok(Err(batch.end_position));
        }
        let end = batch.base.plus(batch.width);
        Ok(match after {
            // Either of two batches that overlap may have moved.
            Some(after) if (end_without_gap..end).contains(&after.base) => Err(after.end_position),
            _ if is_doubtful && after_base.is_some_and(|base| base != end) => Err(batch.end_position),
            Some(after) if is_dense && self.is_after_garbage && after.base != end => Err(batch.end_position),
            None if is_last && [self.expected.boundary, self.expected.stale_epochs_from].contains(&end) => {
                Ok(batch.base)
            }
            None if is_dense && !self.is_after_garbage && after_base != Some(end) => Err(batch.end_position),
            None if is_last && (end_without_gap..end).contains(&self.expected.boundary) && !self.is_after_garbage => {
                Err(batch.end_position)
            }
            _ => Ok(batch.base),
        })
    }

    /// The cache outvotes one batch, and two neighbours outvote the cache.
    fn epoch_of(&mut self, batch: Intact) -> io::Result<LeaderEpoch> {
        // The cache begins at the log start offset, which may lie within the batch.
        let at = |offset| self.expected.epochs.epoch_for_offset(offset);
        let cached = at(batch.base).or_else(|| at(batch.base.plus(batch.width - 1))).unwrap_or(batch.epoch);
        if cached == batch.epoch || batch.epoch == LeaderEpoch::NONE {
            return Ok(batch.epoch);
        }
        let after = self.intact_at(batch.end_position)?;
        let dissents =
            |epoch, offset| epoch == batch.epoch && self.expected.epochs.epoch_for_offset(offset) != Some(epoch);
        let is_seconded =
            dissents(self.epoch, self.next.plus(-1)) || after.is_some_and(|after| dissents(after.epoch, after.base));
        let in_order = self.epoch..=after.map_or(LeaderEpoch(i32::MAX), |after| after.epoch);
        let is_cache_weak = batch.base >= self.expected.stale_epochs_from || !in_order.contains(&cached);
        Ok(if is_seconded || (is_cache_weak && in_order.contains(&batch.epoch)) { batch.epoch } else { cached })
    }

    fn offset_limit(&self) -> Offset {
        self.expected.end.unwrap_or(Offset(self.next.0.saturating_add(i32::MAX.into())))
    }

    fn garbage(&mut self, end: u64) -> Found {
        self.is_after_garbage = true;
        Found::Garbage(std::mem::replace(&mut self.position, end)..end)
    }

    fn intact_at(&mut self, position: u64) -> io::Result<Option<Intact>> {
        let Some(end) = self.window.end_of_batch(position)? else { return Ok(None) };
        if end - position > MAX_MENDED_BYTES && !self.window.has_right_checksum(position..end)? {
            return Ok(None);
        }
        Ok(intact(self.window.bytes(position..end)?, end))
    }

    /// Tries `bytes` as one batch whose length or magic byte is wrong.
    fn with_length(&mut self, bytes: Range<u64>) -> io::Result<Option<Intact>> {
        if !(HEADER..=MAX_MENDED_BYTES).contains(&(bytes.end - bytes.start)) {
            return Ok(None);
        }
        Ok(intact(&framed(self.window.bytes(bytes.clone())?), bytes.end))
    }

    /// Returns the position of the first batch after the damaged one at `position`, or the end of the segment.
    fn resume_after(&mut self, position: u64, starts: &[u64]) -> io::Result<u64> {
        let declared = self.window.end_of_batch(position)?;
        let mut at = position + 1;
        while at + HEADER <= self.window.size {
            let offsets = self.next.0..self.offset_limit().0;
            let is_header = |header: &[u8]| {
                header[MAGIC_AT] == 2
                    && header.first_chunk().is_some_and(|it| offsets.contains(&i64::from_be_bytes(*it)))
            };
            let bytes = self.window.bytes(at..at + READ_BYTES / 4)?;
            let Some(skipped) = bytes.windows(MAGIC_AT + 1).position(is_header) else {
                at += READ_BYTES / 4 - MAGIC_AT as u64;
                continue;
            };
            at += skipped as u64;
            // The value of a record may look like a batch.
            if self.intact_at(at)?.is_some()
                && (Some(at) == declared
                    || self.leads_to_start(at, starts)?
                    || self.with_length(position..at)?.is_some())
            {
                return Ok(at);
            }
            at += 1;
        }
        Ok(self.window.size)
    }

    /// Returns true if the lengths of the batches from `position` on lead to one of `starts`, or to the segment's end.
    fn leads_to_start(&mut self, mut position: u64, starts: &[u64]) -> io::Result<bool> {
        while position < self.window.size && starts.binary_search(&position).is_err() {
            let Some(end) = self.window.end_of_batch(position)? else { return Ok(false) };
            position = end;
        }
        Ok(true)
    }
}

fn intact(bytes: &[u8], end_position: u64) -> Option<Intact> {
    let batch = Batch::first(bytes).ok().filter(|it| it.last_offset_delta() >= 0 && it.check_crc().is_ok())?;
    let width = i64::from(batch.last_offset_delta()) + 1;
    Some(Intact { base: batch.base_offset(), width, epoch: batch.leader_epoch(), end_position })
}

/// Returns `bytes` with the length and the magic byte of one batch.
fn framed(bytes: &[u8]) -> Vec<u8> {
    let mut batch = bytes.to_vec();
    if batch.len() >= HEADER_LENGTH {
        batch[8..LOG_OVERHEAD].copy_from_slice(&((bytes.len() - LOG_OVERHEAD) as i32).to_be_bytes());
        batch[MAGIC_AT] = 2;
    }
    batch
}

/// Returns a batch with all fields set anew that its checksum does not cover.
pub(super) fn mended(bytes: &[u8], base: Offset, epoch: LeaderEpoch) -> Vec<u8> {
    let mut batch = framed(bytes);
    if batch.len() >= HEADER_LENGTH {
        patch_base_offset_and_epoch(&mut batch, base, epoch);
    }
    batch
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
}

impl Window {
    pub(super) fn new(file: Option<Arc<File>>, size: u64) -> Self {
        Self { file, size, wanted_end: size, buffer: Vec::new(), filled: 0..0, buffered_from: 0 }
    }

    /// Returns the bytes at `positions`; fewer if the file ends before.
    pub(super) fn bytes(&mut self, positions: Range<u64>) -> io::Result<&[u8]> {
        let (start, end) = (positions.start, positions.end.min(self.size).max(positions.start));
        if start < self.buffered_from || end > self.buffered_from + self.filled.len() as u64 {
            self.fill(start..end.max(self.wanted_end.min(start + READ_BYTES)))?;
        }
        let filled = &self.buffer[self.filled.clone()];
        let within = |position: u64| ((position - self.buffered_from) as usize).min(filled.len());
        Ok(&filled[within(start)..within(end)])
    }

    fn fill(&mut self, positions: Range<u64>) -> io::Result<()> {
        self.buffered_from = positions.start - positions.start % UNCACHED_ALIGNMENT as u64;
        let needed = (positions.end - self.buffered_from) as usize;
        let len = needed.next_multiple_of(UNCACHED_ALIGNMENT);
        if self.buffer.len() < len + UNCACHED_ALIGNMENT {
            self.buffer = vec![0; len + 2 * UNCACHED_ALIGNMENT];
        }
        let start = self.buffer.as_ptr().addr().wrapping_neg() % UNCACHED_ALIGNMENT;
        self.filled = start..start;
        while let Some(file) = self.file.as_ref().filter(|_| self.filled.len() < needed) {
            let position = self.buffered_from + self.filled.len() as u64;
            let read = file.read_at(&mut self.buffer[self.filled.end..start + len], position)?;
            self.filled.end += read;
            if read == 0 || (self.filled.len() < needed && position + read as u64 >= file.len()?) {
                break;
            }
        }
        Ok(())
    }

    /// Returns where the batch at `position` claims to end, if that is possible.
    pub(super) fn end_of_batch(&mut self, position: u64) -> io::Result<Option<u64>> {
        let head = self.bytes(position..position + HEADER)?;
        let length = head.get(8..).and_then(<[u8]>::first_chunk).map_or(0, |length| u32::from_be_bytes(*length));
        let end = position + LOG_OVERHEAD as u64 + u64::from(length);
        Ok((position + HEADER..=self.size).contains(&end).then_some(end))
    }

    /// Checks a batch in pieces, so that a damaged length reserves no memory.
    fn has_right_checksum(&mut self, batch: Range<u64>) -> io::Result<bool> {
        let covered = batch.start + MAGIC_AT as u64 + 5;
        let (stored, mut computed) = (self.bytes(covered - 4..covered)?.to_vec(), 0);
        for at in (covered..batch.end).step_by(READ_BYTES as usize) {
            computed = model::batch::crc32c_append(computed, self.bytes(at..batch.end.min(at + READ_BYTES))?);
        }
        Ok(stored == computed.to_be_bytes())
    }
}
