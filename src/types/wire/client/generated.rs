//! Makes the requests of [`crate::messages`] sendable. Each is sent in the newest version that the peer supports.

use kafka_protocol::protocol::Message;

use super::ClientRequest;
use crate::guard::Shape;
use crate::{messages, response_shapes};

macro_rules! client_requests {
    ($( $api:ident($module:ident::$request:ident); )*) => { $(
        impl ClientRequest for messages::$module::$request {
            const VERSION: i16 = Self::VERSIONS.max;
            const RESPONSE_SHAPE: &'static Shape = &response_shapes::$api;
        }
    )* };
}

client_requests! {
    AddRaftVoter(add_raft_voter::AddRaftVoterRequest);
    AlterShareGroupOffsets(alter_share_group_offsets::AlterShareGroupOffsetsRequest);
    ApiVersions(api_versions::ApiVersionsRequest);
    DeleteShareGroupOffsets(delete_share_group_offsets::DeleteShareGroupOffsetsRequest);
    DeleteShareGroupState(delete_share_group_state::DeleteShareGroupStateRequest);
    DescribeShareGroupOffsets(describe_share_group_offsets::DescribeShareGroupOffsetsRequest);
    InitializeShareGroupState(initialize_share_group_state::InitializeShareGroupStateRequest);
    ReadShareGroupState(read_share_group_state::ReadShareGroupStateRequest);
    ReadShareGroupStateSummary(read_share_group_state_summary::ReadShareGroupStateSummaryRequest);
    RemoveRaftVoter(remove_raft_voter::RemoveRaftVoterRequest);
    ShareAcknowledge(share_acknowledge::ShareAcknowledgeRequest);
    ShareFetch(share_fetch::ShareFetchRequest);
    ShareGroupDescribe(share_group_describe::ShareGroupDescribeRequest);
    ShareGroupHeartbeat(share_group_heartbeat::ShareGroupHeartbeatRequest);
    StreamsGroupDescribe(streams_group_describe::StreamsGroupDescribeRequest);
    StreamsGroupHeartbeat(streams_group_heartbeat::StreamsGroupHeartbeatRequest);
    StreamsGroupTopologyDescriptionUpdate(
        streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest
    );
    UnregisterController(unregister_controller::UnregisterControllerRequest);
    UpdateRaftVoter(update_raft_voter::UpdateRaftVoterRequest);
    WriteShareGroupState(write_share_group_state::WriteShareGroupStateRequest);
}
