//! Derives the indexes, the leader epochs and the producer state from the batches of a segment, in memory.
//!
//! No file changes until [`Derived::write_indexes`]. So the search for damage can feed it, and recovery need not read an
//! undamaged segment again.

use std::io;

use model::batch::Batch;
use model::{LeaderEpoch, Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::producers::Producers;
use replication::validate::BatchInfo;

use super::error::corrupt;
use super::offset_index::OffsetEntry;
use super::savepoints::Savepoints;
use super::segment::Segment;
use super::time_index::TimeEntry;
use super::{AbortedTxn, OpenOptions};

/// What the batches before some offset lead to.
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
    /// The producer state at the stored high watermark. A leader that was killed truncates above that.
    pub(super) savepoints: Savepoints,
    state: Replayed,
    /// The last leader epoch that was believed.
    believed: LeaderEpoch,
    /// The epoch, first and last offset of the last batch, which waits to be compared with the next one.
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

    /// Takes the next batch, whose checksum is right. An error changes nothing.
    pub(super) fn accept(&mut self, batch: &Batch<'_>, options: &OpenOptions) -> io::Result<()> {
        let last_offset = batch.last_offset();
        if let Some(producers) = &mut self.state.producers {
            update_producers(producers, &mut self.aborted, batch)?;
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

    /// Returns the last batch, unless both a neighbour and the cache contradict its epoch. No checksum covers that.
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

    /// Replaces the segment's indexes, and lets it end after the last batch.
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
    if epoch.0 >= 0 && epochs.latest_epoch().is_some_and(|latest| latest > epoch) {
        let stale = epochs.entries().find(|(known, start)| *known > epoch && *start <= last);
        if let Some((_, start)) = stale {
            epochs.truncate_from_end(start);
        }
    }
    if epochs.latest_epoch().is_none_or(|latest| epoch > latest) {
        epochs.assign(epoch, first);
    }
}

/// Adds a batch to the producer state. For an abort marker, also adds the transaction to `aborted`.
fn update_producers(producers: &mut Producers, aborted: &mut Vec<AbortedTxn>, batch: &Batch<'_>) -> io::Result<()> {
    let info = BatchInfo::of(batch, 0).map_err(corrupt)?;
    match producers.append(&info, batch.base_offset()) {
        Some(ended) if ended.aborted => aborted.push(ended.into()),
        _ => {}
    }
    Ok(())
}
