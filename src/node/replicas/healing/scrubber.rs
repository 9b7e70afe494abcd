//! Reads all segments of a log directory in turn, so that damage is found while good copies still exist elsewhere. The
//! reads bypass the page cache.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::clock::now;
use host::troubles::Trouble;
use model::{Offset, Timestamp, TopicPartition};
use storage::dirs::LogDir;
use storage::log::{Check, CheckStep, CheckedBatch, CleanError, Log, Source, StorageError};
use tracing::{debug, error, info};

use super::{Healing, Pace, on_disk};
use crate::partition::Partition;

/// The file in a log directory that has the [`Position`].
const CHECKPOINT: &str = "ottla-scrub-checkpoint";
/// The cost of opening a segment, expressed as a number of bytes read.
const SEGMENT_COST: u64 = 64 << 10;
/// How long the scrubber waits after the broker has started, unless its interval is shorter. The broker has more urgent
/// work at first.
const START_DELAY_MS: i64 = 300_000;

/// Where and when the scrubber continues.
#[derive(Debug)]
struct Position {
    due: Timestamp,
    partition: TopicPartition,
    offset: Offset,
}

impl Position {
    fn parse(text: &str) -> Option<Self> {
        let [due, topic, index, offset] = *Vec::from_iter(text.split_whitespace()) else { return None };
        let partition = TopicPartition::new(topic, index.parse::<i32>().ok()?);
        Some(Self { due: Timestamp(due.parse().ok()?), partition, offset: Offset(offset.parse().ok()?) })
    }

    /// Returns `None` if the file is missing or damaged. The scrubber then starts with the first partition.
    async fn load(dir: &LogDir) -> Option<Self> {
        let path = dir.path().join(CHECKPOINT);
        let text = on_disk(move || Ok(host::fs::read_to_string(path)?)).await.ok()?;
        Self::parse(&text)
    }

    async fn store(&self, dir: &LogDir) {
        let path = dir.path().join(CHECKPOINT);
        let text = format!("{} {} {} {}\n", self.due.0, self.partition.topic, self.partition.partition, self.offset);
        if let Err(error) = on_disk(move || Ok(host::fs::replace(path, text.as_bytes())?)).await {
            debug!(%error, "the scrubber cannot store its position");
        }
    }
}

/// What the check of one segment has found.
pub(super) struct Checked {
    pub(super) outcome: CheckStep,
    /// The offset after the segment.
    pub(super) end: Offset,
    pub(super) is_old_format: bool,
}

impl Healing {
    /// Reads all segments of a log directory once in each scrub interval, to find damage. The work is spread over the
    /// whole interval: each replica gets a share of the time in proportion to its size.
    pub(super) async fn scrub(self: Arc<Self>, dir: Arc<LogDir>) {
        let config = self.metadata.config().healing.clone();
        let interval_ms = config.scrub_interval_ms;
        if interval_ms == 0 {
            return;
        }
        let pace = Pace::new(config.scrub_max_bytes_per_second);
        let mut resume = Position::load(&dir).await;
        let wait_ms = resume.as_ref().map_or(0, |position| position.due.ms_since(now()));
        sleep_ms(wait_ms.max(START_DELAY_MS).min(interval_ms)).await;
        while dir.is_online() {
            let costs = self.scrub_costs(&dir);
            if costs.is_empty() {
                sleep_ms(START_DELAY_MS.min(interval_ms)).await;
                continue;
            }
            let ms_per_byte = interval_ms as f64 / costs.values().sum::<u64>().max(1) as f64;
            for (id, cost) in costs {
                let from = match &resume {
                    Some(position) if id < position.partition => continue,
                    Some(position) if id == position.partition => position.offset,
                    _ => Offset(0),
                };
                self.scrub_replica(&dir, &id, from, cost as f64 * ms_per_byte, &pace).await;
            }
            resume = None;
            info!(dir = %dir.path().display(), "the scrubber has read all segments");
            sleep_ms(interval_ms / 100 + 1).await;
        }
    }

    /// Returns what reading each replica costs, as a number of bytes.
    fn scrub_costs(&self, dir: &LogDir) -> BTreeMap<TopicPartition, u64> {
        let mut costs = BTreeMap::new();
        for partition in self.replicas_in(dir) {
            let log = partition.log();
            costs.insert(partition.id.clone(), log.size() + SEGMENT_COST * log.segment_count() as u64);
        }
        costs
    }

    /// Checks the segments that a replica has now, spread evenly over `time_ms`. That may be days, so the log is looked
    /// up again for each segment. Otherwise a log that was deleted meanwhile would be kept open.
    async fn scrub_replica(&self, dir: &LogDir, id: &TopicPartition, mut offset: Offset, time_ms: f64, pace: &Pace) {
        let Some(log) = self.logs.get(id) else { return };
        let end = log.end_offset();
        let ms_per_segment = (time_ms / log.segment_count().max(1) as f64) as i64;
        drop(log);

        let mut is_readable = true;
        while offset <= end {
            let Some(log) = self.logs.get(id) else { break };
            let due = now().plus_ms(ms_per_segment);
            // Nothing follows the active segment.
            let next = log.sealed_segments(offset).first().map_or(Offset(i64::MAX), |segment| segment.next_base);
            match self.check_segment(log, offset, pace, |_, _| {}).await {
                Ok(_) | Err(CleanError::Storage(StorageError::Closed | StorageError::Failed(_))) => {}
                // Bad sectors are damage, and do not come here. Whether the directory has failed is left to the
                // repairs.
                Err(error) => {
                    error!(partition = %id, %offset, %error, "the scrubber cannot read a segment");
                    is_readable = false;
                    if let Some(partition) = self.replica_named(id) {
                        Trouble::Scrub.keep(&mut partition.health.lock().unreadable, id, &error);
                    }
                }
            }
            offset = next;
            Position { due, partition: id.clone(), offset }.store(dir).await;
            pace.after(SEGMENT_COST).await;
            // Cap the sleep, in case the wall clock has been set back.
            sleep_ms(due.ms_since(now()).min(time_ms as i64)).await;
        }
        if is_readable && let Some(partition) = self.replica_named(id) {
            partition.health.lock().unreadable = None;
        }
    }

    fn replica_named(&self, id: &TopicPartition) -> Option<Arc<Partition>> {
        self.partitions.get(self.metadata.topic_id(&id.topic)?, id.partition)
    }

    /// Checks the segment that contains `offset` for damage, and marks it for repair if it finds any. The segment is
    /// read in steps. After each step, calls `on_step` with the number of bytes read and the good batches found.
    pub(super) async fn check_segment(
        &self,
        log: Arc<Log>,
        offset: Offset,
        pace: &Pace,
        mut on_step: impl FnMut(u64, Vec<CheckedBatch>),
    ) -> Result<Checked, CleanError> {
        let mut check = on_disk(move || Ok(Check::begin(&log, offset, Source::Disk)?)).await?;
        loop {
            let (step, batches);
            (step, batches, check) = on_disk(move || {
                let mut batches = Vec::new();
                let step = check.step(|batch| batches.push(batch))?;
                Ok((step, batches, check))
            })
            .await?;
            let CheckStep::More(bytes) = step else {
                return Ok(Checked { outcome: step, end: check.offsets().end, is_old_format: check.is_old_format() });
            };
            self.metrics.scrubbed_bytes.add(bytes);
            on_step(bytes, batches);
            pace.after(bytes).await;
        }
    }
}

async fn sleep_ms(ms: i64) {
    host::task::sleep(Duration::from_millis(ms.max(0).unsigned_abs())).await;
}
