//! The task that repairs the replicas of one log directory, one after the other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic, now};
use host::troubles::{Held, Trouble};
use model::Offset;
use replication::follower::TopicIdPartition;
use storage::dirs::LogDir;
use storage::log::{CleanError, Log, Mended, MendingStep, Search};
use storage::space::NoRoom;
use tracing::{info, warn};

use super::{Healing, on_disk};
use crate::partition::Partition;
use crate::read::remote::producers_in_tier;

const TICK: Duration = Duration::from_millis(500);
/// The time between two looks at all logs and at the files that were set aside.
const ROUND_MS: u64 = 60_000;
/// The longest pause between two attempts while another replica is awaited.
const MAX_PAUSE_MS: u64 = 4_000;
/// The same after the disk has been read in vain, or when no replica has the records.
const MAX_HOPELESS_PAUSE_MS: u64 = 30_000;
/// The same while there is no room. An attempt may find that the records are deleted by now.
const MAX_ROOMLESS_PAUSE_MS: u64 = 120_000;

/// A replica that is still damaged after an attempt.
struct Retry {
    due: Instant,
    pause_ms: u64,
    /// The last failure, which is logged once.
    failure: Option<String>,
    trouble: Option<Held>,
    /// The room that the repair waits for.
    refused: Option<NoRoom>,
}

impl Healing {
    pub(super) async fn repair_all(self: Arc<Self>, dir: Arc<LogDir>) {
        let (mut retries, mut next_round) = (BTreeMap::<TopicIdPartition, Retry>::new(), monotonic());
        let mut was_short = false;
        while dir.is_online() {
            let is_short = dir.disk().volume.is_short();
            let is_round = monotonic() >= next_round || (is_short && !was_short);
            was_short = is_short;
            if is_round {
                next_round = monotonic().plus_ms(ROUND_MS);
                self.tidy(&dir).await;
            }
            if dir.disk().take_damage_hint() || is_round || !retries.is_empty() || self.partitions.has_postponed() {
                let mut earlier = std::mem::take(&mut retries);
                for partition in self.replicas_in(&dir).into_iter().filter(|it| it.log().has_damage()) {
                    let retry = self.attempt(&partition, earlier.remove(&partition.key())).await;
                    retries.extend(retry.map(|retry| (partition.key(), retry)));
                }
            }
            host::task::sleep(TICK).await;
        }
    }

    async fn attempt(&self, partition: &Arc<Partition>, earlier: Option<Retry>) -> Option<Retry> {
        let log = partition.log();
        let has_news = |retry: &Retry| match &retry.refused {
            Some(refused) => log.disk().volume.has_room_for(refused),
            None => retry.failure.is_none() && (log.has_suspects() || restorable_from(&log).is_some()),
        };
        if earlier.as_ref().is_some_and(|retry| monotonic() < retry.due && !has_news(retry)) {
            return earlier;
        }
        let mut refused = None;
        let failure = match self.repair(partition, &log).await {
            Ok(()) | Err(CleanError::Interrupted) => None,
            Err(CleanError::Storage(error)) => {
                if Arc::ptr_eq(&log, &partition.log()) {
                    self.partitions.storage_failed(&partition.id, &error);
                }
                None
            }
            Err(CleanError::NoSpace(error)) => {
                refused = NoRoom::within(&error).cloned();
                Some(error.to_string())
            }
            Err(CleanError::Uncleanable(reason)) => Some(reason),
        };
        partition.wake();
        // The missing room differs from one attempt to the next.
        let is_known = |it: &Retry| it.failure == failure || (it.refused.is_some() && refused.is_some());
        if let Some(failure) = &failure
            && !earlier.as_ref().is_some_and(is_known)
        {
            warn!(partition = %partition.id, failure, "the repair has failed, and will be tried again");
        }
        let stays_in_doubt = failure.is_some() && earlier.is_some() && log.producers_doubted_from().is_some();
        if (stays_in_doubt || refused.is_some() || partition.is_blocked_by_damage()) && partition.is_leader() {
            self.partitions.unfit.ask_for_successor(partition, partition.leader_epoch());
        }
        let is_hopeless = failure.is_some() || log.holes().iter().all(|hole| hole.search == Search::Lost);
        let (pause_ms, mut trouble) = earlier.map_or((250, None), |it| (it.pause_ms * 2, it.trouble));
        match &failure {
            Some(failure) => Trouble::Repair.keep(&mut trouble, &partition.id, failure),
            None => trouble = None,
        }
        let pause_ms = pause_ms.min(match refused {
            Some(_) => MAX_ROOMLESS_PAUSE_MS,
            None if is_hopeless => MAX_HOPELESS_PAUSE_MS,
            None => MAX_PAUSE_MS,
        });
        log.has_damage().then(|| Retry { due: monotonic().plus_ms(pause_ms), pause_ms, failure, trouble, refused })
    }

