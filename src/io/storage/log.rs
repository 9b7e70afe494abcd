//! The log of one partition, in Apache Kafka's format (`UnifiedLog`, `LocalLog`).
//!
//! [`Log::open`] recovers a log or creates it. A leader calls [`Log::begin_epoch`] when it is elected, then
//! [`Log::append_as_leader`]; a follower calls [`Log::append_as_follower`] and [`Log::truncate_to`]. Both raise the
//! high watermark with [`Log::set_high_watermark`]. [`Log::read`] returns a slice of a segment file, to be sent with
//! `sendfile`. [`Log::close`] flushes everything.
//!
//! Segments are named after their base offset. Appends, rolls, truncations and deletions share one lock. Readers use
//! the indexes and never wait for a write. `view.rs` has what readers see of the log, and only `change.rs` moves the
//! log start offset.

mod acknowledged;
mod append;
mod change;
mod cleaner;
mod config;
mod copy;
mod damage;
mod divergence;
mod durability;
mod epoch_file;
mod error;
mod files;
mod flush;
mod gaps;
mod head_file;
mod index;
mod inherited;
pub mod inspect;
mod invariants;
mod lifecycle;
mod mirrored_tail;
mod offset_index;
mod omitted_batches;
mod open;
mod open_files;
mod output;
mod own_file;
mod positions;
mod producer_replay;
mod producers;
mod read;
mod read_on;
mod readers;
mod recent;
pub mod remote_index;
mod retention;
mod roll;
mod savepoints;
mod scan;
mod sealed;
mod segment;
mod segment_files;
mod segment_list;
mod snapshots;
mod swap;
mod temporary;
#[cfg(test)]
mod tests;
mod tier;
mod time_index;
mod timestamps;
mod txn_index;
mod unread;
mod unsynced_trims;
mod view;
mod write_back;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use host::sync::Mutex;
use model::{LeaderEpoch, Offset, Timestamp, TopicId};
use replication::head::Head;

pub use append::LogAppendInfo;
pub use cleaner::{
    CleanError, CleanStep, CleanableRange, CleanerConfig, CleanerStats, Cleaning, Compaction, RecordRemoval,
};
pub use config::{LogConfig, TierConfig};
pub use copy::{CopyError, CopyStep};
pub use damage::{
    Check, CheckStep, CheckedBatch, Filling, Hole, Mended, Mending, MendingStep, Repair, Salvaged, Search, SetAside,
    Source,
};
pub use error::{AppendError, OpenError, ReadError, StorageError};
pub(crate) use files::mend_topic_id;
pub use files::read_topic_id;
pub use open::OpenOptions;
pub use open_files::are_files_scarce;
pub use read::{Boundary, Slice};
pub use read_on::{ReadSize, Verify};
pub use replication::head::Beginning;
pub use sealed::{SealedSegment, SegmentData};
pub use timestamps::{TimestampAndOffset, first_record_in};
pub use txn_index::AbortedTxn;
pub use unread::Unread;
pub use write_back::WriteBack;

use crate::disk::Disk;
use cleaner::CompactionState;
use durability::Durability;
use epoch_file::LeaderEpochs;
use files::{DeletedFiles, PartitionDir};
use flush::Unsynced;
use head_file::HeadFile;
use producers::ProducerState;
use readers::Readers;
use savepoints::Savepoints;
use snapshots::Snapshots;
use view::{LogEnd, View};

/// The log of one partition. All methods take `&self` and may be called from any thread.
///
/// Locks are taken in this order: the lock that serializes flushes, `writer`, `head_file`, the directory's checkpoints,
/// `producers`, `epochs`, `view`. Only the first four are held during slow disk I/O.
#[derive(Debug)]
pub struct Log {
    partition_dir: Arc<PartitionDir>,
    disk: Arc<Disk>,
    topic_id: OnceLock<TopicId>,
    config: ArcSwap<LogConfig>,
    view: View,
    head_file: HeadFile,
    acknowledged: acknowledged::Acknowledged,
    epochs: LeaderEpochs,
    producers: ProducerState,
    writer: Mutex<Writer>,
    durability: Durability,
    compaction: CompactionState,
    readers: Readers,
    /// The last record that is known to be in remote storage: its leader epoch and offset.
    highest_remote: Mutex<Option<(LeaderEpoch, Offset)>>,
    /// See [`Log::take_local_expiry`].
    local_expiry: Mutex<Option<Offset>>,
    is_leading: AtomicBool,
    /// See [`Log::ask_for_retention`].
    is_retention_urgent: AtomicBool,
    /// See [`Log::set_source_start`].
    source_start: AtomicI64,
    damage: damage::Damage,
    /// True while a segment may have [inherited] bytes.
    has_inherited_bytes: AtomicBool,
    failure: OnceLock<Failure>,
}

