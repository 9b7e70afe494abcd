//! Measures a file system, and keeps its reserve files filled.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use host::fs::{Reserve, is_out_of_space};
use model::{Timestamp, TopicName};

use super::crowded::began_crowded;
use super::forecast::Forecast;
use super::growth::{GrowingTopic, Growth};
use super::report::Reporter;
use super::rule::{Thresholds, default_min_free, default_reserve, roll_from_bytes};
use super::{Level, RESERVE_FILE, Shortage, SpaceConfig, Status, TopicUse, UNLIMITED, Volume, signed};

/// The longest time between two readings of the sizes of all logs, while the node is writing or low on space.
const SURVEY_MS: i64 = 10_000;
/// The longest time between two readings of the sizes of all logs, while the node is idle.
const IDLE_SURVEY_MS: i64 = 300_000;
/// The most that a reserve file grows by in one round.
const REFILL_BYTES: u64 = 16 << 20;
/// The number of bytes that stay free when a reserve file is refilled. That file shrinks to make room for a write on a
/// full disk, and must not take the same space back at once.
const SLACK_BYTES: u64 = 1 << 20;
/// After a write has hit a disk quota, the quota counts as having room again once this many bytes can be written.
const PROBE_BYTES: u64 = 4 << 20;

const NO_TOPIC: &str = "no single topic can free enough: free other files or several topics, add space, or lower ottla.disk.min.free.bytes";

/// The logs on a file system.
#[derive(Debug, Default)]
pub(crate) struct LogSizes {
    pub logs: u64,
    /// The bytes in active segments.
    pub active_bytes: u64,
    pub by_topic: BTreeMap<TopicName, u64>,
}

/// What the watch asks of the logs on its file system.
pub(crate) trait Logs {
    /// Returns `None` until the logs are loaded.
    fn sizes(&self) -> Option<LogSizes>;
    /// See [`host::fs::allocated_ahead`].
    fn allocated_ahead(&self) -> u64;
    fn topic(&self, name: &TopicName) -> TopicUse;
}

/// The state that is carried from one measurement to the next.
#[derive(Debug, Default)]
pub(super) struct Watch {
    config: SpaceConfig,
    began_crowded: bool,
    growth: Growth,
    forecast: Forecast,
    reporter: Reporter,
    survey: Survey,
    /// The size that the reserve files should have together.
    reserve_target: u64,
    /// True from when a write finds no space until a test write succeeds. The reported free space may be too high
    /// meanwhile, because it does not reflect a user's quota.
    may_overstate_free: bool,
}

/// The last look at the sizes of all logs.
#[derive(Debug, Default)]
struct Survey {
    at: Option<Timestamp>,
    /// `Volume::written` at that time.
    written: u64,
    logs: u64,
    log_bytes: u64,
    active_bytes: u64,
    growing: Vec<GrowingTopic>,
    largest: Option<TopicName>,
    /// What the operator can do, once the disk is short.
    remedy: Option<String>,
}

impl Survey {
    fn find_remedy(&self, logs: &dyn Logs, wanted: u64) -> String {
        let mut topics = self.growing.iter().map(|topic| &topic.name).chain(&self.largest);
        topics.find_map(|topic| logs.topic(topic).remedy(topic, wanted)).unwrap_or_else(|| NO_TOPIC.to_owned())
    }
}

impl Volume {
    /// Returns the file systems of `dirs`, skipping the directories that fail. From now on, a file operation that finds
    /// the disk full gets space by shrinking the reserve file, which exists for that purpose.
    pub(crate) fn of_dirs(dirs: &[PathBuf], config: SpaceConfig) -> Vec<Arc<Self>> {
        let mut found: Vec<((u64, Option<u64>), Self)> = Vec::new();
        for dir in dirs {
            let Ok(reserve) = Reserve::adopt(dir.join(RESERVE_FILE)) else { continue };
            // A directory with a project quota shares the device, but shows the quota as its capacity.
            let key = (reserve.device(), capacity_and_free(dir).map(|(capacity, _)| capacity));
            match found.iter_mut().find(|(other, _)| *other == key) {
                Some((_, volume)) => volume.reserves.push(reserve),
                None => found.push((key, Self { reserves: vec![reserve], ..Self::default() })),
            }
        }
        for (_, volume) in &found {
            let mut watch = volume.watch.lock();
            watch.config = config;
            if config.min_free_bytes.is_none() {
                let (capacity, free) = volume.capacity_and_free();
                watch.began_crowded = began_crowded(&Vec::from_iter(volume.dirs()), capacity, free).unwrap_or(false);
            }
            volume.measure(&mut watch, None);
        }
        found.into_iter().map(|(_, volume)| Arc::new(volume)).collect()
    }

