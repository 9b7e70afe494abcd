//! Chooses the next log to compact, and writes `cleaner-offset-checkpoint` (`LogCleanerManager`).

use std::sync::Arc;
use std::time::Duration;

use host::clock::Instant;
use host::troubles::Trouble;
use model::{InternalTopic, Offset, Timestamp, TopicPartition};

use super::compaction_pause::{Allowed, Pause};
use super::{Hosted, LogManager};
use crate::checkpoints;
use crate::dirs::LogDir;
use crate::log::{CleanError, CleanStep, CleanableRange, CleanerConfig, Cleaning, Log};
use crate::space::{Level, MIN_ROLLED_BYTES, NoRoom};
use crate::stats::LastCleaning;

/// The compaction of one log. Call [`LogManager::clean_step`] until it returns `None`. Dropping the job aborts it.
pub struct CleaningJob {
    at: TopicPartition,
    dir: Arc<LogDir>,
    cleaning: Cleaning,
    started: Instant,
    has_failed: bool,
}

impl CleaningJob {
    /// The partition.
    pub fn partition(&self) -> &TopicPartition {
        &self.at
    }

    /// The log being compacted.
    pub fn log(&self) -> &Arc<Log> {
        self.cleaning.log()
    }

    /// See [`Cleaning::set_compacted_elsewhere`].
    pub fn set_compacted_elsewhere(&mut self, offset: Offset) {
        self.cleaning.set_compacted_elsewhere(offset);
    }

    /// See [`Cleaning::set_removed_elsewhere`].
    pub fn set_removed_elsewhere(&mut self, ranges: Vec<std::ops::Range<Offset>>) {
        self.cleaning.set_removed_elsewhere(ranges);
    }

    /// See [`Cleaning::set_has_replica_on_kafka`].
    pub fn set_has_replica_on_kafka(&mut self) {
        self.cleaning.set_has_replica_on_kafka();
    }

    /// Returns true if another replica has kept the compaction from removing tombstones or markers.
    pub fn has_kept_for_others(&self) -> bool {
        self.cleaning.stats().kept_for_others > 0
    }

    /// Returns true if the compaction has failed, for example on a full disk. The caller should back off, since the
    /// same log may be chosen again.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }
}

/// Why the sealed segments of a sound log are not being compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionDelay {
    /// The last stable offset lies in a sealed segment.
    Unstable(Offset),
    /// A compaction from this offset is due.
    Due(Offset),
}

/// The default of `log.cleaner.backoff.ms`.
const BACKOFF: Duration = Duration::from_secs(15);

/// The active segment of a coordinator's log is not rolled early below this size. It takes milliseconds to load.
const MIN_COORDINATOR_SEGMENT: u64 = 1 << 20;

impl LogManager {
    /// Rolls the active segments that should not wait for an append, because the active segment is never compacted.
    ///
    /// Any compacted log is rolled when it exceeds `max.compaction.lag.ms`, which may be a deadline for erasure.
    ///
    /// A coordinator's log is also rolled once its active segment is larger than all sealed segments together. A new
    /// coordinator replays its whole log, and rolling early keeps the log within a small multiple of the live state. If
    /// compaction frees nothing, each new segment grows twice as large as the previous one, so rolls stay rare.
    pub fn roll_for_compaction(&self, now: Timestamp) {
        for (at, hosted) in self.compacted_unless(|log| log.compaction().is_blocked()) {
            let log = &hosted.log;
            let mut rolled = log.roll_if_overdue(now);
            if rolled.is_ok() && at.topic.is_internal() {
                let sealed_bytes = log.size().saturating_sub(log.active_bytes());
                rolled = log.roll_to_free_space(sealed_bytes.max(MIN_COORDINATOR_SEGMENT), now);
            }
            if let Err(error) = rolled {
                self.handle_error(&at, &hosted, &error);
            }
        }
    }

    /// Starts to compact the log with the highest dirty ratio; `None` if no compaction is due
    /// (`grabFilthiestCompactedLog`).
    pub fn clean_filthiest(&self, cleaner_config: CleanerConfig, now: Timestamp) -> Option<CleaningJob> {
        self.compaction_pauses.lock().retain(|at, pause| self.get(at).is_some_and(|log| pause.has_cause(&log)));
        loop {
            let (at, Hosted { log, dir }, range) = self.filthiest(now)?;
            // If another thread has just started to compact this log, choose again.
            let Some(mut cleaning) = Cleaning::begin(&log, range, cleaner_config, now) else { continue };
            if !is_due_by_configs(&at, &log, range) {
                cleaning.set_early();
            }
            tracing::debug!(partition = %at, from = %range.first_dirty, upto = %range.first_uncleanable, "compacting");
            return Some(CleaningJob { at, dir, cleaning, started: host::clock::monotonic(), has_failed: false });
        }
    }

