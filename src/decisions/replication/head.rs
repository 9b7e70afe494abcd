//! The head of a log: where it starts, why it starts there, and which records it knows that it lacks.
//!
//! `storage::log` publishes one [`Head`] together with its segments, and stores it. A replica that cannot copy a log
//! from its first record is given a [`Beginning`] by whoever knows the earlier ones: its leader, the tier, the log that
//! it is moved from, or a mirror's source.

use std::ops::Range;

use bytes::Bytes;
pub use model::Origin;
use model::batch::Batch;
use model::{LeaderEpoch, Offset, Timestamp};

use crate::epochs::{CheckpointError, EpochCache};
use crate::producers::{Producers, SnapshotError};

/// The most entries of [`Head::dropped`]. Beyond that, the two oldest become one that spans both.
const MAX_DROPPED: usize = 32;

/// What a log knows of itself that its segments do not tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The log start offset.
    pub start: Offset,
    /// Why the log starts there.
    pub origin: Origin,
    /// An offset that the log had committed or synced before it became shorter. See [`Head::lost_end`].
    pub had: Option<Offset>,
    /// The committed records that the replica has given up, in that order.
    pub dropped: Vec<Dropped>,
}

/// Committed records that a partition goes on without.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dropped {
    /// Their offsets, which later records may have again.
    pub offsets: Range<Offset>,
    /// When they were given up.
    pub at: Timestamp,
}

impl Dropped {
    /// The end of the offsets if only a replica that is away can tell how many there were, if any.
    pub const UNKNOWN_END: Offset = Offset(i64::MAX);
    /// How long operators are told.
    const REPORTED_MS: u64 = 24 * 3_600_000;

    /// Returns true while operators are told. A time far in the future comes from a wrong clock, and does not count.
    pub fn is_recent(&self, now: Timestamp) -> bool {
        now.0.abs_diff(self.at.0) < Self::REPORTED_MS
    }
}

impl Head {
    /// Returns the offset that a log which ends at `end` must reach to be whole again, if it is short.
    pub fn lost_end(&self, end: Offset) -> Option<Offset> {
        self.had.filter(|had| end < *had)
    }

    /// Raises the start over committed records. A lower offset changes nothing.
    pub fn advance(&mut self, start: Offset) {
        if start > self.start {
            self.start = start;
            self.origin = Origin::Trimmed;
        }
    }

    /// Notes that the records from `offset` on are removed. `uncommitted` reaches from the high watermark to the end.
    pub fn cut(&mut self, offset: Offset, uncommitted: Range<Offset>) {
        // An earlier loss that has been made good must not count again.
        self.had = self.lost_end(uncommitted.end);
        let high_watermark = uncommitted.start;
        if offset.max(self.start) < high_watermark {
            self.had = self.had.max(Some(high_watermark));
        }
    }

    /// Moves the start, in either direction, of a log that keeps none of its records.
    pub fn restart(&mut self, start: Offset, origin: Origin) {
        self.start = start;
        self.origin = if start == Offset(0) { Origin::New } else { origin };
    }

    /// Notes that the partition goes on without these committed records. The log then counts as whole.
    pub fn give_up(&mut self, offsets: Range<Offset>, at: Timestamp) {
        self.had = None;
        self.note_dropped(offsets, at);
    }

    /// As [`Head::give_up`], but a short log stays short.
    pub fn note_dropped(&mut self, offsets: Range<Offset>, at: Timestamp) {
        if offsets.is_empty() {
            return;
        }
        self.dropped.retain(|earlier| earlier.is_recent(at) && earlier.offsets != offsets);
        self.dropped.push(Dropped { offsets, at });
        if self.dropped.len() > MAX_DROPPED {
            let oldest = self.dropped.remove(0).offsets;
            let next = &mut self.dropped[0].offsets;
            *next = next.start.min(oldest.start)..next.end.max(oldest.end);
        }
    }
}

/// All that a log begins with when it starts over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beginning {
    /// The log start offset. It is below the [base](Beginning::base) if the tier has the records in between, and above
    /// it if it lies within `first_batch`.
    pub start: Offset,
    /// Why the log starts there.
    pub origin: Origin,
    /// The leader epochs from the start on.
    pub epochs: EpochCache,
    /// The producer state at the base offset.
    pub producers: Producers,
    /// The batch that the start cuts in two, or nothing.
    pub first_batch: Bytes,
}

