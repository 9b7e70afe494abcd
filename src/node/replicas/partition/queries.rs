//! Replica queries (preferred read replica candidates, low watermark, ISR, throttling), and DeleteRecords.

use std::sync::atomic::Ordering;

use model::{ErrorCode, NodeId, Offset};
use replication::leader::{Candidate, FollowerFetch};
use storage::log::ReadError;

use super::{Partition, Role};

impl Partition {
    /// Returns the followers that can serve a consumer from offset `from`, or `None` if this broker does not lead.
    pub fn candidates(&self, from: Offset) -> Option<Vec<Candidate>> {
        match &*self.role.read() {
            Role::Leader { leader, .. } => Some(leader.lock().candidates(from, host::clock::uptime()).collect()),
            Role::Follower { .. } => None,
        }
    }

    /// Returns true if the high watermark has not reached the start of this leader epoch yet. In that state, records
    /// above this leader's high watermark may already have been committed by the previous leader.
    pub fn is_high_watermark_behind(&self) -> bool {
        match &*self.role.read() {
            Role::Leader { leader, .. } => leader.lock().epoch_start() > self.log().high_watermark(),
            Role::Follower { .. } => false,
        }
    }

    /// Advances the log start offset to `before`. Fails if `before` is above the high watermark.
    ///
    /// # Errors
    /// The outer error is NOT_LEADER_OR_FOLLOWER. The inner error means that the offset is out of range or that storage
    /// failed.
    pub fn delete_records(&self, before: Offset) -> Result<Result<(), ReadError>, ErrorCode> {
        match &*self.role.hold() {
            Role::Leader { leader, .. } if !self.is_suspended() => {
                Ok(self.log().increment_log_start_offset(before).inspect(|()| leader.lock().require_start(before)))
            }
            Role::Leader { .. } | Role::Follower { .. } => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Returns the lowest stored log start offset of all live replicas. This includes a future replica, which exists
    /// while this broker moves the partition to another log directory.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER.
    pub fn low_watermark(&self) -> Result<Offset, ErrorCode> {
        match &*self.role.read() {
            Role::Leader { leader, .. } => {
                let start = self.log().stored_start_offset();
                let start =
                    self.future.load().as_ref().map_or(start, |future| start.min(future.log.stored_start_offset()));
                Ok(leader.lock().low_watermark(start, &*self.brokers))
            }
            Role::Follower { .. } => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Sets whether this replica is throttled as a leader and as a follower, according to the topic's configuration.
    pub fn set_throttled(&self, (leader, follower): (bool, bool)) {
        self.leader_throttled.store(leader, Ordering::Relaxed);
        self.follower_throttled.store(follower, Ordering::Relaxed);
    }

    /// Returns true if bytes sent to followers count towards `leader.replication.throttled.rate`.
    pub fn is_leader_throttled(&self) -> bool {
        self.leader_throttled.load(Ordering::Relaxed)
    }

    /// Returns true if bytes fetched from the leader count towards `follower.replication.throttled.rate`.
    pub fn is_follower_throttled(&self) -> bool {
        self.follower_throttled.load(Ordering::Relaxed)
    }

    /// Returns the number of offsets that a follower lacks, or `None` if this broker does not lead.
    pub(crate) fn lag_of(&self, follower: NodeId) -> Option<i64> {
        let Role::Leader { leader, .. } = &*self.role.read() else { return None };
        let (fetched, log) = (leader.lock().end_of(follower)?, self.log());
        Some(log.end_offset().0 - fetched.max(log.start_offset()).0)
    }

    /// Returns `min.insync.replicas`.
    pub fn min_insync_replicas(&self) -> usize {
        usize::try_from(self.min_insync_replicas.load(Ordering::Relaxed)).unwrap_or(0)
    }

    /// Returns the size of the ISR that the controller has confirmed; 0 if this broker does not lead.
    pub fn isr_size(&self) -> usize {
        match &*self.role.read() {
            Role::Leader { leader, .. } => leader.lock().isr().len(),
            Role::Follower { .. } => 0,
        }
    }

    /// Returns true if this broker leads, and its high watermark will wait for the follower that has sent `fetch`.
    pub(crate) fn will_wait_for(&self, fetch: &FollowerFetch) -> bool {
        match &*self.role.read() {
            Role::Leader { leader, .. } => leader.lock().will_wait_for(fetch, host::clock::uptime(), &*self.brokers),
            Role::Follower { .. } => false,
        }
    }

    /// Returns true if this broker leads and `broker` is in the ISR that the controller has confirmed.
    pub fn is_in_sync(&self, broker: NodeId) -> bool {
        match &*self.role.read() {
            Role::Leader { leader, .. } => leader.lock().isr().contains(&broker),
            Role::Follower { .. } => false,
        }
    }
}
