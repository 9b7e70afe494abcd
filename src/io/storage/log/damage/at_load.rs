//! Finds damage while a log is opened. Otherwise recovery would mistake the damage for a torn write, and cut off all
//! later records.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use host::fs::DirEntryInfo;
use model::Offset;
use model::batch::{Batch, LOG_OVERHEAD};
use replication::epochs::EpochCache;

use super::gap_file::{GAP_FILE, GapFile};
use super::survey::{Part, STEP_BYTES, Survey};
use super::torn::{Checkpointed, Flaw, is_torn};
use super::walk::Expected;
use super::window::Window;
use super::{Damage, REPLAYED_HOLES, SetAside};
use crate::log::OpenOptions;
use crate::log::error::{corrupt, unless_corrupt};
use crate::log::files::PartitionDir;
use crate::log::open::plan::{Content, Found};
use crate::log::segment::Segment;

pub(in crate::log) fn read_gaps(dir: &PartitionDir, found: &[DirEntryInfo]) -> io::Result<GapFile> {
    let awaits_salvage = found.iter().filter_map(SetAside::of).any(|file| file.was_unreadable());
    match found.iter().any(|it| it.name == GAP_FILE).then(|| GapFile::read(dir)) {
        None => Ok(GapFile::default()),
        // The gap file is unreadable. It tells lost offsets from those that compaction has removed, but the log can
        // usually be opened without it. Fail only if there is an `*.unreadable.aside` file, which may hold records that
        // the log has lost. Without the gap file, those records could seem compacted away, and would never be restored.
        Some(Err(error)) if host::fs::is_unreadable(&error) && !awaits_salvage => {
            tracing::warn!(%error, "working out the gaps of a log again");
            Ok(GapFile::default())
        }
        Some(read) => read,
    }
}

impl Damage {
    pub(in crate::log) fn new(gaps: GapFile, found: &[DirEntryInfo]) -> Self {
        let set_aside = Vec::from_iter(found.iter().filter_map(SetAside::of));
        // `*.aside` files are a sign of an earlier repair. Producer snapshots that were written while records were
        // missing are incomplete, and only the gap file says whether there are any. If that file is gone, assume that
        // there are.
        let may_have_lost_invalidation = !gaps.is_stored && set_aside.iter().any(SetAside::may_have_committed);
        let may_have_replayed_holes = found.iter().any(|entry| entry.name == REPLAYED_HOLES)
            || may_have_lost_invalidation
            || set_aside.iter().any(SetAside::was_unreadable);
        Self {
            may_have_replayed_holes: may_have_replayed_holes.into(),
            replay_from: gaps.replay_from.map_or(i64::MAX, |from| from.0).into(),
            gaps: host::sync::Mutex::new(gaps),
            set_aside: host::sync::Mutex::new(set_aside),
            ..Self::default()
        }
    }
}

/// What the batches of a log are compared with.
pub(in crate::log) struct Examiner<'a> {
    pub options: &'a OpenOptions,
    pub epochs: EpochCache,
    pub was_compacted: bool,
}

pub(in crate::log) enum Examined {
    /// The segment is intact up to this position. Any bytes after it are torn, or in an old record format.
    IntactUpto(u64),
    Damaged(Box<Damaged>),
}

/// A segment that has to be rewritten.
pub(in crate::log) struct Damaged {
    pub survey: Survey,
    /// The base offset of the next segment, or `None` if the log ends in this segment.
    pub next_base: Option<Offset>,
    /// The base offset of the last batch that follows a gap.
    last_jump: Offset,
}

impl Damaged {
    /// Returns the segments into which a rewrite will split `whole`.
    pub fn good_parts(&self, whole: Found) -> Vec<Found> {
        let part = |offsets: Range<Offset>, next_base, ends_in_garbage| Found {
            base: offsets.start,
            end: Some(offsets.end),
            next_base,
            content: Content::GoodPart { of: whole.base, ends_in_garbage },
            unsound: whole.unsound,
            has_gaps: self.last_jump > offsets.start,
        };
        let mut parts = Vec::new();
        let mut base = whole.base;
        for pair in self.survey.parts.windows(2) {
            if let Part::Garbage(_, missing) = &pair[0]
                && !missing.is_empty()
            {
                parts.push(part(base..missing.start, Some(missing.end), true));
                base = missing.end;
            }
        }
        let ends_in_garbage = matches!(self.survey.parts.last(), Some(Part::Garbage(..)));
        parts.push(part(base..self.survey.walk.next, self.next_base, ends_in_garbage));
        parts
    }
}

