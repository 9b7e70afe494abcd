//! Future logs: copies of logs that are moving to another log directory (KIP-113).
//!
//! `create_future_log` creates the copy. Once it has caught up, `replace_current_with_future_log` makes it the current
//! log; `discard_future_log` cancels the move.
//!
//! The replacement first gives the current log's directory the suffix `-delete`, then renames the future log's
//! directory to the partition's name. This order ensures that there are never two current logs. If a future log has no
//! current log at startup, the replacement is completed, as Apache Kafka does (`recoverAbandonedFutureLogs`).

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{TopicId, TopicPartition};

use super::{CreateError, Deleted, Hosted, LogManager, names};
use crate::checkpoints;
use crate::dirs::LogDir;
use crate::log::{Log, LogConfig, OpenOptions, StorageError};

/// The maximum number of entries in `preferred_dirs`. Beyond it, existing entries are evicted.
const MAX_PREFERRED_DIRS: usize = 50_000;

/// The reason why the future log did not replace the current log. A failed attempt changes nothing, except that it may
/// take a log directory offline.
#[derive(Debug, thiserror::Error)]
pub enum ReplaceError {
    /// The current or the future log was deleted, or its directory is offline.
    #[error("one of the two logs is gone or offline")]
    Gone,
    /// A disk failed; its directory is offline now.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl LogManager {
    /// Returns the log directory at `path`. The path must be spelled exactly as DescribeLogDirs reports it.
    pub fn dir_at(&self, path: &str) -> Option<&Arc<LogDir>> {
        self.dirs().find(|dir| dir.path().to_str() == Some(path))
    }

    /// Returns the future log of a partition, and its log directory.
    pub fn future_log(&self, at: &TopicPartition) -> Option<(Arc<Log>, Arc<LogDir>)> {
        self.future_logs.read().get(at).map(|hosted| (hosted.log.clone(), hosted.dir.clone()))
    }

    /// Sets the directory in which the log of a partition will be created (`maybeUpdatePreferredLogDir`).
    pub fn set_preferred_dir(&self, at: &TopicPartition, dir: &Arc<LogDir>) {
        let mut preferred_dirs = self.preferred_dirs.lock();
        preferred_dirs.insert(at.clone(), dir.clone());
        if preferred_dirs.len() > MAX_PREFERRED_DIRS {
            preferred_dirs.pop_first();
        }
    }

    /// Creates the future log of a partition in `dir`. Compaction of the current log is paused during the move.
    ///
    /// # Errors
    /// Fails if there is no current log, or on an I/O error. Also fails while any log directory is offline, because
    /// that directory may already contain a future log of the partition.
    pub fn create_future_log(
        &self,
        at: &TopicPartition,
        id: TopicId,
        dir: &Arc<LogDir>,
        config: &LogConfig,
    ) -> Result<Arc<Log>, CreateError> {
        self.changes.begin().of(at, || self.create_future_log_locked(at, id, dir, config))
    }

    fn create_future_log_locked(
        &self,
        at: &TopicPartition,
        id: TopicId,
        dir: &Arc<LogDir>,
        config: &LogConfig,
    ) -> Result<Arc<Log>, CreateError> {
        let offline = || CreateError::Offline(at.clone());
        if self.has_offline() {
            return Err(offline());
        }
        let current = self.get(at).ok_or_else(offline)?;
        let path = dir.path().join(names::future_log(at));
        let log = self.create_log(
            dir,
            at,
            OpenOptions { topic_id: Some(id), ..OpenOptions::new(path, config.clone()) },
            None,
        )?;
        current.compaction().pause();
        self.future_logs.write().insert(at.clone(), Hosted { log: log.clone(), dir: dir.clone() });
        Ok(log)
    }

    /// Deletes the future log of a partition, if there is one, and resumes compaction of the current log. If the
    /// future log's directory is offline, its files stay on disk.
    pub fn discard_future_log(&self, at: &TopicPartition) {
        self.changes.begin().of(at, || self.discard_future_log_locked(at));
    }

    pub(super) fn discard_future_log_locked(&self, at: &TopicPartition) {
        let Some(hosted) = self.future_logs.write().remove(at) else { return };
        if hosted.dir.is_online() {
            let path = hosted.dir.path().join(names::deleted(at));
            match hosted.log.rename_dir(path.clone()) {
                Ok(()) => self.schedule_deletion(path, hosted),
                Err(error) => {
                    hosted.dir.fail(&error);
                    self.take_logs_offline(&hosted.dir);
                }
            }
        }
        if let Some(current) = self.get(at) {
            current.compaction().resume();
        }
    }

