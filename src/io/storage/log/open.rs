//! Opens or creates a log, ready for appends (`UnifiedLog.create`, `LogLoader`).
//!
//! First, any work that a crash has interrupted is finished: swapping in compacted segments, or emptying the log to
//! start over. Then `survey` reads the files, `plan` decides what to change, and `apply` changes the files.

mod apply;
mod derived;
mod indexes;
pub(super) mod plan;
mod rebuild;
mod start;
mod survey;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use host::sync::Mutex;
use model::{Offset, Timestamp, TopicId, TopicPartition};
use replication::epochs::EpochCache;
use replication::head::Head;
use replication::producers::Producers;

use self::start::{BeforeSegments, FoundStart};
use super::change::reset;
use super::cleaner::CompactionState;
use super::damage::{Damage, at_load::Damaged};
use super::durability::Durability;
use super::epoch_file::LeaderEpochs;
use super::files::{DeletedFiles, PartitionDir};
use super::flush::Unsynced;
use super::head_file::{self, HeadFile};
use super::producers::ProducerState;
use super::savepoints::Savepoints;
use super::segment::Segment;
use super::snapshots::Snapshots;
use super::view::{Shape, View};
use super::{Log, LogConfig, LogEnd, OpenError, StorageError, Writer, files, temporary};
use crate::checkpoints::{DirCheckpoints, Limit};
use crate::disk::Disk;

/// Parameters for opening a log.
#[derive(Clone, Debug, Default)]
pub struct OpenOptions {
    /// The partition's directory, created if missing.
    pub dir: PathBuf,
    /// The topic id. If `None`, the id is read from `partition.metadata`.
    pub topic_id: Option<TopicId>,
    /// The topic configuration.
    pub config: LogConfig,
    /// True after a clean shutdown: no recovery is needed.
    pub clean: bool,
    /// True if another broker has all committed records. Only then may recovery drop unreadable bytes at the end of the
    /// log.
    pub is_in_sync_elsewhere: bool,
    /// From `recovery-point-offset-checkpoint`, else 0. Ignored after a clean shutdown.
    pub recovery_point: Offset,
    /// From `log-start-offset-checkpoint`, else 0.
    pub log_start: Offset,
    /// From `replication-offset-checkpoint`, else 0.
    pub high_watermark: Offset,
    /// From `cleaner-offset-checkpoint`, if the log is listed there.
    pub cleaner_checkpoint: Option<Offset>,
    /// The checkpoints of the log directory, and the log's key in them. The log lowers its checkpointed offsets before
    /// each truncation, so that they cannot lie past the log end after a crash. `None` for a log without checkpoints,
    /// such as the metadata log, which is read in full at every startup.
    pub checkpoints: Option<(Arc<DirCheckpoints>, TopicPartition)>,
    /// The disk of the log directory.
    pub disk: Arc<Disk>,
}

impl OpenOptions {
    /// Options for a log without checkpoints: a new one, or one to be recovered completely.
    pub fn new(dir: impl Into<PathBuf>, config: LogConfig) -> Self {
        Self { dir: dir.into(), config, ..Self::default() }
    }

    /// Returns true for a compacted log that has no stored recovery point. Such a log was moved here by hand, or
    /// restored from a backup. Any of its gaps may come from compaction.
    fn is_compacted_without_checkpoint(&self) -> bool {
        let Some((checkpoints, partition)) = &self.checkpoints else { return false };
        self.config.compact && !checkpoints.has_recovery_point(partition)
    }

    fn synced_upto(&self) -> Offset {
        if self.is_compacted_without_checkpoint() {
            return Offset(i64::MAX);
        }
        self.recovery_point.max(self.cleaner_checkpoint.unwrap_or(Offset(0)))
    }
}

/// A log that is being opened.
struct Opening<'a> {
    options: &'a OpenOptions,
    dir: &'a Arc<PartitionDir>,
    now: Timestamp,
    log: LoadedLog,
}

