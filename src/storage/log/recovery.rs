//! Loads the files of a log: truncates incomplete batches, and rebuilds missing or corrupt files (`LogLoader`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::head::Head;
use replication::producers::Producers;
use sorting::Collect as _;

use super::candidates::{self, Candidate, Unsound};
use super::damage::Damage;
use super::derived::Derived;
use super::error::is_corruption;
use super::files::{self, DeletedFiles, LOG, PartitionDir, SNAPSHOT};
use super::head_at_load::{self, BeforeSegments, FoundStart};
use super::rebuild::advance;
use super::savepoints::Savepoints;
use super::segment::{Segment, Tail};
use super::segment_list::SegmentList;
use super::snapshots::Snapshots;
use super::{OpenError, OpenOptions, temporary};
use crate::checkpoints::Limit;

/// The loaded state of a log (`LoadedLogOffsets`).
pub(super) struct LoadedLog {
    pub(super) before_segments: BeforeSegments,
    pub(super) stored_head: Option<Head>,
    pub(super) savepoints: Savepoints,
    pub(super) listed_with_aborted: BTreeSet<Offset>,
    pub(super) segments: Vec<Arc<Segment>>,
    pub(super) snapshots: Snapshots,
    pub(super) epochs: EpochCache,
    /// True if `leader-epoch-checkpoint` is outdated.
    pub(super) epochs_changed: bool,
    pub(super) producers: Producers,
    pub(super) deleted_files: DeletedFiles,
    pub(super) start: Offset,
    pub(super) end: Offset,
    pub(super) recovery_point: Offset,
    pub(super) damage: Damage,
}

impl LoadedLog {
    /// Creates the first segment of an empty log, in a new directory.
    pub(super) fn new(options: &OpenOptions, partition_dir: &Arc<PartitionDir>, now: Timestamp) -> io::Result<Self> {
        let start = options.log_start;
        let preallocate = options.config.preallocate.then_some(options.config.segment_bytes);
        let segment = Segment::create_first(partition_dir, start, now, preallocate)?;
        segment.close_file();
        Ok(Self {
            before_segments: BeforeSegments::Nothing,
            stored_head: None,
            savepoints: Savepoints::default(),
            listed_with_aborted: BTreeSet::new(),
            segments: vec![Arc::new(segment)],
            snapshots: Snapshots::default(),
            epochs: EpochCache::default(),
            epochs_changed: false,
            producers: Producers::starting_at(start),
            deleted_files: DeletedFiles::default(),
            start,
            end: start,
            recovery_point: options.recovery_point.min(start),
            damage: Damage::default(),
        })
    }
}

/// Loads one log: create it with [`LogLoader::new`], then call [`LogLoader::load`].
pub(super) struct LogLoader<'a> {
    pub(super) options: &'a OpenOptions,
    pub(super) partition_dir: &'a Arc<PartitionDir>,
    pub(super) now: Timestamp,
    stored_head: Option<Head>,
    pub(super) start: FoundStart,
    /// The base offsets of the sealed segments that are as the log has left them when it was closed.
    pub(super) unread: BTreeSet<Offset>,
    /// What the search for damage has derived from intact segments, by base offset.
    pub(super) derived: BTreeMap<Offset, Derived>,
    pub(super) savepoints: Savepoints,
    pub(super) damage: Damage,
    /// True if gaps between segments count as compaction's, because nothing says otherwise.
    pub(super) trusts_gaps: bool,
    pub(super) snapshots: Snapshots,
    pub(super) epochs: EpochCache,
    /// The producer state at the end of the most recently recovered segment.
    pub(super) producers: Option<Producers>,
    /// The producer state at the end of the most recent flushed segment whose `.txnindex` was rebuilt.
    pub(super) replayed: Option<Producers>,
    pub(super) deleted_files: DeletedFiles,
    /// The end offset of the most recently recovered segment; `None` if that segment has offset gaps.
    pub(super) dense_end: Option<Offset>,
    /// All records below this offset are flushed, with their indexes.
    recovery_point: Offset,
    /// True if recovery may skip the flushed segments. False if `leader-epoch-checkpoint` is corrupt or may be
    /// incomplete: rebuilding that file needs all segments.
    trust_flushed: bool,
    /// True if `leader-epoch-checkpoint` is complete.
    pub(super) has_stored_epochs: bool,
}

