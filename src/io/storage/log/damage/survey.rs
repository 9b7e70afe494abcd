//! Reads one segment and its indexes in steps, and lists what is wrong with them.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use model::batch::Batch;
use model::{LeaderEpoch, Offset, Timestamp};
use replication::producers::Producers;
use replication::validate::BatchInfo;
use sorting::Order as _;

use super::aborted::AbortedCheck;
use super::walk::{Expected, Found, Walk, mended};
use super::window::Window;
use crate::log::AbortedTxn;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::offset_index::OffsetEntry;
use crate::log::segment::Segment;
use crate::log::time_index::TimeEntry;

/// The number of bytes after which a step ends.
pub(super) const STEP_BYTES: u64 = 1 << 20;

/// A stretch of a segment.
#[derive(Clone, Debug)]
pub(super) enum Part {
    /// Good batches at these positions.
    Intact(Range<u64>),
    /// One batch, with the base offset and the leader epoch that it should have.
    Mendable(Range<u64>, Offset, LeaderEpoch),
    /// Damaged bytes, and the offsets between the good batches around them.
    Garbage(Range<u64>, Range<Offset>),
}

pub(in crate::log) struct Survey {
    pub(super) segment: Arc<Segment>,
    pub(super) walk: Walk,
    pub(super) parts: Vec<Part>,
    /// The offset after the last good batch before each part.
    ends_before: Vec<Offset>,
    /// What the `.txnindex` should have.
    pub(super) aborted: Vec<AbortedTxn>,
    /// The offset ranges in which the leader epoch cache is wrong, each with the epoch that its batches have.
    pub(super) other_epochs: Vec<(LeaderEpoch, Range<Offset>)>,
    stored_aborted: Option<Vec<AbortedTxn>>,
    aborted_check: AbortedCheck,
    indexes: IndexCheck,
    /// The positions in the offset index, at which a walk can resume after damage.
    starts: Vec<u64>,
}

/// The index entries that no batch has confirmed yet.
struct IndexCheck {
    offsets: VecDeque<OffsetEntry>,
    times: VecDeque<TimeEntry>,
    newest: Timestamp,
    is_wrong: bool,
}

impl Survey {
    /// `producers` is the exact state at the base offset, if that is known.
    pub(super) fn new(
        segment: Arc<Segment>,
        window: Window,
        expected: Expected,
        producers: Option<Producers>,
    ) -> io::Result<Self> {
        let entries = unless_corrupt(segment.index_entries())?;
        let stored_aborted = unless_corrupt(segment.aborted())?;
        let is_unreadable = entries.is_none();
        let (offsets, times) = entries.unwrap_or_default();
        let is_wrong = is_unreadable || !offsets.is_sorted_by_key(|entry| entry.last_offset);
        let mut starts = Vec::from_iter(offsets.iter().map(|entry| entry.position));
        starts.order();
        let is_exact = producers.is_some();
        Ok(Self {
            walk: Walk::new(window, expected, 0, segment.base),
            segment,
            parts: Vec::new(),
            ends_before: Vec::new(),
            aborted: Vec::new(),
            other_epochs: Vec::new(),
            aborted_check: AbortedCheck::new(
                producers.unwrap_or_default(),
                is_exact,
                stored_aborted.as_deref().unwrap_or_default(),
            ),
            stored_aborted,
            indexes: IndexCheck { offsets: offsets.into(), times: times.into(), newest: Timestamp::NONE, is_wrong },
            starts,
        })
    }

