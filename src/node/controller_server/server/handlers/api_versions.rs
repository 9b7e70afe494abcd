//! ApiVersions v0 to v5 on the controller's listeners.

use model::{ErrorCode, NodeId};
use requests::FileSlice;
use requests::api_versions::{ListenerApis, api_versions_response, error_response, is_mistaken_for_another};
use wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use wire::own_fields::{self, IdentityCheck, Ping, Pong};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;
use crate::server::apis::APIS;

impl Handle<ApiVersionsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: ApiVersionsRequest,
    ) -> HandlerResponse<ApiVersionsResponse, FileSlice> {
        if let Some(ping) = own_fields::get_tag::<Ping>(&request.unknown_tags)
            && self.is_voter_session(context.session())
        {
            // The sender of a ping reads only the pong, so leave the rest of the response empty.
            let mut response = ApiVersionsResponse::default();
            own_fields::insert_tag(&mut response.unknown_tags, &self.pong(context, ping));
            return response.into();
        }
        let applied = self.images.borrow().clone();
        let listener_apis = ListenerApis {
            apis: APIS,
            image: &applied.image,
            offset: applied.end.0 - 1,
            kraft_version: applied.kraft_version,
        };
        let mut response = api_versions_response(context, &request, &listener_apis);
        if let Some(check) = own_fields::get_tag::<IdentityCheck>(&request.unknown_tags) {
            if is_mistaken_for_another(context, &request, &self.cluster_id.0, self.config.node_id) {
                return error_response(ErrorCode::RebootstrapRequired).into();
            }
            own_fields::insert_tag(&mut response.unknown_tags, &check);
        }
        response.into()
    }
}

impl ControllerNode {
    fn pong(&self, context: &Context, ping: Ping) -> Pong {
        let status = self.status.borrow().clone();
        let applied = self.images.borrow().clone();
        let mut pong = Pong {
            leader_id: status.leader.unwrap_or(NodeId::NONE),
            leader_epoch: status.epoch,
            silence_timeout_ms: self.config.broker_silence_timeout_ms().unwrap_or(-1),
            claims_version: -1,
            metadata_offset: applied.end.plus(-1),
            ..Default::default()
        };
        match applied.image.brokers.get(&ping.broker_id) {
            Some(broker) if broker.broker_epoch == ping.broker_epoch && pong.silence_timeout_ms > 0 => {
                let honoured = self.ping_log.on_ping(ping, context.connection());
                if !broker.fenced {
                    pong.claims_version = honoured;
                    pong.complaints = self.ping_log.complaints_for(broker.broker_id);
                }
            }
            Some(_) => {}
            None => pong.missed = self.ping_log.missed(),
        }
        pong
    }
}
