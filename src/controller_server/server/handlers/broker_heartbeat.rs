//! BrokerHeartbeat v0 to v2: renews a broker's session, and handles its requests to be fenced, unfenced or shut down
//! (KIP-631, KIP-858, KIP-1066).

use controller::{BrokerHeartbeat, Event, Reply};
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use wire::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<BrokerHeartbeatRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: BrokerHeartbeatRequest,
    ) -> HandlerResponse<BrokerHeartbeatResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return BrokerHeartbeatResponse { error_code: error.code.code(), ..Default::default() }.into();
        }
        let heartbeat = BrokerHeartbeat {
            broker: request.broker_id,
            epoch: request.broker_epoch,
            metadata_offset: request.current_metadata_offset,
            want_fence: request.want_fence,
            want_shut_down: request.want_shut_down,
            offline_log_dirs: request.offline_log_dirs,
            cordoned_log_dirs: request.cordoned_log_dirs,
        };
        let response = BrokerHeartbeatResponse::default();
        match self.submit(Event::BrokerHeartbeat(heartbeat)).await {
            Ok(Reply::BrokerHeartbeat(Ok(status))) => BrokerHeartbeatResponse {
                is_caught_up: status.caught_up,
                is_fenced: status.fenced,
                should_shut_down: status.should_shut_down,
                ..response
            },
            Ok(Reply::BrokerHeartbeat(Err(error))) => {
                BrokerHeartbeatResponse { error_code: error.code.code(), ..response }
            }
            _ => BrokerHeartbeatResponse { error_code: ErrorCode::NotController.code(), ..response },
        }
        .into()
    }
}
