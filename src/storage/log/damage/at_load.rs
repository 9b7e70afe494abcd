//! Finds damage while a log is opened, before recovery would take it for a torn end and cut off all that follows.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use host::fs::DirEntryInfo;
use model::Offset;
use model::batch::Batch;

use super::gap_file::{GAP_FILE, GapFile};
use super::rewrite::Rewrite;
use super::survey::{Part, Survey};
use super::torn::{Checkpointed, Flaw, is_torn};
use super::walk::Expected;
use super::window::Window;
use super::{Damage, SetAside};
use crate::log::OpenOptions;
use crate::log::candidates::{Candidate, Unsound};
use crate::log::derived::Derived;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::files::{PartitionDir, SWAP};
use crate::log::head_at_load::BeforeSegments;
use crate::log::rebuild::{fits, starts_with_old_message};
use crate::log::recovery::LogLoader;
use crate::log::segment::Segment;
use crate::space::Work;

/// The number of segments whose new indexes may wait in memory. Later ones are read twice.
const MAX_DERIVED: usize = 16;

impl Damage {
    pub(in crate::log) fn load(dir: &PartitionDir, found: &[DirEntryInfo]) -> io::Result<Self> {
        let set_aside = Vec::from_iter(found.iter().filter_map(SetAside::of));
        let awaits_salvage = set_aside.iter().any(SetAside::was_unreadable);
        let gaps = match found.iter().any(|it| it.name == GAP_FILE).then(|| GapFile::read(dir)) {
            None => GapFile::default(),
            // Without the file, a hole may pass for compaction's work, and nobody would ask for its records.
            Some(Err(error)) if host::fs::is_unreadable(&error) && !awaits_salvage => {
                tracing::warn!(%error, "working out the gaps of a log again");
                GapFile::default()
            }
            Some(read) => read?,
        };
        let damage = Self { replay_from: gaps.replay_from.map_or(i64::MAX, |from| from.0).into(), ..Self::default() };
        // The gap file of an earlier repair may have said that the snapshots lack the batches of a hole.
        let may_have_lost_doubt = !gaps.is_stored && !set_aside.is_empty();
        *damage.gaps.lock() = gaps;
        *damage.set_aside.lock() = set_aside;
        damage.may_have_replayed_holes.store(awaits_salvage || may_have_lost_doubt, SeqCst);
        Ok(damage)
    }

    pub(in crate::log) fn has_gap_file(&self) -> bool {
        self.gaps.lock().is_stored
    }

    /// Returns true if the cleaner has left `offsets` without records.
    pub(in crate::log) fn is_compacted_gap(&self, offsets: Range<Offset>) -> bool {
        let gaps = self.gaps.lock();
        Some(offsets.end) <= gaps.cleaned_below && gaps.explains(&offsets)
    }

    pub(in crate::log) fn may_have_hole_before(&self, base: Offset) -> bool {
        self.gaps.lock().hole_ends.contains(&base)
    }
}