/// The in-memory state of a log that is being opened.
#[derive(Default)]
struct LoadedLog {
    stored_head: Option<Head>,
    start: FoundStart,
    end: Offset,
    segments: Vec<Arc<Segment>>,
    listed_with_aborted: BTreeSet<Offset>,
    /// What the survey has read of the segments, by base offset.
    derived: BTreeMap<Offset, derived::Derived>,
    damaged: BTreeMap<Offset, Box<Damaged>>,
    damage: Damage,
    deleted_files: DeletedFiles,
    epochs: EpochCache,
    /// True if `leader-epoch-checkpoint` is outdated.
    epochs_changed: bool,
    snapshots: Snapshots,
    savepoints: Savepoints,
    /// The producer state at the end of the most recently recovered segment.
    producers: Option<Producers>,
    /// The producer state at the end of the most recent flushed segment whose `.txnindex` was rebuilt.
    replayed: Option<Producers>,
    /// True if the previous process may have failed to sync the files.
    is_inherited: bool,
}

impl Opening<'_> {
    /// Returns the log and its start offset.
    fn load(mut self, stored_head: Option<Head>) -> Result<(LoadedLog, Offset), OpenError> {
        self.log.stored_head = stored_head;
        let entries = temporary::tidy(&self.options.dir)?;
        let findings = self.survey(&entries)?;
        let plan = findings.plan();
        let stored_epochs = self.log.epochs.clone();
        self.log.damage = Damage::new(plan.gaps, &entries);
        self.log.end = plan.end;
        plan.steps.iter().try_for_each(|step| self.apply(step))?;

        if !self.options.clean {
            self.inherit_unsynced()?;
        }
        self.log.epochs.truncate_from_end(plan.end);
        let start = self.log.start.settle(self.options, self.log.segments[0].base, &self.log.epochs);
        self.restore_first_epochs(start)?;
        self.log.epochs.truncate_from_start(start);
        self.log.epochs_changed = self.log.epochs != stored_epochs;
        if findings.lacks_epochs && std::mem::take(&mut self.log.epochs_changed) {
            files::write_epochs(self.dir, &self.log.epochs.to_checkpoint(), &self.options.config)?;
        }
        if plan.steps.iter().any(|step| matches!(step, plan::Step::LowerRecoveryPoint(_))) {
            self.restore_recovery_point()?;
        }
        self.complete_producers()?;
        Ok((self.log, start))
    }

    /// Marks the records above the recovery point as [inherited](super::inherited).
    fn inherit_unsynced(&mut self) -> io::Result<()> {
        self.log.is_inherited = true;
        let recovery_point = self.options.recovery_point;
        let mut end = self.log.end;
        for segment in self.log.segments.iter().rev() {
            if end <= recovery_point {
                break;
            }
            segment.inherit_from(recovery_point)?;
            end = segment.base;
        }
        Ok(())
    }

    fn index_of(&self, base: Offset) -> usize {
        self.log.segments.partition_point(|segment| segment.base < base)
    }

    fn segment(&self, base: Offset) -> Arc<Segment> {
        self.log.segments[self.index_of(base)].clone()
    }
}

