//! Opens all logs at startup, in parallel (`LogManager.loadLogs`).

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use host::troubles::Trouble;
use model::{CLUSTER_METADATA, DirectoryId, Offset, Timestamp, TopicId, TopicName, TopicPartition};
use sorting::Collect as _;

use super::names::{self, DirKind};
use super::space::AwaitedRecovery;
use super::{Deleted, Directory, Hosted, LogManager, Unopened};
use crate::checkpoints::{self, Offsets};
use crate::dirs;
use crate::log::{Log, LogConfig, OpenError, OpenOptions};

/// The result of [`LogManager::load`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoadSummary {
    /// Number of open logs.
    pub logs: usize,
    /// Number of logs that were recovered, after an unclean shutdown.
    pub recovered: usize,
    /// Number of stray logs: the metadata does not assign them to this broker, so they got the suffix `-stray`.
    pub strays: usize,
    /// Number of future logs: copies of replicas that are still being moved to another log directory.
    pub future_logs: usize,
    /// The duration in milliseconds.
    pub took_ms: u64,
}

/// A log to be opened.
struct Job<'a> {
    directory: &'a Directory,
    at: TopicPartition,
    /// True for a future log.
    is_future: bool,
    path: PathBuf,
    offsets: &'a CheckpointOffsets,
}

/// The checkpoints of a log directory.
struct CheckpointOffsets {
    recovery: Offsets,
    start: Offsets,
    high_watermark: Offsets,
    cleaned: Offsets,
}

impl LogManager {
    /// Names the partitions that have an in-sync replica on another broker, for [`LogManager::load`]. See
    /// [`OpenOptions::is_in_sync_elsewhere`].
    pub fn set_in_sync_elsewhere(&self, partitions: BTreeSet<TopicPartition>) {
        *self.in_sync_elsewhere.lock() = partitions;
    }

    /// Opens all logs. `config_of` returns the configuration of a topic. `is_stray` gets a partition and the topic id
    /// found on disk, and returns true if the metadata does not assign that replica to this broker. `assigned` returns
    /// the assigned directory of a partition.
    pub fn load(
        &self,
        config_of: impl Fn(&TopicName) -> LogConfig + Sync,
        is_stray: impl Fn(&TopicPartition, Option<TopicId>) -> bool + Sync,
        assigned: impl Fn(&TopicPartition) -> Option<DirectoryId>,
        now: Timestamp,
    ) -> LoadSummary {
        let started = host::clock::monotonic();
        // Remove the clean shutdown markers only now, just before the logs are opened. A startup that fails earlier has
        // changed no log, and must not count as an unclean shutdown.
        for directory in self.dirs.iter().filter(|directory| directory.clean.is_some() && directory.dir.is_online()) {
            let _ = directory.dir.watch(dirs::remove_clean_shutdown(directory.dir.path()));
        }
        let intact = self.take_intact_files();
        let online: Vec<&Directory> = self.dirs.iter().filter(|directory| directory.dir.is_online()).collect();
        let checkpoints: Vec<CheckpointOffsets> =
            online.iter().map(|directory| CheckpointOffsets::read(directory)).collect();
        let mut jobs = Vec::new();
        for (directory, checkpoints) in online.iter().zip(&checkpoints) {
            jobs.extend(self.scan_dir(directory, checkpoints, now));
        }
        let mut missing = missing_logs(&checkpoints, &jobs);
        missing.retain(|(at, _)| !is_stray(at, None));
        let recovered = jobs.iter().filter(|job| job.directory.clean.is_none()).count();
        let threads = self.config.recovery_threads_per_dir.saturating_mul(at_least_one(online.len()));
        let in_sync_elsewhere = std::mem::take(&mut *self.in_sync_elsewhere.lock());
        let strays = AtomicUsize::new(0);
        let opened = host::task::parallel("log-recovery", threads, jobs, |job| {
            if !job.directory.dir.is_online() {
                return None;
            }
            let id = match self.read_topic_id(&job.at, &job.path) {
                Err(OpenError::Io(error)) => return Self::fail_dir(&job, &error),
                id => id,
            };
            if is_stray(&job.at, id.as_ref().ok().copied().flatten()) {
                strays.fetch_add(1, Ordering::Relaxed);
                return mark_stray(&job).map_or_else(|error| Self::fail_dir(&job, &error), |()| None);
            }
            let options = open_options(&job, config_of(&job.at.topic), id.as_ref().ok().copied().flatten());
            // Whether another broker has all committed records can change. So keep this flag out of `options`, which
            // are used again later if the log's recovery has to wait for disk space.
            let is_in_sync_elsewhere = in_sync_elsewhere.contains(&job.at);
            match id.and_then(|_| Log::open(OpenOptions { is_in_sync_elsewhere, ..options.clone() }, now)) {
                Ok(log) => {
                    self.note_opened(&job.at, &log, &options);
                    let hosted = Hosted { log: log.into(), dir: job.directory.dir.clone() };
                    Some((job.at, job.is_future, hosted))
                }
                Err(OpenError::Io(error)) => Self::fail_dir(&job, &error),
                Err(error) => {
                    self.leave_unopened(job, options, &error);
                    None
                }
            }
        });
        let mut copies: BTreeMap<TopicPartition, Vec<Hosted>> = BTreeMap::new();
        let mut future_logs = Vec::new();
        for (at, is_future, hosted) in opened.into_iter().flatten() {
            if is_future {
                future_logs.push((at, hosted));
            } else {
                copies.entry(at).or_default().push(hosted);
            }
        }
        let mut logs = BTreeMap::new();
        for (at, copies) in copies {
            if let Some(kept) = self.choose_copy(&at, copies, assigned(&at)) {
                logs.insert(at, kept);
            }
        }
        let future_logs = self.resolve_future_logs(&mut logs, future_logs);
        for directory in &online {
            directory.loaded.store(directory.dir.is_online(), Ordering::Release);
        }
        let (count, strays, moving) = (logs.len(), strays.into_inner(), future_logs.len());
        for (directory, checkpoints) in online.iter().zip(&checkpoints) {
            let is_here = |at: &TopicPartition| {
                [logs.get(at), future_logs.get(at)].into_iter().flatten().any(|it| Arc::ptr_eq(&it.dir, &directory.dir))
            };
            // Have the checkpoints rewritten if they list logs that are not open in this directory. Otherwise a new log
            // of the same name could inherit the stale offsets.
            if !checkpoints.all().all(is_here) {
                self.mark_checkpoints_stale(&directory.dir);
            }
        }
        *self.logs.write() = logs;
        *self.future_logs.write() = future_logs;
        self.note_vanished(missing);
        self.adopt_intact(&intact, &|at| checkpoints.iter().any(|it| it.high_watermark.contains_key(at)));
        self.dirs().for_each(|dir| dir.disk().note_change());
        self.take_failed_dirs_offline();
        let loaded = LoadSummary { logs: count, recovered, strays, future_logs: moving, took_ms: started.elapsed_ms() };
        tracing::info!(logs = count, recovered, strays, moving, took_ms = loaded.took_ms, "loaded all logs");
        loaded
    }

