//! The head of a log: where the log starts, why it starts there, and which committed records it is known to lack.
//!
//! Segment files alone cannot tell whether missing records were deleted on purpose or were lost. An election needs to
//! know this, or it could choose a replica that has lost committed records. For example, a replica has offsets 0 to
//! 999, all committed:
//!
//! 1. DeleteRecords raises the start to 400. The head stores that start, with `Origin::Trimmed` as the reason.
//! 2. The log is cut back to end at 900, below its high watermark. The head remembers that the log had reached 1,000.
//!    Such a log is *short*.
//! 3. If the replica fetches offsets 900 to 999 again, it is no longer short. If the partition goes on without these
//!    records, `Head::give_up` lists them as dropped, and they are reported for 24 hours.
//!
//! `storage::log` stores the [`Head`], and publishes it together with the segments.
//!
//! Some replicas cannot continue from their own log end offset, such as a follower whose log ends at 300 when the
//! leader's starts at 400. Such a replica starts over from a [`Beginning`], which holds the state that the missing
//! records would have built. The beginning comes from the leader, the remote tier, the log that is being moved to
//! another directory, or a mirror's source.

use std::ops::Range;

use bytes::Bytes;
pub use model::Origin;
use model::batch::Batch;
use model::{LeaderEpoch, Offset, Timestamp};

use crate::epochs::{CheckpointError, EpochCache};
use crate::producers::{Producers, SnapshotError};

/// The maximum number of entries in [`Head::dropped`]. Beyond that, the two oldest are merged into one that spans both.
const MAX_DROPPED: usize = 32;

/// The facts about a log that cannot be derived from its segments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The log start offset.
    pub start: Offset,
    /// Why the log starts there.
    pub origin: Origin,
    /// An offset that the log had committed or synced before it became shorter. See [`Head::lost_end`].
    pub had: Option<Offset>,
    /// The ranges of committed records that were lost for good, in the order in which the partition went on without
    /// them.
    pub dropped: Vec<Dropped>,
}

/// Committed records that were lost, and that the partition has given up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dropped {
    /// The offsets of the lost records. Later records may reuse these offsets.
    pub offsets: Range<Offset>,
    /// When they were given up.
    pub at: Timestamp,
}

impl Dropped {
    /// The end of `offsets` when only an unavailable replica knows how many records were lost, if any.
    pub const UNKNOWN_END: Offset = Offset(i64::MAX);
    /// How long a loss is reported to operators, in milliseconds.
    const REPORTED_MS: u64 = 24 * 3_600_000;

    /// Returns true for 24 hours after the records were dropped, while the loss should be reported. If `at` is more
    /// than 24 hours in the future, it comes from a wrong clock, and does not count as recent.
    pub fn is_recent(&self, now: Timestamp) -> bool {
        now.0.abs_diff(self.at.0) < Self::REPORTED_MS
    }
}

impl Head {
    /// If the log has lost its newest records, returns the offset at which they ended. Returns `None` if the log, which
    /// now ends at `end`, has lost none or has reached that offset again.
    pub fn lost_end(&self, end: Offset) -> Option<Offset> {
        self.had.filter(|had| end < *had)
    }

    /// Raises the log start offset because committed records were deleted. A lower offset changes nothing.
    pub fn advance(&mut self, start: Offset) {
        if start > self.start {
            self.start = start;
            self.origin = Origin::Trimmed;
        }
    }

    /// Notes a truncation to `offset`. If that removes committed records, remembers how far they went, so that
    /// [`Head::lost_end`] reports the loss. `uncommitted` runs from the high watermark to the log end offset before the
    /// truncation.
    pub fn cut(&mut self, offset: Offset, uncommitted: Range<Offset>) {
        // Forget an earlier loss if the log has since regained those offsets, so that it does not count again.
        self.had = self.lost_end(uncommitted.end);
        let high_watermark = uncommitted.start;
        if offset.max(self.start) < high_watermark {
            self.had = self.had.max(Some(high_watermark));
        }
    }

    /// Sets the start of a log that discards all its records. The new start may be higher or lower than the old one.
    pub fn restart(&mut self, start: Offset, origin: Origin) {
        self.start = start;
        self.origin = if start == Offset(0) { Origin::New } else { origin };
    }

    /// Notes that the partition goes on without these committed records. The log then no longer counts as short.
    pub fn give_up(&mut self, offsets: Range<Offset>, at: Timestamp) {
        self.had = None;
        self.note_dropped(offsets, at);
    }

    /// Lists the records as dropped, as [`Head::give_up`] does, but a short log stays short.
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

/// The initial state of a log that starts over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beginning {
    /// The log start offset. It can differ from the [base offset](Beginning::base) of the first local segment. It is
    /// lower if remote storage has the records in between, and higher if the log starts inside `first_batch`.
    pub start: Offset,
    /// Why the log starts there.
    pub origin: Origin,
    /// The leader epochs from the start on.
    pub epochs: EpochCache,
    /// The producer state at the base offset.
    pub producers: Producers,
    /// The batch that contains the log start offset, if the log starts inside a batch. Otherwise empty.
    pub first_batch: Bytes,
}

/// Why the state that comes with a remote segment cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TierStateError {
    /// The leader epoch checkpoint cannot be parsed.
    #[error("the leader epochs are damaged: {0}")]
    Epochs(#[from] CheckpointError),
    /// The leader epoch checkpoint has no entry for these offsets.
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

    /// A log that holds only `batch`, and starts at `start`. A `start` outside the batch is clamped to the batch's
    /// offsets. `producers` is the producer state at the batch's base offset.
    pub fn within(batch: &Batch<'_>, start: Offset, producers: Producers) -> Self {
        debug_assert_eq!(producers.end_offset(), batch.base_offset(), "the producer state should precede the batch");
        let start = start.clamp(batch.base_offset(), batch.last_offset());
        let mut epochs = EpochCache::default();
        epochs.assign(batch.leader_epoch(), start);
        Self { start, epochs, first_batch: Bytes::copy_from_slice(batch.bytes()), ..Self::after(producers) }
    }

    /// A log that continues after the offsets `remote`, which stay in the remote tier (`TierStateMachine`).
    /// `checkpoint` has the leader epochs of those offsets, and `snapshot` has the producer state at their end.
    ///
    /// # Errors
    /// See [`TierStateError`].
    pub fn behind_tier(remote: Range<Offset>, checkpoint: &[u8], snapshot: &[u8]) -> Result<Self, TierStateError> {
        let mut epochs = EpochCache::from_checkpoint(&String::from_utf8_lossy(checkpoint))?;
        epochs.truncate_from_end(remote.end);
        epochs.truncate_from_start(remote.start);
        // The broker that uploaded the segment may have had a higher log start offset than the current leader. The
        // segment's epoch checkpoint then begins above `remote.start`. Start this log where the checkpoint begins.
        let start = match epochs.earliest() {
            Some((_, first)) if first < remote.end => first,
            _ => return Err(TierStateError::NoEpoch(remote)),
        };
        // Load all producers. The idle ones expire at the next periodic check.
        let producers = Producers::from_snapshot(snapshot, remote.end, Timestamp(0), i64::MAX)?;
        Ok(Self { start, epochs, ..Self::after(producers) })
    }

    /// Notes that the log may start here because a mirror has jumped over offsets that its source cluster had deleted.
    /// Normally a log's start offset proves that all earlier offsets were committed, because only committed records are
    /// deleted. The start offset of such a log proves no such thing.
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
