//! Repairs the damage that a replica can repair without help from another replica.
//!
//! That covers indexes, producer snapshots, leader epochs, and the batch header fields outside the checksum. Batches
//! with any other damage are removed, and leave a *hole*: a range of offsets whose records must be fetched again.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use model::{Offset, Timestamp};

use super::Repair;
use super::check::{Check, CheckStep, Source};
use super::rewrite::Rewrite;
use crate::log::segment::Segment;
use crate::log::{CleanError, Log, StorageError};
use crate::space::Work;

const SNAPSHOT: &str = "producer snapshot";

/// The examination of a suspect segment, and then its replacement. Dropping it changes nothing.
pub struct Mending {
    check: Check,
    /// The running rewrite, and the guard that keeps the cleaner away meanwhile. The rewrite comes first, so it is
    /// dropped first. Its unfinished files are then gone before the cleaner can create files with the same names.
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

/// Keeps the cleaner away from a log, because the cleaner and a repair use the same names for their unfinished files.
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

impl Mending {
    /// Begins with the first suspect segment, if there is one. Blocks on the disk.
    pub fn begin(log: &Arc<Log>, now: Timestamp) -> Result<Option<Mending>, CleanError> {
        let Some(segment) = log.repair().first_suspect() else { return Ok(None) };
        // Set `may_exist`, the flag that says that this log may have damage. A read error marks the segment as suspect,
        // but cannot set the flag, because the code that sees the error has no access to the log. Without the flag,
        // `Repair::holes` would not report the offsets that this repair finds to be lost.
        log.damage.may_exist.store(true, SeqCst);
        Ok(Some(Mending { check: Check::begin(log, segment.base, Source::PageCache)?, rewrite: None, part: None, now }))
    }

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

    /// Acts on a finished examination, with the cheapest remedy first.
    fn decide(&mut self) -> Result<MendingStep, CleanError> {
        if !self.check.survey.other_epochs.is_empty() {
            self.correct_epochs()?;
        }
        let log = self.check.log.clone();
        let segment = self.check.survey.segment.clone();
        let needs_rewrite = self.check.needs_rewrite() || segment.condition.lock().must_be_rewritten;
        if self.check.has_wrong_snapshot && self.part != Some(SNAPSHOT) {
            // Rebuild the snapshot. If the batches before it are not available, the snapshot is only removed.
            match log.producer_snapshot_at(segment.base, self.now) {
                Ok(_) | Err(StorageError::Corrupt(_)) => {}
                Err(error) => return Err(error.into()),
            }
            // Check again, because the aborted transactions were judged without the snapshot.
            self.check = Check::begin(&log, segment.base, Source::PageCache)?;
            self.part = Some(SNAPSHOT);
        } else if !needs_rewrite {
            return Ok(MendingStep::Done(self.end_suspicion()));
        } else if self.check.is_sealed {
            let no_cleaning = NoCleaning::take(&log)?;
            let rewrite = Rewrite::new(&self.check.survey, &log.partition_dir, Work::Copy, &log.config(), self.now)?;
            self.rewrite = Some((rewrite, no_cleaning));
        } else {
            // Only a sealed segment can be replaced.
            log.repair().seal_damaged(&segment, self.now)?;
            self.check = Check::begin(&log, segment.base, Source::PageCache)?;
        }
        Ok(MendingStep::More(0))
    }

