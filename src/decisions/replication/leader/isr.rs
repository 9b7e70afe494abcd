//! ISR expansion and shrinking: which change to propose, and what the controller's response means (KIP-497, KIP-903).
//!
//! ```text
//!               expand, shrink               Altered, or newer metadata
//!  no change  ------------------>  pending  ------------------------------>  no change
//!                                  |     ^
//!                                  +-----+  retriable error: send the same change again
//! ```
//!
//! The leader drops the pending change if the controller returns OPERATION_NOT_ATTEMPTED or INELIGIBLE_REPLICA. Errors
//! such as FENCED_LEADER_EPOCH mean that the leader's metadata is stale, so the change stays pending until newer
//! metadata arrives. All other errors are retriable.

use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionEpoch, Timestamp};

use super::progress::Progress;
use super::{BrokerView, Leader, LeaderEffects};

/// A new ISR to propose to the controller (one partition of AlterPartition).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change is based on.
    pub partition_epoch: PartitionEpoch,
    /// The new ISR. Each replica is paired with its broker epoch, or with -1 if the leader does not know that epoch.
    pub isr: Vec<(NodeId, BrokerEpoch)>,
}

/// The controller's response to an [`IsrChange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IsrChangeResult {
    /// The state of the partition after the change.
    Altered {
        /// The leader epoch.
        leader_epoch: LeaderEpoch,
        /// The partition epoch.
        partition_epoch: PartitionEpoch,
        /// The committed ISR.
        isr: Vec<NodeId>,
    },
    /// The controller rejected the change, or did not respond.
    Failed(ErrorCode),
}

/// The reason why followers cannot fetch, and should leave the ISR early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eviction {
    /// At least one follower cannot reach the leader. The fault may be on the leader's side.
    BrokenLink,
    /// The disk of each follower has stalled, so the fault is known to be the follower's.
    StalledDisk,
}

/// An ISR change in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingIsrChange {
    pub(super) isr_change: IsrChange,
    /// The replica being added; `None` for a shrink.
    ///
    /// The high watermark waits for this replica as soon as the change is proposed, because the controller may commit
    /// the change before the leader finds out. In a shrink, the high watermark still waits for the replicas being
    /// removed, until the controller accepts the change.
    pub(super) added: Option<NodeId>,
}

impl Leader {
    /// Handles the controller's response. `sent` is the ISR change that was requested.
    ///
    /// Also checks for lagging followers right away, because the leader could not propose a shrink while the change was
    /// in flight. Otherwise back-to-back expansions could starve the shrink that removes a dead follower.
    pub fn on_isr_change_result(
        &mut self,
        sent: &IsrChange,
        result: IsrChangeResult,
        now: Timestamp,
        brokers: &impl BrokerView,
    ) -> LeaderEffects {
        let Some(pending) = self.pending.as_ref().filter(|pending| pending.isr_change == *sent) else {
            return LeaderEffects::default(); // Newer metadata has superseded this change: ignore the response.
        };
        let was_expansion = pending.added.is_some();
        match result {
            IsrChangeResult::Altered { leader_epoch, partition_epoch, isr } => {
                if leader_epoch != self.leader_epoch || partition_epoch < self.partition_epoch {
                    return LeaderEffects::default();
                }
                self.assert_next_epochs(leader_epoch, partition_epoch);
                self.partition_epoch = partition_epoch;
                self.newcomers.retain(|id| !isr.contains(id));
                self.isr = isr;
                self.pending = None;
                self.on_tick(now, brokers)
            }
            // Drop the change: the controller did not apply it, and the local partition epoch is still current.
            IsrChangeResult::Failed(ErrorCode::OperationNotAttempted | ErrorCode::IneligibleReplica) => {
                self.pending = None;
                // Skip `on_tick` after a rejected shrink, or the same shrink would be proposed again at once.
                if was_expansion { self.on_tick(now, brokers) } else { self.advance_high_watermark(now, brokers) }
            }
            // The local state is stale: do not retry, and keep the change pending until newer metadata arrives.
            IsrChangeResult::Failed(
                ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::InvalidUpdateVersion
                | ErrorCode::InvalidRequest
                | ErrorCode::NewLeaderElected,
            ) => LeaderEffects::default(),
            // The controller may or may not have applied the change: retry the same request.
            IsrChangeResult::Failed(_) => LeaderEffects { isr_change: Some(sent.clone()), ..LeaderEffects::default() },
        }
    }

