//! A partition with a replica on this broker, as its leader or as a follower (Kafka's `Partition`).

mod contact;
mod extent;
mod following;
mod future_replica;
mod health;
mod invariants;
mod last_use;
mod leading;
mod lone_syncs;
mod mirrored;
mod queries;
mod rest;
mod role_lock;
mod space;
mod standing;
mod successor;
mod syncs;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use host::sync::Mutex;
use model::{ErrorCode, LeaderEpoch, NodeId, Timestamp, TopicId, TopicPartition};
use replication::follower::TopicIdPartition;
use replication::leader::{
    FollowerFetch, IsrChange, IsrChangeResult, IsrConfig, Leader, LeaderEffects, PartitionLeadership,
};
use replication::validate::Rules;
use storage::log::{Log, StorageError};
use telemetry::{ReplicaTraffic, TopicMetrics};

use crate::brokers::Brokers;
use crate::purgatory::{Alarms, DelayedFetches, Watchers};
pub(crate) use contact::InSyncFollower;
pub use following::{FetchedRecords, FollowerError};
pub use future_replica::{FutureReplica, ReplaceLogError};
pub use last_use::LastUse;
pub use leading::{Acks, LeaderAppend, LeaderAppendError};
pub use mirrored::Copied;
use role_lock::RoleLock;
pub use space::Membership;
pub use standing::Standing;

/// How long a change of the role waits for the writes in progress, before it suspends the replica instead.
const ROLE_PATIENCE: Duration = Duration::from_millis(500);
/// How long a change between leader and follower waits for the writes in progress, if the disk is known to be slow. The
/// wait is short, because the replicas change their roles one after the other, so their waits add up.
const ROLE_PATIENCE_IF_SLOW: Duration = Duration::from_millis(20);

/// This broker's replica of a partition. It holds the log and the role (leader or follower).
///
/// The replica starts as a follower. The metadata publisher calls [`Partition::become_leader`] or
/// [`Partition::become_follower`] for each change of the partition. On a leader, produce requests and coordinators call
/// [`Partition::append`], then poll [`Partition::acknowledged`] until an acks=all append is replicated. Each follower
/// fetch is passed to [`Partition::on_follower_fetch`]. On a follower, the fetcher calls
/// [`Partition::append_as_follower`] and [`Partition::truncate_to`]. If a method returns an [`IsrChange`], the caller
/// must queue it for the controller (see `isr.rs`).
pub struct Partition {
    /// Topic name and partition index.
    pub id: TopicPartition,
    /// The id of the topic.
    pub topic_id: TopicId,
    /// Fetches of consumers, parked until enough records are committed.
    pub consumer_fetches: DelayedFetches,
    /// Share fetches, parked until the high watermark moves.
    pub share_fetches: Watchers,
    /// Fetches of followers, parked until enough records are appended, committed or not.
    pub follower_fetches: DelayedFetches,
    /// The fetch sessions of followers in which this partition *rests*: their fetches leave it out while it is idle.
    follower_alarms: Alarms,
    /// The fetch sessions of consumers in which this partition rests.
    consumer_alarms: Alarms,
    /// The task that moves this replica to another log directory, parked until records are appended.
    pub log_dir_move: Watchers,
    /// Coordinator writes and acks=all produce requests, parked until the high watermark passes their records or the
    /// leadership ends (`DelayedProduce`).
    pub delayed_produces: Watchers,
    /// DeleteRecords requests, parked until the low watermark reaches their offset or the leadership ends
    /// (`DelayedDeleteRecords`).
    pub delayed_deletes: Watchers,
    /// The topic's traffic counters, shared by its partitions.
    pub metrics: Arc<TopicMetrics>,
    /// The rates at which clients write to this replica and read from it.
    pub traffic: ReplicaTraffic,
    /// When clients have last written to this replica and read from it.
    pub last_use: LastUse,
    /// Validation rules for record batches, from the topic's configuration.
    pub rules: ArcSwap<Rules>,
    /// True if no other replica has led the partition since this one did.
    pub was_last_leader: AtomicBool,
    pub(crate) health: Mutex<health::Health>,
    /// True while this replica is being added by a reassignment of the kind that the controller begins by itself.
    pub(crate) is_being_added: AtomicBool,
    pub(crate) planned_change: successor::PlannedChange,
    /// True while a reassignment is moving the partition to a single replica.
    pub(crate) is_moving_to_one: AtomicBool,
    /// True if a shutdown has ended the leadership of the partition's only replica. No other replica can replace its
    /// records, so the appends that were waiting for a sync are still acknowledged after it. If they failed, a producer
    /// without idempotence would store them a second time.
    finishes_lone_syncs: AtomicBool,
    /// Held by a leader from the start of an append until the leader state knows of it. Otherwise an acks=1 append could
    /// be reported first, and take the high watermark past an earlier acks=all append that still needs its sync.
    appending: Mutex<()>,
    /// Held by a fetcher while it changes the log. The value counts how often the partition was assigned to a fetcher,
    /// so that work from an earlier assignment can be recognized as outdated.
    pub(crate) fetching: Mutex<u64>,
    /// Held while a request starts or cancels a move to another log directory.
    pub(crate) altering: Mutex<()>,
    membership: Mutex<Membership>,
    /// The [`Standing`].
    standing: AtomicUsize,
    /// True if the replica should have changed its role (leader or follower), but a write or a sync of its log is still
    /// in progress and blocks the change. `role` is outdated meanwhile, and the replica neither leads nor follows.
    is_suspended: AtomicBool,
    contact: contact::Contact,
    syncs: syncs::Syncs,
    /// Appends hold this lock, so that no append is in progress when the role changes or the log is replaced.
    role: RoleLock,
    log: ArcSwap<Log>,
    /// The future replica, while this replica is moving to another log directory. The `role` lock is held, and so
    /// blocks writes to the log, both when a move begins and when it completes.
    future: ArcSwapOption<FutureReplica>,
    brokers: Arc<Brokers>,
    leader_epoch: AtomicI32,
    min_insync_replicas: AtomicI32,
    leader_throttled: AtomicBool,
    follower_throttled: AtomicBool,
}