/// Why the log is offline.
#[derive(Debug)]
struct Failure {
    reason: String,
    /// True if the log's own files are corrupt; false if the disk or the log directory failed.
    is_corruption: bool,
}

/// State that only appends, rolls, truncations and deletions use.
#[derive(Debug, Default)]
struct Writer {
    snapshots: Snapshots,
    savepoints: Savepoints,
    /// The base offsets of the segments that have a `.txnindex` according to the segment list.
    listed_with_aborted: BTreeSet<Offset>,
    bytes_since_index: u64,
    roll_jitter_ms: i64,
    deleted_files: DeletedFiles,
    last_flush: Timestamp,
    unsynced: Unsynced,
    /// True if the recovery point was lowered in memory, but not yet on disk. The lower value waits in a
    /// [`Limit`](crate::checkpoints::Limit), and must be checkpointed before the next roll.
    ///
    /// After a crash, recovery trusts the indexes of the rolled segments below the stored recovery point. With the old,
    /// higher value, it could trust indexes that were rebuilt and never synced.
    has_pending_limit: bool,
    closed: bool,
}

impl Log {
    /// The partition's directory.
    pub fn dir(&self) -> PathBuf {
        self.partition_dir.dir()
    }

    /// The disk of the log's directory.
    pub fn disk(&self) -> &Arc<Disk> {
        &self.disk
    }

