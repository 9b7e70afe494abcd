//! Requests that change partitions: ISR, directories, leaders, replicas.

use std::collections::BTreeMap;

use model::{
    BrokerEpoch, DirectoryId, InternalTopic, LeaderEpoch, LogSummary, NodeId, Offset, PartitionEpoch, PartitionIndex,
    TopicId,
};

/// An AlterPartition request: new ISRs for partitions that the broker leads.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterPartition {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch.
    pub epoch: BrokerEpoch,
    /// The partitions.
    pub partitions: Vec<NewIsr>,
}

/// A new ISR for one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct NewIsr {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The leader epoch in which the broker leads the partition.
    pub leader_epoch: LeaderEpoch,
    /// The latest partition epoch that the broker has seen.
    pub partition_epoch: PartitionEpoch,
    /// The in-sync replicas with their broker epochs; an epoch is -1 if the leader does not know it (KIP-903).
    pub isr: Vec<(NodeId, BrokerEpoch)>,
    /// True if the leader is still recovering from an unclean election (KIP-704).
    pub recovering: bool,
}

/// An AssignReplicasToDirs request: the directories of replicas on one broker.
#[derive(Clone, Debug, PartialEq)]
pub struct AssignReplicas {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch.
    pub epoch: BrokerEpoch,
    /// The directory of each replica.
    pub replicas: Vec<(DirectoryId, TopicId, PartitionIndex)>,
}

/// An ElectLeaders request.
#[derive(Clone, Debug, PartialEq)]
pub struct ElectLeaders {
    /// The kind of election.
    pub kind: ElectionKind,
    /// The partitions, by topic; `None` for all that need an election.
    pub partitions: Option<Vec<(String, Vec<PartitionIndex>)>>,
}

/// The kind of an election (`ElectionType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionKind {
    /// Elects the preferred replica (the first in the replica list) if it is in sync. Election type 0.
    Preferred,
    /// Elects a live replica if the partition has no leader and no live replica is in sync. Election type 1.
    Unclean,
}

/// An AlterPartitionReassignments request.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterReassignments {
    /// The partitions, by topic.
    pub topics: Vec<(String, Vec<ReassignedPartition>)>,
    /// True if a reassignment may change the replication factor (KIP-860).
    pub allow_replication_factor_change: bool,
}

/// The target of one partition's reassignment.
#[derive(Clone, Debug, PartialEq)]
pub struct ReassignedPartition {
    /// The partition.
    pub partition: PartitionIndex,
    /// The new replicas; `None` cancels the ongoing reassignment.
    pub replicas: Option<Vec<NodeId>>,
}

/// A broker's report of what the controller needs for elections after an outage, and for placing replicas.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerReport {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch.
    pub epoch: BrokerEpoch,
    /// The broker's logs of leaderless partitions, each with the leader epoch in which the broker saw the partition
    /// without a leader.
    pub leaderless: BTreeMap<(TopicId, PartitionIndex), (LeaderEpoch, LogSummary)>,
    /// The usable space of its emptiest log directory; 0 if all are short of space.
    pub usable_bytes: Option<u64>,
    /// Its log directories that are short of space.
    pub shortages: model::space::Shortages,
    /// The replication factors in its configuration.
    pub wanted_replicas: BTreeMap<InternalTopic, usize>,
}

/// A broker's report of replicas that lack committed records, although the metadata says that they have them all.
#[derive(Clone, Debug, PartialEq)]
pub struct Doubts {
    /// The broker.
    pub broker: NodeId,
    /// The broker epoch.
    pub epoch: BrokerEpoch,
    /// The broker's own replicas that are *short*: they know that they have lost records at the end of their logs.
    pub short: Vec<(TopicId, PartitionIndex)>,
    /// The broker's follower replicas that *object* to their leader: they refuse to truncate committed records that the
    /// leader lacks. Each entry has that leader's epoch, and a summary of the follower's log.
    pub objections: BTreeMap<(TopicId, PartitionIndex), (LeaderEpoch, LogSummary)>,
}

/// The controller's answer to a broker's [`Doubts`], and its instructions for pending elections.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rulings {
    /// The partitions in which the controller agrees with the follower's refusal to truncate committed records. These
    /// followers keep their records, and wait for a new leader epoch. A follower that has refused and is not listed
    /// here must truncate.
    pub upheld: Vec<(TopicId, PartitionIndex)>,
    /// The log start offsets that the broker's replicas must advance to before they are elected, so that they serve no
    /// records that another replica has deleted. Each offset comes with the leader epoch in which the partition is
    /// leaderless.
    pub starts: BTreeMap<(TopicId, PartitionIndex), (LeaderEpoch, Offset)>,
    /// Lines for the controller's log.
    pub notices: Vec<String>,
}
