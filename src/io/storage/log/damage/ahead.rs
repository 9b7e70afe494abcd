//! Tells a real offset gap, which compaction has left, from a false one, which a write to the wrong place has caused.
//!
//! Such a write can overwrite batches with copies of later batches. The copies are intact and in order, so they look
//! like the batches after a gap. Only the bytes after the copies reveal the fault: there, the offsets fall back into
//! the gap, or the originals of the copies follow. For example, in the sequence 10, 11, 50, 51, 14, 15, the batches 50
//! and 51 have overwritten 12 and 13.

use std::io;
use std::ops::Range;

use model::Offset;

use super::window::{Intact, Window};

/// The order of the batches is followed for at least this many bytes after a gap.
const REACH: u64 = 64 << 10;
/// The number of bytes after a run that are searched for lower offsets.
pub(super) const MAX_NOISE: u64 = 2 << 20;

/// A run of intact batches with rising offsets, which is read ahead of a walk.
pub(super) struct Ahead {
    window: Window,
    /// True if suspect batches can be fetched again.
    is_replicated: bool,
    /// The position after the run.
    end: u64,
    /// The offsets of the run's last batch.
    last: Range<Offset>,
    stop: Stop,
}

#[derive(Clone, Copy)]
enum Stop {
    NotYet,
    /// The segment ends, or nothing contradicts the run.
    Harmless,
    /// The intact batch at this position has a base offset below the run's end offset.
    FallsBack(u64, Intact),
}

impl Ahead {
    pub(super) fn new(window: Window, is_replicated: bool) -> Self {
        Self { window, is_replicated, end: 0, last: Offset(0)..Offset(0), stop: Stop::NotYet }
    }

    /// Checks whether the offset `gap` before the batch at `position` was caused by a write to the wrong place, and not
    /// by compaction. If so, returns the position at which the misplaced bytes end. `position` must rise from call to
    /// call.
    pub(super) fn disproves(&mut self, gap: Range<Offset>, position: u64) -> io::Result<Option<u64>> {
        if position >= self.end {
            // The walk has passed the last run, so begin a new one.
            self.end = position;
            self.last = gap.clone();
            self.stop = Stop::NotYet;
        }
        if self.end < position + REACH {
            self.read_upto(position + 2 * REACH, gap.start)?;
        }
        let Stop::FallsBack(at, rival) = self.stop else { return Ok(None) };
        if rival.base == gap.end && self.is_replicated {
            return self.end_of_repetition(rival);
        }
        if !gap.contains(&rival.base) {
            return Ok(None);
        }
        // Require a second batch that falls back. A single one may just have a damaged base offset.
        match self.successor(rival)? {
            Some(second) if second.base < self.last.end => Ok(Some(at)),
            _ => Ok(None),
        }
    }

    fn read_upto(&mut self, horizon: u64, lowest: Offset) -> io::Result<()> {
        self.window.wanted_end = horizon;
        while matches!(self.stop, Stop::NotYet) && self.end < horizon {
            if let Some(batch) = self.window.intact_at(self.end)?.filter(|batch| batch.base >= self.last.end) {
                self.end = batch.end_position;
                self.last = offsets(batch);
                continue;
            }
            let rival = self.window.search(self.end..self.end + MAX_NOISE, &(lowest..self.last.end))?;
            self.stop = rival.map_or(Stop::Harmless, |(at, batch)| Stop::FallsBack(at, batch));
        }
        Ok(())
    }

    /// Checks whether the batches after an offset gap occur twice in the segment, the second time starting with
    /// `batch`. If so, returns the position after the second occurrence. One of the two was written to the wrong place,
    /// but it is unknown which.
    fn end_of_repetition(&mut self, mut batch: Intact) -> io::Result<Option<u64>> {
        while batch.base < self.last.start {
            let Some(next) = self.successor(batch)? else { return Ok(None) };
            batch = next;
        }
        Ok((batch.base == self.last.start).then_some(batch.end_position))
    }

    fn successor(&mut self, batch: Intact) -> io::Result<Option<Intact>> {
        Ok(self.window.intact_at(batch.end_position)?.filter(|next| next.base >= offsets(batch).end))
    }
}

fn offsets(batch: Intact) -> Range<Offset> {
    batch.base..Offset(batch.base.0.saturating_add(batch.width))
}
