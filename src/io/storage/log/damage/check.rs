//! Checks one segment of an open log, with its indexes and its producer snapshot.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use model::{LeaderEpoch, Offset, ProducerId, Timestamp};
use replication::producers::Producers;

use super::Repair;
use super::at_load::starts_with_old_message;
use super::survey::Survey;
use super::walk::Expected;
use super::window::Window;
use crate::log::error::unless_corrupt;
use crate::log::files::{self, LOG, SNAPSHOT};
use crate::log::producer_replay::advance;
use crate::log::segment::Segment;
use crate::log::{Log, StorageError};

/// Where a check reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Through the page cache, as ordinary reads do.
    PageCache,
    /// Directly from the disk. The page cache is bypassed, and keeps its content.
    Disk,
}

/// What identifies a good batch.
#[derive(Clone, Copy, Debug)]
pub struct CheckedBatch {
    /// The base offset.
    pub base: Offset,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The checksum.
    pub crc: u32,
    /// The producer, if the batch is transactional.
    pub transaction_of: Option<ProducerId>,
    /// True for a marker.
    pub is_control: bool,
}

/// The result of [`Check::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckStep {
    /// This many bytes were read; call again.
    More(u64),
    /// Nothing is wrong.
    Sound,
    /// The segment is suspect now, or has a hole.
    Damaged,
    /// The segment was truncated, replaced or deleted meanwhile.
    Changed,
}

/// A running check.
pub struct Check {
    pub(super) log: Arc<Log>,
    pub(super) survey: Survey,
    pub(super) offsets: Range<Offset>,
    pub(super) is_sealed: bool,
    /// True if the `.log` file was deleted from the directory. The segment may still have it open.
    is_unlinked: bool,
    /// True for the record formats before Kafka 0.11, which cannot be judged.
    is_foreign: bool,
    pub(super) has_wrong_snapshot: bool,
    source: Source,
    truncations: u64,
}

impl Repair<'_> {
    /// Returns true if every offset should have a record: nothing suggests that the log has ever been compacted or has
    /// gaps for another reason.
    pub(in crate::log) fn is_dense(&self) -> bool {
        !self.log.config.load().compact
            && self.log.compaction().checkpoint().is_none()
            && !self.log.damage.gaps.lock().shows_removals()
    }

    /// Returns true if a batch at or after `offset` has a leader epoch below `epoch`, and the epoch cache agrees with
    /// that batch.
    ///
    /// The leader epochs of a log's batches can decrease if its files were restored into a new topic, whose epochs
    /// start at 0 again. The cache then lacks the old, higher epochs, and must not be corrected. Adding them would
    /// displace the new epochs, which the replicas need to compare their logs.
    fn has_lower_epoch_after(&self, epoch: LeaderEpoch, offset: Offset) -> bool {
        let not_lower = self.log.epochs.read().entries().find(|(cached, _)| *cached >= epoch);
        let last = not_lower.map_or(self.log.end_offset(), |(_, start)| start).plus(-1);
        if last < offset {
            return false;
        }
        let (segment, _) = self.log.view.segment_with(last);
        let found = segment.file_uncached().and_then(|file| segment.find(&file, last, segment.size()));
        matches!(found, Ok(Some(batch)) if Some(batch.leader_epoch) == self.log.epoch_at(last))
    }

    pub(super) fn expected_upto(&self, end: Offset) -> Expected {
        Expected {
            end: Some(end),
            epochs: self.log.leader_epochs(),
            stale_epochs_from: Offset(i64::MAX),
            boundary: end,
            is_dense: self.is_dense(),
            is_replicated: self.log.config.load().is_replicated,
        }
    }

    pub(super) fn read_snapshot(&self, offset: Offset) -> io::Result<Option<Producers>> {
        match self.log.partition_dir.open(&files::name(offset, SNAPSHOT), host::fs::read) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if host::fs::is_unreadable(&error) => {
                self.log.view.segment_with(offset).0.note_unreadable(&error);
                Ok(None)
            }
            bytes => Ok(Producers::from_snapshot(&bytes?, offset, Timestamp(0), i64::MAX).ok()),
        }
    }

    /// Returns the producer state at a segment's `base` offset, by a replay from `snapshot`. Returns `None` if the
    /// replay would read more than `segment.bytes`, or if its result might be wrong.
    fn producers_before(&self, base: Offset, snapshot: Option<Offset>) -> io::Result<Option<Producers>> {
        let from = snapshot.unwrap_or(Offset(0));
        let between =
            Vec::from_iter(self.log.view.segments_from(from).into_iter().take_while(|segment| segment.base < base));
        let is_far = between.iter().map(|segment| segment.size()).sum::<u64>() > self.log.config.load().segment_bytes;
        if is_far || from < self.log.first_segment_base() || self.producers_invalid_from().is_some_and(|it| it < base) {
            return Ok(None);
        }
        let stored = snapshot.map_or(Ok(Some(Producers::default())), |offset| self.read_snapshot(offset))?;
        let Some(mut producers) = stored else { return Ok(None) };
        let skipped = advance(&mut producers, &between, base, |_| Ok(()))?;
        if skipped.is_some() {
            self.announce_damage();
            return Ok(None);
        }
        Ok(Some(producers))
    }
}