    /// Returns the logs to open in a directory, and schedules the removal of logs with the suffix `-delete`.
    fn scan_dir<'a>(&self, directory: &'a Directory, offsets: &'a CheckpointOffsets, now: Timestamp) -> Vec<Job<'a>> {
        let dir = &directory.dir;
        let Ok(entries) = dir.watch(host::fs::list_dir(dir.path())) else { return Vec::new() };
        let mut jobs = Vec::new();
        for entry in entries.into_iter().filter(|entry| entry.is_dir) {
            match names::parse(&entry.name) {
                DirKind::Current(at) if at.topic.as_str() == CLUSTER_METADATA => {}
                DirKind::Current(at) => jobs.push(Job { directory, at, is_future: false, path: entry.path, offsets }),
                DirKind::Future(at) => jobs.push(Job { directory, at, is_future: true, path: entry.path, offsets }),
                DirKind::Deleted => {
                    let due = now.plus_ms(self.config.file_delete_delay_ms);
                    self.deleted.lock().push(Deleted { path: entry.path, log: None, dir: dir.clone(), due });
                }
                DirKind::Stray => {
                    tracing::warn!(path = %entry.path.display(), "ignoring a stray log");
                    self.report_if_needed(entry.path);
                }
                DirKind::Foreign if entry.name == "lost+found" => {}
                DirKind::Foreign => tracing::warn!(path = %entry.path.display(), "ignoring an unknown directory"),
            }
        }
        jobs
    }

    /// Decides which future logs resume copying. If a partition has only a future log, that log becomes the current
    /// log, unless the current log is corrupt, or may be in a directory that is offline or missing.
    fn resolve_future_logs(
        &self,
        logs: &mut BTreeMap<TopicPartition, Hosted>,
        found: Vec<(TopicPartition, Hosted)>,
    ) -> BTreeMap<TopicPartition, Hosted> {
        let mut future_logs = BTreeMap::new();
        for (at, hosted) in found {
            let may_promote = self.replica_plan.lock().promotes_future_logs(self.has_offline());
            let current = logs.get(&at);
            let is_surplus =
                future_logs.contains_key(&at) || current.is_some_and(|current| Arc::ptr_eq(&current.dir, &hosted.dir));
            if is_surplus {
                let path = hosted.dir.path().join(names::deleted(&at));
                if hosted.dir.watch(hosted.log.rename_dir(path.clone())).is_ok() {
                    self.schedule_deletion(path, hosted);
                }
            } else if let Some(current) = current {
                current.log.compaction().pause();
                future_logs.insert(at, hosted);
            } else if !may_promote || self.unopened.lock().contains_key(&at) {
                tracing::warn!(partition = %at, "found only a future log; the current log may be corrupt, offline or missing");
                future_logs.insert(at, hosted);
            } else {
                let path = hosted.dir.path().join(at.to_string());
                let renamed = hosted.log.rename_dir(path).map_err(OpenError::from);
                let synced = renamed.and_then(|()| Ok(host::fs::sync_dir(hosted.dir.path())?));
                if hosted.dir.watch(synced).is_ok() {
                    tracing::info!(
                        partition = %at, dir = %hosted.dir.path().display(),
                        "replaced the missing current log with the future log"
                    );
                    logs.insert(at, hosted);
                }
            }
        }
        future_logs
    }