    fn filthiest(&self, now: Timestamp) -> Option<(TopicPartition, Hosted, CleanableRange)> {
        let mut max_dirty_ratio = 0.0;
        let mut filthiest: Option<(TopicPartition, Hosted, CleanableRange)> = None;
        for (at, hosted) in self.compacted_unless(|log| log.compaction().is_blocked()) {
            let allowed = self.compaction_pauses.lock().get(&at).map_or(Allowed::Any, Pause::allowed);
            if allowed == Allowed::Nothing {
                continue;
            }
            let level = if allowed == Allowed::Any { hosted.log.disk().volume.level() } else { Level::Ample };
            // Once producers are refused, even a small active segment may hold the tombstones that free the disk.
            if level >= Level::Tight
                && let Err(error) = hosted.log.roll_to_free_space(MIN_ROLLED_BYTES, now)
            {
                self.handle_error(&at, &hosted, &error);
                continue;
            }
            let range = match hosted.log.compaction().cleanable(now) {
                Ok(range) => range,
                Err(error) => {
                    tracing::warn!(partition = %at, %error, "cannot determine whether the log needs compaction");
                    Trouble::Compaction.recurs(&at, &error, BACKOFF);
                    continue;
                }
            };
            max_dirty_ratio = range.ratio().max(max_dirty_ratio);
            let is_worse = filthiest.as_ref().is_none_or(|(.., worst)| range.ratio() > worst.ratio());
            let is_for_space = level > Level::Ample && range.is_due(0.0);
            if is_worse && (is_for_space || is_due_by_configs(&at, &hosted.log, range)) {
                filthiest = Some((at, hosted, range));
            }
        }
        let mut last = self.last_cleaning.lock();
        *last = LastCleaning { looked_at: Some(host::clock::monotonic()), max_dirty_ratio, ..*last };
        filthiest
    }

    /// Returns statistics of the cleaner's most recent work.
    pub fn last_cleaning(&self) -> LastCleaning {
        *self.last_cleaning.lock()
    }

    /// Returns the number of compacted logs in a directory that damage keeps from being compacted.
    pub fn uncleanable_in(&self, dir: &Arc<LogDir>) -> usize {
        let uncleanable =
            self.compacted_unless(|log| !log.compaction().is_blocked() || log.compaction().is_being_copied());
        uncleanable.iter().filter(|(_, hosted)| Arc::ptr_eq(&hosted.dir, dir)).count()
    }

    /// Returns the logs whose compaction is delayed. Leaves out those that are being compacted or moved, and those
    /// with a cause that the node reports separately, such as damage or a full disk. Blocks on the disk.
    pub fn delayed_compactions(&self, now: Timestamp) -> Vec<(TopicPartition, CompactionDelay)> {
        let mut delayed = Vec::new();
        for (at, Hosted { log, .. }) in self.compacted_unless(|log| log.compaction().is_blocked()) {
            if log.compaction().has_unstable_sealed_records() {
                delayed.push((at, CompactionDelay::Unstable(log.last_stable_offset())));
            } else if let Ok(range) = log.compaction().cleanable(now)
                && range.is_due(log.config().min_cleanable_ratio)
                && !self.compaction_pauses.lock().contains_key(&at)
            {
                delayed.push((at, CompactionDelay::Due(range.first_dirty)));
            }
        }
        delayed
    }

