//! Judges the batches of a segment one by one, and finds the next intact one after damage.
//!
//! A checksum does not cover the base offset, the length, the leader epoch and the magic byte. Those are compared with
//! the neighbouring batches and the leader epoch cache.

use std::io;
use std::ops::Range;

use model::batch::{HEADER_LENGTH, LOG_OVERHEAD, patch_base_offset_and_epoch};
use model::{LeaderEpoch, Offset};
use replication::epochs::EpochCache;

use super::ahead::{Ahead, MAX_NOISE};
use super::window::{HEADER, Intact, MAGIC_AT, MAX_MENDED_BYTES, Window};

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

pub(super) struct Walk {
    pub(super) window: Window,
    pub(super) expected: Expected,
    pub(super) position: u64,
    /// The offset after the last good batch.
    pub(super) next: Offset,
    /// The offset after a later batch that is in its place, but whose records are in doubt.
    after_doubted: Option<Offset>,
    /// The leader epoch of the last good batch.
    pub(super) epoch: LeaderEpoch,
    is_after_garbage: bool,
    /// True if that garbage was no batch with a right checksum, so the damage may reach into the next header.
    is_after_noise: bool,
    pub(super) ahead: Ahead,
}

impl Walk {
    pub(super) fn new(window: Window, expected: Expected, position: u64, next: Offset) -> Self {
        Self {
            ahead: Ahead::new(window.twin(), expected.is_replicated),
            window,
            expected,
            position,
            next,
            after_doubted: None,
            epoch: LeaderEpoch::NONE,
            is_after_garbage: false,
            is_after_noise: false,
        }
    }

    /// Returns the next batch if it is intact, and otherwise `None`.
    pub(super) fn next_intact(&mut self) -> io::Result<Option<Range<u64>>> {
        let Some(batch) = self.window.intact_at(self.position)? else { return Ok(None) };
        let Found::Batch(bytes) = self.judge(batch)? else { return Ok(None) };
        Ok(Some(bytes))
    }

    /// Returns the next stretch. `starts` are positions at which batches should begin, in order.
    pub(super) fn advance(&mut self, starts: &[u64]) -> io::Result<Option<Found>> {
        let position = self.position;
        if position >= self.window.size {
            return Ok(None);
        }
        if let Some(batch) = self.window.intact_at(position)? {
            return self.judge(batch).map(Some);
        }
        let end = self.resume_after(position, starts)?;
        // A possible length that no flip explains may be the right one, before the records of another batch.
        let length = |end: u64| end.saturating_sub(position + LOG_OVERHEAD as u64);
        let is_other =
            self.window.end_of_batch(position)?.is_some_and(|it| (length(it) ^ length(end)).count_ones() > 1);
        let Some(batch) = self.with_length(position..end)?.filter(|_| !(is_other && self.expected.is_replicated))
        else {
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
        let base = if batch.base == self.due() && batch.base <= last_base && !self.is_after_garbage {
            batch.base
        } else {
            match self.place(batch, last_base)? {
                Ok(base) => base,
                Err(end_position) => return Ok(self.garbage(end_position)),
            }
        };
        let epoch = self.epoch_of(Intact { base, ..batch })?;
        self.expected.is_dense &= base == self.due() || self.is_after_garbage;
        let end = base.plus(batch.width);
        (self.position, self.epoch, self.is_after_garbage) = (bytes.end, epoch, false);
        // A header that recovery finds above the recovery point may only be torn.
        let may_doubt = self.expected.is_replicated && end < self.expected.stale_epochs_from;
        if may_doubt && self.is_before_stranger(bytes.end, end)? {
            self.after_doubted = Some(end);
            return Ok(Found::Garbage(bytes));
        }
        (self.next, self.after_doubted) = (end, None);
        let is_intact = (base, epoch) == (batch.base, batch.epoch);
        Ok(if is_intact { Found::Batch(bytes) } else { Found::Mendable(bytes, base, epoch) })
    }

    /// Returns the base offset of a batch that does not follow on the last one, or else where the doubtful bytes end.
    fn place(&mut self, batch: Intact, last_base: Offset) -> io::Result<Result<Offset, u64>> {
        let (after, is_last) = (self.window.intact_at(batch.end_position)?, batch.end_position == self.window.size);
        let after_base = if is_last { self.expected.end } else { after.map(|after| after.base) };
        let (is_dense, end_without_gap) = (self.expected.is_dense, self.due().plus(batch.width));
        let is_doubtful = std::mem::take(&mut self.is_after_noise) && self.expected.is_replicated;
        // The batch may also be another one, written to the wrong place. One sign of a flip must do if it is the only copy.
        let signs = [(batch.base.0 ^ self.due().0).count_ones() == 1, !(0..=last_base.0).contains(&batch.base.0)];
        let has_flipped = if self.expected.is_replicated { signs == [true; 2] } else { signs.contains(&true) };
        if is_dense && after_base == Some(end_without_gap) && self.due() <= last_base && !self.is_after_garbage {
            return Ok(if has_flipped { Ok(self.due()) } else { Err(batch.end_position) });
        }
        // Garbage has had at least one offset.
        if !(self.due().plus(self.is_after_garbage.into())..=last_base).contains(&batch.base) {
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
            _ => self.ahead.disproves(self.due()..batch.base, self.position)?.map_or(Ok(batch.base), Err),
        })
    }

