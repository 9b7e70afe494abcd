//! Loads the files of a log: truncates incomplete batches, and rebuilds missing or corrupt files (`LogLoader`).

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use host::fs::DirEntryInfo;
use model::{Offset, Timestamp};
use replication::epochs::EpochCache;
use replication::producers::Producers;

use super::damage::Damage;
use super::error::{is_corruption, unless_corrupt};
use super::files::{self, DeletedFiles, INDEX, LOG, PartitionDir, SNAPSHOT, TIME_INDEX};
use super::index::{Entry, Index};
use super::offset_index::OffsetEntry;
use super::rebuild::advance;
use super::segment::{Segment, Tail};
use super::snapshots::Snapshots;
use super::time_index::TimeEntry;
use super::{OpenError, OpenOptions, temporary, txn_index};
use crate::checkpoints::Limit;

/// The loaded state of a log (`LoadedLogOffsets`).
pub(super) struct LoadedLog {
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

/// A segment that was found on the disk.
pub(super) type Candidate = (Arc<Segment>, Unsound);

/// The index files of a segment that must be rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unsound {
    Nothing,
    OffsetsAndTimes,
    /// Also the `.txnindex`.
    All,
}

/// Loads one log: create it with [`LogLoader::new`], then call [`LogLoader::load`].
pub(super) struct LogLoader<'a> {
    pub(super) options: &'a OpenOptions,
    pub(super) partition_dir: &'a Arc<PartitionDir>,
    pub(super) now: Timestamp,
    /// The stored log start offset, as far as it can be trusted.
    pub(super) log_start: Offset,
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
    /// True if some index had to be rebuilt. Missing snapshots may then have been lost along with it.
    has_repaired: bool,
    /// The base offset of the first segment, if the tier has records below it.
    tier_end: Option<Offset>,
}

impl<'a> LogLoader<'a> {
    pub(super) fn new(options: &'a OpenOptions, partition_dir: &'a Arc<PartitionDir>, now: Timestamp) -> Self {
        Self {
            options,
            partition_dir,
            now,
            log_start: options.log_start,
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
            has_repaired: false,
            tier_end: None,
        }
    }