    /// Keeps the files of a log that cannot be opened, and leaves its partition offline. The other logs of the
    /// directory are not affected. A future log that cannot be opened is deleted instead, since it is only a copy.
    fn leave_unopened(
        &self,
        Job { directory, at, is_future, path, .. }: Job<'_>,
        options: OpenOptions,
        error: &OpenError,
    ) {
        let dir = directory.dir.clone();
        if !is_future {
            tracing::error!(partition = %at, %error, "the partition's log cannot be opened; the partition is offline");
            let awaited = match error {
                OpenError::NoRoom(refused) => Some(AwaitedRecovery { refused: refused.clone(), options }),
                _ => None,
            };
            let _trouble = Some(Trouble::Log.hold(&at, error));
            let unopened = Unopened { path, dir, awaited, undecided: Vec::new(), _trouble };
            self.unopened.lock().insert(at, unopened);
            return;
        }
        tracing::warn!(partition = %at, %error, "removing a future log that cannot be opened");
        let to = dir.path().join(names::deleted(&at));
        if dir.watch(host::fs::rename(&path, &to)).is_ok() {
            self.schedule_path_deletion(to, None, dir);
        }
    }

    /// Takes the job's log directory offline after a disk failure. The other directories continue to load.
    fn fail_dir<T>(job: &Job<'_>, error: &std::io::Error) -> Option<T> {
        job.directory.dir.fail(error);
        None
    }
}

impl CheckpointOffsets {
    /// Returns all partitions in the checkpoints.
    fn all(&self) -> impl Iterator<Item = &TopicPartition> {
        [&self.recovery, &self.start, &self.high_watermark, &self.cleaned].into_iter().flat_map(BTreeMap::keys)
    }

    /// Reads all checkpoints. An unreadable checkpoint is treated as empty: recovery may take longer, or deleted
    /// records may reappear.
    fn read(directory: &Directory) -> Self {
        let read = |name| {
            directory.checkpoints.read(name).unwrap_or_else(|error| {
                tracing::warn!(%error, "ignoring an unreadable checkpoint");
                Offsets::new()
            })
        };
        Self {
            recovery: read(checkpoints::RECOVERY_POINT),
            start: read(checkpoints::LOG_START),
            high_watermark: read(checkpoints::HIGH_WATERMARK),
            cleaned: read(checkpoints::CLEANED),
        }
    }
}

/// Returns the logs whose folder is missing although a checkpoint shows that they had records, each with its offset in
/// that checkpoint.
fn missing_logs(checkpoints: &[CheckpointOffsets], jobs: &[Job<'_>]) -> Vec<(TopicPartition, Offset)> {
    let found = jobs.iter().map(|job| &job.at).collect_set();
    let mut missing = Vec::new();
    for of_dir in checkpoints {
        for (at, offset) in of_dir.high_watermark.iter().chain(&of_dir.recovery) {
            if *offset > Offset(0) && !found.contains(at) {
                missing.push((at.clone(), *offset));
            }
        }
    }
    missing
}

fn open_options(job: &Job<'_>, config: LogConfig, topic_id: Option<TopicId>) -> OpenOptions {
    let offset_in = |offsets: &Offsets| offsets.get(&job.at).copied().unwrap_or(Offset(0));
    OpenOptions {
        dir: job.path.clone(),
        topic_id,
        config,
        clean: job.directory.clean.is_some(),
        is_in_sync_elsewhere: false,
        recovery_point: offset_in(&job.offsets.recovery),
        log_start: offset_in(&job.offsets.start),
        high_watermark: offset_in(&job.offsets.high_watermark),
        cleaner_checkpoint: job.offsets.cleaned.get(&job.at).copied(),
        checkpoints: Some((job.directory.checkpoints.clone(), job.at.clone())),
        disk: job.directory.dir.disk().clone(),
    }
}

fn mark_stray(job: &Job<'_>) -> std::io::Result<()> {
    let to = job.directory.dir.path().join(names::stray(&job.at));
    host::fs::rename(&job.path, &to)?;
    host::fs::sync_dir(job.directory.dir.path())?;
    tracing::warn!(partition = %job.at, to = %to.display(), "marked a log as stray: not assigned to this broker");
    Ok(())
}

fn at_least_one(count: usize) -> NonZeroUsize {
    NonZeroUsize::new(count).unwrap_or(NonZeroUsize::MIN)
}