impl Check {
    /// Begins to check the segment that may contain `offset`, or else the first one. Blocks on the disk.
    pub fn begin(log: &Arc<Log>, offset: Offset, source: Source) -> Result<Check, StorageError> {
        let writer = log.writer.lock();
        log.check(&writer)?;
        let (segment, next_base) = log.view.segment_with(offset);
        let offsets = segment.base..next_base.unwrap_or(log.end_offset());
        let size = segment.size();
        let snapshot = writer.snapshots.between(Offset::NONE, segment.base).last();
        let truncations = log.truncations();
        let expected = log.repair().expected_upto(offsets.end);
        drop(writer);
        let begin = || -> io::Result<Check> {
            let own = unless_corrupt(segment.open(LOG))?;
            if source == Source::Disk
                && let Some(file) = &own
            {
                Segment::bypass_cache(file);
            }
            let is_unlinked = own.is_none();
            let file = if is_unlinked { unless_corrupt(segment.file_uncached())? } else { own };
            let mut window = Window::new(file, size);
            let is_foreign = matches!(window.bytes_or_nothing(16..17)?, [0 | 1])
                && unless_corrupt(starts_with_old_message(&segment))? == Some(true);
            let producers = log.repair().producers_before(segment.base, snapshot)?;
            let is_compacted = Some(segment.base) < log.damage.cleaned_below(log.compaction().checkpoint());
            Ok(Check {
                log: log.clone(),
                has_wrong_snapshot: snapshot == Some(segment.base)
                    && log.repair().read_snapshot(segment.base)?.is_none(),
                // The `.txnindex` of a compacted segment may refer to batches that are gone, so a replayed producer
                // state cannot be used to check it.
                survey: Survey::new(segment, window, expected, if is_compacted { None } else { producers })?,
                offsets,
                is_sealed: next_base.is_some(),
                is_unlinked,
                is_foreign,
                source,
                truncations,
            })
        };
        // The files of a deleted log may be gone.
        begin().map_err(|error| log.check(&log.writer.lock()).err().unwrap_or(error.into()))
    }

    /// The offsets from the segment's base offset to the next segment, or to the log end offset.
    pub fn offsets(&self) -> Range<Offset> {
        self.offsets.clone()
    }

    /// Reads about a megabyte, and shows its good batches to `visit`. Blocks on the disk.
    pub fn step(&mut self, mut visit: impl FnMut(CheckedBatch)) -> Result<CheckStep, StorageError> {
        let step = self.read(|it| {
            visit(CheckedBatch {
                base: it.base_offset(),
                epoch: it.leader_epoch(),
                crc: it.crc(),
                transaction_of: it.is_transactional().then_some(it.producer_id()),
                is_control: it.is_control(),
            })
        })?;
        if let Some(step) = step {
            return Ok(step);
        }
        let segment = &self.survey.segment;
        let has_wrong_state = self.has_wrong_snapshot || !self.survey.other_epochs.is_empty();
        if self.needs_rewrite() || has_wrong_state || self.missing_from() != segment.missing_from() {
            if self.source == Source::Disk && self.survey.has_damaged_bytes() {
                segment.condition.lock().must_be_rewritten = true;
            }
            self.log.repair().suspect(segment);
        }
        Ok(if segment.is_sound() { CheckStep::Sound } else { CheckStep::Damaged })
    }

    /// Reads the next part of the segment. Returns `None` once the whole segment has been read and the findings are
    /// complete.
    pub(super) fn read(
        &mut self,
        visit: impl FnMut(&model::batch::Batch<'_>),
    ) -> Result<Option<CheckStep>, StorageError> {
        let read = if self.is_foreign { Ok(0) } else { self.survey.step(visit) };
        self.log.check_online()?;
        if self.has_changed() {
            return Ok(Some(CheckStep::Changed));
        }
        match read? {
            0 => {
                self.survey
                    .other_epochs
                    .retain(|(epoch, offsets)| !self.log.repair().has_lower_epoch_after(*epoch, offsets.end));
                Ok(None)
            }
            bytes => Ok(Some(CheckStep::More(bytes))),
        }
    }

    /// Returns true if the segment has messages of format 0 or 1, which can be neither checked nor read.
    pub fn is_old_format(&self) -> bool {
        self.is_foreign
    }

    pub(super) fn has_changed(&self) -> bool {
        let (current, next_base) = self.log.view.segment_with(self.offsets.start);
        self.log.truncations() != self.truncations
            || !Arc::ptr_eq(&current, &self.survey.segment)
            || (self.is_sealed && next_base != Some(self.offsets.end))
    }

    pub(super) fn needs_rewrite(&self) -> bool {
        let survey = &self.survey;
        !self.is_foreign && (self.is_unlinked || survey.has_damaged_bytes() || survey.has_wrong_index(self.is_sealed))
    }

    /// Returns the start of the hole after the last good batch, if there is one.
    pub(super) fn missing_from(&self) -> Option<Offset> {
        let gap = self.survey.walk.next..self.offsets.end;
        if self.is_foreign || !self.is_sealed || self.log.repair().may_lack(gap.clone()) {
            return None;
        }
        Some(gap.start)
    }
}