    pub(super) fn load(mut self) -> Result<LoadedLog, OpenError> {
        let found = temporary::tidy(&self.options.dir)?;
        let offsets_of = |suffix| {
            let parsed = found.iter().filter_map(|entry| files::parse(&entry.name));
            parsed.filter(move |(_, file_suffix)| *file_suffix == suffix).map(|(offset, _)| offset)
        };
        self.snapshots = Snapshots::new(offsets_of(SNAPSHOT));
        let stored_epochs = self.read_epochs(offsets_of(LOG).next())?;
        self.damage = Damage::load(self.partition_dir, &found)?;
        // The epochs are stored first. A checkpoint that damage has raised would delete records on all replicas.
        if let Some((_, first)) = stored_epochs.earliest().filter(|_| self.options.config.is_replicated) {
            self.log_start = self.log_start.min(first);
        }
        let mut candidates = self.segments(&found)?;
        let first_base = candidates.first().map(|(segment, _)| segment.base);
        self.check_remote_epochs(first_base)?;
        let first_epoch = self.options.config.tier.and(stored_epochs.earliest());
        self.tier_end = first_base.filter(|base| first_epoch.is_some_and(|(_, from)| from.max(self.log_start) < *base));
        let flushed = self.recovery_point;
        self.isolate_damage(&mut candidates)?;
        let mut segments = self.recover(candidates)?;
        let end = self.end(&mut segments)?;
        self.damage.was_cut = end < self.options.high_watermark;
        let unflushed = segments.windows(2).filter(|pair| pair[1].base > flushed);
        self.mark_holes(&Vec::from_iter(unflushed.map(|pair| (pair[0].clone(), pair[1].base))))?;
        let first = segments.first().map_or(end, |segment| segment.base);
        self.epochs.truncate_from_end(end);
        // The epochs of a tiered log begin at its start offset. The checkpoint may be older, or from before it was tiered.
        let remote_start = self.options.config.tier.and(self.epochs.earliest()).map(|(_, offset)| offset);
        let start = self.log_start.max(remote_start.map_or(first, |offset| offset.min(first)));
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
        let Self { snapshots, epochs, deleted_files, damage, .. } = self;
        Ok(LoadedLog {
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

    /// Refuses a tiered log that has lost the leader epochs of the offsets below its first segment. As a leader, it would
    /// take the remote segments for those of another history, and delete them.
    fn check_remote_epochs(&self, first_base: Option<Offset>) -> Result<(), OpenError> {
        let OpenOptions { config, checkpoints, log_start, .. } = self.options;
        let has_remote_part = config.tier.is_some()
            && first_base.is_some_and(|first| *log_start < first)
            && checkpoints.as_ref().is_some_and(|(checkpoints, partition)| checkpoints.has_log_start(partition));
        if has_remote_part && !self.has_stored_epochs {
            return Err(OpenError::Corrupt(format!(
                "{} is missing or damaged, and the records that it describes are in remote storage: copy that file from \
                 another replica, or move the partition's directory away if another broker leads it",
                files::EPOCHS
            )));
        }
        Ok(())
    }

    fn read_epochs(&mut self, first_base: Option<Offset>) -> io::Result<EpochCache> {
        let text = host::fs::read_to_string(self.partition_dir.path(files::EPOCHS));
        let may_have_remote_part = self.options.config.tier.is_some() && first_base > Some(self.log_start);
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
                self.epochs = epochs;
            }
            Err(error) => {
                tracing::warn!(dir = %self.options.dir.display(), error, "rebuilding the leader epochs from the log");
                self.trust_flushed = false;
            }
        }
        Ok(self.epochs.clone())
    }

    /// Returns all segments, each with the indexes that are invalid.
    fn segments(&self, found: &[DirEntryInfo]) -> io::Result<Vec<(Arc<Segment>, Unsound)>> {
        let logs = found.iter().filter_map(|entry| match files::parse(&entry.name) {
            Some((base, LOG)) => Some((base, entry.len)),
            _ => None,
        });
        let bases: BTreeSet<Offset> = logs.clone().map(|(base, _)| base).collect();
        for entry in found {
            if let Some((base, suffix)) = files::parse(&entry.name)
                && files::OF_SEGMENT.contains(&suffix)
                && !bases.contains(&base)
            {
                tracing::warn!(path = %entry.path.display(), "removing an index without a .log file");
                files::remove_if_there(&entry.path)?;
            }
        }
        // No sorting is needed: the files are already in name order, which is also base offset order.
        logs.map(|(base, size)| self.segment(base, size)).collect()
    }

    fn segment(&self, base: Offset, size: u64) -> io::Result<(Arc<Segment>, Unsound)> {
        let offsets = load_index::<OffsetEntry>(self.partition_dir, base, INDEX)?;
        let times = load_index::<TimeEntry>(self.partition_dir, base, TIME_INDEX)?;
        let last_fits = |entry: OffsetEntry| entry.last_offset >= base && (1..size).contains(&entry.position);
        // Check that the timestamps increase: after a crash, Apache Kafka can leave a time index full of zeros.
        let grows = |times: &Index<TimeEntry>| -> io::Result<bool> {
            let (first, last) = (times.first(&self.partition_dir.file(base, TIME_INDEX))?, times.last());
            let grows = first.zip(last).is_none_or(|(first, last)| first.timestamp < last.timestamp);
            Ok((times.len() < 2 || grows) && last.is_none_or(|last| last.offset >= base))
        };
        let txns = txn_index::read(&self.partition_dir.file(base, files::TXN_INDEX));
        let txns_are_sound = match txns {
            Err(error) if !is_corruption(&error) => return Err(error),
            txns => txns.is_ok_and(|txns| txns.iter().all(|txn| txn.last_offset >= base)),
        };
        let is_sound = offsets.as_ref().is_some_and(|index| index.last().is_none_or(last_fits))
            && unless_corrupt(times.as_ref().map_or(Ok(false), grows))? == Some(true)
            && txns_are_sound;
        let (offsets, times) = match is_sound {
            true => (offsets, times),
            false => (None, None),
        };
        let offsets = offsets.unwrap_or_else(|| Index::empty(base));
        let times = times.unwrap_or_else(|| Index::empty(base));
        // A segment without aborted transactions has no `.txnindex`. But if other indexes are lost, so may that one be.
        let has_txns = || host::fs::exists(self.partition_dir.file(base, files::TXN_INDEX));
        let unsound = match (is_sound, !is_sound && txns_are_sound && has_txns()) {
            (true, _) => Unsound::Nothing,
            (false, true) => Unsound::OffsetsAndTimes,
            (false, false) => Unsound::All,
        };
        Ok((Arc::new(Segment::existing(self.partition_dir, base, size, offsets, times, self.now)), unsound))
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
                self.has_repaired |= is_flushed;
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
        let safe = (*recovery_point).max(self.log_start).max(cleaner_checkpoint.unwrap_or(Offset(0)));
        base > safe
            && !self.damage.may_have_hole_before(base)
            && self.dense_end.is_some_and(|end| base > end)
            && !self.options.is_compacted_without_checkpoint()
    }

    /// Returns the log end offset. Creates the first segment if there is none.
    fn end(&mut self, segments: &mut Vec<Arc<Segment>>) -> Result<Offset, OpenError> {
        let log_start = self.log_start;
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
            for segment in std::mem::take(segments) {
                self.delete_segment(&segment)?;
            }
            self.epochs.clear();
            self.snapshots.remove(self.partition_dir, |_| true)?;
            (self.producers, self.tier_end) = (None, None);
        }
        let preallocate = self.options.config.preallocate.then_some(self.options.config.segment_bytes);
        segments.push(Arc::new(Segment::create(self.partition_dir, log_start, self.now, preallocate)?));
        Ok(log_start)
    }