impl<'a> LogLoader<'a> {
    pub(super) fn new(
        options: &'a OpenOptions,
        partition_dir: &'a Arc<PartitionDir>,
        stored_head: Option<Head>,
        now: Timestamp,
    ) -> Self {
        Self {
            options,
            partition_dir,
            now,
            stored_head,
            start: FoundStart::default(),
            unread: BTreeSet::new(),
            derived: BTreeMap::new(),
            savepoints: Savepoints::default(),
            damage: Damage::default(),
            trusts_gaps: false,
            snapshots: Snapshots::default(),
            epochs: EpochCache::default(),
            producers: None,
            replayed: None,
            deleted_files: DeletedFiles::default(),
            dense_end: None,
            recovery_point: if options.clean { Offset(i64::MAX) } else { options.recovery_point },
            trust_flushed: true,
            has_stored_epochs: false,
        }
    }

    pub(super) fn load(mut self) -> Result<LoadedLog, OpenError> {
        let found = temporary::tidy(&self.options.dir)?;
        let offsets_of = |suffix| {
            let parsed = found.iter().filter_map(|entry| files::parse(&entry.name));
            parsed.filter(move |(_, file_suffix)| *file_suffix == suffix).map(|(offset, _)| offset)
        };
        self.snapshots = Snapshots::new(offsets_of(SNAPSHOT));
        let first_base = offsets_of(LOG).next();
        let stored_epochs = self.read_epochs(first_base)?;
        if !self.has_stored_epochs {
            head_at_load::check_needs_no_epochs(self.options, self.stored_head.as_ref(), first_base)?;
        }
        self.find_start(first_base);
        self.damage = Damage::load(self.partition_dir, &found)?;
        let mut list = SegmentList::read(self.partition_dir)?;
        if !self.options.clean || list.has_gap_file != self.damage.has_gap_file() {
            list.sealed.clear();
        }
        let (mut candidates, unread) = candidates::find(self.partition_dir, &found, &list, self.now)?;
        self.unread = unread;
        let flushed = self.recovery_point;
        self.isolate_damage(&mut candidates)?;
        let mut segments = self.recover(candidates)?;
        let end = self.end(&mut segments)?;
        let unflushed = segments.windows(2).filter(|pair| pair[1].base > flushed);
        let unflushed = Vec::from_iter(unflushed.map(|pair| (pair[0].clone(), pair[1].base)));
        self.mark_holes(&unflushed)?;
        // The producers were replayed across these holes.
        let first_holed = unflushed.iter().find(|(segment, _)| segment.missing_from().is_some());
        self.doubt_producers(first_holed.map(|(segment, _)| segment.base))?;
        let first = segments.first().map_or(end, |segment| segment.base);
        self.epochs.truncate_from_end(end);
        let start = self.start.settle(self.options, first, &self.epochs);
        self.restore_first_epochs(&segments, start, end)?;
        self.epochs.truncate_from_start(start);
        let mut epochs_changed = self.epochs != stored_epochs;
        if epochs_changed && !self.trust_flushed {
            files::write_epochs(self.partition_dir, &self.epochs.to_checkpoint(), &self.options.config)?;
            epochs_changed = false;
        }
        if self.recovery_point < flushed {
            self.restore_recovery_point(&segments, flushed, end)?;
        }
        let producers = self.producers_at(&segments, first, end)?;
        for segment in &segments {
            segment.close_file();
        }
        let recovery_point = self.recovery_point.min(end);
        let Self { snapshots, epochs, deleted_files, damage, stored_head, savepoints, .. } = self;
        Ok(LoadedLog {
            before_segments: self.start.before_segments,
            stored_head,
            savepoints,
            listed_with_aborted: list.with_aborted,
            segments,
            snapshots,
            epochs,
            epochs_changed,
            producers,
            deleted_files,
            start,
            end,
            recovery_point,
            damage,
        })
    }

    pub(super) fn find_start(&mut self, first_base: Option<Offset>) {
        self.start = FoundStart::new(self.options, self.stored_head.as_ref(), &self.epochs, first_base);
    }

