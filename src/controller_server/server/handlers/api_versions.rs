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
            // The sender reads nothing else.
            let mut response = ApiVersionsResponse::default();
            own_fields::insert_tag(&mut response.unknown_tags, &self.pong(&ping));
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
    fn pong(&self, ping: &Ping) -> Pong {
        if self.image().brokers.get(&ping.broker_id).is_some_and(|it| it.broker_epoch == ping.broker_epoch) {
            self.witness.on_ping(ping.broker_id, ping.broker_epoch);
        }
        let status = self.status.borrow().clone();
        let leader_id = status.leader.unwrap_or(NodeId::NONE);
        Pong { leader_id, leader_epoch: status.epoch, missed: self.witness.missed(), ..Default::default() }
    }
}
