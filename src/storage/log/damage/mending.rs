//! Repairs what a replica can repair alone: indexes, snapshots, leader epochs, and the fields outside of a batch's
//! checksum. Other damage becomes a hole.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use model::batch::Batch;
use model::{Offset, Timestamp};

use super::Condition;
use super::check::{Check, CheckStep, Source};
use super::survey::{Part, STEP_BYTES, Survey};
use super::walk::mended;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::files::PartitionDir;
use crate::log::output::{MAX_POSITION, Output};
use crate::log::segment::Segment;
use crate::log::{CleanError, Log, LogConfig, StorageError};
use crate::space::Work;

const SNAPSHOT: &str = "producer snapshot";

/// The examination of a suspect segment, and then its replacement. Dropping it changes nothing.
pub struct Mending {
    check: Check,
    /// In this order, so that unfinished files are gone before the cleaner may create some.
    rewrite: Option<(Rewrite, NoCleaning)>,
    /// What has been mended without a new segment.
    part: Option<&'static str>,
    now: Timestamp,
}

/// The result of [`Mending::step`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MendingStep {
    /// This many bytes were read or written; call again.
    More(u64),
    /// The segment is no longer suspect. `None` if nothing had to be changed.
    Done(Option<Mended>),
}

/// What was wrong with a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mended {
    /// The base offset of the segment.
    pub segment: Offset,
    /// The damaged part, in words.
    pub part: &'static str,
    /// True if records are missing now.
    pub has_holes: bool,
}

/// Keeps the cleaner away from a log. It names its unfinished files as a repair does.
pub(super) struct NoCleaning {
    log: Arc<Log>,
    pub(super) generation: u64,
}

impl NoCleaning {
    pub(super) fn take(log: &Arc<Log>) -> Result<Self, CleanError> {
        if !log.compaction.claim() {
            log.compaction.abort();
            return Err(CleanError::Interrupted);
        }
        Ok(Self { log: log.clone(), generation: log.compaction.generation() })
    }
}

impl Drop for NoCleaning {
    fn drop(&mut self) {
        self.log.compaction.release();
    }
}

impl Log {
    /// Begins with the first suspect segment, if there is one. Blocks on the disk.
    pub fn begin_mending(self: &Arc<Self>, now: Timestamp) -> Result<Option<Mending>, CleanError> {
        let Some(segment) = self.first_suspect() else { return Ok(None) };
        // The segment's watcher cannot do this, and the holes that are to come must count.
        self.damage.may_exist.store(true, SeqCst);
        Ok(Some(Mending { check: self.begin_check(segment.base, Source::PageCache)?, rewrite: None, part: None, now }))
    }
}

impl Mending {
    /// Does the next step. Blocks on the disk.
    ///
    /// # Errors
    /// The segment stays suspect. After [`CleanError::Interrupted`], begin again.
    pub fn step(&mut self) -> Result<MendingStep, CleanError> {
        let generation = self.rewrite.as_ref().map_or(self.check.log.compaction.generation(), |(_, it)| it.generation);
        let step = self.proceed();
        // The files of a log that has moved or was deleted may be gone.
        step.map_err(
            |error| if self.check.log.compaction.is_aborted(generation) { CleanError::Interrupted } else { error },
        )
    }

    fn proceed(&mut self) -> Result<MendingStep, CleanError> {
        let Some((rewrite, _)) = &mut self.rewrite else {
            return match self.check.read(|_| {})? {
                Some(CheckStep::More(bytes)) => Ok(MendingStep::More(bytes)),
                Some(_) => Err(CleanError::Interrupted),
                None => self.decide(),
            };
        };
        match rewrite.step(&mut self.check.survey)? {
            0 => self.swap(),
            bytes => Ok(MendingStep::More(bytes)),
        }
    }

