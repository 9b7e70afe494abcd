//! Responses of a coordinator, independent of API versions.

use bytes::Bytes;
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};

/// The generation of a classic group that a member has joined (`JoinGroupResponse`).
#[derive(Clone, Debug, PartialEq)]
pub struct JoinGroupResult {
    /// The error code. On an error, only the member id is meaningful.
    pub error: ErrorCode,
    /// The member id.
    pub member: String,
    /// The generation, or -1.
    pub generation: i32,
    /// The protocol type of the group.
    pub protocol_type: Option<String>,
    /// The selected protocol. On an error, it may be an empty string or `None`. For clients that do not support null,
    /// `None` is sent as an empty string.
    pub protocol_name: Option<String>,
    /// The member id of the group leader.
    pub leader: String,
    /// True if the group leader must not compute a new assignment (KIP-814).
    pub skip_assignment: bool,
    /// All members if this member is the group leader, else none.
    pub members: Vec<JoinedMember>,
}

impl Default for JoinGroupResult {
    fn default() -> Self {
        Self {
            error: ErrorCode::None,
            member: String::new(),
            generation: -1,
            protocol_type: None,
            protocol_name: Some(String::new()),
            leader: String::new(),
            skip_assignment: false,
            members: vec![],
        }
    }
}

impl JoinGroupResult {
    /// Creates an error response for `member`.
    pub fn failed(error: ErrorCode, member: &str) -> Self {
        Self { error, member: member.to_owned(), ..Self::default() }
    }
}

/// A member in the response to the group leader.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinedMember {
    /// The member id.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The member's metadata for the selected protocol.
    pub metadata: Bytes,
}

/// A member's assignment in a classic group (`SyncGroupResponse`).
#[derive(Clone, Debug, PartialEq)]
pub struct SyncGroupResult {
    /// The error code.
    pub error: ErrorCode,
    /// The protocol type of the group.
    pub protocol_type: Option<String>,
    /// The selected protocol.
    pub protocol_name: Option<String>,
    /// The assignment that the group leader computed for the member.
    pub assignment: Bytes,
}

impl SyncGroupResult {
    /// Creates an error response.
    pub fn failed(error: ErrorCode) -> Self {
        Self { error, protocol_type: None, protocol_name: None, assignment: Bytes::new() }
    }
}

/// The result for one leaving member.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaveMemberResult {
    /// The member id, as in the request.
    pub member: String,
    /// The instance id, as in the request.
    pub instance: Option<String>,
    /// The error code.
    pub error: ErrorCode,
}

/// A classic group as DescribeGroups returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedGroup {
    /// The error code.
    pub error: ErrorCode,
    /// The error message, if the client supports one.
    pub message: Option<String>,
    /// The name of the state, such as `Stable` or `Empty`; `Dead` for a group that does not exist.
    pub state: String,
    /// The protocol type.
    pub protocol_type: String,
    /// The selected protocol, if the group is stable.
    pub protocol: String,
    /// The members.
    pub members: Vec<DescribedMember>,
}

/// A member of a classic group as DescribeGroups returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedMember {
    /// The member id.
    pub member: String,
    /// The `group.instance.id` of a static member.
    pub instance: Option<String>,
    /// The `client.id`.
    pub client_id: String,
    /// The client's address.
    pub client_host: String,
    /// The member's metadata for the selected protocol, if the group is stable.
    pub metadata: Bytes,
    /// The member's assignment.
    pub assignment: Bytes,
}

/// A group as ListGroups returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct ListedGroup {
    /// The group id.
    pub group: String,
    /// The protocol type.
    pub protocol_type: String,
    /// The group's state.
    pub state: String,
    /// The group type: `classic`, `consumer`, `share` or `streams`.
    pub group_type: &'static str,
}

/// An offset that was rejected individually, without failing the rest of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RejectedOffset {
    /// The position of the topic in the request.
    pub topic: usize,
    /// The position in that topic's list of partitions (not the partition number).
    pub partition: usize,
    /// The error code.
    pub error: ErrorCode,
}

/// The results for the partitions of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicErrors {
    /// The topic name.
    pub name: TopicName,
    /// The error code of each partition.
    pub partitions: Vec<(PartitionIndex, ErrorCode)>,
}

/// Committed offsets of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchedTopic {
    /// The topic name.
    pub name: TopicName,
    /// The topic id as in the request; zero if all topics were requested.
    pub id: TopicId,
    /// The committed offset of each partition.
    pub partitions: Vec<FetchedOffset>,
}

/// A committed offset as OffsetFetch returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchedOffset {
    /// The partition.
    pub index: PartitionIndex,
    /// The error code.
    pub error: ErrorCode,
    /// The offset; -1 if there is none.
    pub offset: Offset,
    /// The leader epoch; -1 if there is none.
    pub leader_epoch: LeaderEpoch,
    /// The client's metadata string; empty if there is none.
    pub metadata: String,
    /// True if a mirror has committed the offset.
    pub is_copy: bool,
}

impl FetchedOffset {
    /// Creates a result without an offset.
    pub fn none(index: PartitionIndex, error: ErrorCode) -> Self {
        Self {
            index,
            error,
            offset: Offset(-1),
            leader_epoch: LeaderEpoch::NONE,
            metadata: String::new(),
            is_copy: false,
        }
    }
}
