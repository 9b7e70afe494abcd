//! Fills a hole (a range of offsets lost to damage), or a part of it, with batches from elsewhere.
//!
//! The batches are written to a new segment, which is swapped in the same way as a compacted segment.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use model::batch::{Batch, BatchBuilder, BatchSettings, Batches, empty_batch_header};
use model::{LeaderEpoch, Offset, Timestamp};
use replication::validate::BatchInfo;

use super::Repair;
use super::aborted::AbortedCheck;
use super::mending::NoCleaning;
use crate::log::output::{MAX_POSITION, Output};
use crate::log::producer_replay::advance;
use crate::log::segment::Segment;
use crate::log::{CleanError, Log};
use crate::space::Work;

/// A new segment that is being written for a hole. Dropping it leaves the hole as it is.
pub struct Filling {
    log: Arc<Log>,
    /// The empty segment that the new one replaces.
    empty: Arc<Segment>,
    /// The offsets that are still missing: from the end of the last appended batch to the end of the hole.
    missing: Range<Offset>,
    aborted: AbortedCheck,
    other_epochs: Vec<(LeaderEpoch, Range<Offset>)>,
    /// True if a batch has a producer id.
    has_producers: bool,
    output: Output,
    no_cleaning: NoCleaning,
    now: Timestamp,
}

impl Repair<'_> {
    /// Returns a check that knows the transactions that are open at `base`, however long the replay takes. If the replay
    /// meets an earlier hole, the check knows that it may lack some.
    fn transactions_before(&self, base: Offset, snapshot: Option<Offset>) -> Result<AbortedCheck, CleanError> {
        let stored = snapshot.map(|offset| self.read_snapshot(offset)).transpose()?.flatten();
        let mut producers = stored.unwrap_or_default();
        let segments = self.log.view.segments();
        self.invalidate_producers(self.first_base_if_lacks_tier(&producers))?;
        let incomplete = advance(&mut producers, &segments, base, |_| Ok(()))?;
        Ok(AbortedCheck::new(producers, incomplete.is_none(), &[]))
    }
}

impl Filling {
    /// Begins to restore the missing records at `offsets`, which must end where a hole ends. `offsets` must also start
    /// inside that hole, with one exception: if the hole is at the very start of the log, its first batch may begin at
    /// a lower offset.
    ///
    /// # Errors
    /// [`CleanError::Interrupted`] if there is no such hole, or if the log was truncated since the caller got
    /// `truncations` from [`Log::truncations`].
    pub fn begin(
        log: &Arc<Log>,
        offsets: Range<Offset>,
        truncations: u64,
        now: Timestamp,
    ) -> Result<Filling, CleanError> {
        let no_cleaning = NoCleaning::take(log)?;
        let mut writer = log.writer.lock();
        log.check(&writer)?;
        let from = offsets.start.max(log.first_segment_base());
        let (segment, next_base) = log.view.segment_with(from);
        let is_suspect = segment.condition.lock().is_suspect;
        let is_hole =
            !is_suspect && next_base == Some(offsets.end) && segment.missing_from().is_some_and(|it| it <= from);
        if !is_hole || log.truncations() != truncations {
            return Err(CleanError::Interrupted);
        }
        let empty = log.repair().split_hole(&mut writer, from, now)?;
        let snapshot = writer.snapshots.between(Offset::NONE, from).last();
        let interval = log.config().index_interval_bytes;
        let output = Output::begin(&log.partition_dir, Work::Copy, offsets.start, interval, MAX_POSITION, now)?;
        drop(writer);
        let aborted = log.repair().transactions_before(from, snapshot)?;
        Ok(Filling {
            log: log.clone(),
            empty,
            missing: offsets,
            aborted,
            other_epochs: Vec::new(),
            has_producers: false,
            output,
            no_cleaning,
            now,
        })
    }

    /// Gives up the lost records at `offsets` for good, so that reads no longer fail there. Writes one empty batch at
    /// the last of these offsets, which moves readers on to the records after them.
    pub fn skip_hole(log: &Arc<Log>, offsets: Range<Offset>, now: Timestamp) -> Result<(), CleanError> {
        let base_offset = offsets.end.plus(-1);
        let mut filling = Filling::begin(log, offsets.clone(), log.truncations(), now)?;
        let leader_epoch = log.epoch_at(base_offset).unwrap_or(LeaderEpoch::NONE);
        let mut batch = BatchBuilder::new(BatchSettings { base_offset, leader_epoch, ..BatchSettings::default() });
        // An old timestamp, so that the batch holds up no retention.
        batch.append(None, None, &[], Timestamp(0));
        filling.append(&empty_batch_header(&Batch::first(&batch.build()?)?))?;
        // Record the loss before the hole is closed, so that a crash in between cannot hide the loss.
        log.note_dropped(offsets, now);
        log.store_head()?;
        filling.finish(true)
    }

    /// Adds batches that `replication::repair` has accepted. Blocks on the disk.
    pub fn append(&mut self, batches: &[u8]) -> Result<(), CleanError> {
        let appended = self.write_batches(batches);
        self.unless_interrupted(appended)
    }