#[expect(clippy::large_enum_variant, reason = "a box would cost each append an indirection")]
enum Role {
    Leader {
        leader: Mutex<Leader>,
        /// Identifies one uninterrupted period in which this broker leads the partition. It is unrelated to Raft's
        /// terms. Re-electing the current leader bumps the leader epoch, but does not start a new term. Within one term
        /// the log is never truncated.
        leader_term: u64,
        /// The end of the last append that was acknowledged before it was replicated (acks=0 or acks=1).
        acknowledged_early: AtomicI64,
    },
    Follower {
        /// The `leader_term` in which this broker last led the partition, or 0 if it never has.
        last_term: u64,
    },
}

impl Partition {
    /// Creates a follower with its log.
    pub fn new(id: TopicPartition, topic_id: TopicId, log: Arc<Log>, rules: Rules, brokers: Arc<Brokers>) -> Self {
        Self {
            id,
            topic_id,
            log: ArcSwap::new(log),
            future: ArcSwapOption::empty(),
            consumer_fetches: DelayedFetches::default(),
            share_fetches: Watchers::default(),
            follower_fetches: DelayedFetches::default(),
            follower_alarms: Alarms::default(),
            consumer_alarms: Alarms::default(),
            log_dir_move: Watchers::default(),
            delayed_produces: Watchers::default(),
            delayed_deletes: Watchers::default(),
            metrics: Arc::default(),
            traffic: ReplicaTraffic::new(host::clock::uptime()),
            last_use: LastUse::new(host::clock::uptime()),
            rules: ArcSwap::from_pointee(rules),
            was_last_leader: AtomicBool::new(false),
            health: Mutex::default(),
            is_being_added: AtomicBool::new(false),
            planned_change: successor::PlannedChange::default(),
            is_moving_to_one: AtomicBool::new(false),
            finishes_lone_syncs: AtomicBool::new(false),
            appending: Mutex::default(),
            fetching: Mutex::default(),
            altering: Mutex::default(),
            membership: Mutex::default(),
            standing: AtomicUsize::new(Standing::Serving as usize),
            is_suspended: AtomicBool::new(false),
            contact: contact::Contact::default(),
            syncs: syncs::Syncs::default(),
            role: RoleLock::new(Role::Follower { last_term: 0 }),
            brokers,
            leader_epoch: AtomicI32::new(LeaderEpoch::NONE.0),
            min_insync_replicas: AtomicI32::new(1),
            leader_throttled: AtomicBool::new(false),
            follower_throttled: AtomicBool::new(false),
        }
    }

