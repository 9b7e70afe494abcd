//! One attempt to repair a replica: its suspect segments, then the holes that they leave, then its producer state.

use std::sync::Arc;

use host::clock::{monotonic, now};
use model::Offset;
use replication::producers::Producers;
use storage::log::{CleanError, Log, Mended, Mending, MendingStep, Search};
use tracing::{info, warn};

use super::recurrence::{Place, Recurring};
use super::{Healing, on_disk};
use crate::partition::Partition;
use crate::read::remote::producers_in_tier;

impl Healing {
    /// Repairs as much of a replica's damage as is possible now. A segment or a range of offsets that is damaged again
    /// after every repair is left alone, and returned.
    pub(super) async fn repair(&self, partition: &Partition, log: &Arc<Log>) -> Result<Option<Recurring>, CleanError> {
        let mut given_up = self.mend_suspects(partition, log).await?;
        for hole in log.repair().holes() {
            if let Err(recurring) = self.check_recurrence(partition, Place::Hole(hole.offsets.start)) {
                given_up = Some(recurring);
                continue;
            }
            match self.close_hole(partition, log, hole).await {
                // The hole at the end of a segment cannot be filled while that stays suspect.
                Err(CleanError::Interrupted) if given_up.is_some() => continue,
                result => result?,
            }
            // New batches can make the transaction index of the next segment suspect.
            given_up = given_up.or(self.mend_suspects(partition, log).await?);
        }
        self.restore_producers(partition, log).await?;
        Ok(given_up)
    }

    /// Checks the segments that are suspected of damage, and repairs what can be repaired without another replica.
    /// Takes them in offset order, because the check of a segment needs the producer state of the segments before it.
    /// Stops at a segment whose damage keeps recurring, and returns that segment.
    async fn mend_suspects(&self, partition: &Partition, log: &Arc<Log>) -> Result<Option<Recurring>, CleanError> {
        // Limit the loop to the number of segments that are suspected of damage now. Otherwise it might never end,
        // because readers may keep reporting a segment in which the check finds no damage.
        for _ in 0..log.repair().suspect_count() {
            let Some(base) = log.repair().first_suspect_base() else { break };
            if let Err(recurring) = self.check_recurrence(partition, Place::Segment(base)) {
                return Ok(Some(recurring));
            }
            let log = log.clone();
            let Some(mending) = on_disk(move || Mending::begin(&log, now())).await? else { break };
            let Some(Mended { segment, part, has_holes }) = self.mend(mending).await? else { continue };
            self.count_recurrence(partition, Place::Segment(segment));
            if has_holes {
                warn!(partition = %partition.id, %segment, "a segment has damaged batches; looking for good copies");
            } else {
                warn!(partition = %partition.id, %segment, part, "repaired a damaged segment from its own batches");
                self.count_repair(partition, 0);
            }
        }
        Ok(None)
    }

    /// Checks and repairs one segment, within the rate limit for repairs. Returns `None` if the segment was sound.
    async fn mend(&self, mut mending: Mending) -> Result<Option<Mended>, CleanError> {
        loop {
            let step;
            (step, mending) = on_disk(move || Ok((mending.step()?, mending))).await?;
            match step {
                MendingStep::More(bytes) => self.repair_pace.after(bytes).await,
                MendingStep::Done(mended) => return Ok(mended),
            }
        }
    }

    /// Rebuilds the producer state by replaying the log, if damage has made that state invalid. Records that are no
    /// longer on this disk cannot be replayed here, so the state that they built comes from another replica and from
    /// remote storage.
    async fn restore_producers(&self, partition: &Partition, log: &Arc<Log>) -> Result<(), CleanError> {
        let Some(from) = restorable_from(log) else { return Ok(()) };
        let own = log.clone();
        let tier_end = on_disk(move || Ok(own.repair().producers_needed_from_tier(now())?)).await?;
        if tier_end.is_some() {
            // First make sure that remote storage and this disk together have all batches. If a batch existed only on
            // another replica's disk, the replay would miss it, and the producer state would not know of that batch's
            // transaction.
            if self.check_tiered_head(partition).await.is_none() {
                let reason = "the producer state is in remote storage, or on a replica that does not answer";
                return Err(CleanError::Uncleanable(reason.to_owned()));
            }
            if restorable_from(log).is_none() {
                return Ok(());
            }
        }
        let start = log.start_offset();
        let below_start = if from < start || tier_end.is_some() {
            let Some(producers) = self.ask_for_producers(partition, log, start).await else { return Ok(()) };
            producers
        } else {
            log.producers_below(start)
        };
        let mut in_tier = None;
        if let Some(end) = tier_end {
            match producers_in_tier(&self.remote, partition, &below_start, end).await {
                Ok(producers) => in_tier = Some(producers),
                Err(error) => {
                    return Err(CleanError::Uncleanable(format!("the producer state is in remote storage: {error}")));
                }
            }
        }
        let own = log.clone();
        on_disk(move || Ok(own.repair().restore_producers(&below_start, in_tier, now())?)).await?;
        if log.repair().producers_invalid_from().is_none() {
            info!(partition = %partition.id, %from, "restored the producer state after a repair");
        }
        Ok(())
    }

    /// Returns the producer state for the batches below `start`, preferably from another replica. If no other replica
    /// answers, a leader uses what its own log knows. A follower gets `None` instead, and should ask again later.
    async fn ask_for_producers(&self, partition: &Partition, log: &Log, start: Offset) -> Option<Producers> {
        // A leader cannot wait, because it accepts no idempotent write while its producer state is invalid.
        let can_wait = !partition.is_leader();
        let others = self.others.of(partition.key()).unwrap_or_default();
        for node in &others {
            if let Ok(producers) = self.others.producers_below(*node, partition.key(), start).await {
                return Some(producers);
            }
        }
        if can_wait && !others.is_empty() {
            return None;
        }
        Some(log.producers_below(start))
    }

    /// Counts a finished repair for the metrics and for health.
    pub(super) fn count_repair(&self, partition: &Partition, bytes: u64) {
        self.metrics.repairs.increment();
        self.metrics.repaired_bytes.add(bytes);
        let mut health = partition.health.lock();
        health.repairs = health.repairs.saturating_add(1);
        health.last_repair = now();
    }

    pub(super) fn count_recurrence(&self, partition: &Partition, place: Place) {
        self.recurrences.lock().count(partition.key(), place, monotonic());
    }

    pub(super) fn check_recurrence(&self, partition: &Partition, place: Place) -> Result<(), Recurring> {
        self.recurrences.lock().check(partition.key(), place)
    }
}

/// Returns the offset from which the producer state must be rebuilt. Returns `None` if the state is valid. Also returns
/// `None` while damaged records above that offset may still be repaired, because the rebuild needs them.
pub(super) fn restorable_from(log: &Log) -> Option<Offset> {
    let from = log.repair().producers_invalid_from()?;
    let awaits_records = log.repair().holes().iter().any(|hole| hole.offsets.end > from && hole.search != Search::Lost);
    if awaits_records { None } else { Some(from) }
}
