//! Periodic work: retention, flushes, checkpoints, removal of deleted files, and checks for failed disks. Each log
//! directory is maintained separately, so that a stalled directory does not delay the others.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Timestamp, TopicPartition};

use super::{Directory, Hosted, LogManager, LogManagerConfig};
use crate::checkpoints;
use crate::dirs::LogDir;
use crate::log::{Log, StorageError};
use crate::space::{Level, MIN_ROLLED_BYTES};

/// The time between two runs of retention on a disk that is short of space.
const URGENT_RETENTION_MS: i64 = 5_000;

/// The time between two attempts to remove a deleted log.
const REMOVAL_RETRY_MS: i64 = 10_000;

/// The time at which each periodic task is next due.
#[derive(Debug)]
pub(super) struct Schedule {
    retention: Timestamp,
    urgent_retention: Timestamp,
    flush: Timestamp,
    recovery_point: Timestamp,
    log_start: Timestamp,
    high_watermark: Timestamp,
    producers: Timestamp,
    last_run: Timestamp,
}

impl Schedule {
    pub(super) fn new(config: &LogManagerConfig, now: Timestamp) -> Self {
        let first = now.plus_ms(config.initial_task_delay_ms);
        Self {
            retention: first,
            urgent_retention: now,
            flush: first,
            recovery_point: first,
            log_start: first,
            high_watermark: now.plus_ms(config.high_watermark_ms),
            producers: now.plus_ms(config.producer_expiration_check_ms),
            last_run: now,
        }
    }

