//! Tells a gap that compaction has left from one that a write to the wrong place feigns.
//!
//! Copies of later batches are intact and in order. What gives them away lies behind them: there the offsets fall back
//! to those of the gap, or the originals follow.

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
    /// The offsets of its last batch.
    last: Range<Offset>,
    stop: Stop,
}

#[derive(Clone, Copy)]
enum Stop {
    NotYet,
    /// The segment ends, or nothing contradicts the run.
    Harmless,
    /// An intact batch at this position begins below the run's end.
    FallsBack(u64, Intact),
}

impl Ahead {
    pub(super) fn new(window: Window, is_replicated: bool) -> Self {
        Self { window, is_replicated, end: 0, last: Offset(0)..Offset(0), stop: Stop::NotYet }
    }

    /// If the batches from `position` on only feign the `gap` before them, returns where the suspect bytes end.
    /// Positions must rise from call to call.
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
        // One batch alone may have a damaged base offset.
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

    /// Returns where the run ends if it comes a second time from `batch` on. Either of the two may be the copy.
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
