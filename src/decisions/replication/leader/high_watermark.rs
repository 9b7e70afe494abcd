//! The high watermark, and the outcome of appends with acks=all.

use model::{ErrorCode, NodeId, Offset, Timestamp};

use super::progress::{FollowerFetch, Progress};
use super::{BrokerView, Leader, LeaderEffects};

impl Leader {
    /// Advances the high watermark to the lowest log end offset of the replicas in the maximal ISR (see
    /// [`Leader::in_maximal_isr`]). The high watermark also waits for followers that have caught up and may join the
    /// ISR, and for the sync of a leader that is alone in its ISR (see [`Leader::commit_limit`]).
    ///
    /// Does nothing with fewer than `min.insync.replicas` in the ISR (KIP-966).
    pub(super) fn advance_high_watermark(&mut self, now: Timestamp, brokers: &impl BrokerView) -> LeaderEffects {
        if self.isr.len() < self.effective_min_isr() {
            return LeaderEffects::default();
        }
        let mut committed = self.commit_limit();
        for (id, progress) in self.followers.iter().filter(|(_, progress)| progress.end() < self.end) {
            if progress.end() < committed && self.waits_for(*id, progress, now, brokers) {
                committed = progress.end();
            }
        }
        if committed <= self.high_watermark {
            return LeaderEffects::default();
        }
        self.assert_next_high_watermark(committed);
        self.high_watermark = committed;
        LeaderEffects { high_watermark: Some(committed), ..LeaderEffects::default() }
    }

    /// Checks that the ISR is large enough for an append with acks=all.
    ///
    /// # Errors
    /// [`ErrorCode::NotEnoughReplicas`] with fewer than `min.insync.replicas` in the ISR.
    pub fn check_min_isr(&self) -> Result<(), ErrorCode> {
        match self.isr.len() < self.effective_min_isr() {
            true => Err(ErrorCode::NotEnoughReplicas),
            false => Ok(()),
        }
    }

    /// Returns the outcome of an acks=all append that ends at `end_offset` (exclusive), or `None` until the high
    /// watermark reaches that offset (`Partition.checkEnoughReplicasReachOffset`).
    pub fn acknowledged(&self, end_offset: Offset) -> Option<Result<(), ErrorCode>> {
        if self.high_watermark < end_offset {
            return None;
        }
        let maximal_isr_size = self.replicas.iter().filter(|id| self.in_maximal_isr(**id)).count();
        Some(match maximal_isr_size < self.effective_min_isr() {
            true => Err(ErrorCode::NotEnoughReplicasAfterAppend),
            false => Ok(()),
        })
    }

    /// Returns true if every follower in the maximal ISR has the records below `end`. Unlike the high watermark, this
    /// check still makes progress while the ISR is smaller than `min.insync.replicas`.
    pub fn is_replicated(&self, end: Offset) -> bool {
        self.followers.iter().all(|(id, progress)| progress.end() >= end || !self.in_maximal_isr(*id))
    }

    /// Returns true if the partition has other replicas.
    pub fn has_followers(&self) -> bool {
        !self.followers.is_empty()
    }

    /// Returns `min.insync.replicas`, limited to the number of replicas.
    ///
    /// Unlike in Kafka, that number includes a replica that a reassignment adds only once the replica has been in sync.
    /// Otherwise adding a replica could raise the minimum and stop writes.
    ///
    /// Kafka's controller relies on nothing being committed while a partition has an eligible leader replica (ELR).
    /// That still holds. An eligible replica is outside the ISR but is included in the number of replicas, so the ISR
    /// stays below the minimum.
    pub fn effective_min_isr(&self) -> usize {
        self.min_insync.min(self.followers.len().saturating_sub(self.newcomers.len()) + 1)
    }

    /// Returns true if the high watermark will wait for a follower once this fetch is recorded. Such a follower must
    /// not be throttled, because writes with acks=all would wait for the throttle.
    pub fn will_wait_for(&self, fetch: &FollowerFetch, now: Timestamp, brokers: &impl BrokerView) -> bool {
        let Some(mut progress) = self.followers.get(&fetch.follower).copied() else { return false };
        progress.on_fetch(fetch, self.end, now);
        self.waits_for(fetch.follower, &progress, now, brokers)
    }

    fn waits_for(&self, id: NodeId, progress: &Progress, now: Timestamp, brokers: &impl BrokerView) -> bool {
        self.in_maximal_isr(id) || self.would_join_isr(id, progress, now, brokers)
    }

    /// Returns true if a follower outside the ISR has caught up and is eligible to join. The high watermark waits for
    /// such a follower. Otherwise the follower might never reach the high watermark, which it must do to rejoin the
    /// ISR.
    fn would_join_isr(&self, id: NodeId, progress: &Progress, now: Timestamp, brokers: &impl BrokerView) -> bool {
        progress.is_caught_up(self.end, now, self.lag_max_ms) && self.is_eligible(id, progress, brokers)
    }

    /// Returns true for replicas in the maximal ISR: the committed ISR, plus any replica that a pending ISR change
    /// would add.
    fn in_maximal_isr(&self, id: NodeId) -> bool {
        self.isr.contains(&id) || self.pending.as_ref().is_some_and(|pending| pending.added == Some(id))
    }
}