    /// Returns true if a task is due, or if the clock was set back.
    fn has_due_task(&self, now: Timestamp) -> bool {
        let times =
            [self.retention, self.flush, self.recovery_point, self.log_start, self.high_watermark, self.producers];
        now < self.last_run || times.iter().any(|due| *due <= now)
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
    /// Returns `log.flush.scheduler.interval.ms`. [`LogManager::maintain`] must be called at least so often.
    pub fn flush_check_ms(&self) -> i64 {
        self.config.flush_check_ms
    }

    /// Returns true if [`LogManager::maintain`] may have something to do. Touches no file.
    pub fn needs_maintenance(&self, dir: &Arc<LogDir>, now: Timestamp) -> bool {
        let Some(directory) = self.directory(dir) else { return false };
        let disk = dir.disk();
        let has_hint = disk.has_chores.is_set() || disk.has_new_starts.is_set() || disk.has_urgent_retention.is_set();
        let lacks_space = disk.volume.is_low_on_space() || disk.volume.status().roll_from_bytes.is_some();
        let is_stale = directory.checkpoints_stale.load(Ordering::Acquire) || directory.changed.load(Ordering::Acquire);
        if has_hint || is_stale || lacks_space || !dir.is_online() || self.has_unstored_intact(dir) {
            return true;
        }
        let has_log_to_remove = self.deleted.lock().iter().any(|it| it.due <= now && Arc::ptr_eq(&it.dir, dir));
        has_log_to_remove || directory.schedule.lock().has_due_task(now)
    }

    /// Runs the tasks of a log directory that are due. Called about once a second, from a thread that may block on the
    /// disk. Visits the logs only if one of them has changed, or for a task that is due.
    pub fn maintain(&self, dir: &Arc<LogDir>, now: Timestamp) {
        let Some(directory) = self.directory(dir) else { return };
        let config = &self.config;
        let due = |next: &mut Timestamp, every_ms: i64| is_due(next, every_ms, config.initial_task_delay_ms, now);
        let mut schedule = directory.schedule.lock();
        schedule.last_run = now;
        let has_chores = dir.disk().has_chores.take();
        if has_chores {
            self.take_offline_if_failed(dir);
        }
        self.store_intact(dir);
        if !dir.is_online() {
            return;
        }
        if directory.changed.swap(false, Ordering::AcqRel) && dir.watch(host::fs::sync_dir(dir.path())).is_err() {
            return self.take_logs_offline(dir);
        }
        if has_chores && !self.logs_in(dir, |log| log.compaction().take_checkpoint_lowered()).is_empty() {
            let _ = self.write_checkpoint(dir, checkpoints::CLEANED);
        }
        self.write_checkpoints_if_stale(directory);
        let level = dir.disk().volume.level();
        let is_low_on_space = level > Level::Ample;
        let is_urgent = is_low_on_space && is_due(&mut schedule.urgent_retention, URGENT_RETENTION_MS, 0, now);
        if let Some(min_bytes) = dir.disk().volume.status().roll_from_bytes {
            self.for_each_log(dir, |log, _| log.roll_to_free_space(min_bytes, now));
        }
        if is_urgent {
            // Roll the compacted logs now, because no append may come to roll them. Require a minimum size, because
            // each roll makes the cleaner read the whole log.
            self.for_logs(
                dir,
                |log| log.config().compact,
                |log, _| log.roll_to_free_space((log.size() / 16).max(MIN_ROLLED_BYTES), now),
            );
        }
        // Skip compacted logs, because a compaction may be reading their segments. The cleaner enforces retention for
        // those logs instead.
        // A future log takes its start offset from the current log, and only deletes segments below that offset.
        let retain = |log: &Log, is_future: bool| match () {
            () if is_future => log.delete_before_start(now).map(drop),
            () if log.config().compact => Ok(()),
            () => log.enforce_retention(now).map(drop),
        };
        if due(&mut schedule.retention, config.retention_check_ms) || is_urgent {
            self.for_each_log(dir, retain);
        }
        if dir.disk().has_urgent_retention.take() {
            let is_due = |log: &Log| log.is_retention_urgent() && !log.config().compact;
            self.for_logs(dir, is_due, |log, _| log.enforce_retention(now).map(drop));
        }
        self.store_starts(dir);
        let has_trimmed = dir.disk().has_trimmed.take();
        if is_low_on_space && (has_trimmed || is_urgent) {
            self.for_logs(dir, Log::has_trimmed_segments, |log, _| log.delete_trimmed(now));
        } else if has_trimmed {
            self.for_logs(dir, Log::has_many_trimmed_segments, retain);
        }
        if due(&mut schedule.flush, config.flush_check_ms) {
            self.for_each_log(dir, |log, _| log.flush_if_due(now).map(drop));
        }
        if due(&mut schedule.producers, config.producer_expiration_check_ms) {
            self.for_each_log(dir, |log, _| {
                log.expire_producers(now);
                Ok(())
            });
        }
        // Skip the checkpoints if the disk is full and about half of the reserve file (space held back for emergencies)
        // is used up. Each new checkpoint would take a block from the reserve file. Whatever is filling the disk would
        // then take the block that the old checkpoint frees, until no reserve is left.
        let may_checkpoint = level < Level::Exhausted;
        for (is_due, name) in [
            (due(&mut schedule.recovery_point, config.recovery_point_ms), checkpoints::RECOVERY_POINT),
            (due(&mut schedule.log_start, config.log_start_ms), checkpoints::LOG_START),
        ] {
            if is_due && may_checkpoint && dir.is_online() {
                let _ = self.write_checkpoint(dir, name);
            }
        }
        if due(&mut schedule.high_watermark, config.high_watermark_ms) && may_checkpoint && dir.is_online() {
            self.checkpoint_high_watermarks(dir);
        }
        // If space is low, remove deleted files at once. That is safe, because readers keep these files open.
        let removed_until = if is_low_on_space { Timestamp(i64::MAX) } else { now };
        if has_chores || dir.disk().has_chores.is_set() {
            self.remove_deleted_segments(dir, removed_until);
        }
        self.remove_deleted_logs(directory, removed_until);
    }

    /// Makes the log start offsets of a directory durable. Writes the head file of each log whose start offset or
    /// record of losses has changed, and then `log-start-offset-checkpoint`. Blocks on the disk.
    pub fn store_starts(&self, dir: &Arc<LogDir>) {
        if !dir.disk().has_new_starts.take() {
            return;
        }
        let mut risen = Vec::new();
        for (at, hosted, _) in self.logs_in(dir, Log::has_unstored_head) {
            match hosted.log.store_head() {
                Ok(()) => risen.push(hosted.log),
                Err(error) => self.handle_error(&at, &hosted, &error),
            }
        }
        if risen.is_empty() {
            return;
        }
        if self.write_checkpoint(dir, checkpoints::LOG_START).is_ok() {
            risen.iter().for_each(|log| log.confirm_start());
            self.starts_version.fetch_add(1, Ordering::AcqRel);
        } else {
            dir.disk().has_new_starts.set();
        }
    }

    /// Returns a number that changes after the [`Log::stored_start_offset`] of some log has risen.
    pub fn starts_version(&self) -> u64 {
        self.starts_version.load(Ordering::Acquire)
    }

    /// Starts to write what is due in a log directory's [`WriteBack`](crate::log::WriteBack). Blocks on the disk.
    pub fn write_back_in(&self, dir: &Arc<LogDir>) {
        if dir.watch(dir.disk().write_back.start_due()).is_err() {
            self.take_logs_offline(dir);
        }
    }

    /// Returns true if [`LogManager::flush_sealed_in`] may have something to do. Does not block.
    pub fn may_have_unflushed(&self, dir: &LogDir) -> bool {
        dir.disk().has_unflushed.is_set()
    }

    /// Syncs the sealed (no longer active) segments in a log directory, like Kafka's `flush-log` task. Called
    /// periodically, from a separate thread that may block for a long time. One thread syncs them all, to avoid
    /// overloading the disk when many segments roll at once.
    ///
    /// After a crash, the first call also writes the records again that a failed sync has left only in the page cache.
    pub fn flush_sealed_in(&self, dir: &Arc<LogDir>) {
        if dir.disk().has_unflushed.take() {
            self.for_logs(dir, Log::may_have_lost_pages, |log, _| log.rewrite_lost_pages());
            self.for_logs(dir, Log::needs_background_flush, |log, _| {
                log.flush_sealed_unless_trimmed()?;
                // A flush does not count if the log was truncated meanwhile, so check again.
                if log.needs_background_flush() {
                    dir.disk().has_unflushed.set();
                }
                Ok(())
            });
        }
    }

    /// Writes the high watermarks if they have changed. Otherwise only tests that the disk is writable, so that the
    /// failure of an idle disk is noticed just as quickly.
    fn checkpoint_high_watermarks(&self, dir: &Arc<LogDir>) {
        if dir.disk().has_new_high_watermarks.take() {
            self.for_logs(dir, Log::has_unstored_epochs, |log, _| log.store_epochs());
            self.for_logs(dir, Log::has_unstored_acknowledged, |log, _| log.store_acknowledged());
            if dir.is_online() {
                let _ = self.write_checkpoint(dir, checkpoints::HIGH_WATERMARK);
            }
        } else if let Some(directory) = self.directory(dir)
            && let Err(error) = directory.checkpoints.try_writing()
            && !host::fs::is_out_of_space(&error)
        {
            dir.fail(error);
            self.take_logs_offline(dir);
        }
    }

    /// Returns the logs of a directory for which `wanted` returns true, each with a flag that is true for a future log.
    /// `wanted` runs under the manager's locks, so it must not block.
    fn logs_in(&self, dir: &Arc<LogDir>, wanted: impl Fn(&Log) -> bool) -> Vec<(TopicPartition, Hosted, bool)> {
        let (logs, future_logs) = (self.logs.read(), self.future_logs.read());
        let all = logs.iter().map(|it| (it, false)).chain(future_logs.iter().map(|it| (it, true)));
        let here = all.filter(|((_, hosted), _)| Arc::ptr_eq(&hosted.dir, dir) && wanted(&hosted.log));
        here.map(|((at, hosted), is_future)| (at.clone(), hosted.clone(), is_future)).collect()
    }

    /// Calls `work` for each log in a directory, while it is online; the second argument of `work` is true for future
    /// logs. A disk failure takes the directory offline.
    fn for_each_log(&self, dir: &Arc<LogDir>, work: impl Fn(&Log, bool) -> Result<(), StorageError>) {
        self.for_logs(dir, |_| true, work);
    }

    /// As [`LogManager::for_each_log`], for the logs that are `wanted`.
    fn for_logs(
        &self,
        dir: &Arc<LogDir>,
        wanted: fn(&Log) -> bool,
        work: impl Fn(&Log, bool) -> Result<(), StorageError>,
    ) {
        for (partition, hosted, is_future) in self.logs_in(dir, wanted).iter().take_while(|_| dir.is_online()) {
            if let Err(error) = work(&hosted.log, *is_future) {
                self.handle_error(partition, hosted, &error);
            }
        }
    }

    fn remove_deleted_segments(&self, dir: &Arc<LogDir>, now: Timestamp) {
        self.for_logs(dir, Log::may_have_files_to_remove, |log, _| {
            let removed = log.remove_due_files(now);
            if log.files_to_remove() > 0 {
                dir.disk().has_chores.set();
            }
            removed.map(drop)
        });
    }

    fn remove_deleted_logs(&self, Directory { dir, .. }: &Directory, now: Timestamp) {
        let due: Vec<_> = self.deleted.lock().extract_if(.., |it| it.due <= now && Arc::ptr_eq(&it.dir, dir)).collect();
        for mut deleted in due.into_iter().take_while(|_| dir.is_online()) {
            let removed = match &deleted.log {
                Some(log) => log.delete(),
                None => host::fs::remove_dir_all(&deleted.path),
            };
            // NFS keeps a deleted file under another name for as long as a reader has it open.
            if let Err(error) = &removed
                && matches!(error.kind(), ErrorKind::DirectoryNotEmpty | ErrorKind::ResourceBusy)
            {
                tracing::debug!(%error, "a deleted log has open files; trying again later");
                deleted.due = host::clock::now().plus_ms(REMOVAL_RETRY_MS);
                self.deleted.lock().push(deleted);
                continue;
            }
            match dir.watch(removed) {
                Ok(()) => tracing::info!(path = %deleted.path.display(), "removed the files of a deleted log"),
                Err(_) => self.take_logs_offline(dir),
            }
        }
    }

    /// Takes each directory offline in which a log had a disk failure.
    pub(super) fn take_failed_dirs_offline(&self) {
        self.dirs().for_each(|dir| self.take_offline_if_failed(dir));
    }

    fn take_offline_if_failed(&self, dir: &Arc<LogDir>) {
        let _ = dir.watch(dir.disk().read_errors.check());
        if let Some(reason) =
            self.logs_in(dir, Log::is_offline).iter().find_map(|(_, hosted, _)| hosted.log.disk_failure())
        {
            dir.fail(reason);
        }
        self.take_logs_offline(dir);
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

#[cfg(test)]
impl LogManager {
    pub(crate) fn tick(&self, now: Timestamp) {
        self.dirs().filter(|dir| self.needs_maintenance(dir, now)).for_each(|dir| self.maintain(dir, now));
    }

    pub(crate) fn flush_sealed(&self) {
        self.dirs().for_each(|dir| self.flush_sealed_in(dir));
    }
}
