//! The APIs and versions that controller listeners serve (`ApiKeys` with the listener `controller`).

use host::task::BoxFuture;
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AlterClientQuotasRequest, AlterConfigsRequest, AlterPartitionReassignmentsRequest,
    AlterPartitionRequest, AlterUserScramCredentialsRequest, AssignReplicasToDirsRequest, BrokerRegistrationRequest,
    ControllerRegistrationRequest, CreateAclsRequest, CreateDelegationTokenRequest, CreatePartitionsRequest,
    CreateTopicsRequest, DeleteAclsRequest, DeleteTopicsRequest, DescribeAclsRequest, DescribeClusterRequest,
    DescribeConfigsRequest, DescribeDelegationTokenRequest, DescribeQuorumRequest, DescribeUserScramCredentialsRequest,
    ElectLeadersRequest, EnvelopeRequest, ExpireDelegationTokenRequest, FetchRequest, FetchSnapshotRequest,
    IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest, RenewDelegationTokenRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use kafka_protocol::protocol::Request;
use requests::FileSlice;
use wire::broker_heartbeat::BrokerHeartbeatRequest;
use wire::messages::add_raft_voter::AddRaftVoterRequest;
use wire::messages::api_versions::ApiVersionsRequest;
use wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use wire::messages::unregister_controller::UnregisterControllerRequest;
use wire::messages::update_raft_voter::UpdateRaftVoterRequest;
use wire::{ApiKey, Context, Handle, HandlerResponse};

use super::ControllerNode;

/// The variant of [`Handle`] through which the broker in the same process calls the controller. It returns a boxed
/// future, so that the handler's code is not compiled a second time in the `broker` crate.
pub trait HandleLocally<R: Request> {
    /// As [`Handle::handle`].
    fn handle_locally<'a>(&'a self, context: &'a Context, request: R) -> Handling<'a, R>;
}

type Handling<'a, R> = BoxFuture<'a, HandlerResponse<<R as Request>::Response, FileSlice>>;

/// Passes its rows on to [`wire::apis!`], and implements [`HandleLocally`] for each.
macro_rules! controller_apis {
    ($( $api:ident($request:ty) $min:literal ..= $max:literal $(, throttle time $set:expr)?; )*) => {
        wire::apis!(ControllerNode { $( $api($request) $min..=$max $(, throttle time $set)?; )* });

        $( impl HandleLocally<$request> for ControllerNode {
            fn handle_locally<'a>(&'a self, context: &'a Context, request: $request) -> Handling<'a, $request> {
                Box::pin(self.handle(context, request))
            }
        } )*
    };
}

controller_apis! {
    Fetch(FetchRequest) 13..=18;
    SaslHandshake(SaslHandshakeRequest) 0..=1, throttle time |_, _| {};
    ApiVersions(ApiVersionsRequest) 0..=5;
    CreateTopics(CreateTopicsRequest) 2..=7;
    DeleteTopics(DeleteTopicsRequest) 1..=6;
    DescribeAcls(DescribeAclsRequest) 1..=3;
    CreateAcls(CreateAclsRequest) 1..=3;
    DeleteAcls(DeleteAclsRequest) 1..=3;
    DescribeConfigs(DescribeConfigsRequest) 1..=4;
    AlterConfigs(AlterConfigsRequest) 0..=2;
    SaslAuthenticate(SaslAuthenticateRequest) 0..=2, throttle time |_, _| {};
    CreatePartitions(CreatePartitionsRequest) 0..=3;
    CreateDelegationToken(CreateDelegationTokenRequest) 1..=3;
    RenewDelegationToken(RenewDelegationTokenRequest) 1..=2;
    ExpireDelegationToken(ExpireDelegationTokenRequest) 1..=2;
    DescribeDelegationToken(DescribeDelegationTokenRequest) 1..=3;
    ElectLeaders(ElectLeadersRequest) 0..=2;
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest) 0..=1;
    AlterClientQuotas(AlterClientQuotasRequest) 0..=1;
    DescribeUserScramCredentials(DescribeUserScramCredentialsRequest) 0..=0;
    AlterUserScramCredentials(AlterUserScramCredentialsRequest) 0..=0;
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest) 0..=1;
    ListPartitionReassignments(ListPartitionReassignmentsRequest) 0..=0;
    AddRaftVoter(AddRaftVoterRequest) 0..=1;
    RemoveRaftVoter(RemoveRaftVoterRequest) 0..=0;
    UpdateRaftVoter(UpdateRaftVoterRequest) 0..=0;
    DescribeQuorum(DescribeQuorumRequest) 0..=2, throttle time |_, _| {};
    AlterPartition(AlterPartitionRequest) 2..=3;
    UpdateFeatures(UpdateFeaturesRequest) 0..=2;
    Envelope(EnvelopeRequest) 0..=0, throttle time |_, _| {};
    FetchSnapshot(FetchSnapshotRequest) 0..=1;
    DescribeCluster(DescribeClusterRequest) 0..=2;
    BrokerRegistration(BrokerRegistrationRequest) 0..=4;
    BrokerHeartbeat(BrokerHeartbeatRequest) 0..=2;
    UnregisterBroker(UnregisterBrokerRequest) 0..=0;
    UnregisterController(UnregisterControllerRequest) 0..=0;
    AllocateProducerIds(AllocateProducerIdsRequest) 0..=0;
    ControllerRegistration(ControllerRegistrationRequest) 0..=0;
    AssignReplicasToDirs(AssignReplicasToDirsRequest) 0..=0;
}

/// Returns true if a broker may forward a client's request of this API in an Envelope (`ApiKeys.forwardable`).
pub fn is_forwardable(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::CreateTopics
            | ApiKey::CreateAcls
            | ApiKey::CreateDelegationToken
            | ApiKey::RenewDelegationToken
            | ApiKey::ExpireDelegationToken
            | ApiKey::DeleteAcls
            | ApiKey::DeleteTopics
            | ApiKey::AlterConfigs
            | ApiKey::CreatePartitions
            | ApiKey::ElectLeaders
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::AlterPartitionReassignments
            | ApiKey::AlterClientQuotas
            | ApiKey::AlterUserScramCredentials
            | ApiKey::ListPartitionReassignments
            | ApiKey::AddRaftVoter
            | ApiKey::RemoveRaftVoter
            | ApiKey::DescribeQuorum
            | ApiKey::UnregisterController
            | ApiKey::UpdateFeatures
            | ApiKey::UnregisterBroker
    )
}
