//! Compaction of one log: only the last record of each key remains (`LogCleaner`, `Cleaner`).
//!
//! [`Compaction::cleanable`] returns the dirty range and whether a compaction is due. [`Cleaning::begin`] starts a
//! [`Cleaning`], which works in small steps, so that the caller can throttle it. [`Cleaning::step`] is called until it
//! returns [`CleanStep::Done`] or an error. A compaction has three stages:
//!
//! 1. `Map` checks and reads the dirty segments, and stores the last offset of each key in the offset map.
//! 2. `CheckMarkers` looks for damage in the later segments that have the commit or abort markers for those records.
//! 3. `Copy` rewrites all segments up to the last mapped offset, drops the superseded records, merges small
//!    segments, and swaps the new segments in.
//!
//! If disk space is low, `Copy` first does a dry run over each group of segments (a [`Trial`]). It then leaves the
//! group as it is in three cases:
//!
//! - The group would lose no record.
//! - The compacted copy of the group does not fit on the disk.
//! - The compaction is not due yet, the group would free little space, and the offset map is not full.
//!
//! In the last two cases superseded records remain, and the compaction is *partial*. From then on it keeps all
//! tombstones and markers as they are, and it does not advance the cleaner checkpoint.
//!
//! Truncating, deleting or closing the log aborts the compaction, as does dropping the [`Cleaning`]. No data is lost.

mod checks;
mod group;
mod handle;
mod offset_map;
mod range;
mod record_filter;
mod removal;
mod rewrite;
mod segment_reader;
mod selection;
mod state;
#[cfg(test)]
mod tests;
mod transactions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use model::batch::{Batch, BatchError, Batches};
use model::{Offset, ProducerId, Timestamp};
use replication::epochs::EpochCache;

use super::output::{self, Output};
use super::segment::Segment;
use super::{Log, StorageError};
use crate::space::{NoRoom, Work};
use checks::{Checks, Purpose};
use group::{SegmentSize, groups};
pub use handle::Compaction;
use offset_map::{OffsetMap, add_keys};
pub use range::CleanableRange;
use record_filter::{LastRecord, RecordFilter};
pub use removal::RecordRemoval;
use rewrite::{Kept, filter_batch};
use segment_reader::SegmentReader;
use selection::Selection;
pub(super) use state::CompactionState;
use transactions::Transactions;

/// A compaction that is not due yet, and runs only to free disk space, skips a group of segments if it would copy more
/// than this many bytes for each byte freed. The limit does not apply if the offset map is full.
const MAX_COPIED_PER_FREED: u64 = 10;

