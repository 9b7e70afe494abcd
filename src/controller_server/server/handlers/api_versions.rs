//! ApiVersions v0 to v5 on the controller's listeners.

use requests::FileSlice;
use requests::api_versions::{ListenerApis, api_versions_response};
use wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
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
        api_versions_response(context, &request, &listener_apis).into()
    }
}
