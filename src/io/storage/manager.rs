//! All logs of a broker, in all of its `log.dirs` (`LogManager`). The crate documentation says in which order to call
//! the manager's methods.
//!
//! A failed log directory goes offline with its logs; the others stay online. The metadata log is not managed here: the
//! `quorum` crate keeps it, either in one of these directories or in a separate one.

mod changes;
mod cleaner;
mod compaction_pause;
mod create;
mod describe;
mod duplicates;
mod future_logs;
mod housekeeping;
mod intact;
mod lifecycle;
mod load;
mod losses;
mod missing;
pub(crate) mod names;
mod open;
mod space;
pub mod start;
mod stop;
mod survey;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use host::sync::{Mutex, RwLock};
use host::troubles::Held;
use model::{BrokerEpoch, ClusterId, DirectoryId, NodeId, Timestamp, TopicPartition};

use crate::checkpoints::{self, DirCheckpoints};
use crate::dirs::{CleanShutdown, DirLock, LogDir};
use crate::log::{Log, StorageError};
use crate::space::{SpaceConfig, Volume};

pub use cleaner::{CleaningJob, CompactionDelay};
pub use create::{CreateError, LogSpec};
pub use describe::{DirInfo, LogInfo};
pub use future_logs::ReplaceError;
pub use load::LoadSummary;
pub use names::{is_log_name, is_too_long_to_move};

use changes::Changes;
use housekeeping::Schedule;

/// The log manager's configuration. [`LogManagerConfig::new`] returns Kafka's defaults.
#[derive(Clone, Debug)]
pub struct LogManagerConfig {
    /// `log.dirs`.
    pub log_dirs: Vec<PathBuf>,
    /// `node.id`. The `meta.properties` file in each log directory must contain the same id.
    pub node_id: NodeId,
    /// `num.recovery.threads.per.data.dir`.
    pub recovery_threads_per_dir: NonZeroUsize,
    /// `log.initial.task.delay.ms`: the delay between startup and the first run of the periodic tasks.
    pub initial_task_delay_ms: i64,
    /// `log.retention.check.interval.ms`.
    pub retention_check_ms: i64,
    /// `log.flush.scheduler.interval.ms`: how often `flush.ms` is checked.
    pub flush_check_ms: i64,
    /// `log.flush.offset.checkpoint.interval.ms`.
    pub recovery_point_ms: i64,
    /// `log.flush.start.offset.checkpoint.interval.ms`.
    pub log_start_ms: i64,
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub high_watermark_ms: i64,
    /// `producer.id.expiration.check.interval.ms`.
    pub producer_expiration_check_ms: i64,
    /// `log.segment.delete.delay.ms`: how long the files of a deleted partition stay on disk.
    pub file_delete_delay_ms: i64,
    /// `metadata.log.dir`. Only its space is managed here.
    pub metadata_dir: PathBuf,
    /// `ottla.lost.log.dir.ids`.
    pub lost_dir_ids: Vec<DirectoryId>,
    /// How much space is kept free.
    pub space: SpaceConfig,
}

impl LogManagerConfig {
    /// Kafka's defaults, for these directories.
    pub fn new(node_id: NodeId, log_dirs: Vec<PathBuf>) -> Self {
        Self {
            metadata_dir: log_dirs.first().cloned().unwrap_or_default(),
            log_dirs,
            node_id,
            recovery_threads_per_dir: NonZeroUsize::MIN.saturating_add(1),
            initial_task_delay_ms: 30_000,
            retention_check_ms: 300_000,
            flush_check_ms: i64::MAX,
            recovery_point_ms: 60_000,
            log_start_ms: 60_000,
            high_watermark_ms: 5_000,
            producer_expiration_check_ms: 600_000,
            file_delete_delay_ms: 60_000,
            lost_dir_ids: Vec::new(),
            space: SpaceConfig::default(),
        }
    }

    /// Returns the log directories, and then the metadata directory if it is not one of them.
    pub fn all_dirs(&self) -> Vec<PathBuf> {
        let mut dirs = self.log_dirs.clone();
        if !dirs.contains(&self.metadata_dir) {
            dirs.push(self.metadata_dir.clone());
        }
        dirs
    }
}