/// Limits of one compaction (`CleanerConfig`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CleanerConfig {
    /// Memory of the offset map: `log.cleaner.dedupe.buffer.size` divided by `log.cleaner.threads`.
    pub map_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`: the maximum fill level of the offset map, from 0 to 1.
    pub load_factor: f64,
    /// Bytes per read: half of `log.cleaner.io.buffer.size`, divided by `log.cleaner.threads`. A batch that is larger
    /// than this is read whole.
    pub buffer_bytes: usize,
}

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanStep {
    /// This many bytes were read and written; call again.
    More(u64),
    /// The log is compacted up to this offset.
    Done(Offset),
}

/// Why a compaction ended early. No data is lost, and segments that were already replaced stay replaced.
#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    /// The log was truncated, deleted, moved or closed during the compaction, or compaction was switched off.
    #[error("the log changed during the compaction")]
    Interrupted,
    /// The disk has no space for the compacted segments.
    #[error("no disk space for the compacted segments: {0}")]
    NoSpace(io::Error),
    /// The log contains records that cannot be compacted. It is marked as uncleanable.
    #[error("the log cannot be compacted: {0}")]
    Uncleanable(String),
    /// The disk failed.
    #[error(transparent)]
    Storage(StorageError),
}

impl From<StorageError> for CleanError {
    fn from(error: StorageError) -> Self {
        match error {
            StorageError::Corrupt(reason) => Self::Uncleanable(reason),
            StorageError::Full(error) => Self::NoSpace(error),
            error => Self::Storage(error),
        }
    }
}

impl From<io::Error> for CleanError {
    fn from(error: io::Error) -> Self {
        if host::fs::is_out_of_space(&error) { Self::NoSpace(error) } else { StorageError::from(error).into() }
    }
}

impl From<BatchError> for CleanError {
    fn from(error: BatchError) -> Self {
        Self::Uncleanable(error.to_string())
    }
}

/// Statistics of a compaction (`CleanerStats`).
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CleanerStats {
    /// Bytes read for the offset map.
    pub map_bytes: u64,
    /// Bytes read from the original segments.
    pub bytes_read: u64,
    /// Bytes written to the compacted segments.
    pub bytes_written: u64,
    /// Records read from the original segments.
    pub records_read: u64,
    /// Records written to the compacted segments.
    pub records_kept: u64,
    /// The number of batches that are past their delete horizon, but were kept because another replica has not
    /// compacted that far yet.
    pub kept_for_others: u64,
    /// The fill level of the offset map, from 0 to 1.
    pub map_utilization: f64,
}

/// A running compaction. It is aborted when dropped.
pub struct Cleaning {
    log: Arc<Log>,
    generation: u64,
    cleaner_config: CleanerConfig,
    range: CleanableRange,
    now: Timestamp,
    /// The size at which a compacted segment is rolled. The limit is needed because recompression can make the output
    /// larger than the input.
    pub(super) max_segment_bytes: u64,
    /// See [`Cleaning::set_compacted_elsewhere`].
    compacted_elsewhere: Offset,
    /// See [`Cleaning::set_removed_elsewhere`].
    removed_elsewhere: Option<Vec<Range<Offset>>>,
    /// See [`Cleaning::set_has_replica_on_kafka`].
    has_replica_on_kafka: bool,
    checks: Checks,
    map: OffsetMap,
    transactions: Transactions,
    buffer: Vec<u8>,
    stage: Stage,
    stats: CleanerStats,
    /// See [`Cleaning::set_early`].
    is_early: bool,
    /// True if the dirty range has more keys than the offset map holds.
    is_map_full: bool,
    /// True once a group with superseded records was left out.
    is_partial: bool,
    /// The first group that did not fit.
    refused: Option<NoRoom>,
}

enum Stage {
    /// Builds the offset map from these segments, each paired with its exclusive end offset.
    Map { left: VecDeque<(Arc<Segment>, Offset)>, reader: Option<SegmentReader> },
    /// Checks further segments, at least up to the marker at this offset.
    CheckMarkers { last_abort: Offset },
    /// Copies these groups of segments, each into one or more new segments.
    Copy { left: VecDeque<Vec<Arc<Segment>>>, group: Option<Box<SegmentGroup>> },
}

/// A group of segments that is copied together.
struct SegmentGroup {
    segments: Vec<Arc<Segment>>,
    /// Index of the segment being read.
    at: usize,
    reader: Option<SegmentReader>,
    /// The range in which the next batch's offsets must lie.
    bounds: Range<Offset>,
    output: Output,
    producers: BTreeMap<ProducerId, LastRecord>,
    retried: BTreeSet<Offset>,
    /// The base offset of the last segment whose leader epochs were checked.
    checked: Option<Offset>,
    trial: Option<Trial>,
}

/// A dry run over a group of segments, which only measures how large the compacted copy would be.
struct Trial {
    /// The state at the start of the group.
    transactions: Transactions,
    kept_bytes: u64,
    has_changes: bool,
}

impl Trial {
    fn count(&mut self, batch: &Batch<'_>, kept: &Kept) {
        self.has_changes |= *kept != Kept::Verbatim;
        self.kept_bytes += match kept {
            Kept::Nothing => 0,
            Kept::Verbatim => batch.len() as u64,
            Kept::Rewritten(bytes) => bytes.len() as u64,
        };
    }
}

impl Cleaning {
    /// Starts compacting `range`, the result of [`Compaction::cleanable`]; `None` if another compaction is running,
    /// compaction is paused or switched off, or the log was truncated meanwhile.
    pub fn begin(
        log: &Arc<Log>,
        range: CleanableRange,
        cleaner_config: CleanerConfig,
        now: Timestamp,
    ) -> Option<Cleaning> {
        if !log.compaction.claim() {
            return None;
        }
        let generation = range.generation;
        // Give up if compaction was switched off, paused or aborted. If that happens later, `step` detects it.
        if !log.config().compact
            || log.compaction.is_paused()
            || log.compaction.is_aborted(generation)
            || log.repair().has_damage()
        {
            log.compaction.release();
            return None;
        }
        let max_keys = u64::try_from(range.first_uncleanable.0 - range.first_dirty.0).unwrap_or(0);
        let secret = host::random::bytes();
        let dirty = log.compaction().segments_within(range.first_dirty, range.first_uncleanable);
        let ends = dirty.iter().skip(1).map(|next| next.base).chain([range.first_uncleanable]);
        let left = dirty.iter().cloned().zip(ends).collect();
        let mut map = OffsetMap::new(cleaner_config.map_bytes, cleaner_config.load_factor, max_keys, secret);
        if dirty.is_empty() {
            // Nothing is dirty, but the clean segments must still be rewritten.
            map.set_latest(range.first_uncleanable.plus(-1));
        }
        Some(Cleaning {
            log: log.clone(),
            generation,
            cleaner_config,
            range,
            now,
            max_segment_bytes: output::MAX_POSITION,
            compacted_elsewhere: Offset(i64::MAX),
            removed_elsewhere: None,
            has_replica_on_kafka: false,
            checks: Checks::starting_at(range.first_dirty),
            map,
            transactions: Transactions::default(),
            buffer: Vec::new(),
            stage: Stage::Map { left, reader: None },
            stats: CleanerStats::default(),
            is_early: false,
            is_map_full: false,
            is_partial: false,
            refused: None,
        })
    }

    /// Does the next step. The compaction is over after [`CleanStep::Done`] or an error.
    pub fn step(&mut self) -> Result<CleanStep, CleanError> {
        let step = match self.is_aborted() {
            true => Err(CleanError::Interrupted),
            false => self.proceed(),
        };
        // After an abort, files may vanish mid-step: report an interruption, not a disk failure.
        step.map_err(|error| match error {
            CleanError::Uncleanable(_) if self.log.repair().has_read_errors() => CleanError::Interrupted,
            CleanError::Uncleanable(_) if self.log.repair().has_damage() => error,
            _ if self.log.compaction.is_aborted(self.generation) => CleanError::Interrupted,
            error => error,
        })
    }

    /// Sets the offset up to which all other replicas are compacted.
    ///
    /// This replica keeps a tombstone until the other replicas have removed the records that the tombstone deletes.
    /// Likewise, it keeps a marker until they have removed the transaction's records. Until then, those replicas may
    /// still serve the records, or supply them for a repair.
    pub fn set_compacted_elsewhere(&mut self, offset: Offset) {
        self.compacted_elsewhere = offset;
    }

    /// Restricts the removal of tombstones and markers to the batches that start in these sorted ranges.
    pub fn set_removed_elsewhere(&mut self, ranges: Vec<Range<Offset>>) {
        self.removed_elsewhere = Some(ranges);
    }

    /// Makes the compaction keep only those empty batches that Apache Kafka's cleaner keeps.
    ///
    /// A replicated log otherwise also keeps one for each leader epoch, and for each of a producer's last five batches.
    /// Ottla hides these from consumers. But if this broker were switched back to Kafka, Kafka would send them, and
    /// several clients would fail.
    pub fn set_has_replica_on_kafka(&mut self) {
        self.has_replica_on_kafka = true;
    }

    /// Marks the compaction as early: it is not due yet, and runs only because disk space is low. An early compaction
    /// copies only those groups of segments in which it frees enough space.
    ///
    /// If the offset map is full, even the groups that free little space are copied. A pass that leaves a group out
    /// does not advance the cleaner checkpoint. So the next pass would fill the map with the same keys again, and no
    /// pass would reach the later keys. The copying is no extra work, because the regular compaction would have needed
    /// the same pass.
    pub fn set_early(&mut self) {
        self.is_early = true;
    }

    /// The statistics so far.
    pub fn stats(&self) -> CleanerStats {
        CleanerStats { map_utilization: self.map.utilization(), ..self.stats }
    }

    /// The log being compacted.
    pub fn log(&self) -> &Arc<Log> {
        &self.log
    }

    /// The range being compacted.
    pub fn range(&self) -> CleanableRange {
        self.range
    }

    fn is_aborted(&self) -> bool {
        self.log.compaction.is_aborted(self.generation) || self.log.is_offline()
    }

    fn proceed(&mut self) -> Result<CleanStep, CleanError> {
        match self.stage {
            Stage::Map { .. } => self.build_offset_map(),
            Stage::CheckMarkers { last_abort } => self.check_markers(last_abort),
            Stage::Copy { .. } => self.clean_segments(),
        }
    }

    /// Ends the `Map` stage, and finds the last abort marker of any transaction in the mapped segments. The next stage
    /// checks the segments up to that marker, because their `.txnindex` files decide which of the mapped records are
    /// removed as aborted.
    fn end_mapping(&mut self) -> Result<CleanStep, CleanError> {
        let mut last_abort = Offset::NONE;
        if self.checks.upto < self.range.first_uncleanable {
            for transaction in aborted(&self.log, self.range.first_dirty, self.checks.upto)? {
                last_abort = last_abort.max(transaction.last_offset);
            }
        }
        self.stage = Stage::CheckMarkers { last_abort };
        Ok(CleanStep::More(0))
    }

    fn check_markers(&mut self, last_abort: Offset) -> Result<CleanStep, CleanError> {
        let depends_on_more = self.checks.awaits_marker() || self.checks.upto <= last_abort;
        if depends_on_more && self.checks.upto < self.range.first_uncleanable {
            return self.checks.step(&self.log, Purpose::Markers).map(CleanStep::More);
        }
        self.group_segments()
    }

    /// Adds the keys of the next chunk to the offset map. The stage ends when the map is full or the dirty range has
    /// been read (`Cleaner.buildOffsetMap`).
    fn build_offset_map(&mut self) -> Result<CleanStep, CleanError> {
        let Self { log, range, checks, map, transactions, buffer, stage, stats, cleaner_config, .. } = self;
        let Stage::Map { left, reader } = stage else { return Ok(CleanStep::More(0)) };
        let Some((segment, end)) = left.front() else { return self.end_mapping() };
        if checks.upto < *end {
            return checks.step(log, Purpose::Mapping).map(CleanStep::More);
        }
        let mut reading = match reader.take() {
            Some(reader) => reader,
            None => {
                let next = *end;
                transactions.add_aborted(aborted(log, segment.base.max(range.first_dirty), next)?);
                SegmentReader::new(
                    segment.file_uncached()?,
                    segment.position_before(range.first_dirty)?,
                    segment.size(),
                )
            }
        };
        let bytes = reading.next(buffer, cleaner_config.buffer_bytes)?;
        let read = bytes.len() as u64;
        stats.map_bytes += read;
        let mut is_full = false;
        for batch in Batches::new(bytes) {
            let batch = checked(batch)?;
            if batch.is_control() {
                transactions.on_control(&batch)?;
            } else if !transactions.on_data(&batch) {
                is_full = !add_keys(&batch, range.first_dirty, map)?;
                if is_full {
                    break;
                }
            }
            if batch.last_offset() >= range.first_dirty {
                map.set_latest(batch.last_offset());
            }
        }
        map.flush();
        if is_full {
            left.clear();
            self.is_map_full = true;
        } else if reading.is_over() {
            // Mark the whole segment as mapped, including any offset gap after its last record.
            map.set_latest(end.plus(-1));
            left.pop_front();
        } else {
            *reader = Some(reading);
        }
        Ok(CleanStep::More(read))
    }

    /// Groups the segments to be merged, and starts the `Copy` stage. Called once the offset map is built.
    fn group_segments(&mut self) -> Result<CleanStep, CleanError> {
        // Delete the segments below the log start offset first. They may have holes, which no repair will fill.
        self.log.delete_before_start(self.now)?;
        let config = self.log.config();
        let end = self.map.latest().plus(1);
        let segments: Vec<_> = self.log.view.segments().iter().take_while(|it| it.base < end).cloned().collect();
        let sizes: Vec<SegmentSize> = segments
            .iter()
            .map(|segment| {
                let (offset_index, time_index) = segment.index_bytes();
                SegmentSize { base: segment.base, log: segment.size(), offset_index, time_index }
            })
            .collect();
        let index_bytes = config.segment_index_bytes;
        let log_bytes = config.segment_bytes.min(self.log.disk.volume.max_segment_bytes());
        let groups = groups(&sizes, log_bytes, index_bytes, self.range.first_uncleanable);
        let left = groups.into_iter().filter_map(|range| segments.get(range).map(<[_]>::to_vec)).collect();
        self.transactions = Transactions::default();
        self.stage = Stage::Copy { left, group: None };
        Ok(CleanStep::More(0))
    }

    /// Copies the next batches of the current [`SegmentGroup`]. Once all its batches are copied, swaps in the new
    /// segments (`Cleaner.cleanSegments`).
    fn clean_segments(&mut self) -> Result<CleanStep, CleanError> {
        let Stage::Copy { left, group } = &mut self.stage else { return Ok(CleanStep::More(0)) };
        let Some(mut current) = group.take() else {
            let Some(segments) = left.pop_front() else { return self.finish() };
            let mut next = SegmentGroup::begin(&self.log, segments, self.max_segment_bytes, self.now)?;
            if self.is_early || self.log.disk.volume.check_room(Work::Copy, 0, next.size()).is_err() {
                next.trial = Some(Trial { transactions: self.transactions.clone(), kept_bytes: 0, has_changes: false });
            }
            *group = Some(Box::new(next));
            return Ok(CleanStep::More(0));
        };
        if current.at == current.segments.len() {
            if let Some(trial) = current.trial.take() {
                let freed = current.size().saturating_sub(trial.kept_bytes);
                let frees_little = trial.kept_bytes > freed * MAX_COPIED_PER_FREED;
                if !trial.has_changes {
                    // The group stays as it is, but must still be synced: recovery assumes that everything below the
                    // cleaner checkpoint is on disk.
                    self.log.secure_sealed()?;
                } else if self.is_early && frees_little && !self.is_map_full {
                    self.is_partial = true;
                } else if let Err(refused) = self.log.disk.volume.check_room(Work::Compaction, 0, trial.kept_bytes) {
                    self.is_partial = true;
                    self.refused.get_or_insert(refused);
                } else {
                    self.transactions = trial.transactions;
                    current.at = 0;
                    *group = Some(current);
                }
                return Ok(CleanStep::More(0));
            }
            self.log.repair().retire_unreadable_files()?;
            current.swap(&self.log, self.generation, self.now)?;
            return Ok(CleanStep::More(0));
        }
        let bytes = self.clean_batches(&mut current).inspect_err(|error| {
            if matches!(error, CleanError::Uncleanable(_)) && !self.is_aborted() {
                self.log.repair().suspect(&current.segments[current.at]);
            }
        })?;
        if let Stage::Copy { group, .. } = &mut self.stage {
            *group = Some(current);
        }
        Ok(CleanStep::More(bytes))
    }

    fn clean_batches(&mut self, group: &mut SegmentGroup) -> Result<u64, CleanError> {
        let Some(segment) = group.segments.get(group.at) else { return Ok(0) };
        let log = &self.log;
        let mut reading = match group.reader.take() {
            Some(reader) => reader,
            None => {
                let end = log.view.segments_from(segment.base).get(1).map_or(log.end_offset(), |next| next.base);
                group.bounds = segment.base..end;
                self.transactions.add_aborted(aborted(log, segment.base, end)?);
                SegmentReader::new(segment.file_uncached()?, 0, segment.size())
            }
        };
        let keeps_extra_headers = log.config().is_replicated && !self.has_replica_on_kafka;
        let epochs = if keeps_extra_headers { log.leader_epochs() } else { EpochCache::default() };
        let retried = if keeps_extra_headers { &group.retried } else { &BTreeSet::new() };
        let record_filter = RecordFilter {
            map: &self.map,
            producers: &group.producers,
            high_watermark: log.high_watermark(),
            now: self.now,
            delete_retention_ms: log.config().delete_retention_ms,
            first_dirty: self.range.first_dirty,
            compacted_elsewhere: self.compacted_elsewhere,
            removed_elsewhere: self.removed_elsewhere.as_deref(),
            retried,
            epochs: &epochs,
            is_partial: self.is_partial,
        };
        let bytes = reading.next(&mut self.buffer, self.cleaner_config.buffer_bytes)?;
        let mut selection = Selection::new(&record_filter);
        let mut selected = Vec::new();
        for batch in Batches::new(bytes) {
            let batch = checked(batch)?;
            // Range-check the offsets: the checksum does not cover the base offset.
            if batch.base_offset() < group.bounds.start || batch.last_offset() >= group.bounds.end {
                let (offset, bounds) = (batch.base_offset(), &group.bounds);
                return Err(CleanError::Uncleanable(format!(
                    "the batch at offset {offset} is not in the range {bounds:?}"
                )));
            }
            let epoch = batch.leader_epoch();
            let has_other_epoch = epoch.0 != -1 && log.epoch_at(batch.base_offset()).is_some_and(|it| it != epoch);
            // The batch's leader epoch differs from the one in the epoch cache. That may be damage, but it is normal in
            // files that were restored into a new topic. Only a full check of the segment can tell the two cases apart.
            if has_other_epoch && group.checked != Some(segment.base) {
                let mut checks = Checks::starting_at(segment.base);
                while checks.upto == segment.base {
                    checks.step(log, Purpose::Markers)?;
                }
                group.checked = Some(segment.base);
            }
            group.bounds.start = batch.next_offset();
            let retention = record_filter.retention(&batch, &mut self.transactions)?;
            let records = selection.add(&batch, retention)?;
            selected.push((batch, retention, records));
        }
        let fates = selection.finish();
        for (batch, retention, records) in selected {
            let filtered = filter_batch(&batch, retention, &fates[records], &record_filter)?;
            self.stats.kept_for_others += u64::from(record_filter.is_kept_for_others(&batch));
            if let Some(trial) = &mut group.trial {
                trial.count(&batch, &filtered.kept);
                continue;
            }
            self.stats.bytes_read += batch.len() as u64;
            self.stats.records_read += filtered.records;
            self.stats.records_kept += filtered.records_kept;
            match &filtered.kept {
                Kept::Nothing => {}
                Kept::Verbatim => group.output.append(batch.bytes(), retention.aborted)?,
                Kept::Rewritten(bytes) => group.output.append(bytes, retention.aborted)?,
            }
        }
        let (read, written) = (bytes.len() as u64, group.output.write()?);
        self.stats.bytes_written += written;
        if reading.is_over() {
            group.at += 1;
            // Shrink the buffer, in case a large batch made it grow.
            self.buffer.truncate(self.cleaner_config.buffer_bytes);
            self.buffer.shrink_to_fit();
        } else {
            group.reader = Some(reading);
        }
        Ok(read + written)
    }

    fn finish(&mut self) -> Result<CleanStep, CleanError> {
        if let Some(refused) = self.refused.take() {
            return Err(CleanError::NoSpace(refused.into()));
        }
        if self.is_partial {
            return Ok(CleanStep::Done(self.range.first_dirty));
        }
        let end = self.map.latest().plus(1).max(self.range.first_dirty);
        if self.log.compaction().set_checkpoint(end, self.generation) {
            self.log.compaction.note_run();
            Ok(CleanStep::Done(end))
        } else {
            Err(CleanError::Interrupted)
        }
    }
}

impl SegmentGroup {
    fn begin(
        log: &Log,
        segments: Vec<Arc<Segment>>,
        max_segment_bytes: u64,
        now: Timestamp,
    ) -> Result<Self, CleanError> {
        let base = segments.first().map_or(Offset(0), |first| first.base);
        let interval = log.config().index_interval_bytes;
        let output = Output::begin(&log.partition_dir, Work::Compaction, base, interval, max_segment_bytes, now)?;
        let producers = log.active_producers().into_iter().map(|producer| {
            let data = Some(producer.last_data_offset).filter(|offset| offset.0 >= 0);
            (producer.producer_id, LastRecord { data, epoch: producer.producer_epoch })
        });
        let (reader, bounds, producers) = (None, base..base, producers.collect());
        let retried = log.producers.lock().last_offsets().collect();
        Ok(Self { at: 0, reader, bounds, output, producers, retried, segments, checked: None, trial: None })
    }

    fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size()).sum()
    }

    /// Replaces the segments of the group by the compacted ones.
    fn swap(mut self, log: &Log, generation: u64, now: Timestamp) -> Result<(), CleanError> {
        let modified = self.segments.last().map_or(Ok(now), |last| last.modified())?;
        let new = self.output.finish(modified)?;
        log.secure_sealed()?;
        let mut empty = Vec::new();
        for (segment, next) in new.iter().zip(new.iter().skip(1).map(|next| next.base).chain([self.bounds.end])) {
            empty.push(segment.scan_tail()?.next_offset..next);
            segment.close_file();
        }
        let bases = log.view.segments().iter().chain(&new).map(|segment| segment.base).collect();
        log.repair().change_gaps(|gaps| {
            empty.into_iter().for_each(|offsets| gaps.add_empty(offsets));
            gaps.keep_only(&bases);
            gaps.cleaned_below = gaps.cleaned_below.max(Some(self.bounds.end));
        })?;
        let replaced = self.size();
        self.output.swap_in(log, self.segments, &new, generation)?;
        let volume = &log.disk.volume;
        let has_room_for_both = volume.check_room(Work::Copy, 0, 2 * replaced).is_ok();
        let kept = self.output.written();
        drop(self.output);
        if has_room_for_both {
            volume.charge(kept);
        } else {
            // Remove the replaced files at once. Otherwise they would fill the disk during a long compaction.
            log.remove_due_files(Timestamp(i64::MAX))?;
            volume.credit(replaced.saturating_sub(kept));
        }
        Ok(())
    }
}

impl Drop for Cleaning {
    fn drop(&mut self) {
        // Dropping the current stage removes its unfinished files. Do that before letting the next compaction start,
        // because it may create files with the same names.
        self.stage = Stage::Copy { left: VecDeque::new(), group: None };
        self.log.compaction.release();
    }
}

/// Checks the CRC of a batch, because rewriting a corrupt batch would hide the damage behind a valid checksum.
fn checked<'a>(batch: Result<Batch<'a>, BatchError>) -> Result<Batch<'a>, CleanError> {
    let batch = batch?;
    batch.check_crc().map_err(|error| {
        CleanError::Uncleanable(format!("the batch at offset {} is corrupt: {error}", batch.base_offset()))
    })?;
    Ok(batch)
}

fn aborted(log: &Log, from: Offset, upto: Offset) -> Result<Vec<super::AbortedTxn>, CleanError> {
    match log.aborted_txns(from, upto) {
        Ok(found) => Ok(found),
        Err(super::ReadError::Storage(StorageError::Io(error))) => Err(error.into()),
        Err(super::ReadError::Storage(error)) => Err(error.into()),
        Err(error @ super::ReadError::OutOfRange { .. }) => Err(CleanError::Uncleanable(error.to_string())),
    }
}
