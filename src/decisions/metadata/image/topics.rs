//! Topics and partitions (`TopicsDelta`, `PartitionRegistration`).

use std::collections::BTreeSet;
use std::ops::Bound;

use model::{LeaderEpoch, NodeId, PartitionEpoch, PartitionIndex, TopicId, TopicName, Uuid};

use super::Image;
use crate::Map;
use crate::records::*;

/// A topic.
#[derive(Clone, Debug, PartialEq)]
pub struct Topic {
    /// The name.
    pub name: TopicName,
    /// The id.
    pub id: TopicId,
    /// The partitions by index.
    pub partitions: Map<PartitionIndex, Partition>,
}

/// The registration of a partition (`PartitionRegistration`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The brokers with a replica. The first one is the preferred leader.
    pub replicas: Vec<NodeId>,
    /// The log directory of each replica, in the order of `replicas` (KIP-858).
    pub directories: Vec<Uuid>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
    /// Replicas that a reassignment removes.
    pub removing_replicas: Vec<NodeId>,
    /// Replicas that a reassignment adds.
    pub adding_replicas: Vec<NodeId>,
    /// The eligible leader replicas: outside the ISR, but with all committed records (KIP-966).
    pub elr: Vec<NodeId>,
    /// The last known leader of a leaderless partition. That broker is elected as a last resort if both the ISR and the
    /// ELR are empty. The field's misleading name comes from Kafka (`lastKnownElr`).
    pub last_known_elr: Vec<NodeId>,
    /// The leader, or [`NodeId::NONE`].
    pub leader: NodeId,
    /// True while the leader recovers from an unclean election (KIP-704).
    pub recovering: bool,
    /// The leader epoch, bumped by every change that sets the leader, even to the same broker.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch, bumped by every change.
    pub partition_epoch: PartitionEpoch,
}

impl Image {
    /// Returns a topic by name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.get(self.topic_ids.get(name)?)
    }

    /// Returns a topic by id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Topic> {
        self.topics.get(&id)
    }

    /// Returns all topics, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.topic_ids.values().filter_map(|id| self.topics.get(id))
    }

    /// Returns true if the name of any topic starts with `prefix`.
    pub fn has_topic_starting_with(&self, prefix: &str) -> bool {
        let mut later = self.topic_ids.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        later.next().is_some_and(|(name, _)| name.starts_with(prefix))
    }

    pub(crate) fn topics_changed_since(&self, old: &Self) -> BTreeSet<TopicId> {
        self.topics.changed_since(&old.topics)
    }

    /// Returns the number of topics.
    pub fn topic_count(&self) -> usize {
        self.topics.size()
    }

    /// Returns a partition by topic name.
    pub fn partition(&self, topic: &str, index: PartitionIndex) -> Option<&Partition> {
        self.topic(topic)?.partitions.get(&index)
    }

    pub(super) fn replay_topic(&mut self, record: &TopicRecord) {
        let topic = Topic { name: record.name.clone(), id: record.topic_id, partitions: Map::default() };
        self.topics.insert_mut(record.topic_id, topic);
        self.topic_ids.insert_mut(record.name.clone(), record.topic_id);
    }

    /// Removes a topic and its configs. The metadata log has no separate records for deleting the configs.
    pub(super) fn replay_remove_topic(&mut self, record: &RemoveTopicRecord) {
        let Some(name) = self.topics.get(&record.topic_id).map(|topic| topic.name.clone()) else { return };
        self.topics.remove_mut(&record.topic_id);
        if self.topic_ids.get(&name) == Some(&record.topic_id) {
            self.topic_ids.remove_mut(&name);
            self.configs.remove_mut(&super::ConfigResource::topic(&name));
        }
    }

    pub(super) fn replay_partition(&mut self, record: &PartitionRecord) {
        if let Some(topic) = self.topics.get_mut(&record.topic_id) {
            topic.partitions.insert_mut(record.partition_id, Partition::new(record));
        }
    }

    pub(super) fn replay_partition_change(&mut self, record: &PartitionChangeRecord) {
        if let Some(topic) = self.topics.get_mut(&record.topic_id)
            && let Some(partition) = topic.partitions.get_mut(&record.partition_id)
        {
            partition.apply(record);
        }
    }

    pub(super) fn replay_clear_elr(&mut self, record: &ClearElrRecord) {
        let ids: Vec<_> = match record.topic_name.is_empty() {
            true => self.topics.keys().copied().collect(),
            false => self.topic_ids.get(&record.topic_name).copied().into_iter().collect(),
        };
        for id in ids {
            let Some(topic) = self.topics.get_mut(&id) else { continue };
            let with_elr: Vec<_> = topic.partitions.iter().filter(|(_, p)| p.has_elr()).map(|(i, _)| *i).collect();
            for index in with_elr {
                if let Some(partition) = topic.partitions.get_mut(&index) {
                    partition.elr.clear();
                    partition.last_known_elr.clear();
                    partition.partition_epoch.0 += 1;
                }
            }
        }
    }
}

