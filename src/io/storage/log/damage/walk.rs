//! Judges the batches of a segment one by one, and finds the next intact one after damage.
//!
//! A checksum does not cover the base offset, the length, the leader epoch and the magic byte. Those are compared with
//! the neighbouring batches and the leader epoch cache.
//!
//! Two faults leave a batch with a right checksum and a wrong base offset. A *flip* changes one bit, and can be undone.
//! A *misdirected write* overwrites the batch with another batch that belongs elsewhere. Correcting the base offset
//! would then put the wrong records at those offsets. If it is unclear which fault has occurred, a replicated log
//! discards the bytes and fetches the batch again. A log without other replicas keeps the batch.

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
    /// The segment's end offset: the base offset of the next segment, or the log end offset. `None` if recovery has yet
    /// to find out where the log ends.
    pub(super) end: Option<Offset>,
    pub(super) epochs: EpochCache,
    /// From this offset on, `epochs` may be older than the batches.
    pub(super) stale_epochs_from: Offset,
    /// An offset at which some batch is known to end. It serves as evidence when `end` is unknown.
    pub(super) boundary: Offset,
    /// True while there is no sign of compaction.
    pub(super) is_dense: bool,
    /// True if a suspect batch can be fetched again.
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

/// The verdict on a batch that does not directly follow the previous batch.
enum Placed {
    /// The batch is good, and this is its true base offset.
    At(Offset),
    /// The batch is garbage, as are all bytes up to this position.
    SuspectUpto(u64),
}

