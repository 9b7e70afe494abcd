//! What the active controller remembers of a partition's past, beyond the metadata. Only partitions with something to
//! remember have an entry, for example after an unclean election. A new controller starts without these entries. That
//! is safe: at worst, an election waits longer, or the logs are compared again.

use std::collections::{BTreeMap, BTreeSet};

use metadata::records::{ConfigRecord, PartitionChangeRecord};
use metadata::{Image, Partition, Record, ResourceType, Topic};
use model::{LeaderEpoch, NodeId, Offset};

use super::{Key, find};
use crate::configs::MIN_ISR;
use crate::effective_config::ElectionDefaults;
use crate::sessions::Elapsed;

/// The entry of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Memory {
    /// The replicas that were neither in sync nor eligible when `min.insync.replicas` or the replica list may have
    /// changed. They may lack records that were committed before that change.
    ///
    /// An election assumes that each committed record is on at least `min.insync.replicas` of the current replicas.
    /// That is not true of records that were committed under a lower minimum, or with the replicas of a reassignment
    /// that was later cancelled. A replica that is not in this list had all committed records after the last such
    /// change, so it has those older records too.
    pub(crate) absentees: Vec<NodeId>,
    /// The last leader epoch in which records could be committed. It is set only while the ISR is too small to commit.
    ///
    /// The partition's current epoch may be higher. After an outage, the leadership may pass through replicas that are
    /// alone in the ISR, or not even running, and nothing can be committed in their epochs.
    pub(crate) last_commit: Option<LeaderEpoch>,
    /// The leader epoch of the last unclean election. The metadata shows such an election only until the ISR next
    /// changes.
    pub(crate) unclean_election: Option<LeaderEpoch>,
    pub(crate) deposition: Option<Deposition>,
    pub(crate) pending: Option<PendingElection>,
}

/// The last time that a follower's objection has deposed a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Deposition {
    pub(crate) leader: NodeId,
    /// The leader epoch in which the logs are compared.
    pub(crate) leaderless_epoch: LeaderEpoch,
    /// The followers whose objections caused this comparison, and any comparisons that directly preceded it.
    pub(crate) objectors: Vec<NodeId>,
}

/// An election that the reports so far would allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PendingElection {
    pub(crate) leaderless_epoch: LeaderEpoch,
    pub(crate) since: Elapsed,
    /// The chosen replica, and the log start offset that it must report before it is elected.
    pub(crate) required_start: Option<(NodeId, Offset)>,
}

static BLANK: Memory =
    Memory { absentees: Vec::new(), last_commit: None, unclean_election: None, deposition: None, pending: None };

/// The entries of all partitions.
#[derive(Default)]
pub(crate) struct Memories {
    pub(super) partitions: BTreeMap<Key, Memory>,
    has_seen_metadata: bool,
}

impl Memories {
    pub(crate) fn of(&self, key: Key) -> &Memory {
        self.partitions.get(&key).unwrap_or(&BLANK)
    }

    pub(crate) fn of_mut(&mut self, key: Key) -> &mut Memory {
        self.partitions.entry(key).or_default()
    }

    /// Returns the election that a leaderless partition is waiting for. If there is none yet, its wait begins `now`.
    pub(crate) fn pending_election(&mut self, key: Key, partition: &Partition, now: Elapsed) -> &mut PendingElection {
        let first = PendingElection { leaderless_epoch: partition.leader_epoch, since: now, required_start: None };
        self.of_mut(key).pending.get_or_insert(first)
    }

    /// Call this before each event. The first call notes, for every partition, the replicas that are neither in sync
    /// nor eligible. A controller that has just become active does not know the partitions' past. So it must assume
    /// that these replicas have missed records that were committed under a lower `min.insync.replicas`, or by other
    /// replicas.
    pub(crate) fn note_first_metadata(&mut self, image: &Image) {
        if !std::mem::replace(&mut self.has_seen_metadata, true) {
            image.topics().for_each(|topic| self.note_new_rules_of_topic(topic));
        }
    }

    pub(crate) fn note_new_min_isr(&mut self, image: &Image, record: &ConfigRecord) {
        if record.resource_type != ResourceType::TOPIC.0 {
            image.topics().for_each(|topic| self.note_new_rules_of_topic(topic));
        } else if let Some(topic) = image.topic(&record.resource_name) {
            self.note_new_rules_of_topic(topic);
        }
    }

    fn note_new_rules_of_topic(&mut self, topic: &Topic) {
        for (index, partition) in topic.partitions.iter() {
            self.note_new_rules((topic.id, *index), partition);
        }
    }

    /// Call this when a partition's replica list or `min.insync.replicas` may be about to change. Notes the replicas
    /// that are neither in sync nor eligible, because they may lack records that were committed before the change.
    pub(crate) fn note_new_rules(&mut self, key: Key, partition: &Partition) {
        for id in &partition.replicas {
            if !partition.isr.contains(id) && !partition.elr.contains(id) && !self.of(key).absentees.contains(id) {
                self.of_mut(key).absentees.push(*id);
            }
        }
    }

    /// Keeps track of the last epoch in which each partition could commit. Call this with the records of each decision,
    /// and the metadata from before those records.
    pub(crate) fn note_decision(&mut self, image: &Image, defaults: ElectionDefaults, records: &[Record]) {
        let mut changed = BTreeSet::new();
        for record in records {
            if matches!(record, Record::Config(config) if config.name == MIN_ISR) {
                self.partitions.values_mut().for_each(|memory| memory.last_commit = None);
            }
            let Record::PartitionChange(change) = record else { continue };
            let key = (change.topic_id, change.partition_id);
            let Some((topic, before)) = find(image, key) else { continue };
            let min_isr = defaults.for_topic(image, topic).0.min(before.replicas.len());
            // `before` is the state before the whole decision, so it is accurate only for the first change of each
            // partition.
            let is_first_change = changed.insert(key);
            if may_commit_after(before, change, min_isr) {
                self.partitions.entry(key).and_modify(|memory| memory.last_commit = None);
            } else if change.isr.is_some() && before.isr.len() >= min_isr && is_first_change {
                self.of_mut(key).last_commit = Some(last_led(before));
            }
        }
    }

    /// Forgets the absentees that are in sync again, the elections that are over, and deleted partitions.
    pub(super) fn forget_outdated(&mut self, image: &Image) {
        self.partitions.retain(|key, memory| {
            let Some((_, partition)) = find(image, *key) else { return false };
            memory.absentees.retain(|id| partition.replicas.contains(id) && !partition.isr.contains(id));
            memory.pending.take_if(|pending| pending.leaderless_epoch != partition.leader_epoch);
            *memory != BLANK
        });
    }
}

fn may_commit_after(before: &Partition, change: &PartitionChangeRecord, min_isr: usize) -> bool {
    // A reassignment changes the number of replicas that a commit needs.
    let is_moving = before.is_reassigning() || change.replicas.is_some();
    is_moving || change.isr.as_ref().is_some_and(|isr| isr.len() >= min_isr)
}

/// Returns the last epoch that had a leader. The epoch rises when a partition loses its leader.
pub(super) fn last_led(partition: &Partition) -> LeaderEpoch {
    LeaderEpoch(partition.leader_epoch.0 - i32::from(partition.leader == NodeId::NONE))
}