    fn read_epochs(&mut self, first_base: Option<Offset>) -> io::Result<EpochCache> {
        let text = host::fs::read_to_string(self.partition_dir.path(files::EPOCHS));
        let may_have_remote_part = self.options.config.tier.is_some() && first_base > Some(self.options.log_start);
        let read = match &text {
            // No segment has the epochs of the records in remote storage, and the error may pass.
            Err(error) if host::fs::is_unreadable(error) && may_have_remote_part => {
                return text.map(|_| EpochCache::default());
            }
            Err(error) if is_corruption(error) => Err(error.to_string()),
            Err(_) => return text.map(|_| EpochCache::default()),
            Ok(text) => EpochCache::from_checkpoint(text).map_err(|error| error.to_string()),
        };
        match read {
            // After an unclean shutdown, distrust an empty or incomplete file: a power cut may have truncated it. A
            // file that is legitimately empty looks the same, so it is distrusted too.
            Ok(epochs) => {
                self.has_stored_epochs = text.is_ok_and(|text| text.ends_with('\n') && text.lines().count() > 1);
                self.trust_flushed = self.options.clean || self.has_stored_epochs;
                // A file that is torn within its last number parses, and would tell a wrong log start offset.
                if self.trust_flushed {
                    self.epochs = epochs;
                }
            }
            Err(error) => {
                tracing::warn!(dir = %self.options.dir.display(), error, "rebuilding the leader epochs from the log");
                self.trust_flushed = false;
            }
        }
        Ok(self.epochs.clone())
    }

    fn first_unflushed(&self, candidates: &[Candidate]) -> usize {
        let point = if self.options.clean { Offset(i64::MAX) } else { self.options.recovery_point };
        candidates.partition_point(|(segment, _)| segment.base <= point).saturating_sub(1)
    }

    /// Returns the index from which recovery reads all segments.
    pub(super) fn first_to_recover(&self, candidates: &[Candidate]) -> usize {
        match (self.trust_flushed, self.options.clean) {
            (false, _) => 0,
            (true, true) => usize::MAX,
            (true, false) => self.first_unflushed(candidates),
        }
    }

    /// Recovers the segment that contains the recovery point and all later ones, and repairs invalid indexes.
    /// If an unflushed segment is truncated, all later segments are deleted.
    fn recover(&mut self, candidates: Vec<Candidate>) -> Result<Vec<Arc<Segment>>, OpenError> {
        let (first_unflushed, recover_from) = (self.first_unflushed(&candidates), self.first_to_recover(&candidates));
        let count = candidates.len();
        let mut segments = Vec::with_capacity(count);
        let (mut truncated, mut lost) = (false, Vec::new());
        for (index, (segment, unsound)) in candidates.into_iter().enumerate() {
            if index > recover_from && self.is_after_lost_records(segment.base) {
                tracing::warn!(
                    dir = %self.options.dir.display(), base = %segment.base,
                    "the previous segment has lost its last records; deleting this segment and all later ones"
                );
                truncated = true;
            }
            if truncated {
                lost.push(segment);
                continue;
            }
            if unsound != Unsound::Nothing || index >= recover_from {
                if index < first_unflushed {
                    self.lower_recovery_point(segment.base)?;
                }
                let is_flushed = self.options.clean || index < first_unflushed;
                let mut was_truncated = is_flushed && self.repair_segment(&segment, &segments, unsound)?;
                // If the log will end in this segment, the stored producer state may describe records that are gone.
                if !is_flushed || was_truncated && (index >= recover_from || index + 1 == count) {
                    was_truncated |= self.recover_segment(&segment, &segments)?;
                }
                truncated = was_truncated && index >= recover_from;
                if was_truncated && !truncated {
                    self.drop_tail(&segment)?;
                }
            }
            segments.push(segment);
        }
        // Delete segments newest first, and only then truncate, so that a crash in between leaves no gap in the log.
        // The loop consumes `lost`, so each segment's files are closed as soon as it is deleted.
        for segment in lost.into_iter().rev() {
            self.drop_segment(&segment)?;
        }
        if let Some(last) = segments.last().filter(|_| truncated) {
            self.drop_tail(last)?;
        }
        Ok(segments)
    }