impl Partition {
    /// Returns the partition that a record creates.
    pub fn new(record: &PartitionRecord) -> Self {
        Self {
            replicas: record.replicas.clone(),
            directories: directories(&record.directories, record.replicas.len()),
            isr: record.isr.clone(),
            removing_replicas: record.removing_replicas.clone(),
            adding_replicas: record.adding_replicas.clone(),
            elr: record.eligible_leader_replicas.clone().unwrap_or_default(),
            last_known_elr: record.last_known_elr.clone().unwrap_or_default(),
            leader: record.leader,
            recovering: record.leader_recovery_state == 1,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
        }
    }

    /// Applies a change. A record that sets the leader bumps the leader epoch, even if the leader is unchanged.
    pub fn apply(&mut self, record: &PartitionChangeRecord) {
        let set = |field: &mut Vec<NodeId>, change: &Option<Vec<NodeId>>| {
            if let Some(change) = change {
                field.clone_from(change);
            }
        };
        set(&mut self.replicas, &record.replicas);
        set(&mut self.isr, &record.isr);
        set(&mut self.removing_replicas, &record.removing_replicas);
        set(&mut self.adding_replicas, &record.adding_replicas);
        set(&mut self.elr, &record.eligible_leader_replicas);
        set(&mut self.last_known_elr, &record.last_known_elr);
        self.directories = directories(record.directories.as_ref().unwrap_or(&self.directories), self.replicas.len());
        if record.leader != NodeId(-2) {
            self.leader = record.leader;
            self.leader_epoch.0 += 1;
        }
        if record.leader_recovery_state >= 0 {
            self.recovering = record.leader_recovery_state == 1;
        }
        self.partition_epoch.0 += 1;
    }

    /// Returns the log directory of the replica on `broker`, if there is one.
    pub fn directory(&self, broker: NodeId) -> Option<Uuid> {
        let at = self.replicas.iter().position(|replica| *replica == broker)?;
        self.directories.get(at).copied()
    }

    /// Returns the replicas that a reassignment adds, and that are neither in sync nor eligible to lead.
    pub fn newcomers(&self) -> Vec<NodeId> {
        let is_new =
            |id: &NodeId| self.adding_replicas.contains(id) && !self.isr.contains(id) && !self.elr.contains(id);
        self.replicas.iter().copied().filter(is_new).collect()
    }

    /// Returns the number of replicas, without the newcomers of a reassignment. A leader caps `min.insync.replicas` at
    /// this number.
    pub fn established_replicas(&self) -> usize {
        self.replicas.len() - self.newcomers().len()
    }

    /// Returns true during a reassignment.
    pub fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// Returns true if the current leader is the preferred one.
    pub fn has_preferred_leader(&self) -> bool {
        self.leader == self.replicas.first().copied().unwrap_or(NodeId::NONE)
    }

    /// Returns true if `elr` or `last_known_elr` is not empty.
    pub fn has_elr(&self) -> bool {
        !self.elr.is_empty() || !self.last_known_elr.is_empty()
    }
}

/// Returns the directory of each replica. If the record lists no directories, as in older clusters, every replica gets
/// `MIGRATING_DIR`.
fn directories(listed: &[Uuid], replica_count: usize) -> Vec<Uuid> {
    if listed.iter().all(|directory| *directory == Uuid::MIGRATING_DIR) {
        vec![Uuid::MIGRATING_DIR; replica_count]
    } else {
        listed.to_vec()
    }
}