/// A pass over a segment, from one batch to the next.
pub(super) struct Walk {
    pub(super) window: Window,
    pub(super) expected: Expected,
    pub(super) position: u64,
    /// The offset after the last good batch.
    pub(super) next: Offset,
    /// Set after a batch with the right offsets was rejected, because its records may belong to another batch. Holds
    /// the rejected batch's end offset, at which the next batch should begin.
    after_suspect: Option<Offset>,
    /// The leader epoch of the last good batch.
    pub(super) epoch: LeaderEpoch,
    is_after_garbage: bool,
    /// True if the bytes just rejected were *noise*: not even a batch with a right checksum. Such damage may extend
    /// into the next batch's header.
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
            after_suspect: None,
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
        debug_assert!(end > position, "a walk should always get on");
        let Some(batch) = self.with_mended_length(position..end)? else {
            self.is_after_noise = true;
            return Ok(Some(self.garbage(end)));
        };
        Ok(Some(match self.judge(batch)? {
            Found::Batch(bytes) => Found::Mendable(bytes, batch.base, batch.epoch),
            found => found,
        }))
    }

    /// Returns `bytes` as one batch, if its length or its magic byte is all that is wrong.
    fn with_mended_length(&mut self, bytes: Range<u64>) -> io::Result<Option<Intact>> {
        let length = |end: u64| end.saturating_sub(bytes.start + LOG_OVERHEAD as u64);
        // The length field may be wrong. If it is one bit off, assume that the bit has flipped. If it differs more and
        // is still plausible, the field may be right, and the bytes after it wrong: a write to the wrong place may have
        // replaced them with another batch's checksum and records.
        let may_be_misdirected = match self.window.end_of_batch(bytes.start)? {
            Some(declared_end) => (length(declared_end) ^ length(bytes.end)).count_ones() > 1,
            None => false,
        };
        let batch = self.with_length(bytes)?;
        Ok(if may_be_misdirected && self.expected.is_replicated { None } else { batch })
    }

    /// Judges the fields outside of the checksum of the batch at the walk's position, and moves past it.
    fn judge(&mut self, batch: Intact) -> io::Result<Found> {
        let bytes = self.position..batch.end_position;
        let highest_base = self.offset_limit().plus(-batch.width);
        let follows_on = batch.base == self.due() && batch.base <= highest_base && !self.is_after_garbage;
        let base = if follows_on {
            batch.base
        } else {
            match self.place(batch, highest_base)? {
                Placed::At(base) => base,
                Placed::SuspectUpto(position) => return Ok(self.garbage(position)),
            }
        };
        debug_assert!(
            (self.next..=highest_base).contains(&base),
            "good batches should be in order, and in their segment"
        );
        let epoch = self.epoch_of(Intact { base, ..batch })?;
        if base != self.due() && !self.is_after_garbage {
            self.expected.is_dense = false;
        }
        let end = base.plus(batch.width);
        self.position = bytes.end;
        self.epoch = epoch;
        self.is_after_garbage = false;
        // A header that recovery finds above the recovery point may only be torn.
        let may_suspect = self.expected.is_replicated && end < self.expected.stale_epochs_from;
        if may_suspect && self.is_before_stranger(bytes.end, end)? {
            self.after_suspect = Some(end);
            return Ok(Found::Garbage(bytes));
        }
        self.next = end;
        self.after_suspect = None;
        let is_intact = base == batch.base && epoch == batch.epoch;
        Ok(if is_intact { Found::Batch(bytes) } else { Found::Mendable(bytes, base, epoch) })
    }

    /// Works out the base offset of a batch from its neighbours. Used if the batch follows an offset gap or damaged
    /// bytes, or if its base offset is impossible.
    fn place(&mut self, batch: Intact, highest_base: Offset) -> io::Result<Placed> {
        let believed = Placed::At(batch.base);
        let suspect = Placed::SuspectUpto(batch.end_position);
        let is_last = batch.end_position == self.window.size;
        let after = self.window.intact_at(batch.end_position)?;
        let after_base = if is_last { self.expected.end } else { after.map(|after| after.base) };
        let is_dense = self.expected.is_dense;
        let is_after_garbage = self.is_after_garbage;
        let may_share_noise = std::mem::take(&mut self.is_after_noise) && self.expected.is_replicated;

        // The batches before and after leave exactly as many offsets as this batch has.
        let end_without_gap = self.due().plus(batch.width);
        if is_dense && !is_after_garbage && after_base == Some(end_without_gap) && self.due() <= highest_base {
            return Ok(if self.has_flipped(batch, highest_base) { Placed::At(self.due()) } else { suspect });
        }
        // The garbage before this batch held at least one offset.
        let lowest_base = self.due().plus(is_after_garbage.into());
        if !(lowest_base..=highest_base).contains(&batch.base) {
            return Ok(suspect);
        }

        let end = batch.base.plus(batch.width);
        let overlap = end_without_gap..end;
        let ends_at_checkpoint = end == self.expected.boundary || end == self.expected.stale_epochs_from;
        Ok(match after {
            // This batch overlaps the next one. Either may have the wrong offset, so both are suspect.
            Some(after) if overlap.contains(&after.base) => Placed::SuspectUpto(after.end_position),
            // After damage, what follows must confirm the offset.
            _ if may_share_noise && after_base.is_some_and(|base| base != end) => suspect,
            Some(after) if is_dense && is_after_garbage && after.base != end => suspect,
            None if is_last && ends_at_checkpoint => believed,
            // The log has had no offset gap so far, so the gap before this batch may come from a damaged base offset.
            // No intact batch follows to confirm that offset, so the batch must end at the segment's expected end.
            None if is_dense && !is_after_garbage && after_base != Some(end) => suspect,
            // The batch would have jumped over `boundary`, an offset at which some batch is known to end.
            None if is_last && !is_after_garbage && overlap.contains(&self.expected.boundary) => suspect,
            _ => match self.ahead.disproves(self.due()..batch.base, self.position)? {
                Some(position) => Placed::SuspectUpto(position),
                None => believed,
            },
        })
    }

    /// Returns true if a flipped bit explains a wrong base offset. There are two signs of a flip:
    ///
    /// - The offset differs from the expected one in a single bit.
    /// - The offset is negative or too high for this segment. So the batch cannot be a misplaced copy of another batch
    ///   from this segment or an earlier one.
    ///
    /// A replicated log requires both signs. For a log without other replicas, one is enough.
    fn has_flipped(&self, batch: Intact, highest_base: Offset) -> bool {
        let is_one_bit_off = differ_by_one_bit(batch.base, self.due());
        let is_of_no_other_batch = !(Offset(0)..=highest_base).contains(&batch.base);
        if self.expected.is_replicated {
            is_one_bit_off && is_of_no_other_batch
        } else {
            is_one_bit_off || is_of_no_other_batch
        }
    }

    /// Returns true if the header at `position` belongs elsewhere in the log. `end` is the end offset of the batch
    /// before that header.
    ///
    /// That earlier batch cannot be trusted then. The misdirected write that put the header here may have begun inside
    /// the earlier batch, just after its base offset. The batch would look valid, but have the checksum and records of
    /// another batch of the same length.
    fn is_before_stranger(&mut self, position: u64, end: Offset) -> io::Result<bool> {
        let Some(base) = self.window.claimed_base(position)? else { return Ok(false) };
        if base == end || !(Offset(0)..self.offset_limit()).contains(&base) {
            return Ok(false);
        }
        let after = self.window.intact_at(position)?;
        // A single flipped bit explains the wrong base offset, unless the header after it is out of place too.
        if let Some(after) = after
            && differ_by_one_bit(base, end)
        {
            let is_next_stranger = match self.window.claimed_base(after.end_position)? {
                Some(next_base) => next_base == base.plus(after.width) || next_base < end,
                None => false,
            };
            if !is_next_stranger {
                return Ok(false);
            }
        }
        if base < end {
            return Ok(true);
        }
        // A higher base offset may just follow a gap from compaction. But if later batches have offsets inside that
        // gap, the gap is not real.
        if after.is_some() && !self.expected.is_dense {
            return Ok(self.ahead.disproves(end..base, position)?.is_some());
        }
        Ok(self.window.search(position + 1..position + MAX_NOISE, &(end..base.plus(1)))?.is_some())
    }

    /// Returns the true leader epoch of a batch. If the batch's header and the epoch cache disagree, the cache is
    /// normally believed. The header is believed if a neighbouring batch has the same epoch, and contradicts the cache
    /// too.
    fn epoch_of(&mut self, batch: Intact) -> io::Result<LeaderEpoch> {
        // The cache begins at the log start offset, which may lie within the batch.
        let at = |offset| self.expected.epochs.epoch_for_offset(offset);
        let cached = at(batch.base).or_else(|| at(batch.base.plus(batch.width - 1))).unwrap_or(batch.epoch);
        if cached == batch.epoch || batch.epoch == LeaderEpoch::NONE {
            return Ok(batch.epoch);
        }
        let after = self.window.intact_at(batch.end_position)?;
        let seconds = |epoch, offset| epoch == batch.epoch && at(offset) != Some(epoch);
        let is_seconded_before = seconds(self.epoch, self.due().plus(-1));
        let is_seconded_after = after.is_some_and(|after| seconds(after.epoch, after.base));
        if is_seconded_before || is_seconded_after {
            return Ok(batch.epoch);
        }
        // No neighbouring batch confirms the header's epoch. Still prefer it to the cached epoch if it lies between the
        // epochs of the neighbouring batches, and the cached epoch is doubtful. The cached epoch is doubtful if it lies
        // outside that range, or if the cache may be outdated.
        let in_order = self.epoch..=after.map_or(LeaderEpoch(i32::MAX), |after| after.epoch);
        let is_cache_weak = batch.base >= self.expected.stale_epochs_from || !in_order.contains(&cached);
        Ok(if is_cache_weak && in_order.contains(&batch.epoch) { batch.epoch } else { cached })
    }

    /// Returns the base offset of the next batch, if no gap comes first.
    fn due(&self) -> Offset {
        self.after_suspect.unwrap_or(self.next)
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
        let mut from = position + 1;
        let offsets = self.due()..self.offset_limit();
        while let Some((at, _)) = self.window.search(from..self.window.size, &offsets)? {
            // A record's value may look like a batch, so accept the find only if something else confirms its position.
            if Some(at) == declared || self.leads_to_start(at, starts)? || self.with_length(position..at)?.is_some() {
                return Ok(at);
            }
            from = at + 1;
        }
        Ok(self.window.size)
    }

    /// Follows the length fields from one batch to the next, beginning at `position`. Returns true if that leads
    /// exactly to one of the known batch positions in `starts`, or to the segment's end.
    fn leads_to_start(&mut self, mut position: u64, starts: &[u64]) -> io::Result<bool> {
        while position < self.window.size && starts.binary_search(&position).is_err() {
            let Some(end) = self.window.end_of_batch(position)? else { return Ok(false) };
            position = end;
        }
        Ok(true)
    }
}

fn differ_by_one_bit(one: Offset, other: Offset) -> bool {
    (one.0 ^ other.0).count_ones() == 1
}

/// Returns a copy of `bytes` whose length field and magic byte describe `bytes` as one batch.
fn framed(bytes: &[u8]) -> Vec<u8> {
    let mut batch = bytes.to_vec();
    if batch.len() >= HEADER_LENGTH {
        batch[8..LOG_OVERHEAD].copy_from_slice(&((bytes.len() - LOG_OVERHEAD) as i32).to_be_bytes());
        batch[MAGIC_AT] = 2;
    }
    batch
}

/// Returns a copy of a batch in which all fields outside the checksum are rewritten: base offset, length, leader epoch
/// and magic byte.
pub(super) fn mended(bytes: &[u8], base: Offset, epoch: LeaderEpoch) -> Vec<u8> {
    let mut batch = framed(bytes);
    if batch.len() >= HEADER_LENGTH {
        patch_base_offset_and_epoch(&mut batch, base, epoch);
    }
    batch
}