/// All logs of a broker. Methods may block on the disk, except for simple queries.
#[derive(Debug)]
pub struct LogManager {
    config: LogManagerConfig,
    cluster_id: ClusterId,
    dirs: Vec<Directory>,
    volumes: Vec<Arc<Volume>>,
    logs: RwLock<BTreeMap<TopicPartition, Hosted>>,
    /// Future logs: copies of logs that are moving between log directories. To hold both locks, lock `logs` first.
    future_logs: RwLock<BTreeMap<TopicPartition, Hosted>>,
    /// For partitions that have no log yet: the directory in which to create the log, as requested by
    /// AlterReplicaLogDirs.
    preferred_dirs: Mutex<BTreeMap<TopicPartition, Arc<LogDir>>>,
    changes: Changes,
    deleted: Mutex<Vec<Deleted>>,
    /// Logs that could not be opened. Their files are not touched.
    unopened: Mutex<BTreeMap<TopicPartition, Unopened>>,
    /// See [`LogManager::set_in_sync_elsewhere`].
    in_sync_elsewhere: Mutex<std::collections::BTreeSet<TopicPartition>>,
    replica_plan: Mutex<start::ReplicaPlan>,
    /// The reports of the directories that stay unformatted.
    unformatted: Mutex<Vec<Held>>,
    /// The stray logs that have committed records which the current logs lack.
    needed_strays: Mutex<Vec<duplicates::NeededStray>>,
    losses: Mutex<losses::Losses>,
    intact: Mutex<intact::IntactLogs>,
    starts_version: AtomicU64,
    compaction_pauses: Mutex<BTreeMap<TopicPartition, compaction_pause::Pause>>,
    last_cleaning: Mutex<crate::stats::LastCleaning>,
}

/// A log directory, and its runtime state.
#[derive(Debug)]
struct Directory {
    dir: Arc<LogDir>,
    /// The directory's file lock; `None` after shutdown, or if the directory was never online.
    lock: Mutex<Option<DirLock>>,
    /// True if the directory had no `meta.properties` when it was opened. It may be the mount point of a missing disk.
    was_unformatted: bool,
    /// The clean shutdown marker found at startup, if any.
    clean: Option<CleanShutdown>,
    /// True once all logs of the directory are loaded. Until then, a shutdown writes neither the checkpoints nor the
    /// clean shutdown marker.
    loaded: AtomicBool,
    /// True if logs were created or deleted since the directory was last synced.
    changed: AtomicBool,
    schedule: Mutex<Schedule>,
    /// True if logs were deleted, or moved into or out of this directory: the checkpoints must be rewritten.
    checkpoints_stale: AtomicBool,
    checkpoints: Arc<DirCheckpoints>,
}

/// A log and its log directory.
#[derive(Clone, Debug)]
struct Hosted {
    log: Arc<Log>,
    dir: Arc<LogDir>,
}

/// A deleted log, whose files are still on disk.
#[derive(Debug)]
struct Deleted {
    path: PathBuf,
    /// The open log; `None` if it was never opened, for example because it was deleted before the broker started.
    log: Option<Arc<Log>>,
    dir: Arc<LogDir>,
    due: Timestamp,
}

/// A log that could not be opened: its files are corrupt, the disk has no room for its recovery, or the broker cannot
/// tell yet whether it is the partition's most recent log.
#[derive(Debug)]
struct Unopened {
    path: PathBuf,
    dir: Arc<LogDir>,
    awaited: Option<space::AwaitedRecovery>,
    /// The partition's copies, if none of them could be chosen. The preferred copy comes first.
    undecided: Vec<Hosted>,
    _trouble: Option<Held>,
}

impl LogManager {
    /// Returns the log of a partition, even if its directory is offline.
    pub fn get(&self, at: &TopicPartition) -> Option<Arc<Log>> {
        self.logs.read().get(at).map(|hosted| hosted.log.clone())
    }

    /// Returns the log directory of a partition.
    pub fn dir_of(&self, at: &TopicPartition) -> Option<Arc<LogDir>> {
        self.logs.read().get(at).map(|hosted| hosted.dir.clone())
    }

    /// Returns the log directories in which a partition has files: those of its log, even if that could not be opened,
    /// and of its future log.
    pub fn dirs_of(&self, at: &TopicPartition) -> Vec<Arc<LogDir>> {
        let unopened = self.unopened.lock().get(at).map(|unopened| unopened.dir.clone());
        let future = self.future_log(at).map(|(_, dir)| dir);
        [self.dir_of(at), unopened, future].into_iter().flatten().collect()
    }

    /// Returns all partitions with their logs.
    pub fn all(&self) -> Vec<(TopicPartition, Arc<Log>)> {
        self.logs.read().iter().map(|(at, hosted)| (at.clone(), hosted.log.clone())).collect()
    }

    /// The cluster id of the directories.
    pub fn cluster_id(&self) -> &ClusterId {
        &self.cluster_id
    }