/// Why the state that comes with a remote segment cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TierStateError {
    /// The leader epoch checkpoint cannot be parsed.
    #[error("the leader epochs are damaged: {0}")]
    Epochs(#[from] CheckpointError),
    /// It has nothing to say about these offsets.
    #[error("there is no leader epoch for the offsets from {} to {}", .0.start, .0.end)]
    NoEpoch(Range<Offset>),
    /// The producer snapshot cannot be parsed.
    #[error("the producer snapshot is damaged: {0}")]
    Snapshot(#[from] SnapshotError),
}

impl Beginning {
    /// An empty log at `start`, which knows no producer (`UnifiedLog.truncateFullyAndStartAt`).
    pub fn at(start: Offset) -> Self {
        Self::after(Producers::starting_at(start))
    }

    /// An empty log at the end offset of `producers`.
    pub fn after(producers: Producers) -> Self {
        Self {
            start: producers.end_offset(),
            origin: Origin::Trimmed,
            epochs: EpochCache::default(),
            producers,
            first_batch: Bytes::new(),
        }
    }

    /// A log with one batch, which starts at `start` or at the nearer end of that batch. `producers` is the state at the
    /// batch's base offset.
    pub fn within(batch: &Batch<'_>, start: Offset, producers: Producers) -> Self {
        debug_assert_eq!(producers.end_offset(), batch.base_offset(), "the producer state should precede the batch");
        let start = start.clamp(batch.base_offset(), batch.last_offset());
        let mut epochs = EpochCache::default();
        epochs.assign(batch.leader_epoch(), start);
        Self { start, epochs, first_batch: Bytes::copy_from_slice(batch.bytes()), ..Self::after(producers) }
    }

    /// A log that leaves the offsets `remote` in the tier, with their leader epoch checkpoint and the producer snapshot
    /// at their end (`TierStateMachine`).
    ///
    /// # Errors
    /// See [`TierStateError`].
    pub fn behind_tier(remote: Range<Offset>, checkpoint: &[u8], snapshot: &[u8]) -> Result<Self, TierStateError> {
        let mut epochs = EpochCache::from_checkpoint(&String::from_utf8_lossy(checkpoint))?;
        epochs.truncate_from_end(remote.end);
        epochs.truncate_from_start(remote.start);
        // The broker that copied the segment may have had a higher start offset than today's leader.
        let start = match epochs.earliest() {
            Some((_, first)) if first < remote.end => first,
            _ => return Err(TierStateError::NoEpoch(remote)),
        };
        // Idle producers expire at the next periodic check.
        let producers = Producers::from_snapshot(snapshot, remote.end, Timestamp(0), i64::MAX)?;
        Ok(Self { start, epochs, ..Self::after(producers) })
    }

    /// Marks the beginning as that of a mirror's copy.
    pub fn skipped(self) -> Self {
        Self { origin: Origin::Skipped, ..self }
    }

    /// The base offset of the first segment.
    pub fn base(&self) -> Offset {
        self.producers.end_offset()
    }

    /// The log end offset.
    pub fn end(&self) -> Offset {
        Batch::first(&self.first_batch).map_or(self.base(), |batch| batch.next_offset())
    }

    /// The leader epoch of the last record.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest_epoch()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_offsets_are_all_covered_by_a_bounded_list_for_a_day() {
        let mut head = Head::default();
        for first in (0..100).step_by(2) {
            head.note_dropped(Offset(first)..Offset(first + 1), Timestamp(0));
        }
        assert_eq!(head.dropped.len(), MAX_DROPPED);
        assert!((0..100).step_by(2).all(|at| head.dropped.iter().any(|it| it.offsets.contains(&Offset(at)))));
        assert!(head.dropped[0].is_recent(Timestamp(86_399_999)));
        head.note_dropped(Offset(7)..Offset(8), Timestamp(86_400_000));
        assert_eq!(head.dropped.len(), 1);
    }
}
