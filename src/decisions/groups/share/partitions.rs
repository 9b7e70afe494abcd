//! Which partitions of a share group have state at the share coordinators (`ShareGroupStatePartitionMetadata`).
//!
//! A partition is listed here before its state is created, and stays listed until that state is deleted. So no failure
//! can leave behind state that the group does not know about.

use std::collections::{BTreeMap, BTreeSet};

use model::{PartitionIndex, TopicId, TopicName};
use sorting::Collect as _;

use super::{ShareGroup, records};
use crate::modern::ModernGroup;
use crate::records::share::{ShareGroupStatePartitionMetadataValue, TopicInfo, TopicPartitionsInfo};
use crate::{Decision, State};

/// Partitions by topic, with the topic's name.
pub(super) type Topics = BTreeMap<TopicId, (TopicName, BTreeSet<PartitionIndex>)>;

/// The partitions of a group, sorted by the status of their state at the share coordinators.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct StatePartitions {
    /// The partitions whose state may or may not have been created yet.
    pub initializing: Topics,
    /// The partitions for which the share coordinators have state, so that they can be assigned. While a partition's
    /// start offset is being altered, the partition is listed both here and in `initializing`.
    pub initialized: Topics,
    /// The topics whose state may or may not have been deleted yet.
    pub deleting: BTreeMap<TopicId, TopicName>,
}

impl StatePartitions {
    pub(super) fn of(value: &ShareGroupStatePartitionMetadataValue) -> Self {
        let topic = |it: &TopicPartitionsInfo| {
            (it.topic_id, (it.topic_name.clone(), it.partitions.iter().copied().collect_set()))
        };
        Self {
            initializing: value.initializing_topics.iter().map(topic).collect_map(),
            initialized: value.initialized_topics.iter().map(topic).collect_map(),
            deleting: value.deleting_topics.iter().map(|it| (it.topic_id, it.topic_name.clone())).collect_map(),
        }
    }

    pub(super) fn value(&self) -> ShareGroupStatePartitionMetadataValue {
        let topics = |topics: &Topics| {
            let infos = topics.iter().map(|(id, (name, partitions))| TopicPartitionsInfo {
                topic_id: *id,
                topic_name: name.clone(),
                partitions: partitions.iter().copied().collect(),
                ..Default::default()
            });
            infos.collect()
        };
        let deleting = self.deleting.iter();
        ShareGroupStatePartitionMetadataValue {
            initializing_topics: topics(&self.initializing),
            initialized_topics: topics(&self.initialized),
            deleting_topics: deleting
                .map(|(id, name)| TopicInfo { topic_id: *id, topic_name: name.clone(), ..Default::default() })
                .collect(),
            ..Default::default()
        }
    }

    /// Lists a partition whose state is about to be created. Its topic has `count` partitions.
    pub(super) fn begin_initializing(
        &mut self,
        topic: TopicId,
        name: &TopicName,
        count: i32,
        partition: PartitionIndex,
    ) {
        // After a failed deletion, any partition of the topic may still have state, so keep all of them listed.
        if self.deleting.remove(&topic).is_some() {
            (0..count).for_each(|index| add(&mut self.initializing, topic, name, PartitionIndex(index)));
        }
        add(&mut self.initializing, topic, name, partition);
    }

    /// Makes a partition assignable, unless its topic has been deleted meanwhile.
    pub(super) fn finish_initializing(&mut self, topic: TopicId, partition: PartitionIndex) {
        let Some((name, partitions)) = self.initializing.get_mut(&topic) else { return };
        if partitions.remove(&partition) {
            add(&mut self.initialized, topic, name, partition);
        }
        if partitions.is_empty() {
            self.initializing.remove(&topic);
        }
    }

    /// Lists a topic whose state is about to be deleted.
    pub(super) fn begin_deleting(&mut self, topic: TopicId, name: &TopicName) {
        self.initializing.remove(&topic);
        self.initialized.remove(&topic);
        self.deleting.insert(topic, name.clone());
    }

    /// Iterates over the topics that may have state, possibly with duplicates.
    pub(super) fn topics(&self) -> impl Iterator<Item = TopicId> {
        self.initializing.keys().chain(self.initialized.keys()).chain(self.deleting.keys()).copied()
    }
}

fn add(topics: &mut Topics, topic: TopicId, name: &TopicName, partition: PartitionIndex) {
    topics.entry(topic).or_insert_with(|| (name.clone(), BTreeSet::new())).1.insert(partition);
}

/// Returns true if `topics` has this partition.
pub(super) fn contains(topics: &Topics, topic: TopicId, partition: PartitionIndex) -> bool {
    topics.get(&topic).is_some_and(|(_, partitions)| partitions.contains(&partition))
}

/// Removes deleted topics from all share groups. The share coordinators delete the state of such topics on their own.
pub(crate) fn forget_topics(state: &State, deleted: impl Iterator<Item = TopicId>, out: &mut Decision) {
    let deleted: BTreeSet<TopicId> = deleted.collect_set();
    for (id, group) in state.groups.iter().filter_map(|(id, group)| Some((id, ShareGroup::of(group)?))) {
        if group.partitions.topics().any(|topic| deleted.contains(&topic)) {
            let mut partitions = StatePartitions::clone(&group.partitions);
            partitions.initializing.retain(|topic, _| !deleted.contains(topic));
            partitions.initialized.retain(|topic, _| !deleted.contains(topic));
            partitions.deleting.retain(|topic, _| !deleted.contains(topic));
            out.records.push(records::state_partitions(id, Some(&partitions)));
        }
    }
}
