//! ApiVersions v0 to v5 on the controller's listeners.

use model::ErrorCode;
use requests::FileSlice;
use requests::api_versions::{ListenerApis, api_versions_response, error_response, is_mistaken_for_another};
use wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use wire::own_fields::{self, IdentityCheck};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;
use crate::server::apis::APIS;

impl Handle<ApiVersionsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: ApiVersionsRequest,
    ) -> HandlerResponse<ApiVersionsResponse, FileSlice> {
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
