//! The appends of a leader, and when they may be acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use host::sync::Mutex;
use host::task::Turn;
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use replication::leader::Leader;
use replication::validate::{Validated, Writers};
use storage::log::{AppendError, LogAppendInfo};
use storage::space::Writer;

use super::{Partition, Role};

/// How often a request that waits for a stalled disk checks whether the leadership has moved.
const LEADERSHIP_CHECK: Duration = Duration::from_millis(100);

/// What a writer waits for: a producer's `acks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// Nothing: it gets no response.
    None,
    /// The leader's log.
    Leader,
    /// The ISR, which must have at least `min.insync.replicas` members. If the leader is its only member, the disk.
    All,
}

/// The result of an append by the leader.
pub struct LeaderAppend {
    /// The offsets that the log assigned.
    pub appended: LogAppendInfo,
    /// The outcome, or `None` while the records wait for their sync, for the followers or for the lease.
    pub acknowledged: Option<Result<(), ErrorCode>>,
    /// What the append waits for.
    pub acks: Acks,
    /// True if `flush.messages` demands a sync first.
    pub needs_sync: bool,
    /// True if the outcome waits for a sync, either that of `flush.messages` or that of a lone leader.
    pub awaits_sync: bool,
    /// The leader term of the append, for [`Partition::acknowledged`].
    pub leader_term: u64,
}

/// The error of an append by the leader; nothing was appended, unless the leadership ended during the write.
pub enum LeaderAppendError {
    /// This broker does not lead the partition, the ISR is smaller than `min.insync.replicas`, or the disk is full.
    Rejected(ErrorCode),
    /// The log rejected the records.
    Log(AppendError),
}

impl Partition {
    /// Waits for a turn (a permit) to write to the log's disk. A task must hold the permit while it appends to the log
    /// as the leader. Returns `None` if the leadership ends first; the change must then be rejected.
    pub async fn write_turn(&self) -> Option<Turn> {
        if let Some(turn) = self.try_write_turn() {
            return Some(turn);
        }
        let writes = self.log().disk().writes.clone();
        Box::pin(async {
            let mut turn = std::pin::pin!(writes.take());
            while self.is_leader() && !self.refuses_all_writes() {
                if let Ok(turn) = host::task::timeout(LEADERSHIP_CHECK, &mut turn).await {
                    return Some(turn);
                }
            }
            None
        })
        .await
    }

    /// Takes a turn (a permit) to write to the log's disk, if one is free.
    pub fn try_write_turn(&self) -> Option<Turn> {
        self.log.load().disk().writes.try_take()
    }

    /// As the leader, appends records from a client or a coordinator (`Partition.appendRecordsToLeader`).
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if this broker is not the leader, or if a given `epoch` is not the current leader epoch;
    /// NOT_ENOUGH_REPLICAS; POLICY_VIOLATION if a mirror copies the partition; and the errors of the log.
    pub fn append(
        self: &Arc<Self>,
        _turn: &Turn,
        validated: &Validated,
        epoch: Option<LeaderEpoch>,
        acks: Acks,
        now: Timestamp,
    ) -> Result<LeaderAppend, LeaderAppendError> {
        self.last_use.note_write(host::clock::uptime());
        let role = self.role.hold();
        let Role::Leader { leader, leader_term, acknowledged_early } = &*role else {
            return Err(LeaderAppendError::Rejected(ErrorCode::NotLeaderOrFollower));
        };
        let current = self.leader_epoch();
        if self.refuses_writes(acks) || epoch.is_some_and(|epoch| epoch != current) {
            return Err(LeaderAppendError::Rejected(ErrorCode::NotLeaderOrFollower));
        }
        match self.writers() {
            Writers::Clients => {}
            Writers::Mirror => return Err(LeaderAppendError::Rejected(ErrorCode::PolicyViolation)),
            Writers::EndingMirror => return Err(LeaderAppendError::Rejected(ErrorCode::NotEnoughReplicas)),
        }
        if acks == Acks::All {
            leader.lock().check_min_isr().map_err(LeaderAppendError::Rejected)?;
        }
        if !self.has_room_for(Writer::Coordinator) {
            return Err(LeaderAppendError::Rejected(ErrorCode::NotEnoughReplicas));
        }
        let log = self.log();
        log.set_mirrored_tail(false).map_err(|error| LeaderAppendError::Log(error.into()))?;
        let appending = self.appending.lock();
        let appended = log.append_as_leader(validated, current, now).map_err(LeaderAppendError::Log)?;
        // Report the end of this append to the leader state, not the end of the log. Another thread may have appended
        // records since, and if those need a sync, the high watermark must not pass them yet.
        let end = appended.last_offset.plus(1);
        let needs_sync = log.needs_sync(end);
        let mut state = leader.lock();
        if acks == Acks::All {
            state.protect(end);
        }
        drop(appending);
        let mut acknowledged = None;
        let mut awaits_sync = needs_sync;
        if needs_sync {
            drop(state);
            self.request_sync();
        } else {
            let effects = state.on_appended(end, host::clock::uptime(), &*self.brokers);
            acknowledged = state.acknowledged(end);
            awaits_sync = acks == Acks::All && state.awaits_sync(end);
            self.start_lone_sync(&mut state, *leader_term);
            drop(state);
            self.apply_effects(&log, &effects);
        }
        self.follower_fetches.on_new_records(&log);
        self.follower_alarms.ring(self.key());
        self.log_dir_move.wake();
        if self.is_suspended() {
            // The write has outlasted the leadership, and may be truncated.
            return Err(LeaderAppendError::Rejected(ErrorCode::NotLeaderOrFollower));
        }
        if acks != Acks::All && !needs_sync {
            acknowledged = self.acknowledge_early(leader, acknowledged_early, end, acks);
            acknowledged.transpose().map_err(LeaderAppendError::Rejected)?;
        }
        Ok(LeaderAppend { appended, acknowledged, acks, needs_sync, awaits_sync, leader_term: *leader_term })
    }