    /// Returns the topic id and the index.
    pub fn key(&self) -> TopicIdPartition {
        (self.topic_id, self.id.partition)
    }

    /// Returns the current log. Call this again after waiting: a move to another log directory replaces the log.
    pub fn log(&self) -> Arc<Log> {
        self.log.load_full()
    }

    /// Counts record bytes that are sent to a consumer.
    pub fn count_consumed(&self, bytes: u64) {
        self.metrics.bytes_out.add(bytes);
        self.traffic.add_out(bytes, host::clock::uptime());
    }

    /// Makes this broker the leader of the partition, or updates the ISR and replicas if it already leads
    /// (`makeLeader`). If a write to the log takes too long, the replica is suspended instead, and the call must be
    /// repeated later.
    ///
    /// # Errors
    /// The log is offline or closed, and cannot start the new leader epoch.
    pub fn become_leader(
        self: &Arc<Self>,
        me: NodeId,
        leadership: PartitionLeadership,
        lag_max_ms: i64,
    ) -> Result<(), StorageError> {
        let now = host::clock::uptime();
        let (epoch, isr_config) = (leadership.leader_epoch, self.isr_config(lag_max_ms));
        let update = |leader: &mut Leader, leadership| {
            let config_effects = leader.on_config(isr_config, now, &*self.brokers);
            let effects = leader.on_metadata(leadership, now, &*self.brokers);
            LeaderEffects { high_watermark: effects.high_watermark.or(config_effects.high_watermark), ..effects }
        };
        if self.has_role(true, epoch) {
            // The role does not change, so there is no need to wait for appends or to block them.
            let _ = self.decide(|leader, _| Ok(update(leader, leadership)));
            self.delayed_deletes.wake();
            self.end_rests();
            return Ok(());
        }
        let Some(mut role) = self.role.try_write(self.role_patience()) else {
            self.suspend();
            return Ok(());
        };
        // If the leader epoch has risen by more than one, another broker may have led in between. `Leader` must then
        // start the new epoch at the true end of the log. While syncs are pending it does not know that end, because it
        // learns of appended records only after their sync. So postpone the change until the syncs are done.
        // A follower waits for its syncs too, because a new `Leader` may commit all that the log has.
        let was_follower = matches!(*role, Role::Follower { .. });
        if self.syncs.are_pending() && (was_follower || epoch.0 - 1 > self.leader_epoch().0) {
            self.suspend();
            return Ok(());
        }
        if epoch > self.leader_epoch() || was_follower {
            // Start the epoch now, not with its first record, so that OffsetForLeaderEpoch can return where the
            // previous epoch ended.
            self.log().begin_epoch(epoch)?;
        }
        self.log().set_leading(true, host::clock::now());
        let effects = match &mut *role {
            Role::Leader { leader, .. } => update(leader.get_mut(), leadership),
            Role::Follower { last_term } => {
                let (end, high_watermark) = (self.log().end_offset(), self.log().high_watermark());
                let (mut leader, mut effects) =
                    Leader::new(me, leadership, end, high_watermark, isr_config, now, &*self.brokers);
                leader.require_start(self.log().start_offset());
                if self.log().recovery_point() >= end {
                    let synced = leader.on_synced(None, end, now, &*self.brokers);
                    effects.high_watermark = synced.high_watermark.or(effects.high_watermark);
                }
                // Assume that an earlier leader has acknowledged all records in the log before they were replicated.
                let acknowledged_early = AtomicI64::new(end.0);
                *role = Role::Leader { leader: Mutex::new(leader), leader_term: *last_term + 1, acknowledged_early };
                self.traffic.restart(now);
                effects
            }
        };
        self.leader_epoch.store(epoch.0, Ordering::Release);
        self.is_suspended.store(false, Ordering::Release);
        // Update the high watermark before releasing the lock on `role`. After that, a move to another log directory
        // may replace the log, and the new log would miss the update.
        self.apply_effects(&self.log(), &effects);
        if let Role::Leader { leader, leader_term, .. } = &mut *role {
            self.start_lone_sync(leader.get_mut(), *leader_term);
        }
        self.assert_role(&role);
        drop(role);
        // Wake DeleteRecords requests: they may be waiting for a replica that has just been removed from the partition.
        self.delayed_deletes.wake();
        self.end_rests();
        Ok(())
    }