    /// All directories, in the order of `log.dirs`.
    pub fn dirs(&self) -> impl Iterator<Item = &Arc<LogDir>> {
        self.dirs.iter().map(|directory| &directory.dir)
    }

    /// The ids of the online directories, for the broker registration (KIP-858).
    pub fn online_ids(&self) -> Vec<DirectoryId> {
        self.dirs().filter(|dir| dir.is_online()).map(|dir| dir.id()).collect()
    }

    /// The ids of the offline directories. A directory that failed before its id was read is omitted.
    pub fn offline_dirs(&self) -> Vec<DirectoryId> {
        self.dirs().filter(|dir| !dir.is_online() && !dir.id().is_zero()).map(|dir| dir.id()).collect()
    }

    /// The ids of the cordoned directories, for the heartbeats (KIP-1066).
    pub fn cordoned_dirs(&self) -> Vec<DirectoryId> {
        self.dirs().filter(|dir| dir.is_cordoned()).map(|dir| dir.id()).collect()
    }

    /// Cordons the directories with these paths and uncordons all others. Returns true if anything changed
    /// (`LogManager.updateCordonedLogDirs`).
    pub fn set_cordoned_dirs(&self, paths: &[PathBuf]) -> bool {
        let mut changed = false;
        for dir in self.dirs() {
            changed |= dir.set_cordoned(paths.iter().any(|path| path == dir.path()));
        }
        changed
    }

    /// Returns whether any directory is offline.
    pub fn has_offline(&self) -> bool {
        self.dirs().any(|dir| !dir.is_online())
    }

    /// Returns the lock of a log directory, so that a metadata log in the same directory can share it.
    pub fn lock_of(&self, path: &Path) -> Option<DirLock> {
        self.dirs.iter().find(|directory| directory.dir.path() == path).and_then(|it| it.lock.lock().clone())
    }

    /// The broker epoch at the last clean shutdown (KIP-966). Returns -1 unless all directories have a clean shutdown
    /// marker with the same epoch, and no log has vanished since. Blocks on the disk.
    pub fn previous_broker_epoch(&self) -> BrokerEpoch {
        let mut epochs = self.dirs.iter().map(|directory| directory.clean.and_then(|clean| clean.broker_epoch));
        match epochs.next().flatten() {
            Some(epoch) if epochs.all(|other| other == Some(epoch)) && !self.has_lost_a_log() => epoch,
            _ => BrokerEpoch(-1),
        }
    }

    fn has_lost_a_log(&self) -> bool {
        let listed = self.dirs().flat_map(|dir| checkpoints::read(dir.path(), checkpoints::RECOVERY_POINT)).flatten();
        let exists = |at: &TopicPartition| self.dirs().any(|dir| host::fs::exists(dir.path().join(at.to_string())));
        listed.into_iter().any(|(at, end)| end.0 > 0 && !exists(&at))
    }

    /// Handles an error from a partition's log. After an I/O error, the log directory goes offline with all its logs.
    /// Corrupt files affect only this partition.
    pub fn failed(&self, at: &TopicPartition, error: &StorageError) {
        let hosted = self.logs.read().get(at).cloned();
        if let Some(hosted) = hosted {
            self.handle_error(at, &hosted, error);
        }
    }

    /// Like [`LogManager::failed`], for the future log of a partition.
    pub fn future_log_failed(&self, at: &TopicPartition, error: &StorageError) {
        let hosted = self.future_logs.read().get(at).cloned();
        if let Some(hosted) = hosted {
            self.handle_error(at, &hosted, error);
        }
    }

    /// Marks the log as corrupt or takes its whole log directory offline, depending on the error.
    fn handle_error(&self, at: &TopicPartition, Hosted { log, dir }: &Hosted, error: &StorageError) {
        match error {
            // Nothing to do: the log has been deleted, or the broker is shutting down.
            StorageError::Closed => {}
            // Nothing to do: the log is unchanged, and the monitor of the file system reports that the disk is full.
            StorageError::Full(_) => {}
            StorageError::Corrupt(reason) => {
                // Report the corruption at error level only once: clients keep retrying the read.
                if log.mark_corruption_reported() {
                    tracing::error!(
                        partition = %at, dir = %log.dir().display(), reason,
                        "the partition's log is corrupt"
                    );
                } else {
                    tracing::debug!(partition = %at, reason, "the partition's log is corrupt");
                }
            }
            StorageError::Io(_) | StorageError::Failed(_) => {
                dir.fail(error);
                self.take_logs_offline(dir);
            }
        }
    }
}
