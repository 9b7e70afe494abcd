//! ConsumerGroupDescribe (KIP-848): a group with its members and their assignments.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{PartitionIndex, TopicId, TopicName};

use super::ApiError;
use super::group::ConsumerGroup;
use super::member::Member;
use super::partitions::{Partitions, without_epochs};
use crate::{ClusterView, Groups, State};

/// A consumer group as ConsumerGroupDescribe returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConsumerGroup {
    /// `Empty`, `Assigning`, `Reconciling` or `Stable`.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The server-side assignor of the group.
    pub assignor: String,
    /// The members.
    pub members: Vec<DescribedConsumer>,
}

/// A member as ConsumerGroupDescribe returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedConsumer {
    /// The member, with its ids, epoch and subscription.
    pub member: Arc<Member>,
    /// The current assignment, including partitions that are being revoked.
    pub assignment: Vec<NamedPartitions>,
    /// The target assignment.
    pub target: Vec<NamedPartitions>,
}

/// Partitions of an existing topic.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedPartitions {
    /// The topic id.
    pub id: TopicId,
    /// The topic name.
    pub name: TopicName,
    /// The partitions.
    pub partitions: BTreeSet<PartitionIndex>,
}

impl Groups {
    /// Handles ConsumerGroupDescribe.
    pub(crate) fn describe_consumer(&self, state: &State, id: &str) -> Result<DescribedConsumerGroup, ApiError> {
        state.find(id).map(|group| self.described(group))
    }

    fn described(&self, group: &ConsumerGroup) -> DescribedConsumerGroup {
        let cluster = &self.cluster;
        let members = group.members().map(|member| {
            let mut assignment = without_epochs(&member.assigned);
            for (topic, partitions) in without_epochs(&member.revoking) {
                assignment.entry(topic).or_default().extend(partitions);
            }
            let target = group.target(&member.id);
            DescribedConsumer {
                member: member.clone(),
                assignment: named(cluster, &assignment),
                target: named(cluster, &target),
            }
        });
        let assignor = group.preferred_assignor().unwrap_or(self.default_assignor().name()).to_owned();
        DescribedConsumerGroup {
            state: group.state().name(),
            epoch: group.epoch,
            assignment_epoch: group.assignment_epoch,
            assignor,
            members: members.collect(),
        }
    }
}

/// Adds the names of the topics, and leaves out those that do not exist.
pub(crate) fn named(cluster: &ClusterView, partitions: &Partitions) -> Vec<NamedPartitions> {
    let topic = |(id, partitions): (&TopicId, &BTreeSet<_>)| {
        let name = cluster.name(*id)?.clone();
        Some(NamedPartitions { id: *id, name, partitions: partitions.clone() })
    };
    partitions.iter().filter_map(topic).collect()
}