    /// Does the next step of a compaction. Returns how many bytes were read and written, or `None` once the compaction
    /// has finished, failed or been aborted.
    pub fn clean_step(&self, job: &mut CleaningJob) -> Option<u64> {
        let (at, dir) = (&job.at, &job.dir);
        let error = match job.cleaning.step() {
            Ok(CleanStep::More(bytes)) => return Some(bytes),
            Ok(CleanStep::Done(upto)) => {
                let stats = job.cleaning.stats();
                self.last_cleaning.lock().took_ms = job.started.elapsed_ms();
                self.last_cleaning.lock().map_utilization = stats.map_utilization;
                tracing::info!(
                    partition = %at,
                    from = %job.cleaning.range().first_dirty,
                    %upto,
                    bytes = stats.bytes_read,
                    bytes_kept = stats.bytes_written,
                    records = stats.records_read,
                    records_kept = stats.records_kept,
                    map_percent = (stats.map_utilization * 100.0) as u64,
                    took_ms = job.started.elapsed_ms(),
                    "compacted a log"
                );
                self.pause_after(job, None);
                let _ = self.write_checkpoint(dir, checkpoints::CLEANED);
                return None;
            }
            Err(error) => error,
        };
        job.has_failed = !matches!(error, CleanError::Interrupted);
        match error {
            CleanError::Interrupted => {
                tracing::debug!(partition = %at, "compaction aborted: the log has changed");
            }
            CleanError::NoSpace(cause) => {
                tracing::warn!(partition = %at, %cause, "compaction waits for disk space");
                if let Some(refused) = NoRoom::within(&cause).cloned() {
                    self.pause_after(job, Some(refused));
                } else {
                    Trouble::Compaction.recurs(at, &cause, BACKOFF + Duration::from_millis(job.started.elapsed_ms()));
                }
            }
            CleanError::Uncleanable(_) => {
                tracing::error!(partition = %at, %error, "log marked as uncleanable until it is repaired or the broker restarts");
                job.cleaning.log().compaction().set_uncleanable(Trouble::Uncleanable.hold(at, &error));
            }
            CleanError::Storage(error) => {
                self.handle_error(at, &Hosted { log: job.cleaning.log().clone(), dir: dir.clone() }, &error);
            }
        }
        None
    }

    fn pause_after(&self, job: &CleaningJob, refused: Option<NoRoom>) {
        let mut pauses = self.compaction_pauses.lock();
        pauses.entry(job.at.clone()).or_default().begin(&job.at, &job.cleaning, refused);
    }

    /// Deletes the segments below the log start offset from each compacted log. Also applies the retention limits to
    /// logs with `cleanup.policy=compact,delete`. While such a log cannot be compacted, `retention.ms` still applies to
    /// it, but `retention.bytes` does not.
    pub fn delete_from_compacted(&self, now: Timestamp) {
        for (at, hosted) in self.compacted_unless(|log| log.compaction().is_being_copied()) {
            if let Err(error) = hosted.log.enforce_retention(now) {
                self.handle_error(&at, &hosted, &error);
            }
        }
    }

    /// Returns the compacted logs that the cleaner may work on now.
    fn compacted_unless(&self, is_blocked: fn(&Log) -> bool) -> Vec<(TopicPartition, Hosted)> {
        let may_compact = |log: &Log| log.config().compact && !is_blocked(log) && !log.is_offline();
        // Skip a directory whose disk has stalled, so that the cleaner stays free for the other directories. If all
        // disks have stalled, there is no other work, so use every online directory.
        let works = |dir: &LogDir| dir.is_online() && !dir.disk().is_stalled();
        let is_any_working = self.dirs().any(|dir| works(dir));
        let is_usable = |dir: &LogDir| if is_any_working { works(dir) } else { dir.is_online() };
        let logs = self.logs.read();
        let chosen = logs.iter().filter(|(_, hosted)| may_compact(&hosted.log) && is_usable(&hosted.dir));
        chosen.map(|(at, hosted)| (at.clone(), hosted.clone())).collect()
    }
}

/// Returns true if the topic's configs ask for a compaction of `range`.
///
/// If `max.compaction.lag.ms` is set, a log of `__consumer_offsets` is compacted once after each startup, even if it is
/// clean. Ottla 0.4.0 and earlier wrote transactional offset commits that Kafka's cleaner can fail on. Compaction
/// corrects them (`cleaner/rewrite.rs`), and this setting lets an operator trigger it.
fn is_due_by_configs(at: &TopicPartition, log: &Log, range: CleanableRange) -> bool {
    let config = log.config();
    let is_offsets = at.topic.as_str() == InternalTopic::Offsets.name();
    let awaits_correction = is_offsets && config.max_compaction_lag_ms < i64::MAX && !log.compaction().has_run();
    range.is_due(config.min_cleanable_ratio) || (awaits_correction && range.clean_bytes > 0)
}
