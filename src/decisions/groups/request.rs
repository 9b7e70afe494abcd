//! Requests to a coordinator, independent of API versions. Most requests are for a single group. If a client's request
//! names several groups, the caller splits it up and merges the responses.
//!
//! The coordinator keeps a member's strings and bytes for as long as the member exists. Do not pass slices of a larger
//! buffer: they would keep the whole buffer in memory.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use model::{LeaderEpoch, Offset, PartitionIndex, ProducerIdAndEpoch, TopicId, TopicName, TransactionCheck, Uuid};
use sorting::Collect as _;

use crate::consumer::partitions::Partitions;

/// ConsumerGroupHeartbeat (KIP-848): a member joins, reports its subscription and its partitions, or leaves. Validate
/// the request with [`ConsumerGroupHeartbeat::check`] first.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroupHeartbeat {
    /// The group.
    pub group: String,
    /// The member id.
    pub member: String,
    /// The member epoch; 0 to join, -1 to leave, -2 for a static member that leaves temporarily.
    pub member_epoch: i32,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The member's rack, if the client sends one.
    pub rack: Option<String>,
    /// How long the member may take to revoke partitions, in milliseconds; -1 if unchanged.
    pub rebalance_timeout_ms: i32,
    /// The subscribed topic names; `None` if unchanged.
    pub topics: Option<Vec<TopicName>>,
    /// The regular expression that the member subscribes to; `None` if unchanged. An empty string removes it.
    pub regex: Option<String>,
    /// The topics that the regular expression may match: those that the client may describe.
    pub visible_topics: VisibleTopics,
    /// The server-side assignor that the member prefers; `None` if unchanged.
    pub assignor: Option<String>,
    /// The partitions that the member owns; `None` if unchanged.
    pub owned: Option<Partitions>,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address as Java prints it: `/127.0.0.1`.
    pub client_host: String,
    /// True if the client generates the member id (KIP-1082, v1 and later).
    pub client_names_member: bool,
    /// A random id, used as the member id if the client does not generate one.
    pub random_id: Uuid,
}

/// The topics that a client may describe; by default all.
#[derive(Clone, Default)]
pub struct VisibleTopics(Option<Arc<IsVisible>>);

type IsVisible = dyn Fn(&str) -> bool + Send + Sync;

impl VisibleTopics {
    /// Creates the set of topics for which `is_visible` returns true.
    pub fn new(is_visible: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(is_visible)))
    }

    /// Returns true if the client may describe the topic.
    pub fn contains(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|is_visible| is_visible(topic))
    }
}

impl fmt::Debug for VisibleTopics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "VisibleTopics(some)" } else { "VisibleTopics(all)" })
    }
}

impl PartialEq for VisibleTopics {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            (one, other) => one.is_none() && other.is_none(),
        }
    }
}

/// JoinGroup: a member joins a classic group, or rejoins it.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinGroup {
    /// The group.
    pub group: String,
    /// The member id; empty for a new member.
    pub member: String,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance: Option<String>,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address as Java prints it: `/127.0.0.1`.
    pub client_host: String,
    /// The session timeout, in milliseconds.
    pub session_timeout_ms: i32,
    /// How long the member may take to rejoin in a rebalance, in milliseconds. JoinGroup v0 lacks this field and uses
    /// the session timeout instead.
    pub rebalance_timeout_ms: i32,
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The supported protocols, in the order of preference.
    pub protocols: Vec<Protocol>,
    /// True if the client expects MEMBER_ID_REQUIRED and rejoins with the member id (KIP-394, v4 and later).
    pub requires_known_member: bool,
    /// True if the client supports `skip_assignment` (KIP-814, v9 and later).
    pub supports_skipping_assignment: bool,
    /// The client's reason for joining (KIP-800), recorded in the group's rebalance history.
    pub reason: Option<String>,
    /// A random id, the suffix of a new member id.
    pub random_id: Uuid,
}

impl JoinGroup {
    /// Returns the total size of the metadata of all protocols.
    pub(crate) fn metadata_bytes(&self) -> usize {
        self.protocols.iter().map(|protocol| protocol.metadata.len()).sum()
    }
}

/// A protocol of a classic group, such as an assignor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// Its name.
    pub name: String,
    /// The member's metadata for the group leader, such as its subscription.
    pub metadata: Bytes,
}

/// SyncGroup: a member fetches its assignment; the group leader also sends the assignments of all members.
#[derive(Clone, Debug, PartialEq)]
pub struct SyncGroup {
    /// The group.
    pub group: String,
    /// The member id.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The generation that the member has joined.
    pub generation: i32,
    /// The protocol type that the member expects, if the client sends it.
    pub protocol_type: Option<String>,
    /// The protocol name that the member expects, if the client sends it.
    pub protocol_name: Option<String>,
    /// Assignments by member id; ignored unless they come from the group leader.
    pub assignments: Vec<(String, Bytes)>,
}

/// Heartbeat of a member of a classic group, or of a classic member in a consumer group.
#[derive(Clone, Debug, PartialEq)]
pub struct Heartbeat {
    /// The group.
    pub group: String,
    /// The member id.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The member's generation.
    pub generation: i32,
}

