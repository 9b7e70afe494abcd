//! Reads the files of a log, and collects the findings from which `plan.rs` decides. It changes no file.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use host::fs::DirEntryInfo;
use model::Offset;
use model::batch::BatchError;
use replication::epochs::EpochCache;

use super::Opening;
use super::derived::Derived;
use super::indexes::{self, Unsound};
use super::plan::{Content, Findings, Found};
use super::start::{self, BeforeSegments, FoundStart};
use crate::log::OpenError;
use crate::log::damage::at_load::{self, Examined, Examiner};
use crate::log::error::{is_corruption, unless_corrupt};
use crate::log::files::{self, LOG, SNAPSHOT};
use crate::log::index::Index;
use crate::log::segment::Segment;
use crate::log::segment_list::SegmentList;
use crate::log::snapshots::Snapshots;

/// The number of segments whose rebuilt indexes may be held in memory. Further segments are read a second time instead.
const MAX_DERIVED: usize = 16;

impl Opening<'_> {
    pub(super) fn survey(&mut self, entries: &[DirEntryInfo]) -> Result<Findings, OpenError> {
        let options = self.options;
        let offsets_of = |suffix| {
            let parsed = entries.iter().filter_map(|entry| files::parse(&entry.name));
            parsed.filter(move |(_, file_suffix)| *file_suffix == suffix).map(|(offset, _)| offset)
        };
        self.log.snapshots = Snapshots::new(offsets_of(SNAPSHOT));
        let mut findings = Findings {
            is_clean: options.clean,
            recovery_point: options.recovery_point,
            synced_upto: options.synced_upto(),
            is_repairable: options.checkpoints.is_some(),
            gaps: at_load::read_gaps(self.dir, entries)?,
            ..Findings::default()
        };
        let epochs = self.read_epochs(&mut findings, offsets_of(LOG).next())?;
        let mut list = SegmentList::read(self.dir)?;
        if !options.clean || list.has_gap_file != findings.gaps.is_stored {
            list.sealed.clear();
        }
        self.log.segments = indexes::load(self.dir, entries, &list, &mut findings, self.now)?;
        self.log.listed_with_aborted = list.with_aborted;

        let was_compacted =
            options.config.compact || options.cleaner_checkpoint.is_some() || findings.gaps.shows_removals();
        findings.trusts_gaps = !findings.is_repairable || (was_compacted && !findings.gaps.is_stored);
        if findings.trusts_gaps && was_compacted {
            findings.gaps.cleaned_below = offsets_of(LOG).next_back();
        }
        let mut examiner = Examiner { options, epochs, was_compacted };
        if options.clean && self.has_lost_its_end(&mut findings, &examiner)? {
            self.note_missing(&mut findings, options.recovery_point, options.recovery_point);
        }
        let first_base = findings.segments.first().map(|first| first.base);
        self.log.start = FoundStart::new(options, self.log.stored_head.as_ref(), &self.log.epochs, first_base);
        findings.deleted_below = self.log.start.deleted_below;
        if findings.is_repairable
            && let BeforeSegments::Lost(lost) = &self.log.start.before_segments
        {
            self.note_missing(&mut findings, lost.start, lost.end);
        }
        self.find_flushed_ends(&mut findings, &mut examiner)?;
        let mut has_ended = false;
        for found in std::mem::take(&mut findings.segments) {
            let is_read = !has_ended && found.content != Content::Missing && findings.needs_reading(&found);
            let parts = if is_read { self.read(found, &findings, &examiner)? } else { vec![found] };
            has_ended |= parts.iter().any(|part| findings.ends_log(part));
            findings.segments.extend(parts);
        }
        Ok(findings)
    }

    /// Loads the leader epochs. Returns them if they are reliable enough to correct the epoch in a batch header, and
    /// otherwise returns none. A file without its final newline is not reliable: it may be cut off in the middle of its
    /// last number, and would still parse.
    fn read_epochs(&mut self, findings: &mut Findings, first_base: Option<Offset>) -> Result<EpochCache, OpenError> {
        let may_have_remote_part = self.options.config.tier.is_some() && first_base > Some(self.options.log_start);
        let text = match host::fs::read_to_string(self.dir.path(files::EPOCHS)) {
            // Fail instead of rebuilding. No local segment has the epochs of the records in remote storage, and the
            // read error may be temporary.
            Err(error) if host::fs::is_unreadable(&error) && may_have_remote_part => return Err(error.into()),
            Err(error) if is_corruption(&error) => Err(error.to_string()),
            text => Ok(text?),
        };
        let is_complete = text.as_ref().is_ok_and(|text| text.ends_with('\n') && text.lines().count() > 1);
        match text.and_then(|text| EpochCache::from_checkpoint(&text).map_err(|error| error.to_string())) {
            Ok(epochs) if is_complete || self.options.clean => self.log.epochs = epochs,
            // The epoch file is incomplete. A power cut may have emptied it, which looks the same as the file of a log
            // without epochs. So rebuild the epochs from the batches.
            Ok(_) => findings.lacks_epochs = true,
            Err(error) => {
                tracing::warn!(dir = %self.options.dir.display(), error, "rebuilding the leader epochs from the log");
                findings.lacks_epochs = true;
            }
        }
        if is_complete && !findings.lacks_epochs {
            return Ok(self.log.epochs.clone());
        }
        start::check_needs_no_epochs(self.options, self.log.stored_head.as_ref(), first_base)?;
        Ok(EpochCache::default())
    }

    /// After a clean shutdown, finds the end of the log, and returns true if it is below the offset at which the log
    /// was closed. Such a loss must be noticed, because this replica could otherwise be elected as if it were complete.
    fn has_lost_its_end(&self, findings: &mut Findings, examiner: &Examiner<'_>) -> io::Result<bool> {
        let closed_at = self.options.recovery_point;
        let is_known = findings.is_repairable && self.log.snapshots.latest() == Some(closed_at);
        let Some((found, segment)) = findings.segments.last_mut().zip(self.log.segments.last()) else {
            return Ok(is_known);
        };
        let tail = unless_corrupt(segment.scan_tail())?.filter(|tail| tail.end == segment.size());
        found.end = tail.map(|tail| tail.next_offset);
        if found.end.is_some() && (!is_known || (found.end == Some(closed_at) && has_readable_end(segment)?)) {
            return Ok(false);
        }
        found.unsound = found.unsound.max(Unsound::OffsetsAndTimes);
        Ok(is_known && !examiner.reaches(segment, closed_at)?)
    }

    fn note_missing(&mut self, findings: &mut Findings, base: Offset, hole_end: Offset) {
        findings.gaps.hole_ends.insert(hole_end);
        let at = self.index_of(base);
        if let Some(before) = findings.segments[..at].last_mut() {
            before.next_base = Some(base);
        }
        let next_base = findings.segments.get(at).map(|next| next.base);
        let found = Found { base, end: Some(base), next_base, content: Content::Missing, ..Found::default() };
        findings.segments.insert(at, found);
        let empty = Segment::existing(self.dir, base, 0, (Index::empty(base), Index::empty(base)), false, self.now);
        self.log.segments.insert(at, Arc::new(empty));
    }

    /// Reads the last batch headers of the sealed segments that are flushed.
    fn find_flushed_ends(&self, findings: &mut Findings, examiner: &mut Examiner<'_>) -> io::Result<()> {
        let mut follows_gap = false;
        for (at, segment) in self.log.segments.iter().enumerate() {
            let found = findings.segments[at];
            let Some(next_base) = found.next_base.filter(|_| findings.is_flushed(&found)) else { break };
            if found.end.is_none() {
                findings.segments[at].end = unless_corrupt(segment.scan_tail())?.map(|tail| tail.next_offset);
                segment.close_file();
            }
            // Without the gap file, only the segments around a gap can tell that the log was compacted.
            let has_gap = findings.segments[at].end.is_some_and(|end| !findings.gaps.explains(&(end..next_base)));
            if (has_gap || follows_gap) && !findings.gaps.is_stored && !findings.trusts_gaps && segment.size() > 0 {
                findings.trusts_gaps = examiner.shows_compaction(segment)?;
                examiner.was_compacted |= findings.trusts_gaps;
            }
            follows_gap = has_gap;
        }
        Ok(())
    }

    /// Reads all batches of a segment. Returns the segment, or its good parts if it is damaged.
    fn read(
        &mut self,
        mut found: Found,
        findings: &Findings,
        examiner: &Examiner<'_>,
    ) -> Result<Vec<Found>, OpenError> {
        let Found { base, unsound, .. } = found;
        let options = self.options;
        let segment = self.segment(base);
        let needs_producers = !findings.is_flushed(&found) || unsound == Unsound::All;
        let mut derived = Derived::new(base, self.expected_state(base, needs_producers));
        // Above the checkpoints, all flaws but unreadable bytes count as torn.
        let is_checkpointed = base < options.recovery_point.max(options.high_watermark);
        if findings.is_repairable && (is_checkpointed || self.dir.had_read_error.load(SeqCst)) {
            match examiner.examine(&segment, found.next_base, |batch| derived.offer(&segment, batch, options))? {
                Examined::IntactUpto(position) if derived.position <= position => {}
                Examined::IntactUpto(_) => derived = Derived::new(base, derived.initial),
                Examined::Damaged(damaged) => {
                    let parts = damaged.good_parts(found);
                    self.log.damaged.insert(base, damaged);
                    return Ok(parts);
                }
            }
        }
        let problem = derived.read_rest(&segment, options)?;
        // A power cut can leave a zero in the place of the magic byte of a batch that was not synced.
        let was_synced = options.clean || base < options.recovery_point;
        // Damage can zero the magic byte of a synced batch too, which then looks like message format 0. So fail with
        // "old format" for a replicated log only if it begins with a valid message of an old format. A wrong failure
        // would keep the replica offline, which could block an election forever.
        let is_only_copy = !options.config.is_replicated;
        if let (0, Some(BatchError::Magic(magic @ 0..=1))) = (derived.position, problem)
            && ((is_only_copy && (magic != 0 || was_synced)) || at_load::starts_with_old_message(&segment)?)
        {
            return Err(OpenError::Format(segment.path(LOG), magic));
        }
        if let bytes @ 1.. = segment.size() - derived.position {
            let dir = options.dir.display();
            tracing::warn!(%dir, %base, bytes, ?problem, "truncating invalid bytes at the end of a segment");
            found.content = Content::InvalidTail;
            segment.set_size(derived.position);
        }
        found.end = Some(derived.next);
        found.has_gaps = !derived.is_dense;
        if self.log.derived.len() < MAX_DERIVED {
            self.log.derived.insert(base, derived);
        }
        Ok(vec![found])
    }
}

/// Returns true if the disk can read the segment's last byte. An append to an unreadable block would fail, and take the
/// whole log directory offline.
fn has_readable_end(segment: &Segment) -> io::Result<bool> {
    let Some(last) = segment.size().checked_sub(1) else { return Ok(true) };
    Ok(unless_corrupt(segment.file()?.read_at(&mut [0], last))?.is_some())
}
