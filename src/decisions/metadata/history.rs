//! Recent leader, ISR and broker changes, with their causes.
//!
//! Call [`History::replay`] with each record before [`crate::Image::replay`], and [`History::end_batch`] after each
//! batch of the metadata log. Causes are determined at the end of each batch, because the record that reveals a cause
//! often comes last. For example, when a broker is fenced, the resulting partition changes come before the fencing
//! record. Within a batch, partition changes with the same cause form one [`Change`]. A broker failure is therefore a
//! single entry, no matter how many partitions it affects.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use model::{LeaderEpoch, NodeId, PartitionIndex, Timestamp, TopicName};

use crate::records::{BrokerRegistrationChangeRecord, PartitionChangeRecord};
use crate::{Image, Partition, Record};

/// The maximum number of changes that are kept.
const MAX_CHANGES: usize = 2_000;
/// The maximum number of partitions listed per change.
const MAX_LISTED: usize = 20;
/// The number of latest changes that keep their full list of up to `MAX_LISTED` partitions. Older changes keep a
/// shorter list, because full lists for all changes would take 2 MiB or more.
const RECENT_CHANGES: usize = 200;
/// The maximum number of partitions listed per older change.
const MAX_LISTED_WHEN_OLD: usize = 3;
/// The maximum number of values in [`Shared`].
const MAX_SHARED: usize = 256;
/// Consecutive changes with the same cause are merged if they fall within this many milliseconds. Each leader sends its
/// own AlterPartition requests, so one incident can span several batches.
const MERGED_MS: i64 = 1_000;

/// The cause of a `Change`: a node event or a partition event. Node events are recorded even if no partition changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A controller became the active one, in this leader epoch.
    ActiveController(NodeId, LeaderEpoch),
    /// The broker registered, as it does at each start. It is fenced until it has loaded its logs.
    Registered(NodeId),
    /// The broker was removed from the cluster.
    Unregistered(NodeId),
    /// The broker was fenced: its session expired, its process ended, or its controlled shutdown is complete.
    Fenced(NodeId),
    /// The broker was unfenced: it serves clients.
    Unfenced(NodeId),
    /// The broker started a controlled shutdown.
    ControlledShutdown(NodeId),
    /// A log directory of the broker failed.
    LogDirFailed(NodeId),
    /// Topics or partitions were created.
    Created,
    /// The leader removed replicas from the ISR.
    IsrShrunk,
    /// The leader added replicas to the ISR.
    IsrExpanded,
    /// A reassignment ended. Its start is no entry of its own.
    Reassigned,
    /// A reassignment was cancelled.
    ReassignmentCancelled,
    /// The preferred leader was elected.
    PreferredElection,
    /// A replica outside the ISR was elected: records may be lost.
    UncleanElection,
    /// Any other election.
    Elected,
}

/// An entry in the history: a cause and the partitions that it changed. It can span several batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The timestamp of the change's first batch in the metadata log.
    pub time: Timestamp,
    /// The cause.
    pub cause: Cause,
    /// The number of changed partitions; 0 if only a node changed.
    pub partitions: usize,
    /// The first `MAX_LISTED` of the changed partitions. Once the change is old, only `MAX_LISTED_WHEN_OLD` are kept.
    pub listed: Vec<ChangedPartition>,
}

/// A partition's leader and ISR before and after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The leader and the ISR before the change; `None` if the partition is new.
    pub before: Option<LeaderAndIsr>,
    /// The leader and the ISR after the change.
    pub after: LeaderAndIsr,
    /// The replicas before and after a reassignment; `None` for any other change.
    pub replicas: Option<Box<MovedReplicas>>,
}

/// What a reassignment has done to the replicas of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MovedReplicas {
    /// The replicas before the reassignment began.
    pub before: Vec<NodeId>,
    /// The replicas after it ended.
    pub after: Vec<NodeId>,
}

/// The leader of a partition, or [`NodeId::NONE`], and its ISR.
pub type LeaderAndIsr = Arc<(NodeId, Vec<NodeId>)>;

/// A pool of recent [`LeaderAndIsr`] values. Most partitions have one of a few combinations, so sharing them saves
/// memory.
#[derive(Debug, Default)]
struct Shared(BTreeSet<LeaderAndIsr>);