    /// Corrects the leader epoch cache for the offsets at which the check of the segment has found that the batches are
    /// right and the cache is wrong.
    fn correct_epochs(&mut self) -> Result<(), CleanError> {
        let Check { log, survey, .. } = &self.check;
        let mut writer = log.writer.lock();
        if self.check.has_changed() {
            return Err(CleanError::Interrupted);
        }
        let end = log.end_offset();
        let mut epochs = log.epochs.write();
        let has_epoch_at_end = epochs.epoch_for_offset(end) != epochs.epoch_for_offset(end.plus(-1));
        for (epoch, offsets) in &survey.other_epochs {
            epochs.correct(*epoch, offsets.clone());
        }
        // The correction may have pushed the start of a wrong epoch to the log end offset, where it has no records.
        // Remove that entry. But if an epoch already started there before the correction, keep it: it belongs to a new
        // leader that has appended nothing yet.
        if !has_epoch_at_end {
            epochs.truncate_from_end(end);
        }
        drop(epochs);
        log.write_epochs(&mut writer)?;
        self.part = Some("leader epochs");
        Ok(())
    }

    /// Keeps the segment, whose batches and indexes are right. A hole may still follow it.
    fn end_suspicion(&self) -> Option<Mended> {
        let segment = &self.check.survey.segment;
        segment.set_missing_from(self.check.missing_from());
        let mut condition = segment.condition.lock();
        condition.is_suspect = false;
        let had_read_error = std::mem::take(&mut condition.had_read_error);
        drop(condition);
        if had_read_error || self.part.is_some() {
            self.check.log.repair().note_repair();
        }
        self.part.map(|part| Mended { segment: segment.base, part, has_holes: false })
    }

    /// Puts the rewritten segments in place, after recording their holes and setting the old bytes aside.
    fn swap(&mut self) -> Result<MendingStep, CleanError> {
        let Check { log, survey, offsets, .. } = &self.check;
        let now = self.now;
        let (rewrite, no_cleaning) = self.rewrite.as_mut().ok_or(CleanError::Interrupted)?;
        let old = &survey.segment;
        let pieces = rewrite.finish(survey, self.check.missing_from(), now)?;
        debug_assert!(
            pieces.iter().all(|piece| (offsets.start..=offsets.end).contains(&piece.base)),
            "the new segments should cover only the offsets of the old one"
        );
        let has_damaged_bytes = survey.has_damaged_bytes() || old.condition.lock().must_be_rewritten;
        log.secure_sealed()?;
        let has_holes = pieces.iter().any(|piece| !piece.is_sound());
        if has_holes {
            let ends = pieces.iter().skip(1).map(|piece| piece.base).chain([offsets.end]);
            log.repair().change_gaps(|gaps| gaps.hole_ends.extend(ends))?;
        }
        if self.check.has_changed() {
            return Err(CleanError::Interrupted);
        }
        // Record an incomplete `.txnindex` before it is swapped in. Afterwards nothing else would tell, once the hole is
        // filled or deleted.
        if survey.may_lack_aborted() {
            log.repair().invalidate_producers(Some(old.base))?;
        }
        if survey.has_unreadable_bytes() || has_damaged_bytes {
            log.damage.set_damaged_aside(&log.partition_dir, survey, Some(offsets.end), now)?;
        }
        rewrite.output.swap_in(log, vec![old.clone()], &pieces, no_cleaning.generation)?;
        log.repair().note_repair();
        let part = if has_damaged_bytes { "batches" } else { "indexes" };
        Ok(MendingStep::Done(Some(Mended { segment: old.base, part, has_holes })))
    }
}

impl Repair<'_> {
    /// Rolls the log if `segment` is still the active segment. If that segment is empty, recreates it instead.
    fn seal_damaged(&self, segment: &Arc<Segment>, now: Timestamp) -> Result<(), StorageError> {
        let mut writer = self.log.writer.lock();
        self.log.check(&writer)?;
        if !Arc::ptr_eq(&self.log.view.active(), segment) {
            return Ok(());
        }
        if segment.size() > 0 {
            return self.log.roll_at(&mut writer, self.log.end_offset(), now);
        }
        let new =
            Segment::create(&self.log.partition_dir, segment.base, now, None).map_err(|error| self.log.fail(error))?;
        writer.unsynced.files = true;
        let count = self.log.segment_count();
        self.log.view.splice(count - 1..count, &[Arc::new(new)]);
        Ok(())
    }
}
