//! Derives the indexes, the leader epochs and the producer state from the batches of a segment, in memory.
//!
//! No file changes until [`Derived::write_indexes`]. So the search for damage, which runs first and must not change
//! files, can pass in the batches as it reads them. Recovery then need not read an undamaged segment a second time.

use std::io;
use std::ops::ControlFlow;

use model::batch::{Batch, BatchError};
use model::{LeaderEpoch, Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::producers::Producers;
use replication::validate::BatchInfo;

use crate::log::error::corrupt;
use crate::log::offset_index::OffsetEntry;
use crate::log::savepoints::Savepoints;
use crate::log::segment::Segment;
use crate::log::time_index::TimeEntry;
use crate::log::{AbortedTxn, OpenOptions, scan};

/// The leader epochs and the producer state that result from the batches before some offset.
#[derive(Clone, PartialEq)]
pub(super) struct Replayed {
    pub(super) epochs: EpochCache,
    /// `None` if the `.txnindex` is kept.
    pub(super) producers: Option<Producers>,
}

pub(super) struct Derived {
    /// The state at the base offset.
    pub(super) initial: Replayed,
    /// The position and the offset after the last batch.
    pub(super) position: u64,
    pub(super) next: Offset,
    /// True while no offset is missing.
    pub(super) is_dense: bool,
    /// The producer state at the stored high watermark, kept to speed up a truncation. A former leader that was killed
    /// may have to truncate its log, and does so at or above that offset.
    pub(super) savepoints: Savepoints,
    state: Replayed,
    /// The last leader epoch that was accepted as credible.
    believed: LeaderEpoch,
    /// The epoch, first offset and last offset of the last batch. No checksum covers the epoch, so it is added to the
    /// epoch cache only once it has been compared with the next batch's epoch.
    unnoted: Option<(LeaderEpoch, Offset, Offset)>,
    newest: TimeEntry,
    entries: Vec<(OffsetEntry, TimeEntry)>,
    aborted: Vec<AbortedTxn>,
}

impl Derived {
    pub(super) fn new(base: Offset, initial: Replayed) -> Self {
        Self {
            state: initial.clone(),
            initial,
            position: 0,
            next: base,
            is_dense: true,
            savepoints: Savepoints::default(),
            believed: LeaderEpoch::NONE,
            unnoted: None,
            newest: TimeEntry { timestamp: Timestamp::NONE, offset: base },
            entries: Vec::new(),
            aborted: Vec::new(),
        }
    }

    /// Processes a batch that the check for damage has just read, so that it need not be read again. Batches from the
    /// first offset gap on are ignored here, and left to [`Derived::read_rest`].
    pub(super) fn offer(&mut self, segment: &Segment, batch: &Batch<'_>, options: &OpenOptions) {
        if batch.base_offset() == self.next && fits(segment, batch) {
            // Ignore an error here: `read_rest` will run into it again.
            let _ = self.accept(batch, options);
        }
    }

    /// Reads and processes the remaining batches, up to the first invalid one. Returns that batch's parse or checksum
    /// error, if it has one.
    pub(super) fn read_rest(&mut self, segment: &Segment, options: &OpenOptions) -> io::Result<Option<BatchError>> {
        let mut problem = None;
        let (_, scan_error) = scan::batches(&*segment.file()?, self.position, segment.size(), |position, batch| {
            problem = batch.check_crc().err();
            if problem.is_some() || batch.base_offset() < self.next || !fits(segment, &batch) {
                return Ok(ControlFlow::Break(()));
            }
            // Check only the first gap, because a compacted segment may have a gap before every batch.
            if self.is_dense && segment.is_misplaced(&batch, position, self.next)? {
                return Ok(ControlFlow::Break(()));
            }
            self.accept(&batch, options)?;
            Ok(ControlFlow::Continue(()))
        })?;
        segment.close_file();
        Ok(problem.or(scan_error))
    }

    /// Takes the next batch, whose checksum is right. An error changes nothing.
    fn accept(&mut self, batch: &Batch<'_>, options: &OpenOptions) -> io::Result<()> {
        let last_offset = batch.last_offset();
        if let Some(producers) = &mut self.state.producers {
            let ended = producers.append(&BatchInfo::of(batch, 0).map_err(corrupt)?, batch.base_offset());
            self.aborted.extend(ended.filter(|ended| ended.aborted).map(AbortedTxn::from));
            options.disk.producers.bound(producers);
            if batch.next_offset() == options.high_watermark && options.config.is_replicated {
                self.savepoints.take(producers);
            }
        }
        if batch.max_timestamp() > self.newest.timestamp {
            self.newest = TimeEntry { timestamp: batch.max_timestamp(), offset: last_offset };
        }
        let indexed_at = self.entries.last().map_or(0, |(entry, _)| entry.position);
        if self.position - indexed_at > options.config.index_interval_bytes {
            self.entries.push((OffsetEntry { last_offset, position: self.position }, self.newest));
        }
        if let Some((epoch, first, last)) = self.credible_epoch(batch.leader_epoch()) {
            note_epoch(&mut self.state.epochs, epoch, first, last);
            self.believed = epoch;
        }
        self.unnoted = Some((batch.leader_epoch(), batch.base_offset(), last_offset));
        self.is_dense &= batch.base_offset() == self.next;
        self.next = batch.next_offset();
        self.position += batch.len() as u64;
        Ok(())
    }

    /// Returns the leader epoch and the offsets of the last batch. Returns `None` if the epoch, which no checksum
    /// covers, seems damaged: it is out of order with a neighbouring batch, and the epoch cache does not confirm it.
    /// `after` is the epoch of the next batch.
    fn credible_epoch(&self, after: LeaderEpoch) -> Option<(LeaderEpoch, Offset, Offset)> {
        let (epoch, first, _) = self.unnoted?;
        let is_next_wrong = after.0 < self.believed.0.max(0);
        let is_in_order = self.believed <= epoch && (epoch <= after || is_next_wrong);
        if is_in_order || self.state.epochs.epoch_for_offset(first) == Some(epoch) { self.unnoted } else { None }
    }

    /// Returns the state after the last batch, if the segment ends there.
    pub(super) fn outcome(&self) -> Replayed {
        let mut state = self.state.clone();
        if let Some((epoch, first, last)) = self.credible_epoch(LeaderEpoch::NONE) {
            note_epoch(&mut state.epochs, epoch, first, last);
        }
        state
    }

    /// Replaces the segment's indexes, and sets the segment's size to the end of the last accepted batch.
    pub(super) fn write_indexes(&self, segment: &Segment) -> io::Result<()> {
        segment.reset_indexes()?;
        if self.state.producers.is_some() {
            segment.reset_aborted()?;
        }
        for txn in &self.aborted {
            segment.add_aborted(*txn)?;
        }
        for (entry, newest) in &self.entries {
            segment.note_timestamp(newest.timestamp, newest.offset);
            segment.add_to_indexes(entry.last_offset, entry.position)?;
        }
        segment.note_timestamp(self.newest.timestamp, self.newest.offset);
        segment.set_size(self.position);
        segment.complete_indexes()
    }
}

/// Adds the leader epoch of a batch to the cache. If the batch contradicts `leader-epoch-checkpoint`, the batch is
/// trusted. After a power cut, that file can still list epochs that a truncation removed from the log.
fn note_epoch(epochs: &mut EpochCache, epoch: LeaderEpoch, first: Offset, last: Offset) {
    if epoch.0 >= 0 && epochs.latest_epoch() > Some(epoch) {
        let stale = epochs.entries().find(|(known, start)| *known > epoch && *start <= last);
        if let Some((_, start)) = stale {
            epochs.truncate_from_end(start);
        }
    }
    if epochs.latest_epoch().is_none_or(|latest| epoch > latest) {
        epochs.assign(epoch, first);
    }
}

/// Returns true if the indexes of `segment` can hold the offsets of `batch`.
fn fits(segment: &Segment, batch: &Batch<'_>) -> bool {
    batch.last_offset_delta() >= 0 && batch.last_offset().0 - segment.base.0 <= i64::from(i32::MAX)
}