impl Shared {
    fn get(&mut self, leader: NodeId, isr: &[NodeId]) -> LeaderAndIsr {
        let value = (leader, isr.to_vec());
        if let Some(shared) = self.0.get(&value) {
            return shared.clone();
        }
        if self.0.len() == MAX_SHARED {
            self.0.clear();
        }
        let shared = Arc::new(value);
        self.0.insert(shared.clone());
        shared
    }
}

/// A cluster's most recent leader, ISR and broker changes.
#[derive(Debug, Default)]
pub struct History {
    changes: VecDeque<Arc<Change>>,
    /// The partitions that the current batch has changed so far, grouped by reason. Each entry holds the number of
    /// partitions and the first [`MAX_LISTED`] of them.
    partitions: BTreeMap<Reason, (usize, Vec<ChangedPartition>)>,
    /// The broker state changes seen so far in the current batch.
    brokers: BTreeMap<NodeId, Cause>,
    shared: Shared,
}

/// The cause of a change, as far as a single record reveals it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Reason {
    /// The record alone determines the cause.
    Known(Cause),
    /// The broker left the ISR, or is no longer the leader.
    Left(NodeId),
    /// The broker became the leader of a leaderless partition.
    Returned(NodeId),
}

impl History {
    /// Returns the changes, the latest first.
    pub fn latest(&self) -> impl Iterator<Item = &Arc<Change>> {
        self.changes.iter().rev()
    }

    /// Adds the changes in `record` to the history. `before` is the image before the record is applied.
    pub fn replay(&mut self, before: &Image, record: &Record) {
        match record {
            Record::Partition(record) => {
                let Some(topic) = before.topic_by_id(record.topic_id) else { return };
                // A record for an existing partition creates nothing. Mirrors use such a record to raise the leader
                // epoch.
                if topic.partitions.contains_key(&record.partition_id) {
                    return;
                }
                self.add(Reason::Known(Cause::Created), |shared| ChangedPartition {
                    topic: topic.name.clone(),
                    partition: record.partition_id,
                    before: None,
                    after: shared.get(record.leader, &record.isr),
                    replicas: None,
                });
            }
            Record::PartitionChange(record) => self.replay_partition_change(before, record),
            Record::RegisterBroker(record) => self.broker(record.broker_id, Cause::Registered),
            Record::UnregisterBroker(record) => self.broker(record.broker_id, Cause::Unregistered),
            Record::FenceBroker(record) => self.broker(record.id, Cause::Fenced),
            Record::UnfenceBroker(record) => self.broker(record.id, Cause::Unfenced),
            Record::BrokerRegistrationChange(record) => self.replay_registration_change(before, record),
            _ => {}
        }
    }

    /// Adds a change of the active controller.
    pub fn add_active_controller(&mut self, time: Timestamp, controller: NodeId, epoch: LeaderEpoch) {
        self.push(Change { time, cause: Cause::ActiveController(controller, epoch), partitions: 0, listed: vec![] });
    }

    /// Ends the current batch; `time` is its timestamp.
    pub fn end_batch(&mut self, time: Timestamp) {
        let mut by_cause: BTreeMap<Cause, (usize, Vec<ChangedPartition>)> = BTreeMap::new();
        for cause in self.brokers.values() {
            by_cause.insert(*cause, Default::default());
        }
        for (reason, (partitions, listed)) in std::mem::take(&mut self.partitions) {
            let cause = match reason {
                Reason::Known(cause) => cause,
                Reason::Left(id) => self.brokers.get(&id).copied().unwrap_or(Cause::IsrShrunk),
                Reason::Returned(id) => self.brokers.get(&id).copied().unwrap_or(Cause::Elected),
            };
            let (total, all_listed) = by_cause.entry(cause).or_default();
            *total += partitions;
            all_listed.extend(listed);
            all_listed.truncate(MAX_LISTED);
        }
        self.brokers.clear();
        for (cause, (partitions, listed)) in by_cause {
            self.push(Change { time, cause, partitions, listed });
        }
    }

    fn push(&mut self, change: Change) {
        if let Some(last) = self.changes.back_mut()
            && last.cause == change.cause
            && change.partitions > 0
            && (0..MERGED_MS).contains(&(change.time.0 - last.time.0))
        {
            let last = Arc::make_mut(last);
            last.partitions += change.partitions;
            last.listed.extend(change.listed);
            last.listed.truncate(MAX_LISTED);
            return;
        }
        if self.changes.len() == MAX_CHANGES {
            self.changes.pop_front();
        }
        self.changes.push_back(Arc::new(change));
        if let Some(old) = self.changes.iter_mut().nth_back(RECENT_CHANGES)
            && let Some(first) = old.listed.get(..MAX_LISTED_WHEN_OLD)
        {
            *old = Arc::new(Change { listed: first.to_vec(), ..**old });
        }
    }