    /// Returns true if a batch that ends at `position` and `end` is followed by a header from another place. That write
    /// may have begun behind the batch's base offset, and have given it the checksum and records of one of its length.
    fn is_before_stranger(&mut self, position: u64, end: Offset) -> io::Result<bool> {
        let claimed = self.window.claimed_base(position)?;
        let Some(base) = claimed.filter(|it| *it != end && (Offset(0)..self.offset_limit()).contains(it)) else {
            return Ok(false);
        };
        let after = self.window.intact_at(position)?;
        // One flipped bit explains it, unless the next header comes from that other place too.
        if let Some(after) = after.filter(|_| (base.0 ^ end.0).count_ones() == 1)
            && self.window.claimed_base(after.end_position)?.is_none_or(|it| it != base.plus(after.width) && it >= end)
        {
            return Ok(false);
        }
        Ok(match after {
            _ if base < end => true,
            Some(_) if !self.expected.is_dense => self.ahead.disproves(end..base, position)?.is_some(),
            _ => self.window.search(position + 1..position + MAX_NOISE, &(end..base.plus(1)))?.is_some(),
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
        let after = self.window.intact_at(batch.end_position)?;
        let dissents =
            |epoch, offset| epoch == batch.epoch && self.expected.epochs.epoch_for_offset(offset) != Some(epoch);
        let is_seconded =
            dissents(self.epoch, self.due().plus(-1)) || after.is_some_and(|after| dissents(after.epoch, after.base));
        let in_order = self.epoch..=after.map_or(LeaderEpoch(i32::MAX), |after| after.epoch);
        let is_cache_weak = batch.base >= self.expected.stale_epochs_from || !in_order.contains(&cached);
        Ok(if is_seconded || (is_cache_weak && in_order.contains(&batch.epoch)) { batch.epoch } else { cached })
    }

    /// Returns the base offset of the next batch, if no gap comes first.
    fn due(&self) -> Offset {
        self.after_doubted.unwrap_or(self.next)
    }

    fn offset_limit(&self) -> Offset {
        self.expected.end.unwrap_or(Offset(self.due().0.saturating_add(i32::MAX.into())))
    }

    fn garbage(&mut self, end: u64) -> Found {
        self.is_after_garbage = true;
        Found::Garbage(std::mem::replace(&mut self.position, end)..end)
    }

    /// Tries `bytes` as one batch whose length or magic byte is wrong.
    fn with_length(&mut self, bytes: Range<u64>) -> io::Result<Option<Intact>> {
        if !(HEADER..=MAX_MENDED_BYTES).contains(&(bytes.end - bytes.start)) {
            return Ok(None);
        }
        Ok(Intact::of(&framed(self.window.bytes_or_nothing(bytes.clone())?), bytes.end))
    }

    /// Returns the position of the first batch after the damaged one at `position`, or the end of the segment.
    fn resume_after(&mut self, position: u64, starts: &[u64]) -> io::Result<u64> {
        let declared = self.window.end_of_batch(position)?;
        let (mut from, offsets) = (position + 1, self.due()..self.offset_limit());
        while let Some((at, _)) = self.window.search(from..self.window.size, &offsets)? {
            // The value of a record may look like a batch.
            if Some(at) == declared || self.leads_to_start(at, starts)? || self.with_length(position..at)?.is_some() {
                return Ok(at);
            }
            from = at + 1;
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