    /// Makes the appended batches part of the log. Blocks on the disk.
    ///
    /// The batches may end before the range of lost offsets does. Set `is_complete` if the remaining offsets never had
    /// records, or if compaction has removed their records. Otherwise those offsets still count as lost.
    pub fn finish(mut self, is_complete: bool) -> Result<(), CleanError> {
        let swapped = self.swap(is_complete);
        self.unless_interrupted(swapped)
    }

    fn write_batches(&mut self, batches: &[u8]) -> Result<(), CleanError> {
        for batch in Batches::new(batches) {
            let batch = batch?;
            let offsets = batch.base_offset()..batch.next_offset();
            if offsets.start < self.missing.start || offsets.end > self.missing.end {
                return Err(CleanError::Uncleanable(format!("the batch at {} is not in the hole", offsets.start)));
            }
            self.missing.start = offsets.end;
            self.has_producers |= batch.producer_id().0 >= 0;
            if self.corrects_cache(batch.leader_epoch(), offsets.start) {
                self.other_epochs.push((batch.leader_epoch(), offsets));
            }
            let aborted = self.aborted.entry_for(&BatchInfo::of(&batch, 0)?);
            self.output.append(batch.bytes(), aborted)?;
        }
        self.output.write()?;
        Ok(())
    }

    /// Returns true if the leader epoch cache must learn that the batch at `base` has `epoch`.
    fn corrects_cache(&self, epoch: LeaderEpoch, base: Offset) -> bool {
        let epochs = self.log.epochs.read();
        match (epochs.epoch_for_offset(base), epochs.earliest()) {
            (Some(cached), _) => cached != epoch,
            // The cache has no epoch for this batch. That happens if the log's first records were lost, and the cache
            // was rebuilt from the remaining batches.
            (None, Some((first, from))) => self.log.start_offset() < from && (LeaderEpoch(0)..=first).contains(&epoch),
            (None, None) => false,
        }
    }

    fn swap(&mut self, is_complete: bool) -> Result<(), CleanError> {
        debug_assert_eq!(self.empty.size(), 0, "a filling should replace no record");
        let log = self.log.clone();
        let rest = self.missing.clone();
        let new = self.output.finish(self.now)?;
        if !rest.is_empty() {
            if is_complete {
                log.repair().change_gaps(|gaps| gaps.add_empty(rest.clone()))?;
            } else if let Some(last) = new.last() {
                last.set_missing_from(Some(rest.start));
            }
        }
        log.secure_sealed()?;
        self.correct_epochs()?;
        // The batches come from a replica that may have compacted less, so compact again from here. Store that
        // before the swap. After a crash, the cleaner could otherwise remove a tombstone and keep the record before it.
        log.compaction().lower_checkpoint(self.empty.base);
        log.durability.lower_cleaner_checkpoint(self.empty.base)?;
        self.invalidate_later_state()?;
        self.output.swap_in(&log, vec![self.empty.clone()], &new, self.no_cleaning.generation)?;
        log.repair().note_repair();
        Ok(log.repair().retire_unreadable_files()?)
    }

    fn correct_epochs(&self) -> io::Result<()> {
        let mut writer = self.log.writer.lock();
        if self.other_epochs.is_empty() || self.is_interrupted() {
            return Ok(());
        }
        let mut epochs = self.log.epochs.write();
        for (epoch, offsets) in &self.other_epochs {
            epochs.correct(*epoch, offsets.clone());
        }
        epochs.truncate_from_start(self.log.start_offset());
        drop(epochs);
        self.log.write_epochs(&mut writer)
    }

    /// Invalidates the transaction indexes and the producer state that may have been computed without the new batches.
    fn invalidate_later_state(&self) -> io::Result<()> {
        let log = &self.log;
        let has_open_transactions = self.aborted.has_open_transactions();
        if has_open_transactions {
            let (next, _) = log.view.segment_with(self.missing.end);
            next.condition.lock().is_suspect = true;
        }
        // The cleaner may have removed these transactions from the indexes, together with their records.
        let may_lack_aborted = has_open_transactions && !log.repair().is_dense();
        let was_given_up = self.has_producers && log.damage.may_have_replayed_holes.load(SeqCst);
        // An abort marker among the new batches may end a transaction that began in an earlier hole.
        let has_guessed = self.aborted.has_guessed_from(Offset(0));
        if may_lack_aborted || was_given_up || has_guessed {
            log.damage.invalidate_producers(&log.partition_dir, self.empty.base)?;
        }
        Ok(())
    }

    fn is_interrupted(&self) -> bool {
        self.log.compaction.is_aborted(self.no_cleaning.generation)
    }

    /// Replaces an error with `Interrupted` if the filling was aborted. If the log has been moved or deleted, its files
    /// may be gone, and that must not count as a disk failure.
    fn unless_interrupted(&self, result: Result<(), CleanError>) -> Result<(), CleanError> {
        if result.is_err() && self.is_interrupted() {
            return Err(CleanError::Interrupted);
        }
        result
    }
}