    /// Schedules the removal of a log whose directory already ends in `-delete`, and marks the checkpoints as stale.
    pub(super) fn schedule_deletion(&self, path: PathBuf, Hosted { log, dir }: Hosted) {
        log.detach_checkpoints();
        self.schedule_path_deletion(path, Some(log), dir);
    }

    pub(super) fn schedule_path_deletion(&self, path: PathBuf, log: Option<Arc<Log>>, dir: Arc<LogDir>) {
        self.mark_changed(&dir);
        self.mark_checkpoints_stale(&dir);
        let due = host::clock::now().plus_ms(self.config.file_delete_delay_ms);
        self.deleted.lock().push(Deleted { path, log, dir, due });
    }

    /// Replaces the current log of a partition with its future log, and deletes the replaced log. The caller must
    /// ensure that neither log is being appended to.
    pub fn replace_current_with_future_log(&self, at: &TopicPartition) -> Result<Arc<Log>, ReplaceError> {
        self.changes.begin().of(at, || self.replace_locked(at))
    }

    fn replace_locked(&self, at: &TopicPartition) -> Result<Arc<Log>, ReplaceError> {
        let current = self.logs.read().get(at).cloned().ok_or(ReplaceError::Gone)?;
        let future = self.future_logs.read().get(at).cloned().ok_or(ReplaceError::Gone)?;
        if [&current, &future].into_iter().any(|hosted| !hosted.dir.is_online() || hosted.log.is_offline()) {
            return Err(ReplaceError::Gone);
        }
        let fail_dir = |hosted: &Hosted, error: StorageError| {
            hosted.dir.fail(&error);
            self.take_logs_offline(&hosted.dir);
            Err(error.into())
        };
        if let Some(Err(error)) = current.log.topic_id().map(|id| future.log.assign_topic_id(id)) {
            return fail_dir(&future, error);
        }
        let (original_path, deleted_path) = (current.log.dir(), current.dir.path().join(names::deleted(at)));
        // Sync the first rename before starting the second. Otherwise a power cut could leave two current logs.
        if let Err(error) = current.log.rename_dir(deleted_path.clone()).and_then(|()| sync(&current.dir)) {
            return fail_dir(&current, error);
        }
        let path = future.dir.path().join(at.to_string());
        if let Err(error) = future.log.rename_dir(path).and_then(|()| sync(&future.dir)) {
            if let Err(error) = current.log.rename_dir(original_path) {
                let _ = fail_dir(&current, error);
            }
            return fail_dir(&future, error);
        }
        let (mut logs, mut future_logs) = (self.logs.write(), self.future_logs.write());
        future_logs.remove(at);
        logs.insert(at.clone(), future.clone());
        drop((logs, future_logs));
        self.mark_checkpoints_stale(&future.dir);
        self.schedule_deletion(deleted_path, current);
        Ok(future.log)
    }

    /// Rewrites the checkpoints of each directory in which logs were deleted, moved in or moved out.
    pub fn write_stale_checkpoints(&self) {
        self.dirs.iter().for_each(|directory| self.write_checkpoints_if_stale(directory));
    }

    pub(super) fn write_checkpoints_if_stale(&self, directory: &super::Directory) {
        if directory.checkpoints_stale.swap(false, Ordering::AcqRel) && directory.dir.is_online() {
            self.write_checkpoints(&directory.dir);
        }
    }

    /// Checkpoints the log start offsets of `dir`. Call it before a future log in `dir` replaces the current log, so
    /// that deleted records do not reappear after a crash.
    pub fn write_log_start_checkpoint(&self, dir: &Arc<LogDir>) {
        let _ = self.write_checkpoint(dir, checkpoints::LOG_START);
    }

    pub(super) fn mark_checkpoints_stale(&self, dir: &Arc<LogDir>) {
        if let Some(directory) = self.directory(dir) {
            directory.checkpoints_stale.store(true, Ordering::Release);
            dir.disk().note_change();
        }
    }

    pub(super) fn mark_changed(&self, dir: &Arc<LogDir>) {
        if let Some(directory) = self.directory(dir) {
            directory.changed.store(true, Ordering::Release);
            dir.disk().note_change();
        }
    }
}

fn sync(dir: &LogDir) -> Result<(), StorageError> {
    host::fs::sync_dir(dir.path()).map_err(StorageError::Io)
}