    /// Measures, refills the reserve, and reports. Blocks on the disk.
    pub(crate) fn watch(&self, logs: &dyn Logs, min_free_bytes: Option<u64>) {
        let mut watch = self.watch.lock();
        watch.config.min_free_bytes = min_free_bytes;
        let written = self.written.load(Relaxed);
        if self.is_survey_due(&watch.survey, written)
            && let Some(sizes) = logs.sizes()
        {
            self.note_sizes(&mut watch, sizes, written);
        }
        self.measure(&mut watch, Some(logs));
        if watch.may_overstate_free || self.status().reserve_bytes != watch.reserve_target {
            watch.may_overstate_free = match self.refill(&watch) {
                Ok(()) => false,
                Err(error) => {
                    tracing::debug!(%error, "the reserve file cannot be filled");
                    is_out_of_space(&error)
                }
            };
            self.measure(&mut watch, Some(logs));
        }
        let Watch { survey, reporter, .. } = &mut *watch;
        match self.wanted_bytes() {
            0 => survey.remedy = None,
            wanted if survey.remedy.is_none() => survey.remedy = Some(survey.find_remedy(logs, wanted)),
            _ => {}
        }
        reporter.update(self, survey.remedy.as_deref());
    }

    /// Returns true if the sizes of all logs should be read again. This happens more often as the disk fills up, so
    /// that the fastest-growing topics are known by the time that their producers must be refused.
    fn is_survey_due(&self, last: &Survey, written: u64) -> bool {
        let Some(at) = last.at else { return true };
        let status = self.status.load();
        let grown = signed(written.saturating_sub(last.written));
        let room = status.balance - status.thresholds.of(Level::Low);
        let interval_ms = if grown > 0 || self.is_low_on_space() { SURVEY_MS } else { IDLE_SURVEY_MS };
        grown > room.max(status.thresholds.step) / 4 || host::clock::uptime().ms_since(at) >= interval_ms
    }

    fn note_sizes(&self, watch: &mut Watch, sizes: LogSizes, written: u64) {
        let status = self.status();
        let log_bytes: u64 = sizes.by_topic.values().sum();
        let LogSizes { logs, active_bytes, .. } = sizes;
        let is_refusing = status.shortage.level >= Level::Tight;
        let largest = sizes.by_topic.iter().max_by_key(|(_, size)| **size).map(|(name, _)| name.clone());
        watch.growth.update(sizes.by_topic, status.thresholds.step.unsigned_abs(), is_refusing);
        let growing = watch.growth.leading();
        watch.survey = Survey {
            at: Some(host::clock::uptime()),
            written,
            logs,
            log_bytes,
            active_bytes,
            growing,
            largest,
            remedy: None,
        };
    }

    /// Publishes a new status.
    fn measure(&self, watch: &mut Watch, logs: Option<&dyn Logs>) {
        let written = self.written.load(Relaxed);
        let has_run_out = self.has_run_out();
        watch.may_overstate_free |= has_run_out;
        let lent_before = self.loans.lock().held;
        let (capacity, mut free) = self.capacity_and_free();
        let reserve_bytes = self.reserves.iter().map(|reserve| reserve.measure()).sum();
        let space = if watch.began_crowded { capacity.min(free + watch.survey.log_bytes) } else { capacity };
        let min_free = watch.config.min_free_bytes.unwrap_or_else(|| default_min_free(space));
        let mut thresholds = Thresholds { step: signed(min_free) / 2, reserve: 0 };
        // The number of further bytes that may be free. They are uncertain, because they changed during the
        // measurement.
        let mut unsure = 0;
        // XFS preallocates blocks beyond the end of a growing file, and gives them back later. Count those blocks as
        // free. Finding them needs a look at each log, so do it only when the disk is nearly low on space.
        if signed(free) < 4 * thresholds.of(Level::Low) && self.dirs().any(host::fs::allocates_ahead) {
            let ahead = || logs.map_or(0, Logs::allocated_ahead);
            let (least, most) = with_allocated_ahead(free, ahead, || self.capacity_and_free().1).into_inner();
            (free, unsure) = (least, most - least);
        }
        if let Some((total, free)) = self.dirs().find_map(host::fs::total_and_free_inodes) {
            self.inodes.note(total, free);
        }
        let spare = free.saturating_sub(thresholds.end_of(Level::Low).unsigned_abs());
        watch.reserve_target = self.reserve_target(watch, capacity, reserve_bytes, spare);
        thresholds.reserve = signed(watch.reserve_target);

        // If a write has failed for lack of space, the reported free space may be wrong. A small amount is plausible,
        // because the reserve file has just been shrunk to make room. A large amount means that a quota caused the
        // failure, so count no space as free.
        let believed = if watch.may_overstate_free && free > SLACK_BYTES + PROBE_BYTES { 0 } else { free };
        let mut balance = signed(believed) + signed(reserve_bytes) - thresholds.reserve;
        let before = self.status();
        // Count the space that compactions have borrowed as free, except after a failed write.
        if !watch.may_overstate_free {
            let mut loans = self.loans.lock();
            unsure += loans.held.abs_diff(lent_before) + loans.returning();
            let least = balance + signed(loans.held.min(lent_before));
            let counted = before.balance - signed(written.saturating_sub(before.written));
            balance = counted.clamp(least, least + signed(unsure));
        }
        let level = thresholds.level(balance, before.shortage.level);
        let lacks_inodes = self.inodes.are_scarce();
        let level = if lacks_inodes { level.max(Level::Critical) } else { level };
        let shortage = Shortage { level, fastest: watch.growth.fastest.clone() };
        let refusing = shortage.first_refusing_level();
        let forecast = watch.forecast.update(host::clock::uptime(), balance, thresholds.of(refusing));
        let Survey { logs, log_bytes, active_bytes, .. } = watch.survey;
        self.status.store(Arc::new(Status {
            shortage,
            full_in: if level >= refusing { Some(Duration::ZERO) } else { forecast },
            growing: watch.survey.growing.clone(),
            reserve_bytes,
            roll_from_bytes: roll_from_bytes(log_bytes.saturating_add(free), logs, active_bytes),
            capacity,
            lacks_inodes,
            lacks_bytes: signed(free + reserve_bytes) - thresholds.reserve <= thresholds.end_of(Level::Tight),
            log_bytes,
            balance,
            thresholds,
            written,
        }));
        let ample_until = if level == Level::Ample { written + balance.abs_diff(thresholds.of(Level::Low)) } else { 0 };
        self.ample_until.store(ample_until, Relaxed);
        self.max_segment_bytes.store(thresholds.max_segment_bytes(balance), Relaxed);
        if has_run_out {
            // Clear the flag only now, so that writers never see the old status without it.
            self.reserves.iter().for_each(|reserve| reserve.clear_run_out());
        }
    }