    /// Makes this broker a follower (`makeFollower`). Also called when the partition has no leader. May suspend the
    /// replica instead, as [`Partition::become_leader`] does.
    pub fn become_follower(&self, epoch: LeaderEpoch) {
        if self.has_role(false, epoch) {
            return self.wake();
        }
        let Some(mut role) = self.role.try_write(self.role_patience()) else { return self.suspend() };
        // A follower's fetch tells the leader that all records below the fetch offset are safely stored. So this
        // replica must not start to follow until the syncs that it began as the leader have ended.
        if self.syncs.are_pending() {
            return self.suspend();
        }
        if let Role::Leader { ref leader, leader_term, .. } = *role {
            let is_only_replica = !leader.lock().has_followers();
            let finishes = is_only_replica && self.brokers.shutdown.has_begun() && self.log().config().syncs_alone;
            self.finishes_lone_syncs.store(finishes, Ordering::Relaxed);
            *role = Role::Follower { last_term: leader_term };
            self.traffic.restart(host::clock::uptime());
            self.log().set_leading(false, host::clock::now());
        }
        self.leader_epoch.store(epoch.0, Ordering::Release);
        self.is_suspended.store(false, Ordering::Release);
        self.assert_role(&role);
        drop(role);
        self.wake();
    }

    /// Returns true if this broker leads, or follows, in `epoch` already.
    fn has_role(&self, leads: bool, epoch: LeaderEpoch) -> bool {
        !self.is_suspended() && self.is_leader() == leads && self.leader_epoch() == epoch
    }

    /// Returns how long a change of the role may wait for the writes in progress. There is no wait if an earlier
    /// attempt has already suspended the replica. A suspended replica begins no new appends, so either the lock is free
    /// by now, or an earlier write or sync is still waiting for the disk.
    fn role_patience(&self) -> Duration {
        if self.is_suspended() {
            return Duration::ZERO;
        }
        if self.log.load().disk().is_slow() { ROLE_PATIENCE_IF_SLOW } else { ROLE_PATIENCE }
    }

    /// Stops leading and following until the next change of the role, without waiting for writes in progress.
    fn suspend(&self) {
        if !self.is_suspended.swap(true, Ordering::AcqRel) {
            tracing::info!(partition = %self.id, "the replica takes its new role when the disk has finished its write");
            self.wake();
        }
    }

