//! The broker's APIs and their versions. Each row of the table generates the API's entry in the ApiVersions response,
//! and the code that calls the API's handler.

use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AlterClientQuotasRequest, AlterConfigsRequest,
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, AlterUserScramCredentialsRequest,
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, CreateAclsRequest, CreateDelegationTokenRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteGroupsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, DescribeAclsRequest, DescribeClientQuotasRequest, DescribeClusterRequest,
    DescribeConfigsRequest, DescribeDelegationTokenRequest, DescribeGroupsRequest, DescribeLogDirsRequest,
    DescribeProducersRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest, DescribeTransactionsRequest,
    DescribeUserScramCredentialsRequest, ElectLeadersRequest, EndTxnRequest, ExpireDelegationTokenRequest,
    FetchRequest, FindCoordinatorRequest, GetTelemetrySubscriptionsRequest, HeartbeatRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest,
    ListConfigResourcesRequest, ListGroupsRequest, ListOffsetsRequest, ListPartitionReassignmentsRequest,
    ListTransactionsRequest, MetadataRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
    OffsetForLeaderEpochRequest, ProduceRequest, PushTelemetryRequest, RenewDelegationTokenRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest, SyncGroupRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use wire::messages::add_raft_voter::AddRaftVoterRequest;
use wire::messages::alter_share_group_offsets::AlterShareGroupOffsetsRequest;
use wire::messages::api_versions::ApiVersionsRequest;
use wire::messages::delete_share_group_offsets::DeleteShareGroupOffsetsRequest;
use wire::messages::delete_share_group_state::DeleteShareGroupStateRequest;
use wire::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;
use wire::messages::initialize_share_group_state::InitializeShareGroupStateRequest;
use wire::messages::read_share_group_state::ReadShareGroupStateRequest;
use wire::messages::read_share_group_state_summary::ReadShareGroupStateSummaryRequest;
use wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use wire::messages::share_acknowledge::ShareAcknowledgeRequest;
use wire::messages::share_fetch::ShareFetchRequest;
use wire::messages::share_group_describe::ShareGroupDescribeRequest;
use wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use wire::messages::streams_group_describe::StreamsGroupDescribeRequest;
use wire::messages::streams_group_heartbeat::StreamsGroupHeartbeatRequest;
use wire::messages::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
use wire::messages::txn_offset_commit::TxnOffsetCommitRequest;
use wire::messages::unregister_controller::UnregisterControllerRequest;
use wire::messages::write_share_group_state::WriteShareGroupStateRequest;
use wire::txn_markers::WriteTxnMarkersRequest;

use crate::node::Node;

