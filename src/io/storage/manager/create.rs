//! Creates logs in bulk. Each goes into its assigned directory, or else into the directory with the fewest logs
//! (`LogManager.getOrCreateLog`).

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use model::{DirectoryId, ErrorCode, PartitionIndex, TopicId, TopicPartition};

use super::changes::Change;
use super::{Hosted, LogManager};
use crate::dirs::LogDir;
use crate::log::{Log, LogConfig, OpenError, OpenOptions};
use crate::space::{BYTES_PER_LOG, TopicKind, Work};

/// Why a log could not be created.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// The directory that contains the log, or may contain it, is offline.
    #[error("the log of {0} may be in a directory that is offline")]
    Offline(TopicPartition),
    /// The broker may lack the partition's real log: that log may be in a log directory that is missing, or two
    /// directories have logs that differ. Once another broker leads the partition, call again with
    /// [`LogSpec::is_led_elsewhere`] set.
    #[error("this broker may lack the right log of {0}, and no other broker leads that partition")]
    AwaitsLeader(TopicPartition),
    /// The existing log belongs to a deleted topic of the same name.
    #[error("the log of {at} belongs to topic id {found}, not to {expected}")]
    OtherTopic {
        /// The partition.
        at: TopicPartition,
        /// The topic id of the existing log.
        found: TopicId,
        /// The requested topic id.
        expected: TopicId,
    },
    /// The log exists, but is too corrupt to be opened.
    #[error("the log of {0} is corrupt and was not opened")]
    Corrupt(TopicPartition),
    /// The log cannot be opened. If the disk failed, its directory is offline now.
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl CreateError {
    /// The error code in responses.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::OtherTopic { .. } => ErrorCode::InconsistentTopicId,
            Self::Offline(_) | Self::AwaitsLeader(_) | Self::Corrupt(_) | Self::Open(_) => ErrorCode::KafkaStorageError,
        }
    }
}

/// The parameters for looking up or creating a log.
#[derive(Clone, Debug)]
pub struct LogSpec {
    /// The partition.
    pub at: TopicPartition,
    /// The topic id.
    pub topic_id: TopicId,
    /// The assigned directory in the metadata (KIP-858). `None` and reserved ids do not select a directory.
    pub assigned: Option<DirectoryId>,
    /// True if another broker has just confirmed that it leads the partition.
    pub is_led_elsewhere: bool,
    /// The topic configuration.
    pub config: LogConfig,
    /// The directory that [`LogManager::place`] has chosen.
    pub placed: Option<Arc<LogDir>>,
}

/// The result for each requested log; `None` while it is pending.
type Results = Vec<Option<Result<Arc<Log>, CreateError>>>;

/// A log to be created, and its index in the results.
struct Job {
    result: usize,
    spec: LogSpec,
    dir: Arc<LogDir>,
}

/// Values by topic id and log directory.
type ByTopic<T> = BTreeMap<(TopicId, PathBuf), T>;

impl LogManager {
    /// Returns or creates the log of one partition; see [`LogManager::get_or_create_all`].
    pub fn get_or_create(
        &self,
        at: &TopicPartition,
        topic_id: TopicId,
        assigned: Option<DirectoryId>,
        config: &LogConfig,
    ) -> Result<Arc<Log>, CreateError> {
        let config = config.clone();
        let spec = LogSpec { at: at.clone(), topic_id, assigned, is_led_elsewhere: false, config, placed: None };
        let mut made = self.get_or_create_all(vec![spec]);
        made.pop().unwrap_or_else(|| Err(CreateError::Offline(at.clone())))
    }

    /// Sets `placed` in each spec, without touching a disk. An existing log gets the directory that it is in. A new log
    /// gets the directory in which [`LogManager::get_or_create_all`] is to create it.
    pub fn place(&self, specs: &mut [LogSpec]) {
        let mut counts = self.counts();
        for spec in specs {
            spec.placed = self.dirs_of(&spec.at).into_iter().next().or_else(|| self.choose_dir(spec, &mut counts).ok());
        }
    }

    /// Returns the logs of partitions, and creates those that do not exist. `specs` must not contain duplicates; the
    /// results are in the same order. No other call may create or delete one of these logs meanwhile.
    ///
    /// A new log goes into its preferred directory ([`LogManager::set_preferred_dir`]), or else its assigned directory,
    /// or else the directory with the fewest logs. Offline directories are skipped. When the choice is by number of
    /// logs, cordoned, full and slow directories are avoided if possible. If a directory fails during the call, the same
    /// rules choose another directory.
    ///
    /// A log whose assigned directory is not online may exist on a disk that has failed or is missing. The tables in
    /// `start/cases.rs` say when a new log may be created in that case.
    pub fn get_or_create_all(&self, specs: Vec<LogSpec>) -> Vec<Result<Arc<Log>, CreateError>> {
        let change = self.changes.begin();
        let names: Vec<TopicPartition> = specs.iter().map(|spec| spec.at.clone()).collect();
        let mut results: Results = specs.iter().map(|_| None).collect();
        let mut left: Vec<(usize, LogSpec)> = specs.into_iter().enumerate().collect();
        // The loop terminates: it repeats only when another directory has gone offline.
        while !left.is_empty() {
            let jobs = self.plan(&change, left, &mut results);
            left = self.create_all(jobs, &mut results);
        }
        let result = |(at, result): (TopicPartition, Option<_>)| result.unwrap_or(Err(CreateError::Offline(at)));
        names.into_iter().zip(results).map(result).collect()
    }

