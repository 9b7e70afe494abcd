//! The leader's state of a partition (`Partition.scala`): follower progress, in-sync replicas, high watermark.
//!
//! [`Leader`] owns no log and sends nothing. Drive it as follows:
//!
//! 1. Create it with [`Leader::new`] when this broker becomes leader, with the log end offset at that time.
//! 2. Call [`Leader::on_appended`] after each append, and [`Leader::on_follower_fetch`] for each follower fetch. Call
//!    [`Leader::on_metadata`] when the partition's metadata changes, [`Leader::on_brokers_changed`] when a broker
//!    registration changes, and [`Leader::on_config`] when the configuration changes.
//! 3. Call [`Leader::on_tick`] at least twice per `replica.lag.time.max.ms`, so that lagging followers leave the ISR.
//! 4. Each of these returns [`LeaderEffects`]. Publish the new high watermark, and send the ISR change to the
//!    controller (AlterPartition).
//! 5. Pass the response to [`Leader::on_isr_change_result`]. One ISR change is in flight at a time.
//! 6. Call [`Leader::protect`] before [`Leader::on_appended`] if the append has acks=all. After each event, ask
//!    [`Leader::next_sync`] whether to sync the log, and report the end of that sync with [`Leader::on_synced`].
//!
//! Drop the [`Leader`] when another broker becomes leader.

mod high_watermark;
mod invariants;
mod isr;
mod lone;
mod progress;
mod replica_selector;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use model::{BrokerEpoch, DirectoryId, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionEpoch, Timestamp};

pub use isr::{Eviction, IsrChange, IsrChangeResult};
pub use lone::LoneSync;
pub use progress::FollowerFetch;
pub use replica_selector::{Candidate, closest_replica};

use isr::PendingIsrChange;
use lone::Protection;
use progress::Progress;

/// The registration of a partition that this broker leads: its epochs, replicas and ISR in the cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionLeadership {
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch of this registration.
    pub partition_epoch: PartitionEpoch,
    /// All replicas, including this broker.
    pub replicas: Vec<NodeId>,
    /// The log directories of the replicas, in the same order. A replica without one counts as online.
    pub directories: Vec<DirectoryId>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
    /// The replicas that a reassignment adds, and that are neither in sync nor eligible to lead.
    pub newcomers: Vec<NodeId>,
}

/// The broker registrations in the metadata. The leader uses them to decide which replicas may join the ISR.
pub trait BrokerView {
    /// Returns the epoch of a broker's registration, if the broker is neither fenced nor in controlled shutdown.
    fn active(&self, broker: NodeId) -> Option<BrokerEpoch>;
    /// Returns the epoch of a broker's registration, whatever its state.
    fn registered(&self, broker: NodeId) -> Option<BrokerEpoch>;
    /// Returns true if a broker is registered and not fenced; it may be in controlled shutdown.
    fn is_alive(&self, broker: NodeId) -> bool;
    /// Returns true if a log directory of a broker has failed or is gone (KIP-858).
    fn is_offline(&self, _broker: NodeId, directory: DirectoryId) -> bool {
        directory == DirectoryId::LOST_DIR
    }
}

/// Actions for the caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct LeaderEffects {
    /// The new high watermark, if it advanced.
    pub high_watermark: Option<Offset>,
    /// The ISR change to send to the controller. No further change is proposed until its [`IsrChangeResult`] arrives.
    pub isr_change: Option<IsrChange>,
    /// True if a follower's log start offset changed, so the low watermark may have advanced.
    pub start_moved: bool,
}

/// One partition, led by this broker.
///
/// All `now` arguments must come from the same monotonic clock.
#[derive(Clone, Debug)]
pub struct Leader {
    broker_id: NodeId,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
    /// The log end offset when this leader epoch started. A follower below it cannot join the ISR, because the previous
    /// leader may have committed records up to this offset.
    epoch_start: Offset,
    replicas: Vec<NodeId>,
    directories: Vec<DirectoryId>,
    isr: Vec<NodeId>,
    /// The replicas that a reassignment adds, except those that have joined the ISR since the last metadata update.
    newcomers: Vec<NodeId>,
    pending: Option<PendingIsrChange>,
    followers: BTreeMap<NodeId, Progress>,
    /// The log start offset that a follower must have stored before it may join the ISR.
    required_start: Offset,
    end: Offset,
    high_watermark: Offset,
    min_insync: usize,
    lag_max_ms: i64,
    syncs_alone: bool,
    protection: Protection,
}