    /// Returns true while a change that adds a follower to the ISR is pending.
    pub fn is_expanding(&self) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.added.is_some())
    }

    /// Proposes `follower` for the ISR once its log end offset has reached both the high watermark and the start offset
    /// of this leader epoch.
    pub(super) fn expand(&mut self, follower: NodeId, brokers: &impl BrokerView) -> Option<IsrChange> {
        if self.pending.is_some() || self.isr.contains(&follower) {
            return None;
        }
        let progress = self.followers.get(&follower)?;
        let is_in_sync = progress.end() >= self.high_watermark && progress.end() >= self.epoch_start;
        let has_deleted_records = (Offset(0)..self.required_start).contains(&progress.start());
        if !is_in_sync || has_deleted_records || !self.is_eligible(follower, progress, brokers) {
            return None;
        }
        let isr = self.isr.iter().copied().chain([follower]).collect();
        Some(self.propose(isr, Some(follower), brokers))
    }

    /// Proposes an ISR without the followers that have lagged for too long, or are in an offline directory.
    pub(super) fn shrink(&mut self, now: Timestamp, brokers: &impl BrokerView) -> Option<IsrChange> {
        if self.pending.is_some() {
            return None;
        }
        let stays = |id: &NodeId| {
            let progress = self.followers.get(id).filter(|_| !self.is_offline(*id, brokers));
            *id == self.broker_id || progress.is_some_and(|it| it.is_caught_up(self.end, now, self.lag_max_ms))
        };
        let isr: Vec<NodeId> = self.isr.iter().copied().filter(stays).collect();
        (isr.len() < self.isr.len()).then(|| self.propose(isr, None, brokers))
    }

    /// Proposes an ISR without a follower whose disk is full, unless that would stop the high watermark.
    pub(super) fn spare(&mut self, follower: NodeId, brokers: &impl BrokerView) -> Option<IsrChange> {
        if self.pending.is_some() || !self.isr.contains(&follower) || self.isr.len() <= self.effective_min_isr() {
            return None;
        }
        let isr = self.isr.iter().copied().filter(|id| *id != follower).collect();
        Some(self.propose(isr, None, brokers))
    }

    /// Proposes an ISR without `followers`, which are known to be unable to fetch. If too few replicas would stay,
    /// proposes nothing. Removing only some of these followers would not help, because the high watermark would still
    /// wait for the others.
    pub fn evict(&mut self, followers: &[NodeId], cause: Eviction, brokers: &impl BrokerView) -> LeaderEffects {
        let isr = Vec::from_iter(self.isr.iter().copied().filter(|id| !followers.contains(id)));
        let is_enough = match cause {
            Eviction::BrokenLink => model::may_leave_isr_early(isr.len(), self.effective_min_isr()),
            Eviction::StalledDisk => isr.len() >= self.effective_min_isr(),
        };
        if self.pending.is_some() || isr.len() == self.isr.len() || !is_enough {
            return LeaderEffects::default();
        }
        for (_, progress) in self.followers.iter_mut().filter(|(id, _)| followers.contains(id)) {
            progress.forget_catching_up();
        }
        LeaderEffects { isr_change: Some(self.propose(isr, None, brokers)), ..LeaderEffects::default() }
    }

    /// Returns true if a follower may join the ISR. The follower must not have asked to be left out because of a full
    /// disk, its directory must be online, and its broker must be active. Its last fetch must have carried the
    /// registered broker epoch, or -1 (KIP-903).
    pub(super) fn is_eligible(&self, id: NodeId, progress: &Progress, brokers: &impl BrokerView) -> bool {
        if progress.is_spared || self.is_offline(id, brokers) {
            return false;
        }
        match (progress.broker_epoch(), brokers.active(id)) {
            (Some(seen), Some(registered)) => seen.0 == -1 || seen == registered,
            _ => false,
        }
    }

    /// Returns true if a replica is in an offline directory. It may have every record, but cannot append another.
    fn is_offline(&self, id: NodeId, brokers: &impl BrokerView) -> bool {
        let mut replicas = self.replicas.iter().zip(&self.directories);
        replicas.any(|(replica, directory)| *replica == id && brokers.is_offline(id, *directory))
    }

    fn propose(&mut self, isr: Vec<NodeId>, added: Option<NodeId>, brokers: &impl BrokerView) -> IsrChange {
        self.assert_proposal(&isr);
        let epoch_of = |id: NodeId| match id == self.broker_id {
            true => brokers.registered(id),
            // Send broker epoch -1 for a follower that has not fetched from this leader yet. The controller then cannot
            // check the follower's broker epoch. Even so, this cannot bring back a follower that the controller has
            // removed from the ISR: the removal has raised the partition epoch, so this change would be rejected as
            // stale.
            false => self.followers.get(&id).and_then(Progress::broker_epoch),
        };
        let isr = isr.into_iter().map(|id| (id, epoch_of(id).unwrap_or(BrokerEpoch(-1)))).collect();
        let (leader_epoch, partition_epoch) = (self.leader_epoch, self.partition_epoch);
        let isr_change = IsrChange { leader_epoch, partition_epoch, isr };
        self.pending = Some(PendingIsrChange { isr_change: isr_change.clone(), added });
        isr_change
    }
}