    /// Looks up the existing logs, and chooses a directory for each of the others.
    fn plan(&self, change: &Change<'_>, specs: Vec<(usize, LogSpec)>, results: &mut Results) -> Vec<Job> {
        let are_all_placed = specs.iter().all(|(_, spec)| spec.placed.as_ref().is_some_and(|dir| dir.is_online()));
        let mut counts = if are_all_placed { vec![0; self.dirs.len()] } else { self.counts() };
        let mut jobs = Vec::new();
        for (result, spec) in specs {
            let placed = match self.find(change, &spec) {
                Ok(None) => self.choose_dir(&spec, &mut counts),
                Ok(Some(log)) => {
                    set(results, result, Ok(log));
                    continue;
                }
                Err(error) => Err(error),
            };
            match placed {
                Ok(dir) => jobs.push(Job { result, spec, dir }),
                Err(error) => set(results, result, Err(error)),
            }
        }
        jobs
    }

    /// Returns the existing log, or `None` if a new one should be created.
    fn find(&self, change: &Change<'_>, spec: &LogSpec) -> Result<Option<Arc<Log>>, CreateError> {
        let at = &spec.at;
        self.resume_recovery(spec)?;
        self.decide_among_copies(change, spec)?;
        let hosted = self.logs.read().get(at).cloned();
        if let Some(Hosted { log, dir }) = hosted {
            match log.topic_id() {
                Some(found) if found != spec.topic_id && dir.is_online() => {
                    return Err(CreateError::OtherTopic { at: at.clone(), found, expected: spec.topic_id });
                }
                // This log belongs to a deleted topic, and its directory is offline. Ignore the log: once the directory
                // is back online, the log is renamed with the suffix `-stray`.
                Some(found) if found != spec.topic_id => {}
                _ if dir.is_online() && dir.watch(log.assign_topic_id(spec.topic_id)).is_ok() => {
                    return Ok(Some(log));
                }
                _ => return Err(CreateError::Offline(at.clone())),
            }
        }
        if self.unopened.lock().contains_key(at) {
            return Err(CreateError::Corrupt(at.clone()));
        }
        let Some((future_log, _)) = self.future_log(at) else { return Ok(None) };
        // Only a future log was found. Unless it is left over from a deleted topic with the same name, the current log
        // is in a directory that has failed or is missing.
        if future_log.topic_id().is_none_or(|id| id == spec.topic_id) {
            self.check_may_create(spec, true)?;
        }
        change.of(at, || self.discard_future_log_locked(at));
        Ok(None)
    }

    /// Returns the number of logs in each directory. With only one directory, the count is not needed and is left at 0.
    fn counts(&self) -> Vec<usize> {
        let mut counts = vec![0; self.dirs.len()];
        if counts.len() > 1 {
            for hosted in self.logs.read().values() {
                let count = self.dirs().zip(&mut counts).find(|(dir, _)| Arc::ptr_eq(dir, &hosted.dir));
                count.into_iter().for_each(|(_, count)| *count += 1);
            }
        }
        counts
    }

    /// Chooses the directory for a new log, and increments its entry in `counts`. Fails if the log may exist in a
    /// directory that has failed or is missing, or if no directory is online.
    fn choose_dir(&self, spec: &LogSpec, counts: &mut [usize]) -> Result<Arc<LogDir>, CreateError> {
        let assigned_dir = self.dirs().find(|dir| dir.is_online() && Some(dir.id()) == spec.assigned);
        self.check_may_create(spec, false)?;
        let preferred = spec.placed.clone().or_else(|| self.preferred_dirs.lock().remove(&spec.at));
        let preferred = preferred.filter(|dir| dir.is_online());
        let online = self.dirs().zip(counts.iter()).filter(|(dir, _)| dir.is_online());
        let drawbacks = |dir: &LogDir| (dir.is_cordoned(), dir.disk().volume.level(), dir.disk().is_slow());
        let least_used = || online.min_by_key(|(dir, count)| (drawbacks(dir), **count)).map(|(dir, _)| dir);
        let dir = preferred.as_ref().or(assigned_dir).or_else(least_used);
        let dir = dir.ok_or_else(|| CreateError::Offline(spec.at.clone()))?.clone();
        let count = self.dirs().zip(counts).find(|(other, _)| Arc::ptr_eq(other, &dir));
        count.into_iter().for_each(|(_, count)| *count += 1);
        Ok(dir)
    }