    /// Returns the producer state at the log end offset (`UnifiedLog.rebuildProducerState`).
    fn producers_at(&mut self, segments: &[Arc<Segment>], start: Offset, end: Offset) -> io::Result<Producers> {
        let bases: BTreeSet<Offset> = segments.iter().map(|segment| segment.base).collect();
        let newest: BTreeSet<Offset> = bases.iter().rev().take(2).copied().collect();
        self.snapshots.remove_strays(self.partition_dir, &bases)?;
        let had_no_snapshots = self.snapshots.is_empty();
        self.snapshots.remove(self.partition_dir, |offset| offset > end || offset < start)?;
        let mut producers = match self.producers.take() {
            Some(producers) if producers.end_offset() == end => producers,
            _ if had_no_snapshots && self.options.clean && self.trust_flushed && !self.has_repaired => {
                // The shutdown was clean, but there are no snapshots. Either no batch ever had a producer id, or the
                // snapshots were removed on purpose. So do not rebuild the state from the log.
                let mut producers = Producers::starting_at(start);
                for base in newest {
                    producers.set_end_offset(base);
                    self.snapshots.take(self.partition_dir, &producers)?;
                }
                producers
            }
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
        let had_first = self.snapshots.has_any(Offset(1), start.min(max_offset));
        let producers = self.snapshots.load(self.partition_dir, start, max_offset, self.now, expiration)?;
        if !self.snapshots.has_any(self.tier_end.unwrap_or(Offset(0)), max_offset) {
            // Only the tier or another replica knows the producers of the batches before the first segment.
            let deleted = (had_first && self.options.config.is_replicated).then(|| start.plus(-1));
            self.doubt_producers(self.tier_end.or(deleted))?;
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
        if segment.scan_tail()?.next_offset < self.options.high_watermark {
            self.damage.copy_aside(self.partition_dir, segment, segment.size()..u64::MAX, self.now)?;
        }
        segment.truncate_file()
    }

    /// Deletes a segment that follows lost records, and sets it aside if it was committed.
    pub(super) fn drop_segment(&mut self, segment: &Segment) -> io::Result<()> {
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

/// Loads an index; `None` if the file is missing or corrupt.
fn load_index<E: Entry>(partition_dir: &PartitionDir, base: Offset, suffix: &str) -> io::Result<Option<Index<E>>> {
    match Index::load(base, Path::new(&partition_dir.file(base, suffix))) {
        Err(error) if host::fs::is_unreadable(&error) => {
            tracing::warn!(%error, "rebuilding an unreadable index");
            Ok(None)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound || is_corruption(&error) => Ok(None),
        loaded => loaded,
    }
}
