//! The log of one partition, in Apache Kafka's format (`UnifiedLog`, `LocalLog`).
//!
//! [`Log::open`] recovers a log or creates it. A leader calls [`Log::begin_epoch`] when it is elected, then
//! [`Log::append_as_leader`]; a follower calls [`Log::append_as_follower`] and [`Log::truncate_to`]. Both raise the
//! high watermark with [`Log::set_high_watermark`]. [`Log::read`] returns a slice of a segment file, to be sent with
//! `sendfile`. [`Log::close`] flushes everything.
//!
//! Segments are named after their base offset. Appends, rolls, truncations and deletions share one lock. Readers use
//! the indexes and never wait for a write.

mod append;
mod cleaner;
mod config;
mod copy;
mod damage;
mod divergence;
mod epoch_file;
mod error;
mod files;
mod flush;
mod gaps;
mod index;
pub mod inspect;
mod invariants;
mod lifecycle;
mod mirrored_tail;
mod offset_index;
mod open;
mod open_files;
mod output;
mod positions;
mod producers;
mod read;
mod read_on;
mod rebuild;
mod recovery;
pub mod remote_index;
mod retention;
mod roll;
mod scan;
mod sealed;
mod segment;
mod segment_files;
mod snapshots;
mod swap;
mod temporary;
#[cfg(test)]
mod tests;
mod tier;
mod time_index;
mod timestamps;
mod truncate;
mod txn_index;
mod write_back;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use host::sync::{Mutex, RwLock};
use host::troubles::Held;
use model::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};
use replication::epochs::EpochCache;
use replication::producers::Producers;

pub use append::LogAppendInfo;
pub use cleaner::{CleanError, CleanStep, CleanableRange, CleanerConfig, CleanerStats, Cleaning};
pub use config::{LogConfig, TierConfig};
pub use copy::{CopyError, CopyStep};
pub use damage::{
    Check, CheckStep, CheckedBatch, Filling, Hole, Mended, Mending, MendingStep, Salvaged, Search, SetAside, Source,
};
pub use error::{AppendError, OpenError, ReadError, StorageError};
pub use files::read_topic_id;
pub use open::OpenOptions;
pub use open_files::are_files_scarce;
pub use read::{Boundary, Slice};
pub use read_on::ReadSize;
pub use sealed::{SealedSegment, SegmentData};
pub use tier::RemoteLogAuxState;
pub use timestamps::{TimestampAndOffset, first_record_in};
pub use txn_index::AbortedTxn;
pub use write_back::WriteBack;

use crate::checkpoints::DirCheckpoints;
use crate::disk::Disk;
use files::{DeletedFiles, PartitionDir};
use flush::Unsynced;
use segment::Segment;
use snapshots::Snapshots;

/// The log of one partition. All methods take `&self` and may be called from any thread.
///
/// Lock order: `flushing`, `writer`, `checkpoints`, `producers`, `segments`, then `epochs` or `log_end`. Only the first
/// three are held during slow disk I/O.
#[derive(Debug)]
pub struct Log {
    partition_dir: Arc<PartitionDir>,
    disk: Arc<Disk>,
    topic_id: OnceLock<TopicId>,
    config: ArcSwap<LogConfig>,
    /// Sorted by base offset, never empty. The last one is the active segment.
    segments: RwLock<Vec<Arc<Segment>>>,
    log_end: RwLock<LogEnd>,
    /// A recent append's time and first offset, for [`Log::is_fresh`].
    fresh: [AtomicI64; 2],
    start: AtomicI64,
    /// The log start offset that a crash cannot undo.
    stored_start: AtomicI64,
    /// The base offset of the oldest segment, raised before segments are removed. Above `start` only in a tiered log.
    first_base: AtomicI64,
    /// The last record that is known to be in remote storage: its leader epoch and offset.
    highest_remote: Mutex<Option<(LeaderEpoch, Offset)>>,
    high_watermark: AtomicI64,
    /// The first offset of the oldest transaction that is open or whose marker is not replicated yet; `i64::MAX` if
    /// there is none.
    first_unstable: AtomicI64,
    recovery_point: AtomicI64,
    epochs: RwLock<EpochCache>,
    epoch_file: Mutex<epoch_file::EpochFile>,
    writer: Mutex<Writer>,
    /// Changed under `writer` too, except when the high watermark advances, which must not wait for a write.
    producers: Mutex<Producers>,
    /// Serializes flushes, so that one flush cannot advance the recovery point while another is still syncing.
    flushing: Mutex<()>,
    /// The number of rolls that no finished flush has covered. While there is one, a sealed (no longer active) segment
    /// has unsynced files, for example its indexes.
    unsynced_rolls: AtomicU64,
    /// The checkpoints of the log directory, and this log's key in them; `None` once the log is deleted. The read lock
    /// is held while the log writes a checkpoint, so that deleting the log waits for that write.
    checkpoints: RwLock<Option<(Arc<DirCheckpoints>, TopicPartition)>>,
    /// Incremented before each truncation. A flush or a step of a log copy discards its result if a truncation happened
    /// while it was running.
    truncations: AtomicU64,
    /// The offset up to which the log is compacted, or -1.
    cleaner_checkpoint: AtomicI64,
    /// True if `cleaner_checkpoint` was lowered, which leaves the value on disk too high.
    cleaner_checkpoint_lowered: AtomicBool,
    /// Incremented to abort the running compaction.
    cleaning_generation: AtomicU64,
    /// True while a compaction is running.
    cleaning: AtomicBool,
    /// True if a compaction failed on corrupt records; the cleaner skips this log until a repair or a restart.
    uncleanable: Mutex<Option<Held>>,
    /// True while compaction is paused because the log is being copied to another log directory.
    cleaning_paused: AtomicBool,
    /// Sealed segments whose files are kept open for readers.
    recently_read: Mutex<Vec<Arc<Segment>>>,
    /// True once corruption has been reported at error level.
    corruption_reported: AtomicBool,
    damage: damage::Damage,
    failure: OnceLock<Failure>,
}