    /// Returns true if a change of the role is waiting for a write to the log.
    pub fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Acquire)
    }

    /// Handles a follower's fetch. `claimed` is the leader epoch in the request. Returns an ISR change for the
    /// controller if the follower may join the ISR.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER; UNKNOWN_LEADER_EPOCH if the follower is not a known replica; and the errors of
    /// [`Partition::check_epoch`]. A fetch with a different leader epoch must not count as replication progress,
    /// because the follower may have truncated its log after sending the fetch.
    pub fn on_follower_fetch(
        self: &Arc<Self>,
        fetch: FollowerFetch,
        claimed: i32,
    ) -> Result<Option<IsrChange>, ErrorCode> {
        let decide = |leader: &mut Leader, now| {
            self.check_epoch(claimed)?;
            leader.on_follower_fetch(fetch, now, &*self.brokers)
        };
        self.decide(decide).unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
    }

    /// Recomputes the high watermark after brokers were fenced, unfenced or registered again. The high watermark also
    /// waits for followers that have caught up and are about to join the ISR, so it may advance when one of them is
    /// fenced.
    pub fn on_brokers_changed(self: &Arc<Self>) {
        let _ = self.decide(|leader, now| Ok(leader.on_brokers_changed(now, &*self.brokers)));
        self.delayed_deletes.wake();
    }

    /// Handles the controller's response to an ISR change, and returns the next change if one is needed.
    pub fn on_isr_change_result(self: &Arc<Self>, change: &IsrChange, result: IsrChangeResult) -> Option<IsrChange> {
        self.decide(|leader, now| Ok(leader.on_isr_change_result(change, result, now, &*self.brokers)))?.ok()?
    }

    /// Returns an ISR change if a follower has not caught up for `replica.lag.time.max.ms`.
    pub fn on_tick(self: &Arc<Self>) -> Option<IsrChange> {
        self.decide(|leader, now| Ok(leader.on_tick(now, &*self.brokers)))?.ok()?
    }

    /// Returns true if this broker leads the partition.
    pub fn is_leader(&self) -> bool {
        !self.is_suspended() && matches!(*self.role.read(), Role::Leader { .. })
    }

    /// Returns the newest leader epoch that this broker knows of.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.leader_epoch.load(Ordering::Acquire))
    }

    /// Stores `min.insync.replicas` without applying it. The next [`Partition::become_leader`] applies it.
    pub fn set_min_isr(&self, min_insync_replicas: i32) {
        self.min_insync_replicas.store(min_insync_replicas, Ordering::Relaxed);
    }

    /// Applies `min.insync.replicas` and `replica.lag.time.max.ms`.
    pub fn set_isr_config(self: &Arc<Self>, min_insync_replicas: i32, lag_max_ms: i64) {
        self.set_min_isr(min_insync_replicas);
        let isr_config = self.isr_config(lag_max_ms);
        let _ = self.decide(|leader, now| Ok(leader.on_config(isr_config, now, &*self.brokers)));
    }

    /// Compares `claimed`, the leader epoch in a request, with the current leader epoch (KIP-320). A value of -1 means
    /// that the client sent no epoch.
    ///
    /// # Errors
    /// FENCED_LEADER_EPOCH for an older epoch, UNKNOWN_LEADER_EPOCH for a newer one.
    pub fn check_epoch(&self, claimed: i32) -> Result<(), ErrorCode> {
        let current = self.leader_epoch().0;
        match claimed {
            -1 => Ok(()),
            older if older < current => Err(ErrorCode::FencedLeaderEpoch),
            newer if newer > current => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// As [`Partition::check_epoch`], for requests that only a leader can serve.
    ///
    /// # Errors
    /// The errors of [`Partition::check_epoch`], or NOT_LEADER_OR_FOLLOWER. The epoch is checked first, because its
    /// errors are more precise.
    pub fn check_leads(&self, claimed: i32) -> Result<(), ErrorCode> {
        self.check_epoch(claimed)?;
        if self.is_leader() { Ok(()) } else { Err(ErrorCode::NotLeaderOrFollower) }
    }

    /// Wakes all requests and tasks that are parked on this partition.
    pub fn wake(&self) {
        self.consumer_fetches.wake();
        self.follower_fetches.wake();
        self.end_rests();
        Watchers::wake_each(&[&self.log_dir_move, &self.delayed_produces, &self.delayed_deletes, &self.share_fetches]);
    }

    fn isr_config(&self, lag_max_ms: i64) -> IsrConfig {
        let min_insync = self.min_insync_replicas.load(Ordering::Relaxed).max(1) as usize;
        IsrConfig { min_insync, lag_max_ms, syncs_alone: self.log().config().syncs_alone }
    }

    /// Calls `handle_event` on the leader state, and passes the result to [`Partition::apply_effects`]. Returns the ISR
    /// change to propose, if any; the outer `None` means that this broker is not the leader.
    fn decide(
        self: &Arc<Self>,
        handle_event: impl FnOnce(&mut Leader, Timestamp) -> Result<LeaderEffects, ErrorCode>,
    ) -> Option<Result<Option<IsrChange>, ErrorCode>> {
        let role = self.role.read();
        let Role::Leader { leader, leader_term, .. } = &*role else { return None };
        let mut leader = leader.lock();
        let decided = handle_event(&mut leader, host::clock::uptime());
        self.start_lone_sync(&mut leader, *leader_term);
        drop(leader);
        Some(decided.map(|effects| {
            self.apply_effects(&self.log(), &effects);
            effects.isr_change
        }))
    }

    /// Updates the high watermark, if it advanced, and wakes the requests that wait for it: fetches of consumers,
    /// produce requests with acks=all, and coordinators (`Partition.tryCompleteDelayedRequests`). This is the only
    /// function that advances a leader's high watermark.
    fn apply_effects(&self, log: &Log, effects: &LeaderEffects) {
        if let Some(high_watermark) = effects.high_watermark {
            log.set_high_watermark(high_watermark);
            self.consumer_fetches.on_new_records(log);
            self.consumer_alarms.ring(self.key());
            Watchers::wake_each(&[&self.delayed_produces, &self.share_fetches]);
        }
        if effects.start_moved {
            self.delayed_deletes.wake();
        }
    }
}