    /// Reads about a megabyte, and calls `visit` with each good batch. Returns the number of bytes read, which is 0 at
    /// the end.
    pub(super) fn step(&mut self, mut visit: impl FnMut(&Batch<'_>)) -> io::Result<u64> {
        let from = self.walk.position;
        while self.walk.position - from < STEP_BYTES {
            let next = self.walk.next;
            let part = match self.walk.advance(&self.starts)? {
                None => break,
                Some(Found::Batch(bytes)) => Part::Intact(bytes),
                Some(Found::Mendable(bytes, base, epoch)) => Part::Mendable(bytes, base, epoch),
                Some(Found::Garbage(bytes)) => Part::Garbage(bytes, next..self.walk.expected.end.unwrap_or(next)),
            };
            self.inspect(&part, &mut visit)?;
            match (self.parts.last_mut(), part) {
                (Some(Part::Intact(last)), Part::Intact(bytes))
                | (Some(Part::Garbage(last, _)), Part::Garbage(bytes, _)) => {
                    last.end = bytes.end;
                }
                (_, part) => {
                    self.parts.push(part);
                    self.ends_before.push(next);
                }
            }
        }
        Ok(self.walk.position - from)
    }

    /// Drops the part with index `at`, and all later parts.
    pub(super) fn truncate(&mut self, at: usize) {
        self.parts.truncate(at);
        self.walk.next = self.ends_before[at];
    }

    fn inspect(&mut self, part: &Part, visit: &mut impl FnMut(&Batch<'_>)) -> io::Result<()> {
        let copy;
        let (position, bytes) = match part {
            Part::Intact(bytes) => (bytes.start, self.walk.window.bytes(bytes.clone())?),
            Part::Mendable(bytes, base, epoch) => {
                copy = mended(self.walk.window.bytes(bytes.clone())?, *base, *epoch);
                (bytes.start, &*copy)
            }
            Part::Garbage(..) => {
                self.aborted_check.pass_damage();
                return Ok(());
            }
        };
        let batch = Batch::first(bytes).map_err(corrupt)?;
        let offsets = batch.base_offset()..batch.next_offset();
        let epoch = batch.leader_epoch();
        if let Some(Part::Garbage(_, missing)) = self.parts.last_mut() {
            missing.end = offsets.start;
        }
        if epoch.0 >= 0 && self.walk.expected.epochs.epoch_for_offset(offsets.start).is_some_and(|it| it != epoch) {
            match self.other_epochs.last_mut() {
                Some((last, range)) if *last == epoch => range.end = offsets.end,
                _ => self.other_epochs.push((epoch, offsets)),
            }
        }
        self.indexes.confirm(&batch, position);
        if let Ok(info) = BatchInfo::of(&batch, 0) {
            self.aborted.extend(self.aborted_check.entry_for(&info));
        }
        visit(&batch);
        Ok(())
    }

    /// Returns true if the disk has refused to read some bytes. Those bytes may still be intact.
    pub(super) fn has_unreadable_bytes(&self) -> bool {
        self.walk.window.read_error.is_some()
    }

    pub(super) fn has_damaged_bytes(&self) -> bool {
        self.parts.iter().any(|part| !matches!(part, Part::Intact(_)))
    }

    /// Returns true if an index contradicts the batches. The active segment may have grown while it was being read, so
    /// its indexes may also have entries for newer batches.
    pub(super) fn has_wrong_index(&self, is_sealed: bool) -> bool {
        let IndexCheck { offsets, times, newest, is_wrong } = &self.indexes;
        if *is_wrong || self.has_wrong_aborted(is_sealed) {
            return true;
        }
        if is_sealed {
            let has_unconfirmed = !offsets.is_empty() || !times.is_empty();
            return has_unconfirmed || self.segment.max_timestamp_so_far().timestamp != *newest;
        }
        // An unconfirmed entry is valid only if its batch was appended after the survey began.
        offsets.iter().any(|entry| entry.last_offset < self.walk.next)
            || times.iter().any(|entry| entry.timestamp <= *newest)
    }

    /// Returns true if the `.txnindex` is unreadable, or contradicts the markers.
    pub(super) fn has_wrong_aborted(&self, is_sealed: bool) -> bool {
        let is_examined = |txn: &&AbortedTxn| is_sealed || txn.last_offset < self.walk.next;
        self.stored_aborted.as_ref().is_none_or(|stored| !stored.iter().take_while(is_examined).eq(&self.aborted))
    }

    /// Returns true if a `.txnindex` that is written from this survey may not cover all aborted records.
    ///
    /// For example, a transaction has batches at offsets 397 and 398, and is aborted at 400. If both the batch at 397
    /// and the index are damaged, the new entry begins at 398. Once 397 is back, consumers would take it for committed.
    pub(in crate::log) fn may_lack_aborted(&self) -> bool {
        if self.has_wrong_aborted(true) {
            return self.aborted_check.has_guessed_from(self.segment.base);
        }
        // The index contradicts nothing. But it may have lost the very entry whose batches are damaged too. Only in a
        // compacted log are markers without an entry common.
        let first_damage = self.parts.iter().find_map(|part| match part {
            Part::Garbage(_, missing) => Some(missing.start),
            _ => None,
        });
        self.walk.expected.is_dense && first_damage.is_some_and(|offset| self.aborted_check.has_guessed_from(offset))
    }
}

impl IndexCheck {
    /// Compares the index entries up to `batch` with that batch. The check is lenient, because an entry written by
    /// Apache Kafka may have a batch's first offset or its last one, or may cover several batches.
    fn confirm(&mut self, batch: &Batch<'_>, position: u64) {
        self.newest = self.newest.max(batch.max_timestamp());
        while let Some(entry) = self.offsets.front().filter(|entry| entry.position <= position) {
            self.is_wrong |= entry.position != position || entry.last_offset < batch.base_offset();
            self.offsets.pop_front();
        }
        while let Some(entry) = self.times.front().filter(|entry| entry.offset <= batch.last_offset()) {
            self.is_wrong |= entry.timestamp != self.newest;
            self.times.pop_front();
        }
    }
}
