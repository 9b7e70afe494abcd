//! APIs that only the controller can serve: requests are forwarded to it on the client's behalf (KIP-590).

use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse, AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, DescribeQuorumRequest, DescribeQuorumResponse, ElectLeadersRequest, ElectLeadersResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, UnregisterBrokerRequest,
    UnregisterBrokerResponse, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use requests::FileSlice;
use wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use wire::messages::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;
use crate::storms::Created;

macro_rules! forwarded {
    ($( $request:ident -> $response:ident; )*) => {
        $( impl Handle<$request> for Node {
            async fn handle(&self, context: &Context, request: $request) -> HandlerResponse<$response, FileSlice> {
                self.controllers.forward(context, request).await
            }
        } )*
    };
}

forwarded! {
    AddRaftVoterRequest -> AddRaftVoterResponse;
    AlterClientQuotasRequest -> AlterClientQuotasResponse;
    AlterPartitionReassignmentsRequest -> AlterPartitionReassignmentsResponse;
    AlterUserScramCredentialsRequest -> AlterUserScramCredentialsResponse;
    CreatePartitionsRequest -> CreatePartitionsResponse;
    DeleteTopicsRequest -> DeleteTopicsResponse;
    DescribeQuorumRequest -> DescribeQuorumResponse;
    ElectLeadersRequest -> ElectLeadersResponse;
    ListPartitionReassignmentsRequest -> ListPartitionReassignmentsResponse;
    UnregisterBrokerRequest -> UnregisterBrokerResponse;
    UnregisterControllerRequest -> UnregisterControllerResponse;
    UpdateFeaturesRequest -> UpdateFeaturesResponse;
}

impl Handle<CreateTopicsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: CreateTopicsRequest,
    ) -> HandlerResponse<CreateTopicsResponse, FileSlice> {
        if !request.validate_only {
            let new = request.topics.iter().filter(|topic| self.metadata.topic_id(&topic.name).is_none()).count();
            self.storms.count(Created::Topics, context, new);
        }
        self.controllers.forward(context, request).await
    }
}