impl Examiner<'_> {
    /// Shows the good batches of a segment to `visit`.
    pub fn examine(
        &self,
        segment: &Arc<Segment>,
        next_base: Option<Offset>,
        mut visit: impl FnMut(&Batch<'_>),
    ) -> io::Result<Examined> {
        let mut survey = self.begin(segment, next_base)?;
        let mut run = segment.base..segment.base;
        let mut follow = |batch: &Batch<'_>| {
            let start = if batch.base_offset() == run.end { run.start } else { batch.base_offset() };
            run = start..batch.next_offset();
            visit(batch);
        };
        while survey.step(&mut follow)? > 0 {}
        if is_old_format(&survey)? {
            return Ok(Examined::IntactUpto(0));
        }
        let torn = self.cut_torn_end(&mut survey)?;
        // The log's last batch may be torn although it has its full length, for example if only its base offset is
        // wrong. Ordinary recovery might keep such a batch, because it still passes its checksum. So the segment must
        // be rewritten without that batch.
        let is_last_batch_torn = match &torn {
            Some(bytes) if next_base.is_none() => survey.walk.window.end_of_batch(bytes.start)? == Some(bytes.end),
            _ => false,
        };
        let next_base = if torn.is_some() { None } else { next_base };
        if next_base.is_none() {
            self.cut_unreadable_end(&mut survey)?;
        }
        if is_last_batch_torn || survey.has_damaged_bytes() || survey.has_unreadable_bytes() {
            return Ok(Examined::Damaged(Box::new(Damaged { survey, next_base, last_jump: run.start })));
        }
        Ok(Examined::IntactUpto(torn.map_or(segment.size(), |bytes| bytes.start)))
    }

    /// Returns true if the good batches of the last segment reach `end`. The segment is checked twice: once without
    /// knowing where it should end, and once with `end` as its expected end. Both checks must reach `end`.
    pub fn reaches(&self, segment: &Arc<Segment>, end: Offset) -> io::Result<bool> {
        for expected_end in [None, Some(end)] {
            let mut survey = self.begin(segment, expected_end)?;
            while survey.step(|_| {})? > 0 {}
            if survey.walk.next < end && !is_old_format(&survey)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns true if an undamaged segment lacks offsets before its end, as in a topic that used to be compacted.
    pub fn shows_compaction(&self, segment: &Arc<Segment>) -> io::Result<bool> {
        let mut survey = self.begin(segment, None)?;
        let mut records = 0;
        survey.walk.expected.is_dense = false;
        while survey.step(|batch| records += i64::from(batch.count()))? > 0 {}
        Ok(!survey.has_damaged_bytes() && segment.base.plus(records) < survey.walk.next)
    }

    fn begin(&self, segment: &Arc<Segment>, end: Option<Offset>) -> io::Result<Survey> {
        let expected = Expected {
            end,
            epochs: self.epochs.clone(),
            stale_epochs_from: self.options.recovery_point,
            boundary: end.unwrap_or(self.options.high_watermark),
            is_dense: !self.was_compacted,
            is_replicated: self.options.config.is_replicated,
        };
        Survey::new(segment.clone(), Window::new(Some(segment.file_uncached()?), segment.size()), expected, None)
    }

    /// Removes unreadable bytes at the end of the log. Their records cannot be tracked as a range of missing offsets,
    /// because no later batch tells where that range ends.
    ///
    /// Fails if no other broker has all committed records, because these bytes may be the only copy. Also fails after a
    /// clean shutdown: the controller then assumes that the log is complete, and would not learn that it is shorter.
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

    /// Finds the first bytes that may be a torn write from a crash, and removes them and everything after them from
    /// `survey`. Returns the file positions of those bytes.
    fn cut_torn_end(&self, survey: &mut Survey) -> io::Result<Option<Range<u64>>> {
        let OpenOptions { recovery_point, high_watermark, .. } = *self.options;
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
            if is_torn(window, bytes.clone(), due, flaw, Checkpointed { recovery_point, high_watermark })? {
                survey.truncate(at);
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }
}

fn is_old_format(survey: &Survey) -> io::Result<bool> {
    Ok(survey.has_damaged_bytes() && unless_corrupt(starts_with_old_message(&survey.segment))? == Some(true))
}

/// Returns true if a segment starts with a message of the old formats whose checksum is right.
pub(in crate::log) fn starts_with_old_message(segment: &Segment) -> io::Result<bool> {
    let mut window = Window::new(Some(segment.file_uncached()?), segment.size());
    let Some(&[.., a, b, c, d, crc_a, crc_b, crc_c, crc_d]) = window.bytes(0..16)?.get(..16) else { return Ok(false) };
    let end = segment.size().min(LOG_OVERHEAD as u64 + u64::from(u32::from_be_bytes([a, b, c, d])));
    let mut checksum = crc32fast::Hasher::new();
    for at in (16..end).step_by(STEP_BYTES as usize) {
        checksum.update(window.bytes(at..end.min(at + STEP_BYTES))?);
    }
    Ok(end > 16 && checksum.finalize() == u32::from_be_bytes([crc_a, crc_b, crc_c, crc_d]))
}