impl LogLoader<'_> {
    /// Turns missing segments into holes, and so also the damage in those that recovery will read.
    pub(in crate::log) fn isolate_damage(&mut self, candidates: &mut Vec<Candidate>) -> io::Result<()> {
        let is_repairable = self.options.checkpoints.is_some();
        self.trusts_gaps = !is_repairable || (!self.damage.gaps.lock().is_stored && self.was_compacted());
        if self.trusts_gaps && self.was_compacted() {
            self.damage.gaps.lock().cleaned_below = candidates.last().map(|(active, _)| active.base);
        }
        if is_repairable {
            self.keep_end(candidates)?;
            if let BeforeSegments::Lost(lost) = &self.start.before_segments {
                candidates.insert(0, self.empty_segment(lost.start, lost.end)?);
            }
        }
        // Recovery judges the gaps between the other segments, which a power cut may have left.
        let mut sealed = Vec::new();
        for ((segment, _), (next, _)) in candidates.iter().zip(candidates.iter().skip(1)) {
            let is_flushed = self.options.clean || next.base <= self.options.recovery_point;
            if is_flushed || self.damage.may_have_hole_before(next.base) {
                sealed.push((segment.clone(), next.base));
            }
        }
        self.mark_holes(&sealed)?;
        if !is_repairable {
            return Ok(());
        }
        let first_read = candidates.get(self.first_to_recover(candidates)).map(|(segment, _)| segment.base);
        let mut at = 0;
        while let Some((segment, unsound)) = candidates.get(at) {
            let is_read = *unsound != Unsound::Nothing || first_read.is_some_and(|first| segment.base >= first);
            // Above the checkpoints, all flaws but unreadable bytes count as torn.
            let is_checkpointed = segment.base < self.options.recovery_point.max(self.options.high_watermark);
            let may_have_damage = is_checkpointed || self.partition_dir.had_read_error.load(SeqCst);
            if is_read && may_have_damage && !self.isolate(candidates, at)? {
                break;
            }
            at += 1;
        }
        Ok(())
    }

    fn was_compacted(&self) -> bool {
        let OpenOptions { config, cleaner_checkpoint, .. } = self.options;
        config.compact || cleaner_checkpoint.is_some() || self.damage.gaps.lock().shows_removals()
    }

    fn checkpointed(&self) -> Checkpointed {
        Checkpointed { recovery_point: self.options.recovery_point, high_watermark: self.options.high_watermark }
    }

    /// After a clean shutdown this replica may be elected, so it must not forget where its log has ended.
    fn keep_end(&mut self, candidates: &mut Vec<Candidate>) -> io::Result<()> {
        let end = self.options.recovery_point;
        if !self.options.clean || self.snapshots.latest() != Some(end) {
            return Ok(());
        }
        if let Some((last, unsound)) = candidates.last_mut() {
            if unless_corrupt(last.scan_tail())?.is_some_and(|tail| tail.next_offset == end) && has_readable_end(last)?
            {
                return Ok(());
            }
            *unsound = Unsound::OffsetsAndTimes.max(*unsound);
            let reaches_end = |survey: Option<Survey>| survey.is_none_or(|survey| survey.walk.next >= end);
            if reaches_end(self.survey(last, None, |_| {})?) && reaches_end(self.survey(last, Some(end), |_| {})?) {
                return Ok(());
            }
        }
        if candidates.is_empty() {
            self.find_start(Some(end));
        }
        candidates.push(self.empty_segment(end, end)?);
        Ok(())
    }

    fn empty_segment(&self, base: Offset, hole_end: Offset) -> io::Result<Candidate> {
        self.damage.gaps.lock().hole_ends.insert(hole_end);
        let segment = Segment::create(self.partition_dir, base, self.now, None)?;
        segment.sync()?;
        Ok((Arc::new(segment), Unsound::Nothing))
    }

    /// Compares the end of each segment with the base offset of the next one, which comes with it.
    pub(in crate::log) fn mark_holes(&mut self, sealed: &[(Arc<Segment>, Offset)]) -> io::Result<()> {
        let mut gaps = self.damage.gaps.lock().clone();
        let mut unexplained = Vec::new();
        for (segment, next) in sealed {
            if self.unread.contains(&segment.base) {
                continue;
            }
            let tail = unless_corrupt(segment.scan_tail())?.filter(|tail| tail.next_offset <= *next);
            segment.close_file();
            segment.set_missing_from(None);
            match tail.map(|tail| tail.next_offset..*next) {
                None => segment.condition.lock().is_suspect = true,
                Some(gap) if !gaps.explains(&gap) => unexplained.push((segment, gap)),
                Some(_) => {}
            }
        }
        // Without the gap file, only the segments around a gap can tell that the log was compacted.
        if !gaps.is_stored {
            for (segment, _) in sealed {
                let is_at_gap = unexplained.iter().any(|(before, gap)| [before.base, gap.end].contains(&segment.base));
                if is_at_gap && !self.trusts_gaps {
                    self.trusts_gaps = self.shows_compaction(segment)?;
                }
            }
        }
        let has_news = !unexplained.is_empty() || (self.trusts_gaps && !sealed.is_empty());
        for (segment, gap) in unexplained {
            if self.trusts_gaps && !gaps.hole_ends.contains(&gap.end) {
                gaps.add_empty(gap);
            } else {
                gaps.hole_ends.insert(gap.end);
                segment.set_missing_from(Some(gap.start));
                segment.condition.lock().is_suspect = true;
            }
        }
        if has_news && self.options.checkpoints.is_some() {
            // Memory may be ahead of the file, so make the two copies differ, which forces the write.
            self.damage.gaps.lock().is_stored = false;
            gaps.is_stored = true;
            return self.damage.store_gaps(self.partition_dir, |stored| *stored = gaps);
        }
        *self.damage.gaps.lock() = gaps;
        Ok(())
    }

    /// Returns true if an undamaged segment lacks offsets before its end, as in a topic that used to be compacted.
    fn shows_compaction(&self, segment: &Arc<Segment>) -> io::Result<bool> {
        let mut survey = self.begin_survey(segment, None)?;
        let mut records = 0;
        survey.walk.expected.is_dense = false;
        while survey.step(|batch| records += i64::from(batch.count()))? > 0 {}
        Ok(!survey.has_damaged_bytes() && segment.base.plus(records) < survey.walk.next)
    }

    fn begin_survey(&self, segment: &Arc<Segment>, end: Option<Offset>) -> io::Result<Survey> {
        // A checkpoint that is torn within its last number still parses, and must not outvote a batch.
        let epochs = if self.has_stored_epochs { self.epochs.clone() } else { Default::default() };
        let stale_epochs_from = self.options.recovery_point;
        let boundary = end.unwrap_or(self.options.high_watermark);
        let is_dense = !self.was_compacted();
        let is_replicated = self.options.config.is_replicated;
        let expected = Expected { end, epochs, stale_epochs_from, boundary, is_dense, is_replicated };
        Survey::new(segment.clone(), Window::new(Some(segment.file_uncached()?), segment.size()), expected, None)
    }

    /// Returns `None` for a segment in an old record format.
    fn survey(
        &self,
        segment: &Arc<Segment>,
        end: Option<Offset>,
        mut visit: impl FnMut(&Batch<'_>),
    ) -> io::Result<Option<Survey>> {
        let mut survey = self.begin_survey(segment, end)?;
        while survey.step(&mut visit)? > 0 {}
        let is_old = survey.has_damaged_bytes() && unless_corrupt(starts_with_old_message(segment))? == Some(true);
        Ok(if is_old { None } else { Some(survey) })
    }

    /// Examines a segment that recovery will read. An intact one leaves its new indexes in `derived`; a damaged one is
    /// replaced by its good parts. Returns false if the log ends in it, or if recovery will refuse its record format.
    fn isolate(&mut self, candidates: &mut Vec<Candidate>, at: usize) -> io::Result<bool> {
        let (old, unsound) = candidates[at].clone();
        let end = candidates.get(at + 1).map(|(next, _)| next.base);
        let mut derived = Derived::new(old.base, self.expected_state(old.base));
        let mut is_following = true;
        let derive = |batch: &Batch<'_>| {
            // Recovery judges a gap by itself.
            let is_next = is_following && batch.base_offset() == derived.next && fits(&old, batch);
            is_following = is_next && derived.accept(batch, self.options).is_ok();
        };
        let Some(mut survey) = self.survey(&old, end, derive)? else { return Ok(false) };
        let torn = self.cut_torn_end(&mut survey)?;
        if end.is_none() || torn.is_some() {
            self.cut_unreadable_end(&mut survey)?;
        }
        let is_damaged = survey.has_damaged_bytes() || survey.has_unreadable_bytes();
        // Recovery would keep a last batch whose base offset has jumped.
        let is_last_batch_torn = match &torn {
            Some(bytes) if end.is_none() => survey.walk.window.end_of_batch(bytes.start)? == Some(bytes.end),
            _ => false,
        };
        if !is_last_batch_torn && !is_damaged {
            let is_of_intact =
                matches!(survey.parts.first(), Some(Part::Intact(bytes)) if derived.position <= bytes.end);
            if is_of_intact && !self.options.clean && self.derived.len() < MAX_DERIVED {
                self.derived.insert(old.base, derived);
            }
            return Ok(torn.is_none());
        }
        let end = if torn.is_some() { None } else { end };
        if end.is_none() {
            for (later, _) in candidates.drain(at + 1..).rev() {
                self.drop_segment(&later)?;
            }
        }
        let pieces = self.replace_by_good_parts(survey, end)?;
        candidates.splice(at..=at, pieces.into_iter().map(|piece| (piece, unsound)));
        Ok(end.is_some())
    }

    /// Returns the hole between the last good batch of a segment and the next segment at `end`, if there is one.
    fn hole_after(&self, survey: &Survey, end: Option<Offset>) -> Option<Range<Offset>> {
        let gap = survey.walk.next..end?;
        if self.damage.gaps.lock().explains(&gap) {
            return None;
        }
        // Above the recovery point, an intact end may still lack its last batches after a power cut.
        let is_synced = gap.start < self.options.recovery_point;
        let ends_in_garbage = matches!(survey.parts.last(), Some(Part::Garbage(..)));
        if is_synced || ends_in_garbage || survey.segment.missing_from().is_some() { Some(gap) } else { None }
    }

    /// Rewrites a segment, sets its file aside, and swaps the new ones in as compaction does.
    fn replace_by_good_parts(&mut self, mut survey: Survey, end: Option<Offset>) -> io::Result<Vec<Arc<Segment>>> {
        let old = survey.segment.clone();
        tracing::error!(dir = %self.options.dir.display(), base = %old.base, "a segment is damaged; keeping its good batches");
        let mut rewrite = Rewrite::new(&survey, self.partition_dir, Work::Recovery, &self.options.config, self.now)?;
        while rewrite.step(&mut survey)? > 0 {}
        let gap = self.hole_after(&survey, end);
        let pieces = rewrite.finish(&survey, gap.as_ref().map(|gap| gap.start), self.now)?;
        let ends = pieces.iter().skip(1).map(|piece| piece.base).chain(gap.map(|gap| gap.end));
        self.damage.store_gaps(self.partition_dir, |gaps| gaps.hole_ends.extend(ends))?;
        if survey.has_unreadable_bytes() {
            self.damage.set_unreadable_aside(self.partition_dir, &old, end, self.now)?;
        } else {
            self.damage.set_aside(self.partition_dir, &old, self.now)?;
        }
        rewrite.output.keep();
        for piece in pieces.iter().rev() {
            piece.rename(SWAP)?;
        }
        self.deleted_files.renamed(old.mark_deleted()?, self.now);
        for piece in &pieces {
            piece.rename("")?;
        }
        host::fs::sync_dir(&self.options.dir)?;
        Ok(pieces)
    }

    /// Removes unreadable bytes at the end of the log. They cannot become a hole, because nothing tells their offsets.
    /// Fails if they may be the only copy, or if the controller would not learn that the log may be shorter.
    fn cut_unreadable_end(&self, survey: &mut Survey) -> io::Result<()> {
        let window = &survey.walk.window;
        if !matches!(survey.parts.last(), Some(Part::Garbage(bytes, _)) if window.is_unreadable(bytes)) {
            return Ok(());
        }
        if self.options.clean || !self.options.is_in_sync_elsewhere {
            let error = window.read_error.as_deref().unwrap_or_default();
            return Err(corrupt(format!("its end is unreadable, and may have the only copy of records: {error}")));
        }
        survey.parts.pop();
        Ok(())
    }

    /// Removes the parts from the first damage on that a crash may have caused. Returns the positions of that damage.
    fn cut_torn_end(&self, survey: &mut Survey) -> io::Result<Option<Range<u64>>> {
        for (at, part) in survey.parts.iter().enumerate() {
            let window = &mut survey.walk.window;
            let is_at_end = |bytes: &Range<u64>| bytes.end == window.size && survey.walk.expected.end.is_none();
            let (bytes, due, flaw) = match part.clone() {
                Part::Intact(_) => continue,
                Part::Mendable(bytes, base, _) => (bytes, base, Flaw::Header),
                Part::Garbage(bytes, missing) if missing.is_empty() && is_at_end(&bytes) => {
                    (bytes, missing.start, Flaw::GarbageAtEnd)
                }
                Part::Garbage(bytes, missing) => (bytes, missing.start, Flaw::Garbage),
            };
            if is_torn(window, bytes.clone(), due, flaw, self.checkpointed())? {
                survey.parts.truncate(at);
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }
}

/// An append to a block that the disk cannot read would fail, and the log directory with it.
fn has_readable_end(segment: &Segment) -> io::Result<bool> {
    let Some(last) = segment.size().checked_sub(1) else { return Ok(true) };
    Ok(unless_corrupt(segment.file()?.read_at(&mut [0], last))?.is_some())
}
