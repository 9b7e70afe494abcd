//! Periodic work: retention, flushes, checkpoints, removal of deleted files, and checks for failed disks.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::Timestamp;

use super::{LogManager, LogManagerConfig};
use crate::checkpoints;
use crate::dirs::LogDir;
use crate::log::StorageError;

/// The time at which each periodic task is next due.
#[derive(Debug)]
pub(super) struct Schedule {
    retention: Timestamp,
    flush: Timestamp,
    recovery_point: Timestamp,
    log_start: Timestamp,
    high_watermark: Timestamp,
    producers: Timestamp,
}

impl Schedule {
    pub(super) fn new(config: &LogManagerConfig, now: Timestamp) -> Self {
        let first = now.plus_ms(config.initial_task_delay_ms);
        Self {
            retention: first,
            flush: first,
            recovery_point: first,
            log_start: first,
            high_watermark: now.plus_ms(config.high_watermark_ms),
            producers: now.plus_ms(config.producer_expiration_check_ms),
        }
    }
}

/// Returns whether a task is due. If it is, schedules its next run.
fn is_due(next: &mut Timestamp, every_ms: i64, initial_delay_ms: i64, now: Timestamp) -> bool {
    let due = now >= *next;
    // Also reschedule if the clock was set back, so that the task does not stall until the clock catches up.
    if due || next.ms_since(now) > every_ms.max(initial_delay_ms) {
        *next = now.plus_ms(every_ms);
    }
    due
}

impl LogManager {
    /// Runs the tasks that are due. Called about once a second, from a thread that may block on the disk.
    pub fn tick(&self, now: Timestamp) {
        self.take_failed_dirs_offline();
        let config = &self.config;
        let due = |next: &mut Timestamp, every_ms: i64| is_due(next, every_ms, config.initial_task_delay_ms, now);
        let (retention, flush, producers, checkpoints) = {
            let mut schedule = self.schedule.lock();
            let names = [
                (due(&mut schedule.recovery_point, config.recovery_point_ms), checkpoints::RECOVERY_POINT),
                (due(&mut schedule.log_start, config.log_start_ms), checkpoints::LOG_START),
                (due(&mut schedule.high_watermark, config.high_watermark_ms), checkpoints::HIGH_WATERMARK),
            ];
            (
                due(&mut schedule.retention, config.retention_check_ms),
                due(&mut schedule.flush, config.flush_check_ms),
                due(&mut schedule.producers, config.producer_expiration_check_ms),
                names.into_iter().filter(|(due, _)| *due).map(|(_, name)| name),
            )
        };
        self.sync_dirs();
        self.write_cleaner_checkpoints();
        self.write_stale_checkpoints();
        if retention {
            // Skip compacted logs, because a compaction may be reading their segments. The cleaner enforces retention
            // for those logs instead.
            // A future log takes its start offset from the current log, and only deletes segments below that offset.
            self.for_each_log(|log, is_future| match () {
                () if is_future => log.delete_before_start(now).map(drop),
                () if log.config().compact => Ok(()),
                () => log.enforce_retention(now).map(drop),
            });
        }
        if flush {
            self.for_each_log(|log, _| log.flush_if_due(now).map(drop));
        }
        if producers {
            self.for_each_log(|log, _| {
                log.expire_producers(now);
                Ok(())
            });
        }
        for name in checkpoints {
            for dir in self.dirs().filter(|dir| dir.is_online()) {
                let _ = self.write_checkpoint(dir, name);
            }
        }
        self.remove_deleted(now);
    }

    /// Syncs the sealed (no longer active) segments of all logs, like Kafka's `flush-log` task. Called periodically,
    /// from a separate thread that may block for a long time. Each directory is synced by just one thread, to avoid
    /// overloading the disk when many segments roll at once.
    pub fn flush_sealed(&self) {
        let all = self.all_hosted().into_iter().chain(self.all_future_logs());
        let unflushed: Vec<_> = all.filter(|(_, hosted)| hosted.log.has_unflushed_segments()).collect();
        let unflushed_in = |dir: &Arc<LogDir>| {
            let logs = unflushed.iter().filter(|(_, hosted)| Arc::ptr_eq(dir, &hosted.dir));
            logs.cloned().collect::<Vec<_>>()
        };
        let mut by_dir: Vec<_> = self.dirs().map(|dir| (dir, unflushed_in(dir))).collect();
        by_dir.retain(|(_, logs)| !logs.is_empty());
        let threads = NonZeroUsize::new(by_dir.len()).unwrap_or(NonZeroUsize::MIN);
        host::task::parallel("log-flush", threads, by_dir, |(dir, logs)| {
            for (partition, hosted) in logs {
                if !dir.is_online() {
                    return;
                }
                if let Err(error) = hosted.log.flush_sealed() {
                    self.handle_error(&partition, &hosted, &error);
                }
            }
        });
    }

    /// Calls `work` for each log in an online directory; the second argument of `work` is true for future logs. A disk
    /// failure takes the affected directory offline.
    fn for_each_log(&self, work: impl Fn(&crate::log::Log, bool) -> Result<(), StorageError>) {
        let (current, future_logs) = (self.all_hosted(), self.all_future_logs());
        let all = current.iter().map(|it| (it, false)).chain(future_logs.iter().map(|it| (it, true)));
        for ((partition, hosted), is_future) in all.filter(|((_, hosted), _)| hosted.dir.is_online()) {
            if let Err(error) = work(&hosted.log, is_future) {
                self.handle_error(partition, hosted, &error);
            }
        }
    }

    /// Syncs the log directories in which logs were created or deleted.
    fn sync_dirs(&self) {
        for directory in &self.dirs {
            let dir = &directory.dir;
            if dir.is_online()
                && directory.changed.swap(false, Ordering::AcqRel)
                && dir.watch(host::fs::sync_dir(dir.path())).is_err()
            {
                self.take_logs_offline(dir);
            }
        }
    }

    fn remove_deleted(&self, now: Timestamp) {
        self.for_each_log(|log, _| log.remove_due_files(now).map(drop));
        let due: Vec<_> = self.deleted.lock().extract_if(.., |deleted| deleted.due <= now).collect();
        for deleted in due.into_iter().filter(|deleted| deleted.dir.is_online()) {
            let removed = match &deleted.log {
                Some(log) => log.delete(),
                None => host::fs::remove_dir_all(&deleted.path),
            };
            match deleted.dir.watch(removed) {
                Ok(()) => tracing::info!(path = %deleted.path.display(), "removed the files of a deleted log"),
                Err(_) => self.take_logs_offline(&deleted.dir),
            }
        }
    }

    /// Takes a directory offline if any of its logs had a disk failure.
    pub(super) fn take_failed_dirs_offline(&self) {
        for (_, hosted) in self.all_hosted().into_iter().chain(self.all_future_logs()) {
            if let Some(reason) = hosted.log.disk_failure()
                && hosted.dir.is_online()
            {
                hosted.dir.fail(reason);
            }
        }
        for dir in self.dirs() {
            if !dir.is_online() {
                self.take_logs_offline(dir);
            }
        }
    }

    /// Takes all logs of a failed directory offline.
    pub(super) fn take_logs_offline(&self, dir: &Arc<LogDir>) {
        let Some(reason) = dir.failure() else { return };
        for (_, hosted) in self.all_hosted().into_iter().chain(self.all_future_logs()) {
            if Arc::ptr_eq(&hosted.dir, dir) {
                hosted.log.take_offline(reason);
            }
        }
    }
}