    /// The log's damage, and its repair.
    pub fn repair(&self) -> Repair<'_> {
        Repair { log: self }
    }

    /// The log's compaction.
    pub fn compaction(&self) -> Compaction<'_> {
        Compaction { log: self }
    }

    /// The topic id in `partition.metadata`.
    pub fn topic_id(&self) -> Option<TopicId> {
        self.topic_id.get().copied()
    }

    /// The current configuration.
    pub fn config(&self) -> Arc<LogConfig> {
        self.config.load_full()
    }

    /// Replaces the configuration. Takes effect with the next append or retention check. Switching compaction off
    /// aborts a running compaction, so that it removes no more records. Switching tiering off may block on the disk.
    pub fn set_config(&self, config: LogConfig) {
        let (compact, is_tiered) = (config.compact, config.tier.is_some());
        let before = self.config.swap(Arc::new(config));
        if before.compact && !compact {
            self.compaction.abort();
        }
        if before.tier.is_some() && !is_tiered {
            self.leave_tier();
        }
    }

    /// The log start offset. In a tiered log, its record may be only in remote storage.
    pub fn start_offset(&self) -> Offset {
        self.view.start()
    }

    /// The log start offset that a crash cannot undo. `LogManager::store_starts` raises it.
    pub fn stored_start_offset(&self) -> Offset {
        self.head_file.confirmed_start().min(self.start_offset())
    }

    /// Returns true if the log start offset, or another part of the log's [`Head`], may have changed since it was
    /// stored. To store it, call [`Log::store_head`] and then [`Log::confirm_start`]. Does not wait for the disk.
    pub(crate) fn has_unstored_head(&self) -> bool {
        !self.head_file.has(&self.head())
    }

    /// Notes that `log-start-offset-checkpoint` has been written after [`Log::store_head`].
    pub(crate) fn confirm_start(&self) {
        self.head_file.confirm();
    }

    /// Returns where and why the log starts, and which records it has dropped.
    pub fn head(&self) -> Head {
        self.view.head()
    }

    /// If this replica has lost its newest records, returns the offset up to which the log was once committed or
    /// synced. Such a log is called *short*. It stays short across restarts, until it reaches that offset again or
    /// [`Log::give_up`] is called.
    pub fn lost_end(&self) -> Option<Offset> {
        self.view.lost_end()
    }

    /// Records whether this replica is the leader. Only a leader's retention moves the log start offset.
    ///
    /// If a replica that has lost its newest records becomes the leader, it appends new records at their offsets. So
    /// this method records the lost records as dropped for good.
    pub fn set_leading(&self, is_leading: bool, now: Timestamp) {
        self.is_leading.store(is_leading, Ordering::Release);
        if is_leading && let Some(had) = self.lost_end() {
            self.give_up(self.end_offset()..had, now);
        }
    }

    /// The log end offset: the offset of the next record.
    pub fn end_offset(&self) -> Offset {
        self.view.end().end
    }

    /// The high watermark: records below it are committed.
    pub fn high_watermark(&self) -> Offset {
        self.view.high_watermark()
    }

    /// Returns the value for `replication-offset-checkpoint`.
    pub(crate) fn high_watermark_checkpoint(&self) -> Offset {
        self.high_watermark().min(self.durability.high_watermark_cap())
    }

    /// The last stable offset: the high watermark, or the first unstable offset if that is lower.
    pub fn last_stable_offset(&self) -> Offset {
        // Read the high watermark first. A transaction that begins after this read starts at or above that offset, so
        // it cannot lower the result.
        let high_watermark = self.high_watermark().0;
        let invalid_from = self.repair().producers_invalid_from().map_or(i64::MAX, |from| from.0);
        let unstable = self.producers.first_unstable().min(invalid_from).max(self.start_offset().0);
        Offset(unstable.min(high_watermark))
    }

    /// The recovery point: records below it are flushed, and recovery after a crash starts there.
    pub fn recovery_point(&self) -> Offset {
        self.durability.recovery_point()
    }

    /// The size of all local segments, in bytes.
    pub fn size(&self) -> u64 {
        self.view.segments().iter().map(|segment| segment.size()).sum()
    }

    /// The number of segments.
    pub fn segment_count(&self) -> usize {
        self.view.segments().len()
    }

    /// Raises the high watermark, at most to the log end offset. An offset below the current high watermark is ignored,
    /// so concurrent calls cannot move it backwards.
    pub fn set_high_watermark(&self, offset: Offset) {
        if self.view.commit(offset) {
            self.disk.has_new_high_watermarks.set();
        }
        // Update the first unstable offset. To avoid taking a lock needlessly, do so only while a transaction
        // is open or its marker is not replicated yet.
        if self.producers.first_unstable() != i64::MAX {
            self.producers.change(|producers| producers.on_high_watermark(self.high_watermark()));
        }
    }

    /// Returns the log's largest leader epoch at or below `epoch`, and the offset where it ends. Both are -1 if `epoch`
    /// is above the log's latest epoch (`LeaderEpochFileCache.endOffsetFor`).
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        let epochs = self.epochs.read();
        epochs.end_offset_for(epoch, self.end_offset())
    }

    /// Returns the leader epoch of the record at `offset`.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.read().epoch_for_offset(offset)
    }

    /// The latest leader epoch in the log, even if that epoch has no records yet.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.read().latest_epoch()
    }

    /// The disk failure that took the log offline, if any. The whole log directory must then go offline.
    pub fn disk_failure(&self) -> Option<&str> {
        self.failure.get().filter(|failure| !failure.is_corruption).map(|failure| failure.reason.as_str())
    }

    /// Returns whether the log is offline because of its own corrupt files. The log directory stays usable.
    pub fn is_corrupt(&self) -> bool {
        self.failure.get().is_some_and(|failure| failure.is_corruption)
    }

    /// Notes that corruption in this log has been logged as an error. Returns true the first time, so that the caller
    /// logs it only once. The log stays online, and [`Log::is_corrupt`] is not affected.
    pub fn mark_corruption_reported(&self) -> bool {
        !self.damage.is_reported.swap(true, Ordering::AcqRel)
    }

    /// Why the log is offline, if it is.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(|failure| failure.reason.as_str())
    }

    /// Returns whether the log is offline: its disk or log directory failed, or a modification failed midway because of
    /// corrupt files.
    pub fn is_offline(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Takes the log offline, because its log directory failed. Calls that are already running may still succeed.
    pub fn take_offline(&self, reason: &str) {
        let _ = self.failure.set(Failure { reason: reason.to_owned(), is_corruption: false });
    }

    /// The base offset of the oldest segment. The log start offset may be higher.
    pub fn first_segment_base(&self) -> Offset {
        self.view.segments()[0].base
    }

    /// Takes the log offline after a change failed midway: neither reads nor appends are possible any more.
    pub(crate) fn fail(&self, error: std::io::Error) -> StorageError {
        let failure = Failure { reason: error.to_string(), is_corruption: error::is_corruption(&error) };
        if self.failure.set(failure).is_ok() {
            self.disk.note_change();
            tracing::error!(dir = %self.dir().display(), %error, "the log failed and is now offline");
        }
        error.into()
    }

    /// Returns an error if the log is offline.
    fn check_online(&self) -> Result<(), StorageError> {
        match self.failure.get() {
            None => Ok(()),
            Some(Failure { reason, is_corruption: true }) => Err(StorageError::Corrupt(reason.clone())),
            Some(Failure { reason, is_corruption: false }) => Err(StorageError::Failed(reason.clone())),
        }
    }

    fn check(&self, writer: &Writer) -> Result<(), StorageError> {
        self.check_online()?;
        if writer.closed { Err(StorageError::Closed) } else { Ok(()) }
    }
}