    /// Returns the total size that the reserve files should have. These files hold space back for when the disk is
    /// full. They grow beyond the minimum size only if the growth fits in `spare` bytes.
    fn reserve_target(&self, watch: &Watch, capacity: u64, held: u64, spare: u64) -> u64 {
        if let Some(bytes) = watch.config.reserve_bytes {
            return bytes.min(capacity / 2).max(bytes.min(held));
        }
        let target = watch.reserve_target.max(held).max(default_reserve(capacity, 0, 0));
        let wanted = default_reserve(capacity, watch.survey.logs, watch.survey.log_bytes);
        let is_worth_a_sync = wanted > target + target / 8;
        if is_worth_a_sync && wanted - held <= spare { wanted } else { target }
    }

    /// Resizes the reserve files towards their target size. After a write has found no space, also tests whether the
    /// reported free space can really be written.
    fn refill(&self, watch: &Watch) -> io::Result<()> {
        let (_, free) = self.capacity_and_free();
        let held: u64 = self.reserves.iter().map(|reserve| reserve.measure()).sum();
        let surplus = held.saturating_sub(watch.reserve_target);
        let usable = free.saturating_sub(SLACK_BYTES);
        let added = watch.reserve_target.saturating_sub(held).min(usable).min(REFILL_BYTES);
        // One reserve file serves the whole file system, so use the largest. Any others are left over from an earlier
        // order of `log.dirs`.
        let Some(reserve) = self.reserves.iter().rev().max_by_key(|reserve| reserve.measure()) else { return Ok(()) };
        let size = reserve.measure();
        let must_probe = watch.may_overstate_free && usable > PROBE_BYTES;
        if must_probe {
            reserve.resize(size + PROBE_BYTES)?;
        }
        if must_probe || added > 0 || surplus > 0 {
            reserve.resize((size + added).saturating_sub(surplus))?;
        }
        Ok(())
    }

    fn capacity_and_free(&self) -> (u64, u64) {
        self.dirs().find_map(capacity_and_free).unwrap_or((0, UNLIMITED.unsigned_abs()))
    }
}

/// Returns a lower and an upper bound for the free bytes. Preallocated blocks count as free; `ahead` adds them up.
///
/// XFS preallocates blocks beyond the end of a growing file, and may release them while `ahead` runs. Such blocks are
/// missing from both `free_before` and the result of `ahead`, so the free space is measured again afterwards.
pub(super) fn with_allocated_ahead(
    free_before: u64,
    ahead: impl FnOnce() -> u64,
    free_after: impl FnOnce() -> u64,
) -> RangeInclusive<u64> {
    let ahead = ahead();
    let free_after = free_after();
    free_before.min(free_after) + ahead..=free_before.max(free_after) + ahead
}

/// Returns `None` if the file system fails, or does not tell its size.
pub(super) fn capacity_and_free(dir: &Path) -> Option<(u64, u64)> {
    host::fs::total_and_usable_space(dir).ok().filter(|(capacity, _)| *capacity > 0)
}
