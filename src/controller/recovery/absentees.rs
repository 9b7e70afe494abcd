//! The replicas that were neither in sync nor eligible when the rules for a commit may have changed.
//!
//! An election counts on each committed record being on `min.insync.replicas` of today's replicas. That is not so for
//! records from a time with a lower minimum, or with replicas of a move that was cancelled since. The metadata keeps no
//! trace of either. But a replica that had all committed records after the last such change has those too.

use std::collections::BTreeSet;

use metadata::records::ConfigRecord;
use metadata::{Image, Partition, ResourceType, Topic};
use model::NodeId;

use super::{Key, find};

#[derive(Default)]
pub(crate) struct Absentees {
    replicas: BTreeSet<(Key, NodeId)>,
    has_seen_metadata: bool,
}

impl Absentees {
    /// Call this before each event. A controller that has just become active cannot tell what has changed before.
    pub(crate) fn note_first_metadata(&mut self, image: &Image) {
        if !std::mem::replace(&mut self.has_seen_metadata, true) {
            self.note_change_of_topics(image.topics());
        }
    }

    pub(crate) fn note_new_min_isr(&mut self, image: &Image, record: &ConfigRecord) {
        if record.resource_type == ResourceType::TOPIC.0 {
            self.note_change_of_topics(image.topic(&record.resource_name));
        } else {
            self.note_change_of_topics(image.topics());
        }
    }

    fn note_change_of_topics<'a>(&mut self, topics: impl IntoIterator<Item = &'a Topic>) {
        for topic in topics {
            for (index, partition) in topic.partitions.iter() {
                self.note_change((topic.id, *index), partition);
            }
        }
    }

    pub(crate) fn note_change(&mut self, key: Key, partition: &Partition) {
        for id in &partition.replicas {
            if !partition.isr.contains(id) && !partition.elr.contains(id) {
                self.replicas.insert((key, *id));
            }
        }
    }

    /// Forgets the replicas that are in sync again, or gone.
    pub(super) fn forget_returned(&mut self, image: &Image) {
        self.replicas.retain(|(key, id)| match find(image, *key) {
            Some((_, partition)) => partition.replicas.contains(id) && !partition.isr.contains(id),
            None => false,
        });
    }

    pub(super) fn of(&self, key: Key, partition: &Partition) -> Vec<NodeId> {
        partition.replicas.iter().copied().filter(|id| self.replicas.contains(&(key, *id))).collect()
    }
}
