//! Lets writes go on within seconds when followers run, but cannot fetch: their link to this leader is cut, or their disk
//! has stalled.
//!
//! Both sides must agree. The follower says so through the voters, which shows that it is alive, and this leader sees it
//! make no progress. So neither a slow link nor a dead follower counts.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::NodeId;
use replication::follower::TopicIdPartition;
use wire::own_fields::Complaint;

use super::Fetches;
use crate::manager::ReplicaManager;
use crate::partition::{InSyncFollower, Partition, Standing};

/// A complaint counts at so many checks in a row. By then the other followers have complained too, if they have cause.
const CHECKS: u32 = 3;

#[derive(Default)]
pub(super) struct LostFollowers {
    /// Each with the number of checks that have seen it.
    complaints: BTreeMap<NodeId, (Complaint, u32)>,
    /// The followers at the last check, while there are complaints.
    before: BTreeMap<TopicIdPartition, Vec<InSyncFollower>>,
}

impl LostFollowers {
    /// Evicts followers. Returns the partitions that this broker should hand over instead.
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
            let has_lost_all = followers.len() > 1 && followers.iter().all(|it| fetches.is_silent(it.id));
            if has_lost_all && self.could_go_on_without(me, &followers) && partition.is_drained() {
                to_hand_over.push(partition.clone());
            } else if !has_lost_all || followers.iter().all(|it| self.lasting(it.id).is_some()) {
                let earlier = before.get(&partition.key()).map_or(&[][..], Vec::as_slice);
                let stuck =
                    followers.iter().filter(|it| it.is_behind && earlier.contains(it) && self.lasting(it.id).is_some());
                if let Some(change) = partition.evict(&Vec::from_iter(stuck.map(|it| it.id))) {
                    replicas.isr.add(&partition, change);
                    evictions += 1;
                }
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

    /// Returns true if all followers have lost the leader, and nothing else. A handover takes the leader out of the ISR,
    /// so handovers cannot go round even if the followers turn out to have lost each other too.
    fn could_go_on_without(&self, leader: NodeId, followers: &[InSyncFollower]) -> bool {
        followers.iter().all(|follower| {
            let Some(Complaint { lost_leaders, has_stalled_disk, .. }) = self.lasting(follower.id) else {
                return false;
            };
            let has_lost_another = followers.iter().any(|other| lost_leaders.contains(&other.id));
            lost_leaders.contains(&leader) && !has_lost_another && !has_stalled_disk
        })
    }
}
