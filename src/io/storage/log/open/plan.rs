//! Decides which records a log keeps when it is opened, and which files must be changed. Does no I/O.

use std::ops::Range;

use model::Offset;

use super::indexes::Unsound;
use crate::log::damage::gap_file::GapFile;

/// What the survey has found in a partition's directory.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) is_clean: bool,
    pub(super) recovery_point: Offset,
    /// The records below this offset are deleted for certain.
    pub(super) deleted_below: Offset,
    /// The segments below this offset count as synced, so an offset gap there is not blamed on a power cut. That
    /// includes the compacted part of the log, because compacted segments are synced before they are swapped in.
    pub(super) synced_upto: Offset,
    /// False for the metadata log, which has neither holes nor a gap file.
    pub(super) is_repairable: bool,
    /// True if `leader-epoch-checkpoint` is corrupt or may be incomplete. Rebuilding it needs all segments.
    pub(super) lacks_epochs: bool,
    /// True if gaps between segments are attributed to compaction, because there is no evidence of holes.
    pub(super) trusts_gaps: bool,
    pub(super) gaps: GapFile,
    /// The names of indexes without a `.log` file.
    pub(super) orphans: Vec<String>,
    pub(super) segments: Vec<Found>,
}

/// A segment, or a good part of a damaged one.
#[derive(Clone, Copy, Default)]
pub(in crate::log) struct Found {
    pub(in crate::log) base: Offset,
    /// The offset after the segment's last good batch, if that is known.
    pub(in crate::log) end: Option<Offset>,
    /// The base offset of the next segment. `None` if nothing follows, or only a torn write.
    pub(in crate::log) next_base: Option<Offset>,
    pub(in crate::log) content: Content,
    pub(in crate::log) unsound: Unsound,
    /// True if the segment was read, and lacks offsets before its end.
    pub(in crate::log) has_gaps: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::log) enum Content {
    /// Nothing is wrong in the part of the segment that was read.
    #[default]
    Whole,
    /// The segment's files are gone. An empty segment has to mark where the log started or ended.
    Missing,
    /// Invalid bytes follow its last valid batch.
    InvalidTail,
    /// Good batches of the damaged segment with the base offset `of`.
    GoodPart { of: Offset, ends_in_garbage: bool },
}

/// A change to a log. Segments are named by their base offsets.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    RemoveOrphan(String),
    StoreGaps,
    CreateEmpty(Offset),
    /// Replaces a damaged segment by its good parts, and sets it aside.
    Rewrite(Offset),
    /// Deletes a segment that follows lost records, and sets it aside if it was committed.
    Drop(Offset),
    MarkHole {
        base: Offset,
        from: Offset,
    },
    Suspect(Offset),
    /// Lowers the stored recovery point while indexes are rebuilt. Otherwise a power cut could leave half-written
    /// indexes that the next startup would trust.
    LowerRecoveryPoint(Offset),
    /// Rebuilds indexes of a flushed segment. Its producer snapshots are kept, because they include batches that
    /// compaction has removed since.
    Reindex(Offset, Unsound),
    /// Rebuilds all indexes of a segment, and the producer state from there on.
    Recover(Offset),
    /// Cuts the invalid bytes off a segment, and sets them aside if they were committed.
    CutTail(Offset),
    /// Replaces all segments, which end below the log start offset, by an empty one there.
    StartOver(Offset),
}

pub(super) struct Plan {
    /// The steps, in order. A crash after any step leaves a log that the next startup can open.
    pub(super) steps: Vec<Step>,
    pub(super) gaps: GapFile,
    /// The log end offset.
    pub(super) end: Offset,
}

impl Findings {
    pub(super) fn is_flushed(&self, found: &Found) -> bool {
        self.is_clean || found.next_base.is_some_and(|next| next <= self.recovery_point)
    }

    pub(super) fn needs_reading(&self, found: &Found) -> bool {
        self.lacks_epochs || !self.is_flushed(found) || found.unsound != Unsound::Nothing
    }

    /// Returns true if no later segment can be kept.
    pub(super) fn ends_log(&self, found: &Found) -> bool {
        let Some(next_base) = found.next_base else { return true };
        let Some(end) = found.end else { return false };
        match found.content {
            Content::InvalidTail => self.lacks_epochs || !self.is_flushed(found),
            Content::GoodPart { ends_in_garbage, .. } if ends_in_garbage || end < self.recovery_point => false,
            _ => !self.is_flushed(found) && !found.has_gaps && self.is_lost_in_power_cut(end..next_base),
        }
    }