    /// Lowers the recovery point, in memory and on disk. Call this before rebuilding the indexes of a segment below the
    /// recovery point. Otherwise a power cut could leave half-written indexes that the next startup would trust.
    fn lower_recovery_point(&mut self, to: Offset) -> io::Result<()> {
        self.recovery_point = self.recovery_point.min(to);
        let Some((checkpoints, partition)) = &self.options.checkpoints else { return Ok(()) };
        checkpoints.limit(partition, Limit { recovery_point: to, end: Offset(i64::MAX) });
        checkpoints.apply_limits().map_err(io::Error::other)
    }

    /// Syncs the rebuilt indexes, and undoes [`Self::lower_recovery_point`]. Otherwise a crash would make the next
    /// startup replay compacted segments and drop their snapshots.
    fn restore_recovery_point(&mut self, segments: &[Arc<Segment>], to: Offset, end: Offset) -> io::Result<()> {
        segments.iter().filter(|segment| segment.base < to).try_for_each(|segment| segment.sync())?;
        host::fs::sync_dir(&self.options.dir)?;
        self.recovery_point = to;
        let Some((checkpoints, partition)) = &self.options.checkpoints else { return Ok(()) };
        checkpoints.set_recovery_point(partition, || self.options.recovery_point.min(end))
    }

    /// Returns true if the segment before `base` lost its tail in a power cut. If only whole batches were lost, that
    /// segment still looks valid. The only evidence is then the gap between its end offset and `base`.
    ///
    /// Compaction leaves gaps too, but compacted segments are synced before they are swapped in. So a gap below the
    /// recovery point or the cleaner checkpoint is not data loss. Nor is a gap below the log start offset.
    fn is_after_lost_records(&self, base: Offset) -> bool {
        let OpenOptions { recovery_point, cleaner_checkpoint, .. } = self.options;
        let safe = (*recovery_point).max(self.start.deleted_below).max(cleaner_checkpoint.unwrap_or(Offset(0)));
        base > safe
            && !self.damage.may_have_hole_before(base)
            && self.dense_end.is_some_and(|end| base > end && !self.damage.is_compacted_gap(end..base))
            && !self.options.is_compacted_without_checkpoint()
    }

    /// Returns the log end offset. Creates the first segment if there is none.
    fn end(&mut self, segments: &mut Vec<Arc<Segment>>) -> Result<Offset, OpenError> {
        let log_start = self.start.deleted_below;
        if let Some(last) = segments.last().cloned() {
            let tail = last.scan_tail();
            let end = match tail {
                Ok(Tail { end, next_offset }) if end == last.size() => next_offset,
                Err(error) if !is_corruption(&error) => return Err(error.into()),
                // The last segment has an invalid tail. Recover the segment, even after a clean shutdown.
                _ => {
                    let before = segments.split_last().map_or(&[][..], |(_, before)| before);
                    if self.recover_segment(&last, before)? {
                        self.drop_tail(&last)?;
                    }
                    last.scan_tail()?.next_offset
                }
            };
            if end >= log_start {
                return Ok(end);
            }
            tracing::warn!(
                dir = %self.options.dir.display(), %end, %log_start,
                "the log end offset is below the log start offset; deleting all segments"
            );
            self.carry_producers_to(log_start)?;
            // Until there is a new segment, only this tells Apache Kafka and earlier releases that the log is not new.
            if let Some((checkpoints, partition)) = &self.options.checkpoints {
                checkpoints.raise_log_start(partition, log_start)?;
            }
            for segment in std::mem::take(segments) {
                self.delete_segment(&segment)?;
            }
            self.start.before_segments = BeforeSegments::Nothing;
        }
        // Beside the new segment, an epoch of the old records would pass for that of the log start offset.
        if self.epochs.earliest().is_some() {
            self.epochs.clear();
            host::fs::write_whole(self.partition_dir.path(files::EPOCHS), self.epochs.to_checkpoint().as_bytes())?;
        }
        let preallocate = self.options.config.preallocate.then_some(self.options.config.segment_bytes);
        segments.push(Arc::new(Segment::create(self.partition_dir, log_start, self.now, preallocate)?));
        Ok(log_start)
    }

    /// Keeps the producers of the committed batches of a log that ends below `start`, in a snapshot at that offset.
    fn carry_producers_to(&mut self, start: Offset) -> io::Result<()> {
        if self.options.config.is_replicated {
            // Another replica may know the batches in between.
            self.doubt_producers(Some(start.plus(-1)))?;
        }
        let Some(recovered) = self.producers.take() else { return Ok(()) };
        let committed = recovered.below(self.options.high_watermark);
        if !committed.is_empty() {
            self.snapshots.restore(self.partition_dir, start, &committed.to_snapshot())?;
            host::fs::sync_dir(&self.options.dir)?;
        }
        Ok(())
    }