    fn decide(&mut self) -> Result<MendingStep, CleanError> {
        let Check { log, survey, .. } = &self.check;
        let segment = &survey.segment;
        if !survey.other_epochs.is_empty() {
            let mut writer = log.writer.lock();
            if self.check.has_changed() {
                return Err(CleanError::Interrupted);
            }
            let (mut epochs, end) = (log.epochs.write(), log.end_offset());
            let has_epoch_at_end = epochs.epoch_for_offset(end) != epochs.epoch_for_offset(end.plus(-1));
            survey.other_epochs.iter().for_each(|(epoch, offsets)| epochs.correct(*epoch, offsets.clone()));
            if !has_epoch_at_end {
                epochs.truncate_from_end(end);
            }
            drop(epochs);
            log.write_epochs(&mut writer)?;
            self.part = Some("leader epochs");
        }
        if self.check.has_wrong_snapshot && self.part != Some(SNAPSHOT) {
            // Without the batches before it, the snapshot is only removed.
            match log.producer_snapshot_at(segment.base, self.now) {
                Ok(_) | Err(StorageError::Corrupt(_)) => {}
                Err(error) => return Err(error.into()),
            }
            // The aborted transactions were judged without it.
            (self.part, self.check) = (Some(SNAPSHOT), log.begin_check(segment.base, Source::PageCache)?);
            return Ok(MendingStep::More(0));
        }
        if !self.check.needs_rewrite() && !segment.condition.lock().must_be_rewritten {
            segment.set_missing_from(self.check.missing_from());
            let mut condition = segment.condition.lock();
            condition.is_suspect = false;
            let had_read_error = std::mem::take(&mut condition.had_read_error);
            drop(condition);
            if had_read_error || self.part.is_some() {
                log.note_repair();
            }
            return Ok(MendingStep::Done(self.part.map(|part| Mended {
                segment: segment.base,
                part,
                has_holes: false,
            })));
        }
        if self.check.is_sealed {
            let no_cleaning = NoCleaning::take(log)?;
            let rewrite = Rewrite::new(survey, &log.partition_dir, Work::Copy, &log.config(), self.now)?;
            self.rewrite = Some((rewrite, no_cleaning));
        } else {
            log.seal_damaged(segment, self.now)?;
            self.check = log.begin_check(segment.base, Source::PageCache)?;
        }
        Ok(MendingStep::More(0))
    }

    fn swap(&mut self) -> Result<MendingStep, CleanError> {
        let (Check { log, survey, offsets, .. }, now) = (&self.check, self.now);
        let (rewrite, no_cleaning) = self.rewrite.as_mut().ok_or(CleanError::Interrupted)?;
        let (old, pieces) = (&survey.segment, rewrite.finish(survey, self.check.missing_from(), now)?);
        let has_damaged_bytes = survey.has_damaged_bytes() || old.condition.lock().must_be_rewritten;
        log.secure_sealed()?;
        let has_holes = pieces.iter().any(|piece| !piece.is_sound());
        if has_holes {
            let ends = pieces.iter().skip(1).map(|piece| piece.base).chain([offsets.end]);
            log.change_gaps(|gaps| gaps.hole_ends.extend(ends))?;
        }
        if self.check.has_changed() {
            return Err(CleanError::Interrupted);
        }
        // The new `.txnindex` may lack the beginning of a transaction.
        log.doubt_producers((self.check.lacks_producers && survey.has_wrong_aborted(true)).then_some(old.base))?;
        if survey.has_unreadable_bytes() {
            log.damage.set_unreadable_aside(&log.partition_dir, old, now)?;
        } else if has_damaged_bytes {
            log.damage.set_aside(&log.partition_dir, old, now)?;
        }
        rewrite.output.swap_in(log, vec![old.clone()], &pieces, no_cleaning.generation)?;
        log.note_repair();
        let part = if has_damaged_bytes { "batches" } else { "indexes" };
        Ok(MendingStep::Done(Some(Mended { segment: old.base, part, has_holes })))
    }
}

