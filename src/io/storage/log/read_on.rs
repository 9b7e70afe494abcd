//! Plans a read that continues where an earlier read has ended, without searching the file.
//!
//! [`Log::read_on`] leaves a *bookmark* in [`Positions`](super::positions::Positions): the offset and the file position
//! at which the read has ended. The next such read from that offset starts at that position.
//!
//! Each bookmark is used only once. So if a client receives damaged bytes and asks for the same offset again, the
//! second read takes the ordinary path, which looks at the file. The checksum does not cover the base offset, so no
//! client would notice damage there. We therefore compare the first batch's base offset with the expected one, unless
//! the batch was just written.

use std::cell::{Cell, OnceCell};
use std::ops::Range;
use std::sync::Arc;

use model::{Offset, Timestamp};

use super::damage::Condition;
use super::positions::{Boundary, SPACING};
use super::read::{position_of, whole_batches};
use super::segment::Segment;
use super::{Log, ReadError, Slice};

/// Which batches of a read are checked for damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verify {
    /// None of them.
    Nothing,
    /// Those that were neither written nor checked in the last few minutes.
    Stale,
    /// All of them.
    Everything,
}

/// How much a read may return.
#[derive(Clone, Copy, Debug)]
pub struct ReadSize {
    /// The limit for the size of the batches.
    pub max_bytes: usize,
    /// A reader that gets less than this waits for more (`fetch.min.bytes`).
    pub min_bytes: usize,
    /// True if the first batch may exceed the limit.
    pub min_one_batch: bool,
    /// True if the read ends with the first batch that is not [ordinary](Slice::is_known_ordinary).
    pub ends_at_unusual: bool,
}

impl ReadSize {
    /// Returns the size of a read that has at least one batch, and does not wait for more.
    pub fn at_most(max_bytes: usize) -> Self {
        Self { max_bytes, min_bytes: 1, min_one_batch: true, ends_at_unusual: false }
    }

    /// Returns true if the reader hardly notices a slice that is [`SPACING`] bytes shorter than it could be.
    fn may_fall_short(self) -> bool {
        self.max_bytes as u64 >= 8 * SPACING && self.min_bytes <= self.max_bytes / 4
    }
}

impl Log {
    /// As [`Log::read`], but remembers where the slice ends, so that the reader's next read is cheaper. A large slice
    /// may be up to 64 KiB shorter than its limit permits. Also reads and checks the batches that `choose_check` asks
    /// for, or all of them if the segment may be damaged.
    pub fn read_on(
        &self,
        offsets: Range<Offset>,
        size: ReadSize,
        now: Timestamp,
        choose_check: impl Fn(&Slice) -> Verify,
    ) -> Result<Slice, ReadError> {
        let chosen = OnceCell::new();
        let checked_from = Cell::new(None);
        let check_from = |segment: &Segment, slice: &Slice| {
            let position = match chosen.get_or_init(|| choose_check(slice)) {
                Verify::Nothing => None,
                Verify::Stale => segment.positions.lock().recent.first_stale(slice.bytes(), now),
                Verify::Everything => Some(slice.position),
            };
            checked_from.set(position);
            position
        };
        let from_file = || self.read_with(offsets.clone(), size, check_from);
        if offsets.is_empty() {
            return from_file();
        }
        let (segment, _) = self.view.segment_with(offsets.start);
        let version = segment.positions.lock().version();
        let has_right_base = |slice: &Slice| self.is_fresh(slice.from, now) || begins_as_planned(slice);
        let slice = match self.plan_from_bookmark(&segment, offsets.clone(), size) {
            Some(slice) if check_from(&segment, &slice).is_none() && has_right_base(&slice) => slice,
            _ => from_file()?,
        };
        let is_of_segment = slice.file.as_ref().zip(segment.file_if_open()).is_some_and(|(a, b)| Arc::ptr_eq(a, &b));
        if !is_of_segment {
            return Ok(slice);
        }
        let end = Boundary { offset: slice.next_offset, position: slice.bytes().end };
        let mut positions = segment.positions.lock();
        if !slice.ends_at_roll {
            positions.leave_bookmark(end, version);
        }
        if let Some(start) = checked_from.get() {
            positions.note_checked(start..end.position, now, version);
        }
        Ok(slice)
    }

    /// Plans a read from the file position at which an earlier read has ended. Returns `None` if that position is not
    /// known, if the segment may be damaged, or in any other unusual case, such as a first batch that does not fit.
    fn plan_from_bookmark(&self, segment: &Arc<Segment>, offsets: Range<Offset>, size: ReadSize) -> Option<Slice> {
        let Range { start: from, end: upto } = offsets;
        let position = segment.positions.lock().take_bookmark(from)?;
        let log_end = self.view.end();
        let (current, next_base) = self.view.segment_with(from);
        if !Arc::ptr_eq(segment, &current) || *segment.condition.lock() != Condition::default() {
            return None;
        }
        let file = self.file_of(segment, log_end.base).ok()?;
        let is_active = segment.base == log_end.base;
        let segment_end = match is_active {
            true => Boundary { offset: log_end.end, position: log_end.size },
            false => Boundary { offset: next_base?, position: segment.size() },
        };
        let max = position + (size.max_bytes as u64).min(i32::MAX as u64);
        let (known_limit, known_cut) = {
            let positions = segment.positions.lock();
            (positions.of(upto), positions.floor(max, size.may_fall_short()))
        };
        let limit = if upto >= segment_end.offset {
            segment_end
        } else {
            let position = known_limit.or_else(|| position_of(segment, &file, upto, segment_end.position).ok())?;
            Boundary { offset: upto, position }
        };
        let end = match known_cut {
            _ if limit.position <= max => limit,
            Some(cut) => cut,
            None => {
                let (position, offset) = whole_batches(segment, &file, position, max, limit.position).ok()?;
                Boundary { offset, position }
            }
        };
        let is_sound = position < end.position && from < end.offset && end.offset <= limit.offset;
        if !is_sound || from < self.local_start_offset() || self.is_offline() {
            return None;
        }
        let slice = Slice {
            file: Some(file),
            position,
            len: u32::try_from(end.position - position).ok()?,
            first_batch_larger_than_max: false,
            ends_at_roll: !is_active && end == segment_end && end.offset < upto.min(log_end.end),
            from,
            next_offset: end.offset,
            is_known_ordinary: segment.is_ordinary_from(position),
        };
        if size.ends_at_unusual { slice.through_first_unusual().ok() } else { Some(slice) }
    }
}

/// Returns true if the page cache has the first batch, with the base offset that was asked for.
fn begins_as_planned(slice: &Slice) -> bool {
    let mut base = [0; 8];
    let read = slice.file.as_ref().map(|file| file.read_cached_at(&mut base, slice.position));
    matches!(read, Some(Ok(Some(8)))) && i64::from_be_bytes(base) == slice.from.0
}