    /// Acknowledges the records below `end` before they are committed, unless the next leader might lack them.
    fn acknowledge_early(
        &self,
        leader: &Mutex<Leader>,
        acknowledged_early: &AtomicI64,
        end: Offset,
        acks: Acks,
    ) -> Option<Result<(), ErrorCode>> {
        let leader = leader.lock();
        // Call `has_lease` even if the whole ISR already has the records, because the call also asks the voters not to
        // replace this leader early. The records still need that protection. Until they are committed, a follower that
        // lacks them can join the ISR, and could then be elected.
        let has_lease = !leader.has_followers() || self.has_lease();
        let expects_successor = self.expects_successor(&leader);
        let is_replicated = leader.is_replicated(end) && !self.may_be_succeeded_from_outside(&leader);
        let is_safe = (has_lease && !expects_successor) || is_replicated;
        // With acks=0 there is no response to hold back.
        let is_done = is_safe || acks == Acks::None;
        // A planned change does not wait for later writes with acks=0, or a steady stream of them could hold it up.
        if is_safe || (is_done && !expects_successor) {
            // Store the offset before checking whether the leadership is being handed over. Then either the handover
            // sees this offset and waits for the followers to reach it, or the check below sees the handover and
            // refuses the write.
            acknowledged_early.fetch_max(end.0, Ordering::SeqCst);
        }
        let can_commit = leader.check_min_isr().is_ok();
        drop(leader);
        if self.refuses_writes(acks) {
            return Some(Err(ErrorCode::NotLeaderOrFollower));
        }
        if !is_done {
            // No follower can fetch from a broker that is closing its listeners, so waiting would only delay its exit.
            return self.brokers.shutdown.is_closing().then_some(Err(ErrorCode::NotLeaderOrFollower));
        }
        self.log.load().note_acknowledged(end, can_commit);
        Some(Ok(()))
    }

    /// Returns the outcome of the sync of an append that ends at `end_offset`, or `None` until it has ended.
    pub(crate) fn synced(&self, end_offset: Offset, leader_term: u64) -> Option<Result<(), ErrorCode>> {
        match &*self.role.read() {
            Role::Leader { leader, leader_term: current, .. } if *current == leader_term && !self.is_suspended() => {
                let is_synced = leader.lock().end() >= end_offset;
                if is_synced { Some(Ok(())) } else { self.syncs.failure().map(Err) }
            }
            _ => Some(Err(ErrorCode::NotLeaderOrFollower)),
        }
    }

    /// Returns the outcome of an append with acks=1 or acks=0 that needs no further sync. Returns `None` while an
    /// acks=1 append must wait. It waits if an in-sync follower lacks the records, and this broker either has no
    /// lease (the voters' promise not to replace it early) or expects a successor. It also waits if that successor may
    /// come from outside the ISR.
    pub(crate) fn acknowledged_alone(
        &self,
        end_offset: Offset,
        leader_term: u64,
        acks: Acks,
    ) -> Option<Result<(), ErrorCode>> {
        match &*self.role.read() {
            Role::Leader { leader, leader_term: current, acknowledged_early } if *current == leader_term => {
                self.acknowledge_early(leader, acknowledged_early, end_offset, acks)
            }
            _ => Some(Err(ErrorCode::NotLeaderOrFollower)),
        }
    }

    /// Returns the outcome of an acks=all append that ends at `end_offset` (exclusive), or `None` while it is still
    /// being replicated or synced.
    pub fn acknowledged(&self, end_offset: Offset, leader_term: u64) -> Option<Result<(), ErrorCode>> {
        match &*self.role.read() {
            Role::Leader { leader, leader_term: current, .. } if *current == leader_term && !self.is_suspended() => {
                let outcome = leader.lock().acknowledged(end_offset);
                // Failing a waiting append has a cost: the records are already in the log, so a producer without
                // idempotence stores them twice when it retries. Fail the append only if this broker is so isolated
                // that it has probably been replaced as the leader.
                if outcome.is_none() && self.sends_clients_away() {
                    return Some(Err(ErrorCode::NotLeaderOrFollower));
                }
                outcome.or_else(|| self.syncs.failure().map(Err))
            }
            Role::Follower { last_term }
                if *last_term == leader_term && self.finishes_lone_syncs.load(Ordering::Relaxed) =>
            {
                let is_committed = self.log().high_watermark() >= end_offset;
                if is_committed { Some(Ok(())) } else { self.syncs.failure().map(Err) }
            }
            _ => Some(Err(ErrorCode::NotLeaderOrFollower)),
        }
    }
}