/// The configuration for ISR management.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsrConfig {
    /// `min.insync.replicas`.
    pub min_insync: usize,
    /// `replica.lag.time.max.ms`.
    pub lag_max_ms: i64,
    /// True if a leader that is alone in its ISR commits acks=all records only once they are on its disk.
    pub syncs_alone: bool,
}

impl Leader {
    /// Starts a leader epoch on a broker that has just become the partition's leader.
    ///
    /// `end` is the log end offset, and `high_watermark` is the high watermark that this replica learned as a follower.
    pub fn new(
        broker_id: NodeId,
        leadership: PartitionLeadership,
        end: Offset,
        high_watermark: Offset,
        config: IsrConfig,
        now: Timestamp,
        brokers: &impl BrokerView,
    ) -> (Self, LeaderEffects) {
        debug_assert!(high_watermark <= end, "the high watermark should not pass the log end offset");
        let mut leader = Self {
            broker_id,
            leader_epoch: leadership.leader_epoch,
            partition_epoch: leadership.partition_epoch,
            epoch_start: end,
            replicas: Vec::new(),
            directories: Vec::new(),
            isr: Vec::new(),
            newcomers: Vec::new(),
            pending: None,
            followers: BTreeMap::new(),
            required_start: Offset::NONE,
            end,
            high_watermark,
            min_insync: config.min_insync,
            lag_max_ms: config.lag_max_ms,
            syncs_alone: config.syncs_alone,
            protection: Protection::of_inherited(end),
        };
        leader.update_assignment_and_isr(leadership);
        for (id, progress) in &mut leader.followers {
            progress.reset_for_new_leader(leader.isr.contains(id), now);
        }
        let effects = leader.advance_high_watermark(now, brokers);
        (leader, effects)
    }

    /// Applies a newer registration of the partition, in which this broker is still the leader; the leader epoch may be
    /// higher.
    ///
    /// Ignores a registration whose partition epoch is not newer. This happens when an AlterPartition response arrives
    /// before the metadata for the same change. By then, the leader may have proposed another ISR change, and applying
    /// the metadata would drop that pending change. The high watermark could then advance past a replica that is
    /// joining the ISR.
    pub fn on_metadata(
        &mut self,
        leadership: PartitionLeadership,
        now: Timestamp,
        brokers: &impl BrokerView,
    ) -> LeaderEffects {
        if leadership.partition_epoch <= self.partition_epoch || leadership.leader_epoch < self.leader_epoch {
            return LeaderEffects::default();
        }
        self.assert_next_epochs(leadership.leader_epoch, leadership.partition_epoch);
        let is_new_epoch = leadership.leader_epoch > self.leader_epoch;
        // Metadata updates can skip leader epochs. After a gap, follower progress must be reset: another broker may
        // have led in between, and the followers may have truncated.
        let is_consecutive = leadership.leader_epoch.0 == self.leader_epoch.0 + 1;
        self.leader_epoch = leadership.leader_epoch;
        // The controller may remove a silent follower from an ISR without fencing its broker. The follower would still
        // count as caught up and eligible to join, so stop the high watermark from waiting for it.
        for removed in self.isr.iter().filter(|id| !leadership.isr.contains(id)) {
            if let Some(progress) = self.followers.get_mut(removed) {
                progress.forget_catching_up();
            }
        }
        self.update_assignment_and_isr(leadership);
        if is_new_epoch {
            self.epoch_start = self.end;
            for (id, progress) in &mut self.followers {
                match is_consecutive {
                    true => progress.reset_for_new_epoch(self.isr.contains(id), self.end, now),
                    false => progress.reset_for_new_leader(self.isr.contains(id), now),
                }
            }
        }
        self.advance_high_watermark(now, brokers)
    }

    /// Applies a changed configuration.
    pub fn on_config(&mut self, config: IsrConfig, now: Timestamp, brokers: &impl BrokerView) -> LeaderEffects {
        self.min_insync = config.min_insync;
        self.lag_max_ms = config.lag_max_ms;
        self.syncs_alone = config.syncs_alone;
        self.advance_high_watermark(now, brokers)
    }

    /// Applies changed broker registrations. A caught-up follower outside the ISR holds back the high watermark while
    /// it is eligible to join, so fencing it may let the high watermark advance.
    pub fn on_brokers_changed(&mut self, now: Timestamp, brokers: &impl BrokerView) -> LeaderEffects {
        self.advance_high_watermark(now, brokers)
    }