impl Log {
    /// Opens or creates the log. Runs recovery if the last shutdown was unclean.
    ///
    /// # Errors
    /// [`OpenError::Metadata`] if the directory belongs to another topic, [`OpenError::Format`] for records of Kafka
    /// 0.10 or older, [`OpenError::Io`] if the disk fails.
    pub fn open(mut options: OpenOptions, now: Timestamp) -> Result<Self, OpenError> {
        let topic_id = claim(&options)?;
        let partition_dir = Arc::new(PartitionDir::new(options.dir.clone(), options.disk.clone()));
        let (head, interrupted) = head_file::read(&partition_dir)?.unzip();
        if let Some(head) = &head
            && let Some(beginning) = interrupted.flatten()
        {
            reset::finish(&mut options, &partition_dir, head, &beginning, now)?;
        }
        let load =
            || Opening { options: &options, dir: &partition_dir, now, log: LoadedLog::default() }.load(head.clone());
        let loaded = match load() {
            // The first attempt has hit a read error, so try once more. The second attempt may succeed because it
            // checks more: after a read error, the segments above the checkpointed offsets are searched for bad sectors
            // too.
            Err(OpenError::Corrupt(_)) if partition_dir.had_read_error.load(Ordering::SeqCst) => load()?,
            loaded => loaded?,
        };
        let may_have_gaps = options.is_compacted_without_checkpoint();
        let checkpointed_start = options.log_start;
        let log = Self::assemble(options, partition_dir, topic_id, loaded, now)?;
        log.acknowledged.load(&log.partition_dir, log.end_offset())?;
        if log.lost_end().is_some() && !log.config().is_replicated {
            // This log has lost its newest records, so its directory may have been restored from a backup, with records
            // that were deleted since. No other replica can tell it about those deletions, so apply the log start
            // offset from the checkpoint.
            log.follow(checkpointed_start.min(log.high_watermark()), log.high_watermark())?;
        }
        if may_have_gaps {
            // This compacted log has no recovery point on disk yet. Flush it, so that the first recovery point to be
            // stored lies above the offset gaps from compaction. Otherwise the next startup would mistake those gaps
            // for lost records.
            log.flush_sealed()?;
        }
        // A killed process may not have synced its last append, even if `flush.messages` demanded it. Sync now, because
        // from here on those records count as replicated, and a retry of them is acknowledged.
        log.sync_if_needed()?;
        Ok(log)
    }

    /// Creates an empty log in a new directory, skipping the scan for segments. If the directory already exists, opens
    /// the log instead.
    ///
    /// `sibling` is the directory of another partition of the topic. `partition.metadata` is the same for all
    /// partitions of a topic, so this method hard-links the sibling's file. Only the first partition has to write and
    /// sync it.
    ///
    /// # Errors
    /// Like [`Log::open`]; also if the parent directory does not exist.
    pub fn create(options: OpenOptions, sibling: Option<&Path>, now: Timestamp) -> Result<Self, OpenError> {
        if !host::fs::create_dir(&options.dir)? {
            return Self::open(options, now);
        }
        host::fs::File::create_new(options.dir.join(files::EPOCHS))?;
        if let Some(id) = options.topic_id {
            files::share_topic_id(&options.dir, id, sibling)?;
        }
        let partition_dir = Arc::new(PartitionDir::new(options.dir.clone(), options.disk.clone()));
        let start = options.log_start;
        let preallocate = options.config.preallocate.then_some(options.config.segment_bytes);
        let segments = vec![Arc::new(Segment::create_first(&partition_dir, start, now, preallocate)?)];
        let loaded = (LoadedLog { end: start, segments, ..LoadedLog::default() }, start);
        let topic_id = options.topic_id;
        Ok(Self::assemble(options, partition_dir, topic_id, loaded, now)?)
    }

    /// Writes `partition.metadata` if the log was opened without that file, for example after a crash during the log's
    /// creation (`assignTopicId`). A log without an id could be mistaken for the log of a later topic with the same
    /// name.
    pub(crate) fn assign_topic_id(&self, id: TopicId) -> Result<(), StorageError> {
        if self.topic_id.get().is_none() {
            files::write_topic_id(&self.dir(), id).map_err(StorageError::Io)?;
            self.topic_id.get_or_init(|| id);
        }
        Ok(())
    }