    /// Returns true if a power cut has taken the records of `gap`. A segment that has lost only whole batches looks
    /// valid, so the only evidence is the gap before the next segment.
    fn is_lost_in_power_cut(&self, gap: Range<Offset>) -> bool {
        let is_compacted = Some(gap.end) <= self.gaps.cleaned_below && self.gaps.explains(&gap);
        let is_explained = gap.is_empty() || is_compacted || self.gaps.hole_ends.contains(&gap.end);
        !is_explained && gap.end > self.synced_upto.max(self.deleted_below)
    }

    pub(super) fn plan(&self) -> Plan {
        let count = self.segments.iter().position(|found| self.ends_log(found)).map_or(0, |last| last + 1);
        let (kept, dropped) = self.segments.split_at(count);
        let mut gaps = self.gaps.clone();
        let marks = self.judge_gaps(kept, &mut gaps);
        let mut steps = Vec::from_iter(self.orphans.iter().cloned().map(Step::RemoveOrphan));
        let is_damaged = kept.iter().any(|found| matches!(found.content, Content::Missing | Content::GoodPart { .. }));
        if self.is_repairable && (is_damaged || gaps != self.gaps || (self.trusts_gaps && count > 1)) {
            steps.push(Step::StoreGaps);
        }
        let missing = self.segments.iter().filter(|found| found.content == Content::Missing);
        steps.extend(missing.map(|found| Step::CreateEmpty(found.base)));
        // Delete the segments after the new log end, newest first. Only afterwards is the torn write cut off the last
        // remaining segment. In this order, a crash at any point leaves no gap in the log.
        steps.extend(dropped.iter().rev().map(|found| Step::Drop(found.base)));
        let damaged = kept.iter().filter(|it| matches!(it.content, Content::GoodPart { of, .. } if of == it.base));
        steps.extend(damaged.map(|found| Step::Rewrite(found.base)));
        steps.extend(marks);
        steps.extend(self.rebuilds(kept));
        let end = kept.last().and_then(|last| last.end).filter(|end| *end >= self.deleted_below);
        if end.is_none() {
            steps.push(Step::StartOver(self.deleted_below));
        }
        Plan { steps, gaps, end: end.unwrap_or(self.deleted_below) }
    }

    /// Classifies each gap between two segments as a gap from compaction or as a hole.
    fn judge_gaps(&self, kept: &[Found], gaps: &mut GapFile) -> Vec<Step> {
        let mut steps = Vec::new();
        for (found, next) in kept.iter().zip(kept.iter().skip(1)) {
            let Some(end) = found.end.filter(|end| *end <= next.base) else {
                steps.push(Step::Suspect(found.base));
                continue;
            };
            if gaps.explains(&(end..next.base)) {
                continue;
            }
            let may_be_compacted = match found.content {
                Content::Whole => self.trusts_gaps || (found.has_gaps && !gaps.is_stored),
                Content::GoodPart { ends_in_garbage: false, .. } => self.trusts_gaps,
                _ => !self.is_repairable,
            };
            if may_be_compacted && !gaps.hole_ends.contains(&next.base) {
                gaps.add_empty(end..next.base);
                continue;
            }
            gaps.hole_ends.insert(next.base);
            steps.push(Step::MarkHole { base: found.base, from: end });
            if !matches!(found.content, Content::GoodPart { .. }) {
                steps.push(Step::Suspect(found.base));
            }
            if !self.is_flushed(found) {
                // The producers will be replayed across this hole.
                gaps.invalidate_producers(found.base);
            }
        }
        steps
    }

    fn rebuilds(&self, kept: &[Found]) -> Vec<Step> {
        let mut steps = Vec::new();
        for found in kept.iter().filter(|found| self.needs_reading(found)) {
            let is_flushed = self.is_flushed(found);
            if steps.is_empty() && is_flushed && found.next_base.is_some() {
                steps.push(Step::LowerRecoveryPoint(found.base));
            }
            let is_cut = found.content == Content::InvalidTail;
            // If the log ends earlier than it did, the stored producer state describes records that are gone.
            if !is_flushed || (is_cut && self.ends_log(found)) {
                steps.push(Step::Recover(found.base));
            } else {
                steps.push(Step::Reindex(found.base, found.unsound));
            }
            if is_cut {
                steps.push(Step::CutTail(found.base));
            }
        }
        steps
    }
}