/// LeaveGroup: members leave, or an administrator removes them.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaveGroup {
    /// The group.
    pub group: String,
    /// The leaving members.
    pub members: Vec<MemberIdentity>,
}

/// Identifies a member that leaves.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberIdentity {
    /// The member id; empty to identify a static member by its instance id alone.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The client's reason for leaving (KIP-800), recorded in the group's rebalance history.
    pub reason: Option<String>,
}

/// DescribeGroups for one group.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeGroup {
    /// The group.
    pub group: String,
    /// True if the client expects GROUP_ID_NOT_FOUND for a group that does not exist (v6 and later). Older clients
    /// receive no error and see the group as `Dead`.
    pub knows_missing_groups: bool,
}

/// ListGroups for the groups of one `__consumer_offsets` partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListGroups {
    /// The states to filter by, in lower case. An empty set matches all groups.
    pub(crate) states: Arc<BTreeSet<String>>,
    /// The group types to filter by, in lower case (KIP-848). An empty set matches all groups.
    pub(crate) types: Arc<BTreeSet<String>>,
}

impl ListGroups {
    /// Creates a request whose filters ignore case. Cloning it for each coordinator does not copy the filters.
    pub fn new<S: Deref<Target = str>>(states: &[S], types: &[S]) -> Self {
        Self {
            states: Arc::new(states.iter().map(|it| it.trim().to_lowercase()).collect_set()),
            types: Arc::new(types.iter().map(|it| it.to_lowercase()).collect_set()),
        }
    }
}

/// OffsetCommit for one group.
#[derive(Clone, Debug, PartialEq)]
pub struct OffsetCommit {
    /// The group.
    pub group: String,
    /// The member id; empty for a client that is not a member.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The generation or the member epoch; -1 for a client that is not a member.
    pub generation: i32,
    /// True if the client supports GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-848, v9 and later).
    pub knows_epochs: bool,
    /// The retention time of the offsets, in milliseconds. Only OffsetCommit v2 to v4 can set it.
    pub retention_ms: Option<i64>,
    /// True if a mirror has copied the offsets from another cluster.
    pub is_copy: bool,
    /// The offsets.
    pub topics: Vec<CommitTopic>,
}

/// TxnOffsetCommit: offsets that are committed together with a transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct TxnOffsetCommit {
    /// The group.
    pub group: String,
    /// The producer.
    pub producer: ProducerIdAndEpoch,
    /// The member id; empty if the client sends none.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The generation or the member epoch; -1 if the client sends none.
    pub generation: i32,
    /// True if the client supports GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319, v6 and later).
    pub knows_epochs: bool,
    /// The offsets.
    pub topics: Vec<CommitTopic>,
    /// What the partition leader must check about the transaction before it appends the offsets (KIP-890).
    pub check: TransactionCheck,
}

/// Offsets to commit for one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitTopic {
    /// Its name.
    pub name: TopicName,
    /// The topic id; zero if unknown.
    pub id: TopicId,
    /// Its partitions.
    pub partitions: Vec<CommitPartition>,
}

/// The offset to commit for one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitPartition {
    /// The partition.
    pub index: PartitionIndex,
    /// The offset.
    pub offset: Offset,
    /// The leader epoch of the last consumed record.
    pub leader_epoch: LeaderEpoch,
    /// The client's metadata string.
    pub metadata: Option<String>,
}

/// The end of a producer's transaction (WriteTxnMarkers).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct EndTransaction {
    /// The producer.
    pub producer: ProducerIdAndEpoch,
    /// True to commit, false to abort.
    pub commit: bool,
    /// The epoch of the transaction coordinator.
    pub coordinator_epoch: i32,
    /// What the partition leader must check before it appends the marker. This depends on the transaction version.
    pub check: TransactionCheck,
}

/// OffsetFetch for one group.
#[derive(Clone, Debug, PartialEq)]
pub struct OffsetFetch {
    /// The group.
    pub group: String,
    /// The member id, if the client sends it (KIP-848).
    pub member: Option<String>,
    /// The member epoch; -1 if the client sends none.
    pub member_epoch: i32,
    /// The partitions to fetch; `None` for all committed offsets.
    pub topics: Option<Vec<FetchTopic>>,
    /// True if partitions with offsets in open transactions must return UNSTABLE_OFFSET_COMMIT (KIP-447).
    pub require_stable: bool,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchTopic {
    /// Its name.
    pub name: TopicName,
    /// The topic id; zero if unknown.
    pub id: TopicId,
    /// Its partitions.
    pub partitions: Vec<PartitionIndex>,
}

/// OffsetDelete for one group.
#[derive(Clone, Debug, PartialEq)]
pub struct OffsetDelete {
    /// The group.
    pub group: String,
    /// The partitions.
    pub topics: Vec<(TopicName, Vec<PartitionIndex>)>,
}

/// DeleteGroups for the group with this id.
#[derive(Clone, Debug, PartialEq)]
pub struct DeleteGroup(pub String);

/// ConsumerGroupDescribe (KIP-848) for the group with this id.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroupDescribe(pub String);

/// Asks for the rebalance history of the group with this id. The broker adds the history to a DescribeGroups or
/// ConsumerGroupDescribe response if the client asks for it.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupHistory(pub String);
