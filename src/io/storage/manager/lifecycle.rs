//! Log deletion, and the closing of all logs at shutdown (`LogManager.asyncDelete`, `shutdown`).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{BrokerEpoch, TopicPartition};
use sorting::Collect as _;

use super::{CreateError, Directory, Hosted, LogManager, Unopened, names};
use crate::checkpoints::{self, CheckpointError, Offsets};
use crate::dirs::{self, LogDir};
use crate::log::{OpenError, StorageError};

impl LogManager {
    /// Deletes the log of a partition, and its future log. Both become unavailable immediately; their files are removed
    /// after `log.segment.delete.delay.ms`. Returns false if there is no log.
    pub fn delete(&self, partition: &TopicPartition) -> Result<bool, CreateError> {
        self.changes.begin().of(partition, || self.delete_locked(partition))
    }

    fn delete_locked(&self, partition: &TopicPartition) -> Result<bool, CreateError> {
        // Forget the partition's preferred log directory, so that it does not apply to a later topic of the same name.
        self.preferred_dirs.lock().remove(partition);
        self.note_not_intact(partition);
        self.discard_future_log_locked(partition);
        let Some(hosted) = self.logs.read().get(partition).cloned() else { return Ok(self.delete_unopened(partition)) };
        let Hosted { log, dir } = &hosted;
        if !dir.is_online() {
            return Err(CreateError::Offline(partition.clone()));
        }
        let path = dir.path().join(names::deleted(partition));
        if let Err(error) = log.rename_dir(path.clone()) {
            dir.fail(&error);
            self.take_logs_offline(dir);
            return Err(OpenError::from(error).into());
        }
        self.logs.write().remove(partition);
        self.schedule_deletion(path, hosted);
        Ok(true)
    }

    /// Deletes the files of a log that could not be opened; returns false if there are none.
    fn delete_unopened(&self, partition: &TopicPartition) -> bool {
        let Some(Unopened { path, dir, undecided, .. }) = self.unopened.lock().remove(partition) else { return false };
        let mut copies = vec![(path, dir)];
        copies.extend(undecided.into_iter().skip(1).map(|copy| (copy.log.dir(), copy.dir)));
        for (path, dir) in copies {
            let to = dir.path().join(names::deleted(partition));
            if dir.is_online() && dir.watch(host::fs::rename(&path, &to)).is_ok() {
                self.schedule_path_deletion(to, None, dir);
            }
        }
        true
    }

    /// Closes all logs, writes all checkpoints and the clean shutdown markers, and releases the directories. `epoch` is
    /// the broker epoch, -1 if there is none. A directory gets no marker if it has failed, or if one of its logs needs
    /// recovery.
    pub fn shutdown(&self, epoch: BrokerEpoch) {
        let _lock = self.changes.exclude_all();
        self.take_failed_dirs_offline();
        let logs = [self.all_hosted(), self.all_future_logs(), self.all_undecided()].concat();
        let threads = self
            .config
            .recovery_threads_per_dir
            .saturating_mul(std::num::NonZeroUsize::new(self.dirs.len()).unwrap_or(std::num::NonZeroUsize::MIN));
        host::task::parallel("log-closing", threads, logs, |(at, Hosted { log, dir })| {
            if !dir.is_online() {
                return;
            }
            match log.close() {
                Ok(()) => {}
                // Corruption affects only this log, so warn and leave the directory online.
                Err(error @ StorageError::Corrupt(_)) => tracing::warn!(partition = %at, %error, "cannot close log"),
                Err(error) => {
                    dir.fail(format!("{at} could not be closed: {error}"));
                }
            }
        });
        for directory in &self.dirs {
            let dir = &directory.dir;
            let is_loaded = directory.loaded.load(Ordering::Acquire);
            // The marker makes the next startup skip recovery, so it is written only if all logs and checkpoints are
            // flushed.
            let marked_clean = dir.is_online()
                && is_loaded
                && self.write_checkpoints(dir)
                && !self.needs_recovery(directory)
                && dir.watch(dirs::mark_clean_shutdown(dir.path(), epoch)).is_ok();
            // A node that is only a controller loads no logs, so it leaves none to recover.
            if is_loaded && !marked_clean {
                tracing::warn!(dir = %dir.path().display(), "unclean shutdown: the next startup will recover logs");
            }
            self.store_intact(dir);
            directory.lock.lock().take();
        }
    }

    /// Returns true if the directory needs recovery at the next startup. That is the case if a log is corrupt (and so
    /// was not flushed), or if a log could not be opened after an unclean shutdown or for lack of room.
    fn needs_recovery(&self, directory: &Directory) -> bool {
        let is_here = |dir: &Arc<LogDir>| Arc::ptr_eq(dir, &directory.dir);
        let has_unopened = self.unopened.lock().values().any(|unopened| is_here(&unopened.dir));
        let mut logs = self.all_hosted().into_iter().chain(self.all_future_logs());
        let has_corrupt = logs.any(|(_, hosted)| is_here(&hosted.dir) && hosted.log.is_corrupt());
        let awaits_room = self.unopened.lock().values().any(|it| is_here(&it.dir) && it.awaited.is_some());
        has_corrupt || awaits_room || (has_unopened && directory.clean.is_none())
    }

    pub(super) fn write_checkpoints(&self, dir: &Arc<LogDir>) -> bool {
        checkpoints::ALL.into_iter().all(|name| self.write_checkpoint(dir, name).is_ok())
    }

    /// Writes one checkpoint file of a directory. If the write fails, the directory goes offline. The exception is a
    /// full disk: the old file then stays, and the write is retried later.
    pub(super) fn write_checkpoint(&self, dir: &Arc<LogDir>, name: &'static str) -> Result<(), ()> {
        let Some(directory) = self.directory(dir) else { return Ok(()) };
        let offsets = |on_disk: &Offsets| -> Offsets {
            // Keep the existing entries of logs that could not be opened: they are needed once those logs are repaired.
            let mut offsets: Offsets =
                self.unopened.lock().keys().filter_map(|at| Some((at.clone(), *on_disk.get(at)?))).collect_map();
            let (logs, future_logs) = (self.logs.read(), self.future_logs.read());
            let here = logs.iter().chain(&*future_logs).filter(|(_, hosted)| Arc::ptr_eq(&hosted.dir, dir));
            offsets.extend(here.filter_map(|(at, hosted)| Some((at.clone(), hosted.log.checkpoint_entry(name)?))));
            offsets
        };
        let written = directory.checkpoints.write(name, offsets);
        if matches!(&written, Err(CheckpointError::Io(error)) if host::fs::is_out_of_space(error)) {
            directory.checkpoints_stale.store(true, Ordering::Release);
            return Err(());
        }
        dir.watch(written).map_err(|_| self.take_logs_offline(dir))
    }

    pub(super) fn directory(&self, dir: &Arc<LogDir>) -> Option<&Directory> {
        self.dirs.iter().find(|directory| Arc::ptr_eq(&directory.dir, dir))
    }

    pub(super) fn all_future_logs(&self) -> Vec<(TopicPartition, Hosted)> {
        self.future_logs.read().iter().map(|(at, hosted)| (at.clone(), hosted.clone())).collect()
    }

    pub(super) fn all_hosted(&self) -> Vec<(TopicPartition, Hosted)> {
        self.logs.read().iter().map(|(at, hosted)| (at.clone(), hosted.clone())).collect()
    }
}