// The documentation of `wire::apis!` explains the `throttle time` clause.
wire::apis!(Node {
    Produce(ProduceRequest) 3..=13;
    Fetch(FetchRequest) 4..=18;
    ListOffsets(ListOffsetsRequest) 1..=11;
    Metadata(MetadataRequest) 0..=13;
    OffsetCommit(OffsetCommitRequest) 2..=10;
    OffsetFetch(OffsetFetchRequest) 1..=10;
    FindCoordinator(FindCoordinatorRequest) 0..=6;
    JoinGroup(JoinGroupRequest) 0..=9;
    Heartbeat(HeartbeatRequest) 0..=4;
    LeaveGroup(LeaveGroupRequest) 0..=5;
    SyncGroup(SyncGroupRequest) 0..=5;
    DescribeGroups(DescribeGroupsRequest) 0..=6;
    ListGroups(ListGroupsRequest) 0..=5;
    SaslHandshake(SaslHandshakeRequest) 0..=1, throttle time |_, _| {};
    ApiVersions(ApiVersionsRequest) 0..=5;
    CreateTopics(CreateTopicsRequest) 2..=7;
    DeleteTopics(DeleteTopicsRequest) 1..=6;
    DeleteRecords(DeleteRecordsRequest) 0..=2;
    InitProducerId(InitProducerIdRequest) 0..=5;
    OffsetForLeaderEpoch(OffsetForLeaderEpochRequest) 2..=4;
    AddPartitionsToTxn(AddPartitionsToTxnRequest) 0..=5;
    AddOffsetsToTxn(AddOffsetsToTxnRequest) 0..=4;
    EndTxn(EndTxnRequest) 0..=5;
    WriteTxnMarkers(WriteTxnMarkersRequest) 1..=2, throttle time |_, _| {};
    TxnOffsetCommit(TxnOffsetCommitRequest) 0..=6;
    DescribeAcls(DescribeAclsRequest) 1..=3;
    CreateAcls(CreateAclsRequest) 1..=3;
    DeleteAcls(DeleteAclsRequest) 1..=3;
    DescribeConfigs(DescribeConfigsRequest) 1..=4;
    AlterConfigs(AlterConfigsRequest) 0..=2;
    AlterReplicaLogDirs(AlterReplicaLogDirsRequest) 1..=2;
    DescribeLogDirs(DescribeLogDirsRequest) 1..=5;
    SaslAuthenticate(SaslAuthenticateRequest) 0..=2, throttle time |_, _| {};
    CreatePartitions(CreatePartitionsRequest) 0..=3;
    CreateDelegationToken(CreateDelegationTokenRequest) 1..=3;
    RenewDelegationToken(RenewDelegationTokenRequest) 1..=2;
    ExpireDelegationToken(ExpireDelegationTokenRequest) 1..=2;
    DescribeDelegationToken(DescribeDelegationTokenRequest) 1..=3;
    DeleteGroups(DeleteGroupsRequest) 0..=3;
    ElectLeaders(ElectLeadersRequest) 0..=2;
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest) 0..=1;
    DescribeClientQuotas(DescribeClientQuotasRequest) 0..=1;
    AlterClientQuotas(AlterClientQuotasRequest) 0..=1;
    DescribeUserScramCredentials(DescribeUserScramCredentialsRequest) 0..=0;
    AlterUserScramCredentials(AlterUserScramCredentialsRequest) 0..=0;
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest) 0..=1;
    ListPartitionReassignments(ListPartitionReassignmentsRequest) 0..=0;
    OffsetDelete(OffsetDeleteRequest) 0..=0;
    AddRaftVoter(AddRaftVoterRequest) 0..=1;
    RemoveRaftVoter(RemoveRaftVoterRequest) 0..=0;
    DescribeQuorum(DescribeQuorumRequest) 0..=2, throttle time |_, _| {};
    UpdateFeatures(UpdateFeaturesRequest) 0..=2;
    DescribeCluster(DescribeClusterRequest) 0..=2;
    DescribeProducers(DescribeProducersRequest) 0..=0;
    UnregisterBroker(UnregisterBrokerRequest) 0..=0;
    UnregisterController(UnregisterControllerRequest) 0..=0;
    DescribeTransactions(DescribeTransactionsRequest) 0..=0;
    ListTransactions(ListTransactionsRequest) 0..=2;
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest) 0..=1;
    ConsumerGroupDescribe(ConsumerGroupDescribeRequest) 0..=1;
    GetTelemetrySubscriptions(GetTelemetrySubscriptionsRequest) 0..=0;
    PushTelemetry(PushTelemetryRequest) 0..=0;
    ListConfigResources(ListConfigResourcesRequest) 0..=1;
    DescribeTopicPartitions(DescribeTopicPartitionsRequest) 0..=0;
    ShareGroupHeartbeat(ShareGroupHeartbeatRequest) 1..=1;
    ShareGroupDescribe(ShareGroupDescribeRequest) 1..=1;
    ShareFetch(ShareFetchRequest) 1..=2;
    ShareAcknowledge(ShareAcknowledgeRequest) 1..=2;
    InitializeShareGroupState(InitializeShareGroupStateRequest) 0..=0, throttle time |_, _| {};
    ReadShareGroupState(ReadShareGroupStateRequest) 0..=0, throttle time |_, _| {};
    WriteShareGroupState(WriteShareGroupStateRequest) 0..=1, throttle time |_, _| {};
    DeleteShareGroupState(DeleteShareGroupStateRequest) 0..=0, throttle time |_, _| {};
    ReadShareGroupStateSummary(ReadShareGroupStateSummaryRequest) 0..=1, throttle time |_, _| {};
    StreamsGroupHeartbeat(StreamsGroupHeartbeatRequest) 0..=1;
    StreamsGroupDescribe(StreamsGroupDescribeRequest) 0..=1;
    DescribeShareGroupOffsets(DescribeShareGroupOffsetsRequest) 0..=1;
    AlterShareGroupOffsets(AlterShareGroupOffsetsRequest) 0..=0;
    DeleteShareGroupOffsets(DeleteShareGroupOffsetsRequest) 0..=0;
    StreamsGroupTopologyDescriptionUpdate(StreamsGroupTopologyDescriptionUpdateRequest) 0..=0;
});