    /// Keeps followers out of the ISR until they have deleted the records below `start`. Otherwise a follower could
    /// become leader and serve the deleted records again.
    pub fn require_start(&mut self, start: Offset) {
        self.required_start = self.required_start.max(start);
    }

    /// Updates the log end offset after an append, and after its sync if it needs one.
    pub fn on_appended(&mut self, end: Offset, now: Timestamp, brokers: &impl BrokerView) -> LeaderEffects {
        self.end = self.end.max(end);
        self.advance_high_watermark(now, brokers)
    }

    /// Updates a follower's progress from its fetch. The fetch offset is the follower's log end offset.
    ///
    /// # Errors
    /// [`ErrorCode::UnknownLeaderEpoch`] if the follower is not a replica according to this broker's metadata,
    /// [`ErrorCode::NotLeaderOrFollower`] if its broker epoch is older than the registered one. In both cases the fetch
    /// is ignored.
    pub fn on_follower_fetch(
        &mut self,
        fetch: FollowerFetch,
        now: Timestamp,
        brokers: &impl BrokerView,
    ) -> Result<LeaderEffects, ErrorCode> {
        let Some(progress) = self.followers.get_mut(&fetch.follower) else { return Err(ErrorCode::UnknownLeaderEpoch) };
        let current = brokers.registered(fetch.follower);
        if fetch.broker_epoch.0 != -1 && current.is_some_and(|current| current > fetch.broker_epoch) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let start_moved = progress.start() != fetch.log_start;
        let end_moved = progress.on_fetch(&fetch, self.end, now);
        let isr_change =
            if fetch.is_spared { self.spare(fetch.follower, brokers) } else { self.expand(fetch.follower, brokers) };
        let may_advance = end_moved || fetch.is_spared;
        let effects = if may_advance { self.advance_high_watermark(now, brokers) } else { LeaderEffects::default() };
        Ok(LeaderEffects { isr_change, start_moved, ..effects })
    }

    /// Proposes to remove lagging followers from the ISR: those that have not caught up within the last
    /// `replica.lag.time.max.ms`. Followers outside the ISR that have lagged for that long stop holding back the high
    /// watermark.
    pub fn on_tick(&mut self, now: Timestamp, brokers: &impl BrokerView) -> LeaderEffects {
        let isr_change = self.shrink(now, brokers);
        LeaderEffects { isr_change, ..self.advance_high_watermark(now, brokers) }
    }

    /// Returns the leader epoch.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Returns the partition epoch that this leader knows.
    pub fn partition_epoch(&self) -> PartitionEpoch {
        self.partition_epoch
    }

    /// Returns the highest offset that was passed to [`Leader::new`] or [`Leader::on_appended`].
    pub fn end(&self) -> Offset {
        self.end
    }

    /// Returns the high watermark. All records below it are committed.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns the lowest log start offset of all live replicas, or -1 while one of them has not fetched yet
    /// (`Partition.lowWatermarkIfLeader`). `start` is the log start offset of this replica. A replica that is down also
    /// counts, as long as it could be elected without catching up first.
    pub fn low_watermark(&self, start: Offset, brokers: &impl BrokerView) -> Offset {
        let may_lead = |id: &NodeId| self.isr.contains(id) || self.check_min_isr().is_err();
        let alive = self.followers.iter().filter(|(id, _)| brokers.is_alive(**id) || may_lead(id));
        alive.map(|(_, progress)| progress.start()).fold(start, Offset::min)
    }

    /// Returns the offset up to which a follower has fetched; -1 until its first fetch.
    pub fn end_of(&self, follower: NodeId) -> Option<Offset> {
        self.followers.iter().find(|(id, _)| **id == follower).map(|(_, progress)| progress.end())
    }

    /// Returns the log end offset when this leader epoch started.
    pub fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// Returns the ISR that the controller has committed. A pending ISR change is not included.
    pub fn isr(&self) -> &[NodeId] {
        &self.isr
    }

    /// Replaces the replicas and the ISR with those from the metadata, and drops any pending ISR change.
    fn update_assignment_and_isr(&mut self, leadership: PartitionLeadership) {
        self.partition_epoch = leadership.partition_epoch;
        let broker_id = self.broker_id;
        self.followers.retain(|id, _| leadership.replicas.contains(id));
        for id in leadership.replicas.iter().filter(|id| **id != broker_id) {
            self.followers.entry(*id).or_default();
        }
        self.replicas = leadership.replicas;
        self.directories = leadership.directories;
        self.isr = leadership.isr;
        self.newcomers = leadership.newcomers;
        self.pending = None;
    }
}