    /// Returns the producer state at the log end offset (`UnifiedLog.rebuildProducerState`).
    fn producers_at(&mut self, segments: &[Arc<Segment>], start: Offset, end: Offset) -> io::Result<Producers> {
        let bases: BTreeSet<Offset> = segments.iter().map(|segment| segment.base).collect_set();
        let newest: BTreeSet<Offset> = bases.iter().rev().take(2).copied().collect_set();
        self.snapshots.remove_strays(self.partition_dir, &bases)?;
        self.snapshots.remove(self.partition_dir, |offset| offset > end || offset < start)?;
        let mut producers = match self.producers.take() {
            Some(producers) if producers.end_offset() == end => producers,
            _ => {
                let mut producers = self.load_producers(start, end)?;
                let (partition_dir, snapshots) = (self.partition_dir, &mut self.snapshots);
                let incomplete = advance(&mut producers, segments, end, |producers| {
                    let is_wanted = newest.contains(&producers.end_offset());
                    if is_wanted { snapshots.take(partition_dir, producers) } else { Ok(()) }
                })?;
                self.doubt_producers(incomplete)?;
                producers
            }
        };
        producers.set_end_offset(end);
        self.snapshots.take(self.partition_dir, &producers)?;
        Ok(producers)
    }

    /// Returns the producer state of the newest snapshot at or below `max_offset`.
    pub(super) fn load_producers(&mut self, start: Offset, max_offset: Offset) -> io::Result<Producers> {
        let expiration = self.options.config.producer_expiration_ms;
        // Both a roll and a reset leave a snapshot at the base offset. Apache Kafka may start over without one.
        let had_first = (self.stored_head.is_some() && start > Offset(0))
            || self.snapshots.has_any(Offset(1), start.min(max_offset));
        let producers = self.snapshots.load(self.partition_dir, start, max_offset, self.now, expiration)?;
        if !self.snapshots.has_any(self.start.tier_end().unwrap_or(Offset(0)), max_offset) {
            // Only the tier or another replica knows the producers of the batches before the first segment.
            let deleted = (had_first && self.options.config.is_replicated).then(|| start.plus(-1));
            // From below the first segment: this start may take a snapshot at its base offset, which is wrong too.
            let in_tier = self.start.tier_end().map(|end| end.plus(-1));
            self.doubt_producers(in_tier.or(deleted))?;
        }
        Ok(producers)
    }

    /// Notes that the producer state lacks batches of the segment at `base`.
    pub(super) fn doubt_producers(&self, base: Option<Offset>) -> io::Result<()> {
        let base = base.filter(|_| self.options.checkpoints.is_some());
        base.map_or(Ok(()), |base| self.damage.doubt_producers(self.partition_dir, base))
    }

    /// Cuts the invalid bytes off a segment, and sets them aside if they were committed.
    fn drop_tail(&self, segment: &Segment) -> io::Result<()> {
        self.damage.was_cut_at_load.store(true, Ordering::SeqCst);
        if segment.scan_tail()?.next_offset < self.options.high_watermark {
            self.damage.copy_aside(self.partition_dir, segment, segment.size()..u64::MAX, self.now)?;
        }
        segment.truncate_file()
    }

    /// Deletes a segment that follows lost records, and sets it aside if it was committed.
    pub(super) fn drop_segment(&mut self, segment: &Segment) -> io::Result<()> {
        self.damage.was_cut_at_load.store(true, Ordering::SeqCst);
        if segment.base < self.options.high_watermark {
            self.damage.set_aside(self.partition_dir, segment, self.now)?;
        }
        self.delete_segment(segment)
    }

    /// Removes a segment from the log. Its files are deleted later.
    fn delete_segment(&mut self, segment: &Segment) -> io::Result<()> {
        let due = self.now.plus_ms(self.options.config.file_delete_delay_ms);
        segment.close_file();
        self.deleted_files.renamed(segment.mark_deleted()?, due);
        self.snapshots.delete_later(self.partition_dir, &mut self.deleted_files, segment.base, due)
    }
}
