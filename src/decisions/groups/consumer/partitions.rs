//! Sets of partitions by topic, for assignors, records and responses.

use std::collections::{BTreeMap, BTreeSet};

use model::{PartitionIndex, TopicId};

/// Partitions by topic id. Topics without partitions are left out.
pub type Partitions = BTreeMap<TopicId, BTreeSet<PartitionIndex>>;

/// A member's partitions, each with the epoch in which it was assigned (KIP-1251).
pub type AssignedPartitions = BTreeMap<TopicId, BTreeMap<PartitionIndex, i32>>;

/// Gives all partitions the same assignment epoch.
pub fn with_epoch(partitions: &Partitions, epoch: i32) -> AssignedPartitions {
    let with_epoch = |indexes: &BTreeSet<_>| indexes.iter().map(|partition| (*partition, epoch)).collect();
    partitions.iter().map(|(topic, indexes)| (*topic, with_epoch(indexes))).collect()
}

/// Removes the assignment epochs.
pub fn without_epochs(assigned: &AssignedPartitions) -> Partitions {
    assigned.iter().map(|(topic, assigned)| (*topic, assigned.keys().copied().collect())).collect()
}

/// Returns the epoch in which `partition` was assigned, or `None` if it is not in `assigned`.
pub fn epoch_of(assigned: &AssignedPartitions, topic: TopicId, partition: PartitionIndex) -> Option<i32> {
    assigned.get(&topic)?.get(&partition).copied()
}

/// Iterates over all partitions.
pub fn each(assigned: &AssignedPartitions) -> impl Iterator<Item = (TopicId, PartitionIndex)> + '_ {
    assigned.iter().flat_map(|(topic, assigned)| assigned.keys().map(|partition| (*topic, *partition)))
}