    /// Creates logs in parallel. Returns the specs whose directory failed, with their result indexes, for a retry in
    /// another directory.
    fn create_all(&self, jobs: Vec<Job>, results: &mut Results) -> Vec<(usize, LogSpec)> {
        // For each topic and directory, create one log first, so that the other logs can hard-link to its
        // `partition.metadata`.
        let mut first: ByTopic<PathBuf> = BTreeMap::new();
        let (mut ahead, mut others) = (Vec::new(), Vec::new());
        for job in jobs {
            let key = (job.spec.topic_id, job.dir.path().to_owned());
            if let Some(sibling) = first.get(&key) {
                others.push((job, Some(sibling.clone())));
                continue;
            }
            let sibling = self.sibling(&job);
            let path = job.dir.path().join(job.spec.at.to_string());
            first.insert(key, sibling.clone().unwrap_or(path));
            ahead.push((job, sibling));
        }
        let dirs = NonZeroUsize::new(self.dirs.len()).unwrap_or(NonZeroUsize::MIN);
        let threads = self.config.recovery_threads_per_dir.saturating_mul(dirs);
        let make = |(job, sibling): (Job, Option<PathBuf>)| {
            if !job.dir.is_online() {
                return (job, Err(OpenError::Io(std::io::ErrorKind::NotFound.into()).into()));
            }
            let path = job.dir.path().join(job.spec.at.to_string());
            let mut options = OpenOptions::new(path, job.spec.config.clone());
            options.topic_id = Some(job.spec.topic_id);
            if let Some(had) = self.losses.lock().vanished.get(&(job.spec.topic_id, job.spec.at.partition)) {
                options.high_watermark = *had;
            }
            let made = self.create_log(&job.dir, &job.spec.at, options, sibling.as_deref());
            (job, made)
        };
        let mut made = host::task::parallel("log-creation", threads, ahead, make);
        made.extend(host::task::parallel("log-creation", threads, others, make));
        let (mut retries, mut logs) = (Vec::new(), self.logs.write());
        for (Job { result, spec, dir }, made) in made {
            match made {
                Ok(log) => {
                    self.losses.lock().vanished.remove(&(spec.topic_id, spec.at.partition));
                    logs.insert(spec.at, Hosted { log: log.clone(), dir });
                    log.disk().note_change();
                    set(results, result, Ok(log));
                }
                Err(CreateError::Open(OpenError::Io(_))) => retries.push((result, spec)),
                Err(error) => set(results, result, Err(error)),
            }
        }
        retries
    }

    /// Returns the partition directory of an existing log that has the same topic and log directory as `job`.
    fn sibling(&self, job: &Job) -> Option<PathBuf> {
        let logs = self.logs.read();
        let first = TopicPartition { topic: job.spec.at.topic.clone(), partition: PartitionIndex(0) };
        let topic = logs.range(first..).take_while(|(at, _)| at.topic == job.spec.at.topic);
        let mut here = topic.filter(|(_, hosted)| Arc::ptr_eq(&hosted.dir, &job.dir));
        let (_, hosted) = here.find(|(_, hosted)| hosted.log.topic_id() == Some(job.spec.topic_id))?;
        Some(hosted.log.dir())
    }

    /// Creates the log of a partition in `dir`. An I/O error takes `dir` offline. For `sibling`, see
    /// [`Log::create`].
    ///
    /// Before creating the log, rewrites any checkpoint that still lists a deleted log of the same name. Otherwise
    /// crash recovery would apply the old offsets to the new log, and truncate or empty it. A single rewrite drops the
    /// entries of all deleted logs.
    pub(super) fn create_log(
        &self,
        dir: &Arc<LogDir>,
        at: &TopicPartition,
        mut options: OpenOptions,
        sibling: Option<&Path>,
    ) -> Result<Arc<Log>, CreateError> {
        let volume = &dir.disk().volume;
        let work = Work::NewLog(TopicKind::of(&at.topic, false));
        volume.check_room(work, 0, BYTES_PER_LOG).map_err(OpenError::NoRoom)?;
        volume.charge(BYTES_PER_LOG);
        volume.inodes.charge();
        // Take one of the disk's write permits if one is free. A permit that is held for long makes the disk count as
        // slow. So if this creation stalls, the next logs are placed on other disks if possible.
        let _turn = dir.disk().writes.try_take();
        if let Some(directory) = self.directory(dir) {
            for name in directory.checkpoints.forget(at) {
                if self.write_checkpoint(dir, name).is_err() {
                    // After a write that found no space, the caller must try again.
                    volume.check_room(Work::Copy, 0, BYTES_PER_LOG).map_err(OpenError::NoRoom)?;
                    return Err(CreateError::Offline(at.clone()));
                }
            }
            options.checkpoints = Some((directory.checkpoints.clone(), at.clone()));
        }
        options.disk = dir.disk().clone();
        match Log::create(options, sibling, host::clock::now()) {
            Ok(log) => {
                self.mark_changed(dir);
                Ok(log.into())
            }
            Err(error) => {
                if matches!(error, OpenError::Io(_)) {
                    dir.fail(&error);
                    self.take_logs_offline(dir);
                }
                Err(error.into())
            }
        }
    }
}

fn set(results: &mut Results, at: usize, result: Result<Arc<Log>, CreateError>) {
    if let Some(slot) = results.get_mut(at) {
        *slot = Some(result);
    }
}
