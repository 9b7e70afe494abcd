//! Lets writes continue within seconds when followers are running but cannot fetch, because their link to this leader
//! is cut or their disk has stalled.
//!
//! The leader acts only if it has evidence from both sides. First, the follower must *complain*: it reports its problem
//! to the voters, which pass the report on to this leader. That also shows that the follower is alive. Second, this
//! leader must see that the follower makes no progress. So neither a slow link nor a dead follower triggers this
//! mechanism.
//!
//! A broken link does not show which side is at fault, so the replica that leaves the ISR may be the healthy one.
//! Therefore a replica leaves for this reason only if at least two replicas remain in the ISR
//! ([`may_leave_isr_early`]).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{NodeId, may_leave_isr_early};
use replication::follower::TopicIdPartition;
use replication::leader::{Eviction, IsrChange};
use wire::own_fields::Complaint;

use super::Fetches;
use crate::manager::ReplicaManager;
use crate::partition::{InSyncFollower, Partition, Standing};

/// A follower's report that it cannot fetch is acted on once this many checks in a row have seen it. The delay gives
/// the other followers time to report the same problem, if they have it.
const CHECKS: u32 = 3;

#[derive(Default)]
pub(super) struct LostFollowers {
    /// The complaint of each follower, and the number of checks in a row that have seen it.
    complaints: BTreeMap<NodeId, (Complaint, u32)>,
    /// The in-sync followers of each partition at the previous check. Empty while there are no complaints.
    before: BTreeMap<TopicIdPartition, Vec<InSyncFollower>>,
}

impl LostFollowers {
    /// Proposes to remove from their ISRs the followers that report that they cannot fetch. Returns the partitions
    /// whose leadership this broker should hand over instead, because no in-sync follower can reach it and enough of
    /// them would remain.
    pub(super) fn check(&mut self, replicas: &ReplicaManager, fetches: &Fetches) -> Vec<Arc<Partition>> {
        self.take_complaints(replicas);
        let before = std::mem::take(&mut self.before);
        if self.complaints.is_empty() || replicas.metadata.config().settings().contains_key("replica.lag.time.max.ms") {
            return Vec::new();
        }
        let me = replicas.metadata.id();
        let mut to_hand_over = Vec::new();
        let mut evictions = 0;
        for partition in replicas.partitions.all() {
            let followers = partition.in_sync_followers();
            if followers.is_empty() || partition.standing() != Standing::Serving {
                continue;
            }
            let earlier = before.get(&partition.key()).map_or(&[][..], Vec::as_slice);
            if self.should_hand_over(me, &partition, &followers, fetches) {
                to_hand_over.push(partition.clone());
            } else if let Some(change) = self.evict(me, &partition, &followers, earlier, fetches) {
                self.assert_eviction(&followers, &change);
                replicas.isr.add(&partition, change);
                evictions += 1;
            }
            self.before.insert(partition.key(), followers);
        }
        if evictions > 0 {
            let followers = client::protocol::joined(self.complaints.keys());
            tracing::warn!(
                followers,
                partitions = evictions,
                "followers cannot reach this leader or their disk; they leave the ISR"
            );
        }
        to_hand_over
    }

    fn take_complaints(&mut self, replicas: &ReplicaManager) {
        let earlier = std::mem::take(&mut self.complaints);
        let heard = std::mem::take(&mut *replicas.contacts().complaints.lock());
        for (id, complaint) in heard {
            let checks = earlier.get(&id).map_or(0, |(_, checks)| *checks);
            self.complaints.insert(id, (complaint, checks.saturating_add(1)));
        }
    }

    fn lasting(&self, follower: NodeId) -> Option<&Complaint> {
        let (complaint, checks) = self.complaints.get(&follower)?;
        (*checks >= CHECKS).then_some(complaint)
    }

    /// Returns true if all in-sync followers have lost their link to this leader, and have no other problem.
    ///
    /// The followers may turn out to have lost their links to each other too. Even so, the leadership cannot be passed
    /// around for ever, because each handover takes the old leader out of the ISR.
    fn should_hand_over(
        &self,
        me: NodeId,
        partition: &Partition,
        followers: &[InSyncFollower],
        fetches: &Fetches,
    ) -> bool {
        for follower in followers {
            let Some(Complaint { lost_leaders, has_stalled_disk, .. }) = self.lasting(follower.id) else {
                return false;
            };
            let has_lost_me = lost_leaders.contains(&me) && fetches.is_silent(follower.id);
            let has_lost_another = followers.iter().any(|other| lost_leaders.contains(&other.id));
            if !has_lost_me || has_lost_another || *has_stalled_disk {
                return false;
            }
        }
        may_leave_isr_early(followers.len(), partition.min_insync_replicas()) && partition.is_drained()
    }

    /// Proposes an ISR without the stuck followers. A follower is stuck if it reports that it cannot fetch, holds the
    /// high watermark back, and has not advanced since the previous check. `earlier` has the followers' offsets at that
    /// check.
    fn evict(
        &self,
        me: NodeId,
        partition: &Arc<Partition>,
        followers: &[InSyncFollower],
        earlier: &[InSyncFollower],
        fetches: &Fetches,
    ) -> Option<IsrChange> {
        let mut stuck = Vec::new();
        let mut cause = Eviction::StalledDisk;
        for follower in followers {
            match self.lasting(follower.id) {
                Some(complaint) if follower.is_behind && earlier.contains(follower) => {
                    if complaint.lost_leaders.contains(&me) {
                        cause = Eviction::BrokenLink;
                    }
                    stuck.push(follower.id);
                }
                // Remove nobody if a follower that would stay in the ISR has stopped fetching. That follower may be
                // dead, so the leader could be left as the only working replica, and writes would be blocked anyway.
                _ if fetches.is_silent(follower.id) => return None,
                _ => {}
            }
        }
        partition.evict(&stuck, cause)
    }

    fn assert_eviction(&self, followers: &[InSyncFollower], change: &IsrChange) {
        let stays = |follower: &InSyncFollower| change.isr.iter().any(|(id, _)| *id == follower.id);
        let has_stalled = |follower: &InSyncFollower| self.lasting(follower.id).is_some_and(|it| it.has_stalled_disk);
        debug_assert!(
            followers.iter().any(stays) || followers.iter().all(has_stalled),
            "only a stalled disk should take the last follower out of an ISR early: {followers:?}, {change:?}"
        );
    }
}