/// Why the log is offline.
#[derive(Debug)]
struct Failure {
    reason: String,
    /// True if the log's own files are corrupt; false if the disk or the log directory failed.
    is_corruption: bool,
}

/// The log end offset and its position in the active segment, which change together.
#[derive(Clone, Copy, Debug)]
struct LogEnd {
    /// The log end offset.
    end: Offset,
    /// The base offset of the active segment, and its size in bytes up to `end`.
    base: Offset,
    size: u64,
}

/// State that only appends, rolls, truncations and deletions use.
#[derive(Debug)]
struct Writer {
    snapshots: Snapshots,
    bytes_since_index: u64,
    roll_jitter_ms: i64,
    deleted_files: DeletedFiles,
    last_flush: Timestamp,
    unsynced: Unsynced,
    /// True if the recovery point was lowered in memory, but not yet on disk. A pending
    /// [`Limit`](crate::checkpoints::Limit) holds the lower value, which must be checkpointed before the next roll.
    /// Otherwise recovery could trust the rolled segment's indexes, although they were rebuilt and are not synced yet.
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
            self.abort_cleaning();
        }
        if before.tier.is_some() && !is_tiered {
            self.leave_tier();
        }
    }

    /// The log start offset. In a tiered log, its record may be only in remote storage.
    pub fn start_offset(&self) -> Offset {
        Offset(self.start.load(Ordering::Acquire))
    }

    /// The log end offset: the offset of the next record.
    pub fn end_offset(&self) -> Offset {
        self.log_end.read().end
    }

    /// The high watermark: records below it are committed.
    pub fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark.load(Ordering::Acquire))
    }

    /// The last stable offset: the high watermark, or the first unstable offset if that is lower.
    pub fn last_stable_offset(&self) -> Offset {
        // Read the high watermark first. A transaction that begins after this read starts at or above that offset, so
        // it cannot lower the result.
        let high_watermark = self.high_watermark().0;
        let doubted = self.producers_doubted_from().map_or(i64::MAX, |from| from.0);
        let unstable = self.first_unstable.load(Ordering::Acquire).min(doubted).max(self.start_offset().0);
        Offset(unstable.min(high_watermark))
    }

    /// The recovery point: records below it are flushed, and recovery after a crash starts there.
    pub fn recovery_point(&self) -> Offset {
        Offset(self.recovery_point.load(Ordering::Acquire))
    }

    /// The size of all local segments, in bytes.
    pub fn size(&self) -> u64 {
        self.segments.read().iter().map(|segment| segment.size()).sum()
    }

    /// The number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.read().len()
    }

    /// Raises the high watermark, at most to the log end offset. An offset below the current high watermark is ignored,
    /// so concurrent calls cannot move it backwards.
    pub fn set_high_watermark(&self, offset: Offset) {
        {
            let log_end = self.log_end.read();
            let offset = offset.min(log_end.end).0;
            if self.high_watermark.fetch_max(offset, Ordering::SeqCst) < offset {
                self.disk.has_new_high_watermarks.set();
            }
        }
        // Update the first unstable offset. To avoid taking a lock needlessly, do so only while a transaction
        // is open or its marker is not replicated yet.
        if self.first_unstable.load(Ordering::Acquire) != i64::MAX {
            self.change_producers(|producers| producers.on_high_watermark(self.high_watermark()));
        }
    }

    /// Returns the log's largest leader epoch at or below `epoch`, and the offset where it ends. Both are -1 if `epoch`
    /// is above the log's latest epoch (`LeaderEpochFileCache.endOffsetFor`).
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        let end = self.end_offset();
        self.epochs.read().end_offset_for(epoch, end)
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

    /// Marks the log's corruption as reported; returns true the first time. The log stays online, and
    /// [`Log::is_corrupt`] is not affected.
    pub fn mark_corruption_reported(&self) -> bool {
        !self.corruption_reported.swap(true, Ordering::AcqRel)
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
        self.segments.read().first().map_or(Offset(0), |segment| segment.base)
    }

    /// Changes the producer state, and publishes its first unstable offset.
    fn change_producers<T>(&self, change: impl FnOnce(&mut Producers) -> T) -> T {
        let mut producers = self.producers.lock();
        let result = change(&mut producers);
        let unstable = producers.first_unstable_offset().map_or(i64::MAX, |offset| offset.0);
        self.first_unstable.store(unstable, Ordering::Release);
        result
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

    /// The active segment.
    fn active(&self) -> Option<Arc<Segment>> {
        self.segments.read().last().cloned()
    }
}