    fn assemble(
        options: OpenOptions,
        partition_dir: Arc<PartitionDir>,
        topic_id: Option<TopicId>,
        (loaded, start): (LoadedLog, Offset),
        now: Timestamp,
    ) -> io::Result<Self> {
        let (base, size) = loaded.segments.last().map_or((loaded.end, 0), |active| (active.base, active.size()));
        let end = LogEnd { end: loaded.end, base, size };
        let (head, durable_head) = start::heads(&options, loaded.stored_head, start..loaded.end);
        let is_sealed_dirty = loaded.segments.iter().rev().skip(1).any(|segment| segment.is_dirty());
        loaded.segments.iter().for_each(|segment| segment.close_file());
        let recovery_point = if options.clean { loaded.end } else { options.recovery_point.min(loaded.end) };
        let producers = loaded.producers.unwrap_or_else(|| Producers::starting_at(start));
        let producers = ProducerState::new(producers, options.disk.producers.clone());
        let log = Self {
            partition_dir,
            disk: options.disk,
            topic_id: topic_id.map(OnceLock::from).unwrap_or_default(),
            view: View::new(Shape { head, segments: loaded.segments.into(), end }, options.high_watermark),
            head_file: HeadFile::new(durable_head),
            acknowledged: Default::default(),
            epochs: LeaderEpochs::new(loaded.epochs, loaded.epochs_changed),
            producers,
            writer: Mutex::new(Writer {
                snapshots: loaded.snapshots,
                savepoints: loaded.savepoints,
                listed_with_aborted: loaded.listed_with_aborted,
                roll_jitter_ms: options.config.random_jitter_ms(),
                deleted_files: loaded.deleted_files,
                last_flush: now,
                // A clean shutdown has synced the leader epochs and the name of the directory.
                unsynced: Unsynced {
                    name: !options.clean,
                    files: true,
                    epochs: !options.clean,
                    is_inherited: loaded.is_inherited,
                },
                ..Writer::default()
            }),
            durability: Durability::new(recovery_point, options.checkpoints),
            compaction: CompactionState::new(options.cleaner_checkpoint),
            readers: Default::default(),
            highest_remote: Mutex::new(None),
            local_expiry: Mutex::new(None),
            is_leading: AtomicBool::new(false),
            is_retention_urgent: AtomicBool::new(false),
            source_start: 0.into(),
            damage: loaded.damage,
            has_inherited_bytes: AtomicBool::new(loaded.is_inherited),
            failure: OnceLock::new(),
            config: ArcSwap::from_pointee(options.config),
        };
        let mut writer = log.writer.lock();
        log.producers.change(|producers| producers.on_high_watermark(log.high_watermark()));
        if is_sealed_dirty {
            log.durability.note_roll();
        }
        if let BeforeSegments::Dropped(offsets) = loaded.start.before_segments
            && log.durability.has_checkpoints()
        {
            tracing::error!(dir = %log.dir().display(), from = %offsets.start, upto = %offsets.end, "the log's first segments are gone");
            log.note_dropped(offsets, now);
        }
        if let Some(had) = log.lost_end() {
            tracing::warn!(dir = %log.dir().display(), end = %log.end_offset(), %had, "the log is shorter than it was");
            // Store the loss in the head file, because the next checkpoints will overwrite the evidence.
            log.write_head_if_changed()?;
        }
        log.list_segments(&mut writer)?;
        if options.recovery_point > log.recovery_checkpoint() {
            log.durability
                .limit_checkpoints(Limit { recovery_point: log.recovery_checkpoint(), end: Offset(i64::MAX) });
            writer.has_pending_limit = true;
        }
        if log.repair().producers_invalid_from().is_some()
            || !log.view.segments().iter().all(|segment| segment.is_sound())
        {
            log.repair().announce_damage();
        }
        log.disk.has_new_starts.set();
        log.assert_invariants(&writer);
        drop(writer);
        Ok(log)
    }
}

/// Creates the directory, `leader-epoch-checkpoint` and `partition.metadata` if they are missing. Returns the topic id.
/// Fails if the id on disk differs from the one in `options`.
fn claim(options: &OpenOptions) -> Result<Option<TopicId>, OpenError> {
    let dir = &options.dir;
    host::fs::create_dir_all(dir)?;
    match host::fs::File::create_new(dir.join(files::EPOCHS)) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error.into()),
        _ => {}
    }
    match (files::read_topic_id(dir)?, options.topic_id) {
        (Some(found), Some(expected)) if found != expected => {
            let message = format!("it belongs to the topic with id {found}, not to {expected}");
            Err(OpenError::Metadata(dir.join(files::METADATA), message))
        }
        (None, Some(id)) => {
            files::write_topic_id(dir, id)?;
            Ok(Some(id))
        }
        (found, _) => Ok(found),
    }
}
