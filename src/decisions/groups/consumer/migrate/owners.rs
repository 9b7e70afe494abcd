//! Decides who owns each partition when a classic group is upgraded (`ClassicGroupConverter`).
//!
//! The last assignment does not show all owners. A cooperative rebalance moves a partition in two generations. The
//! first leaves the partition out of every assignment, but its old owner reads it until that member has handled its
//! SyncGroup response. Only the member's last JoinGroup still reports the partition. The member keeps it as a partition
//! to revoke, so that nobody else gets it before the member has rejoined without it (KAFKA-21647).
//!
//! The last assignment may also show too much, because a client computed it: a partition that two members got, or one
//! that does not exist since its topic was created again (KAFKA-21649).

use std::sync::Arc;

use crate::ClusterView;
use crate::consumer::member::Member;
use crate::consumer::partitions::{AssignedPartitions, Partitions, each};
use crate::modern::MemberState;

/// The partitions that have been given an owner so far.
pub(super) struct Owners<'a> {
    cluster: &'a ClusterView,
    taken: Partitions,
}

impl<'a> Owners<'a> {
    /// Leaves each partition with at most one of `members`. Returns true if their assignments were complete: each
    /// subscribed partition was assigned, none of them twice, and no assigned partition is missing from its topic.
    pub(super) fn settle(members: &mut [Member], cluster: &'a ClusterView) -> bool {
        let mut owners = Self { cluster, taken: Partitions::new() };
        let mut is_complete = true;
        // Assignments go first. A report can be outdated, for example that of a static member that missed a rebalance.
        for member in &mut *members {
            let assigned = owners.take(&member.assigned);
            is_complete &= each(&assigned).count() == each(&member.assigned).count();
            member.assigned = Arc::new(assigned);
        }
        is_complete &= members.iter().all(|member| owners.has_all_topics_of(member));
        for member in members {
            member.revoking = owners.take(&member.revoking);
            if !member.revoking.is_empty() {
                member.state = MemberState::UnrevokedPartitions;
            }
        }
        is_complete
    }

    /// Takes those of the `wanted` partitions that exist and have no owner yet, and returns them.
    fn take(&mut self, wanted: &AssignedPartitions) -> AssignedPartitions {
        let mut granted = AssignedPartitions::new();
        for (id, partitions) in wanted {
            let Some(topic) = self.cluster.name(*id).and_then(|name| self.cluster.topic(name)) else { continue };
            let taken = self.taken.entry(*id).or_default();
            for (partition, epoch) in partitions {
                let exists = (0..topic.partitions()).contains(&partition.0);
                if exists && !taken.contains(partition) {
                    taken.insert(*partition);
                    granted.entry(*id).or_default().insert(*partition, *epoch);
                }
            }
        }
        granted
    }

    /// Returns true if every partition of the topics that `member` subscribes to has an owner.
    fn has_all_topics_of(&self, member: &Member) -> bool {
        let mut topics = member.topics.iter().filter_map(|name| self.cluster.topic(name));
        topics.all(|topic| {
            let taken = self.taken.get(&topic.id).map_or(0, |partitions| partitions.len());
            taken as i64 == i64::from(topic.partitions())
        })
    }
}