    fn broker(&mut self, id: NodeId, cause: impl Fn(NodeId) -> Cause) {
        self.brokers.insert(id, cause(id));
    }

    fn add(&mut self, reason: Reason, partition: impl FnOnce(&mut Shared) -> ChangedPartition) {
        let (count, listed) = self.partitions.entry(reason).or_default();
        *count += 1;
        if listed.len() < MAX_LISTED {
            listed.push(partition(&mut self.shared));
        }
    }

    fn replay_registration_change(&mut self, before: &Image, record: &BrokerRegistrationChangeRecord) {
        let id = record.broker_id;
        let lost_dir =
            |dirs: &[_]| !record.log_dirs.is_empty() && dirs.iter().any(|dir| !record.log_dirs.contains(dir));
        if record.in_controlled_shutdown == 1 {
            self.broker(id, Cause::ControlledShutdown);
        } else if record.fenced != 0 {
            self.broker(id, if record.fenced == 1 { Cause::Fenced } else { Cause::Unfenced });
        } else if before.brokers.get(&id).is_some_and(|broker| lost_dir(&broker.log_dirs)) {
            self.broker(id, Cause::LogDirFailed);
        }
    }

    fn replay_partition_change(&mut self, before: &Image, record: &PartitionChangeRecord) {
        let Some(topic) = before.topic_by_id(record.topic_id) else { return };
        let Some(old) = topic.partitions.get(&record.partition_id) else { return };
        let leader = if record.leader == NodeId(-2) { old.leader } else { record.leader };
        let isr = record.isr.as_ref().unwrap_or(&old.isr);
        let moved = ended_reassignment(old, record);
        let Some(reason) = reason(old, record, moved.as_ref(), leader, isr) else { return };
        self.add(reason, |shared| ChangedPartition {
            topic: topic.name.clone(),
            partition: record.partition_id,
            before: Some(shared.get(old.leader, &old.isr)),
            after: shared.get(leader, isr),
            replicas: moved.map(Box::new),
        });
    }
}

/// Returns the replicas before and after the reassignment that `record` completes or cancels, if it does.
fn ended_reassignment(old: &Partition, record: &PartitionChangeRecord) -> Option<MovedReplicas> {
    let adding = record.adding_replicas.as_ref().unwrap_or(&old.adding_replicas);
    let removing = record.removing_replicas.as_ref().unwrap_or(&old.removing_replicas);
    let goes_on = !adding.is_empty() || !removing.is_empty();
    let changes_replicas =
        record.replicas.is_some() || record.adding_replicas.is_some() || record.removing_replicas.is_some();
    if goes_on || !changes_replicas {
        return None;
    }
    let before = old.replicas.iter().filter(|id| !old.adding_replicas.contains(id)).copied().collect();
    let after = record.replicas.as_ref().unwrap_or(&old.replicas).clone();
    Some(MovedReplicas { before, after })
}

/// Infers the reason for a partition change from its record alone. Returns `None` if the leader and the ISR stay
/// the same, and no reassignment ends.
fn reason(
    old: &Partition,
    record: &PartitionChangeRecord,
    moved: Option<&MovedReplicas>,
    leader: NodeId,
    isr: &[NodeId],
) -> Option<Reason> {
    let known = |cause| Some(Reason::Known(cause));
    let removed_from_isr = old.isr.iter().find(|id| !isr.contains(id));
    if record.leader_recovery_state == 1 {
        known(Cause::UncleanElection)
    } else if let Some(moved) = moved {
        known(if moved.before == moved.after { Cause::ReassignmentCancelled } else { Cause::Reassigned })
    } else if let Some(id) = removed_from_isr {
        Some(Reason::Left(*id))
    } else if leader == NodeId::NONE && old.leader != NodeId::NONE {
        Some(Reason::Left(old.leader))
    } else if leader != old.leader && old.leader == NodeId::NONE {
        Some(Reason::Returned(leader))
    } else if leader != old.leader {
        known(if old.replicas.first() == Some(&leader) { Cause::PreferredElection } else { Cause::Elected })
    } else if isr.len() > old.isr.len() {
        known(Cause::IsrExpanded)
    } else {
        None
    }
}
