//! The partitions with a replica on this broker, by topic id and index.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{PartitionIndex, TopicId};
use parking_lot::{Mutex, RwLock};

use crate::partition::Partition;

/// The hosted partitions (`ReplicaManager.allPartitions`).
#[derive(Default)]
pub struct Partitions {
    hosted: RwLock<BTreeMap<(TopicId, PartitionIndex), Arc<Partition>>>,
    /// Assigned partitions whose logs could not be opened. The metadata publisher retries opening them.
    unopened: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
}

impl Partitions {
    /// Returns the partition, if its log is open.
    pub fn get(&self, topic: TopicId, partition: PartitionIndex) -> Option<Arc<Partition>> {
        self.hosted.read().get(&(topic, partition)).cloned()
    }

    /// Adds a partition whose log is open.
    pub fn insert(&self, partition: Partition) -> Arc<Partition> {
        let partition = Arc::new(partition);
        self.hosted.write().insert((partition.topic_id, partition.id.partition), partition.clone());
        partition
    }

    /// Adds a partition whose log could not be opened, so that it is tried again.
    pub fn add_unopened(&self, topic: TopicId, partition: PartitionIndex) {
        self.unopened.lock().insert((topic, partition));
    }

    /// Removes and returns the partitions whose logs failed to open, for a retry.
    pub fn take_unopened(&self) -> BTreeSet<(TopicId, PartitionIndex)> {
        std::mem::take(&mut *self.unopened.lock())
    }

    /// Returns true if any log failed to open and awaits a retry.
    pub fn has_unopened(&self) -> bool {
        !self.unopened.lock().is_empty()
    }

    /// Removes a partition. Also makes its replica a follower, which wakes the requests that are waiting on it.
    pub fn remove(&self, topic: TopicId, partition: PartitionIndex) -> Option<Arc<Partition>> {
        let removed = self.hosted.write().remove(&(topic, partition));
        if let Some(partition) = &removed {
            partition.become_follower(partition.leader_epoch());
        }
        removed
    }

    /// Returns all partitions whose logs are open, in the order of their topic ids.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        self.hosted.read().values().cloned().collect()
    }
}
