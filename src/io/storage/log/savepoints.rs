//! Keeps recent producer states in memory, as *savepoints*. A truncation then replays only the last few batches, and
//! not the whole segment.

use std::ops::RangeInclusive;

use bytes::Bytes;
use model::{Offset, Timestamp};
use replication::producers::Producers;

/// The appended bytes between two savepoints, unless segments are small or the state is large.
const SPACING: u64 = 4 << 20;

/// After a savepoint (a copy of the producer state in memory), the log must grow by at least this many times the
/// savepoint's size before the next one is taken. This bounds the cost that savepoints add to appends.
const SPACING_BY_SIZE: u64 = 32;

/// No savepoint is taken of a state with more producers than this, because it would use too much memory.
const MAX_PRODUCERS: usize = 10_000;

/// At most two snapshots. The older one is at or below the high watermark.
#[derive(Debug, Default)]
pub(super) struct Savepoints {
    older: Option<(Offset, Bytes)>,
    newer: Option<(Offset, Bytes)>,
    bytes_since: u64,
}

impl Savepoints {
    /// Counts appended bytes. Returns true if [`Savepoints::take`] is due.
    pub(super) fn count(&mut self, bytes: u64, segment_bytes: u64, high_watermark: Offset) -> bool {
        self.bytes_since += bytes;
        if self.bytes_since < SPACING.min(segment_bytes / 4) {
            return false;
        }
        match &self.newer {
            Some((offset, state)) => {
                *offset <= high_watermark && self.bytes_since >= SPACING_BY_SIZE * state.len() as u64
            }
            None => true,
        }
    }

    pub(super) fn take(&mut self, producers: &Producers) {
        self.bytes_since = 0;
        if producers.len() <= MAX_PRODUCERS {
            self.older = self.newer.replace((producers.end_offset(), producers.to_snapshot()));
        }
    }

    pub(super) fn newest_in(
        &self,
        offsets: RangeInclusive<Offset>,
        now: Timestamp,
        expiration_ms: i64,
    ) -> Option<Producers> {
        let (offset, state) = self.newer.iter().chain(&self.older).find(|(offset, _)| offsets.contains(offset))?;
        Producers::from_snapshot(state, *offset, now, expiration_ms).ok()
    }

    pub(super) fn forget_above(&mut self, end: Offset) {
        while self.newer.as_ref().is_some_and(|(offset, _)| *offset > end) {
            self.newer = self.older.take();
        }
    }
}
