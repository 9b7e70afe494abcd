//! Deletes logs (`LogManager.asyncDelete`), and writes the checkpoints of a log directory.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::TopicPartition;
use sorting::Collect as _;

use super::{CreateError, Directory, Hosted, LogManager, Unopened, names};
use crate::checkpoints::{self, CheckpointError, Offsets};
use crate::dirs::LogDir;
use crate::log::OpenError;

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