impl Log {
    /// Rolls, if `segment` is still the active one. An empty one is created anew instead.
    fn seal_damaged(&self, segment: &Arc<Segment>, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.writer.lock();
        self.check(&writer)?;
        if !Arc::ptr_eq(&self.view.active(), segment) {
            return Ok(());
        }
        if segment.size() > 0 {
            return self.roll_at(&mut writer, self.end_offset(), now);
        }
        let new = Segment::create(&self.partition_dir, segment.base, now, None).map_err(|error| self.fail(error))?;
        writer.unsynced.files = true;
        let count = self.segment_count();
        self.view.splice(count - 1..count, &[Arc::new(new)]);
        Ok(())
    }
}

/// Copies the good batches of a segment into new ones.
pub(super) struct Rewrite {
    pub(super) output: Output,
    left: VecDeque<Part>,
    /// The lowest base offset that the next batch may have.
    next: Offset,
}

impl Rewrite {
    pub(super) fn new(
        survey: &Survey,
        dir: &Arc<PartitionDir>,
        work: Work,
        config: &LogConfig,
        now: Timestamp,
    ) -> io::Result<Self> {
        dir.disk.read_errors.check()?;
        let copied = survey.parts.iter().map(|part| match part {
            Part::Intact(bytes) | Part::Mendable(bytes, ..) => bytes.end - bytes.start,
            Part::Garbage(..) => 0,
        });
        dir.disk.volume.check_room(work, 0, copied.sum())?;
        let output = Output::begin(dir, work, survey.segment.base, config.index_interval_bytes, MAX_POSITION, now)?;
        Ok(Self { output, left: survey.parts.iter().cloned().collect(), next: survey.segment.base })
    }

    /// Returns the number of bytes that it has copied, which is 0 at the end.
    pub(super) fn step(&mut self, survey: &mut Survey) -> io::Result<u64> {
        let mut copied = 0;
        while copied < STEP_BYTES
            && let Some(part) = self.left.pop_front()
        {
            let window = &mut survey.walk.window;
            let copy;
            let bytes = match part {
                Part::Intact(Range { start, end }) => {
                    let batch_end = window.end_of_batch(start)?.unwrap_or(start).min(end);
                    if batch_end < end {
                        self.left.push_front(Part::Intact(batch_end..end));
                    }
                    window.bytes(start..batch_end)?
                }
                Part::Mendable(bytes, base, epoch) => {
                    copy = mended(window.bytes(bytes)?, base, epoch);
                    &copy
                }
                Part::Garbage(_, missing) => {
                    if !self.left.is_empty() && !missing.is_empty() {
                        self.output.leave_hole(missing)?;
                    }
                    continue;
                }
            };
            // This is a second read, and the disk is not to be trusted.
            let batch = Batch::first(bytes).and_then(|batch| batch.check_crc().map(|()| batch)).map_err(corrupt)?;
            if !(self.next..survey.walk.next).contains(&batch.base_offset()) {
                return Err(corrupt("the segment has changed since it was examined"));
            }
            self.next = batch.next_offset();
            let aborted = survey.aborted.binary_search_by_key(&batch.base_offset(), |txn| txn.last_offset);
            self.output.append(bytes, aborted.ok().map(|at| survey.aborted[at]))?;
            copied += bytes.len() as u64;
        }
        self.output.write()?;
        Ok(copied)
    }

    /// Syncs the new segments. The last one has a hole from `missing_from` on.
    pub(super) fn finish(
        &mut self,
        survey: &Survey,
        missing_from: Option<Offset>,
        now: Timestamp,
    ) -> io::Result<Vec<Arc<Segment>>> {
        let pieces = self.output.finish(unless_corrupt(survey.segment.modified())?.unwrap_or(now))?;
        pieces.last().inspect(|last| *last.condition.lock() = Condition { missing_from, ..Condition::default() });
        Ok(pieces)
    }
}