    async fn repair(&self, partition: &Partition, log: &Arc<Log>) -> Result<(), CleanError> {
        self.mend_suspects(partition, log).await?;
        for hole in log.holes() {
            self.close_hole(partition, log, hole).await?;
            self.mend_suspects(partition, log).await?;
        }
        self.restore_producers(partition, log).await
    }

    async fn mend_suspects(&self, partition: &Partition, log: &Arc<Log>) -> Result<(), CleanError> {
        // Readers may keep suspecting a segment in which nothing is found.
        for _ in 0..log.suspect_count() {
            let own = log.clone();
            let Some(mut mending) = on_disk(move || own.begin_mending(now())).await? else { break };
            let mended = loop {
                let step;
                (step, mending) = on_disk(move || Ok((mending.step()?, mending))).await?;
                match step {
                    MendingStep::More(bytes) => self.repair_pace.after(bytes).await,
                    MendingStep::Done(mended) => break mended,
                }
            };
            let Some(Mended { segment, part, has_holes }) = mended else { continue };
            if has_holes {
                warn!(partition = %partition.id, %segment, "a segment has damaged batches; looking for good copies");
            } else {
                warn!(partition = %partition.id, %segment, part, "repaired a damaged segment from its own batches");
                self.count_repair(partition, 0);
            }
        }
        Ok(())
    }

    async fn restore_producers(&self, partition: &Partition, log: &Arc<Log>) -> Result<(), CleanError> {
        let Some(from) = restorable_from(log) else { return Ok(()) };
        let own = log.clone();
        let tier_end = on_disk(move || Ok(own.producers_needed_from_tier(now())?)).await?;
        let (start, leads) = (log.start_offset(), partition.is_leader());
        let asked = self.others.of(partition.key()).filter(|_| from < start || tier_end.is_some()).unwrap_or_default();
        let mut answer = None;
        for node in &asked {
            answer = self.others.producers_below(*node, partition.key(), start).await.ok();
            if answer.is_some() {
                break;
            }
        }
        // Only a leader cannot wait for the others: it takes no idempotent write meanwhile.
        if answer.is_none() && !asked.is_empty() && !leads {
            return Ok(());
        }
        let elsewhere = answer.unwrap_or_else(|| log.producers_below(start));
        let unreadable = |error| CleanError::Uncleanable(format!("the producer state is in remote storage: {error}"));
        let in_tier = match tier_end {
            Some(end) => Some(producers_in_tier(&self.remote, partition, &elsewhere, end).await.map_err(unreadable)?),
            None => None,
        };
        let own = log.clone();
        on_disk(move || Ok(own.restore_producers(&elsewhere, in_tier, now())?)).await?;
        if log.producers_doubted_from().is_none() {
            info!(partition = %partition.id, %from, "restored the producer state after a repair");
        }
        Ok(())
    }

    pub(super) fn count_repair(&self, partition: &Partition, bytes: u64) {
        self.metrics.repairs.increment();
        self.metrics.repaired_bytes.add(bytes);
        let mut health = partition.health.lock();
        (health.repairs, health.last_repair) = (health.repairs.saturating_add(1), now());
    }
}

/// Returns the offset from which the producer state is in doubt, unless records above it are still awaited.
fn restorable_from(log: &Log) -> Option<Offset> {
    let from = log.producers_doubted_from()?;
    log.holes().iter().all(|hole| hole.offsets.end <= from || hole.search == Search::Lost).then_some(from)
}
