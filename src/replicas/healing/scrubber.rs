//! Reads all segments of a log directory in turn, past the page cache, so that damage is found while other copies exist.

use std::sync::Arc;
use std::time::Duration;

use host::clock::now;
use host::troubles::Trouble;
use model::{Offset, Timestamp, TopicPartition};
use storage::dirs::LogDir;
use storage::log::{CheckStep, CheckedBatch, CleanError, Log, Source, StorageError};
use tracing::{debug, error, info};

use super::{Healing, Pace, on_disk};

/// The file in a log directory that has the [`Position`].
const CHECKPOINT: &str = "ottla-scrub-checkpoint";
/// What opening a segment costs, as a number of bytes.
const SEGMENT_COST: u64 = 64 << 10;
/// The longest wait after a start, during which the broker has better things to do.
const START_DELAY_MS: i64 = 300_000;

/// Where and when the scrubber goes on.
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
}

/// What the check of one segment has found.
pub(super) struct Checked {
    pub(super) outcome: CheckStep,
    /// The offset after the segment.
    pub(super) end: Offset,
}

impl Healing {
    pub(super) async fn scrub(self: Arc<Self>, dir: Arc<LogDir>) {
        let config = self.metadata.config().healing.clone();
        let (interval_ms, pace) = (config.scrub_interval_ms, Pace::new(config.scrub_max_bytes_per_second));
        if interval_ms == 0 {
            return;
        }
        let path = dir.path().join(CHECKPOINT);
        let mut resume = on_disk(move || Ok(Position::parse(&host::fs::read_to_string(path)?))).await.ok().flatten();
        let wait_ms = resume.as_ref().map_or(0, |position| position.due.ms_since(now()));
        sleep_ms(wait_ms.max(START_DELAY_MS).min(interval_ms)).await;
        while dir.is_online() {
            let mut partitions = Vec::from_iter(
                self.replicas_in(&dir)
                    .iter()
                    .map(|it| (it.id.clone(), it.log()))
                    .map(|(id, log)| (id, log.size() + SEGMENT_COST * log.segment_count() as u64)),
            );
            partitions.sort();
            let ms_per_byte = interval_ms as f64 / partitions.iter().map(|(_, cost)| cost).sum::<u64>().max(1) as f64;
            if partitions.is_empty() {
                sleep_ms(START_DELAY_MS.min(interval_ms)).await;
                continue;
            }
            for (id, cost) in
                partitions.into_iter().filter(|(id, _)| resume.as_ref().is_none_or(|it| *id >= it.partition))
            {
                let from = resume.as_ref().filter(|it| it.partition == id).map_or(Offset(0), |it| it.offset);
                self.scrub_replica(&dir, &id, from, cost as f64 * ms_per_byte, &pace).await;
            }
            resume = None;
            info!(dir = %dir.path().display(), "the scrubber has read all segments");
            sleep_ms(interval_ms / 100 + 1).await;
        }
    }

    /// Spreads the segments that a replica has now over `time_ms`.
    async fn scrub_replica(&self, dir: &LogDir, id: &TopicPartition, mut offset: Offset, time_ms: f64, pace: &Pace) {
        let Some((end, segments)) = self.logs.get(id).map(|log| (log.end_offset(), log.segment_count())) else {
            return;
        };
        let replica = || self.partitions.get(self.metadata.topic_id(&id.topic)?, id.partition);
        let mut is_readable = true;
        while let Some(log) = self.logs.get(id).filter(|_| offset <= end) {
            let due = now().plus_ms((time_ms / segments.max(1) as f64) as i64);
            let next = log.sealed_segments(offset).first().map_or(Offset(i64::MAX), |segment| segment.next_base);
            match self.check_segment(log, offset, pace, |_, _| {}).await {
                Ok(_) | Err(CleanError::Storage(StorageError::Closed | StorageError::Failed(_))) => {}
                // Bad sectors are damage, and do not come here. Whether the directory has failed is left to the repairs.
                Err(error) => {
                    error!(partition = %id, %offset, %error, "the scrubber cannot read a segment");
                    is_readable = false;
                    if let Some(partition) = replica() {
                        Trouble::Scrub.keep(&mut partition.health.lock().unreadable, id, &error);
                    }
                }
            }
            offset = next;
            let (path, text) =
                (dir.path().join(CHECKPOINT), format!("{} {} {} {offset}\n", due.0, id.topic, id.partition));
            if let Err(error) = on_disk(move || Ok(host::fs::replace(path, text.as_bytes())?)).await {
                debug!(%error, "the scrubber cannot store its position");
            }
            pace.after(SEGMENT_COST).await;
            sleep_ms(due.ms_since(now()).min(time_ms as i64)).await;
        }
        if let Some(partition) = replica().filter(|_| is_readable) {
            partition.health.lock().unreadable = None;
        }
    }

    /// Checks the segment with `offset`. Calls `on_step` with the size and the good batches of each step.
    pub(super) async fn check_segment(
        &self,
        log: Arc<Log>,
        offset: Offset,
        pace: &Pace,
        mut on_step: impl FnMut(u64, Vec<CheckedBatch>),
    ) -> Result<Checked, CleanError> {
        let mut check = on_disk(move || Ok(log.begin_check(offset, Source::Disk)?)).await?;
        loop {
            let (step, batches);
            (step, batches, check) = on_disk(move || {
                let mut batches = Vec::new();
                Ok((check.step(|batch| batches.push(batch))?, batches, check))
            })
            .await?;
            let CheckStep::More(bytes) = step else { return Ok(Checked { outcome: step, end: check.offsets().end }) };
            self.metrics.scrubbed_bytes.add(bytes);
            on_step(bytes, batches);
            pace.after(bytes).await;
        }
    }
}

async fn sleep_ms(ms: i64) {
    host::task::sleep(Duration::from_millis(ms.max(0).unsigned_abs())).await;
}
