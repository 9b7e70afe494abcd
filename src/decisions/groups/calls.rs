//! The table of the coordinator's requests, each with the type of its reply.

use std::collections::BTreeSet;

use model::{ErrorCode, TopicPartition};

use crate::consumer::{ApiError, ConsumerGroupHeartbeatResult, DescribedConsumerGroup, NamedPartitions};
use crate::observe::*;
use crate::request::*;
use crate::response::*;
use crate::share::*;
use crate::streams::{DescribedStreamsGroup, StreamsGroupDescribe, StreamsGroupHeartbeat, StreamsGroupHeartbeatResult};
use crate::{FindUsedTopics, GroupEvent, OverduePartitions, UsedTopics};

machine::calls! {
    /// A request to the coordinator.
    #[derive(Clone, Debug, PartialEq)]
    pub enum Request;

    /// The response to the [`Request`] of the same name. A reply that is only an [`ErrorCode`] reports success as
    /// [`ErrorCode::None`]. The `Err` of a reply is an error for the whole request.
    #[derive(Clone, Debug, PartialEq)]
    pub enum Response;

    /// JoinGroup. The reply is the generation that the member has joined.
    JoinGroup(JoinGroup) -> JoinGroupResult;
    /// SyncGroup. The reply is the member's assignment.
    SyncGroup(SyncGroup) -> SyncGroupResult;
    /// Heartbeat. REBALANCE_IN_PROGRESS tells the member to rejoin. While the coordinator is loading, the broker
    /// responds without an error.
    Heartbeat(Heartbeat) -> ErrorCode;
    /// LeaveGroup. The reply has a result for each member, in the order of the request.
    LeaveGroup(LeaveGroup) -> Result<Vec<LeaveMemberResult>, ErrorCode>;
    /// DescribeGroups, for one group.
    DescribeGroup(DescribeGroup) -> DescribedGroup;
    /// ListGroups, for the groups of this coordinator's `__consumer_offsets` partition.
    ListGroups(ListGroups) -> Vec<ListedGroup>;
    /// DeleteGroups, for one group.
    DeleteGroup(DeleteGroup) -> ErrorCode;
    /// ShareGroupHeartbeat (KIP-932). The reply is the member's epoch and assignment.
    ShareGroupHeartbeat(Box<ShareGroupHeartbeat>) -> Result<crate::share::HeartbeatResult, ApiError>;
    /// ShareGroupDescribe, for one group.
    ShareGroupDescribe(ShareGroupDescribe) -> Result<DescribedShareGroup, ApiError>;
    /// The partitions for which a share group has state.
    ShareGroupPartitions(ShareGroupPartitions) -> Vec<NamedPartitions>;
    /// AlterShareGroupOffsets. The reply lists the partitions that have failed.
    AlterShareGroupOffsets(AlterShareGroupOffsets) -> Result<PartitionErrors, ApiError>;
    /// DeleteShareGroupOffsets.
    DeleteShareGroupOffsets(DeleteShareGroupOffsets) -> Result<Vec<TopicResult>, ApiError>;
    /// OffsetCommit. The reply lists the rejected offsets, usually none.
    OffsetCommit(OffsetCommit) -> Result<Vec<RejectedOffset>, ErrorCode>;
    /// TxnOffsetCommit (KIP-98). The caller has verified that the transaction is open.
    TxnOffsetCommit(TxnOffsetCommit) -> Result<Vec<RejectedOffset>, ErrorCode>;
    /// WriteTxnMarkers for this coordinator's partition. The reply comes once the transaction marker is written.
    EndTransaction(EndTransaction) -> ErrorCode;
    /// OffsetFetch, for one group.
    OffsetFetch(OffsetFetch) -> Result<Vec<FetchedTopic>, ErrorCode>;
    /// OffsetDelete (KIP-496).
    OffsetDelete(OffsetDelete) -> Result<Vec<TopicErrors>, ErrorCode>;
    /// ConsumerGroupHeartbeat (KIP-848). The reply is the member's epoch and assignment.
    ConsumerGroupHeartbeat(Box<ConsumerGroupHeartbeat>) -> Result<ConsumerGroupHeartbeatResult, ApiError>;
    /// ConsumerGroupDescribe (KIP-848), for one group.
    ConsumerGroupDescribe(ConsumerGroupDescribe) -> Result<DescribedConsumerGroup, ApiError>;
    /// StreamsGroupHeartbeat (KIP-1071). The reply is the member's epoch and tasks.
    StreamsGroupHeartbeat(Box<StreamsGroupHeartbeat>) -> Result<StreamsGroupHeartbeatResult, ApiError>;
    /// StreamsGroupDescribe (KIP-1071), for one group.
    StreamsGroupDescribe(StreamsGroupDescribe) -> Result<DescribedStreamsGroup, ApiError>;
    /// The rebalance history of one group: its most recent events, oldest first.
    GroupHistory(GroupHistory) -> Vec<GroupEvent>;
    /// Whether a group exists, and how many there are.
    CountGroups(CountGroups) -> GroupCount;
    /// The members, offsets and recent events of the groups, for the group watch.
    ObserveGroups(ObserveGroups) -> Vec<ObservedGroup>;
    /// The sizes and offsets of the groups, for the metrics.
    ReportGroups(ReportGroups) -> GroupsReport;
    /// The member to which a partition is assigned.
    FindOwner(FindOwner) -> Option<Client>;
    /// The topics that groups depend on; `None` if a subscription cannot be decoded.
    FindUsedTopics(FindUsedTopics) -> Option<UsedTopics>;
    /// The partitions in which an offset is kept beyond its retention.
    OverduePartitions(OverduePartitions) -> BTreeSet<TopicPartition>;
}
