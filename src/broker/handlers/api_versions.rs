//! ApiVersions v0 to v4 on the broker's listeners.

use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use requests::api_versions::{ListenerApis, api_versions_response};
use wire::{Context, Handle, HandlerResponse};

use crate::apis::{APIS, WITHOUT_CLIENT_TELEMETRY};
use crate::node::{FileSlice, Node};

impl Handle<ApiVersionsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ApiVersionsRequest,
    ) -> HandlerResponse<ApiVersionsResponse, FileSlice> {
        if context.names_software() {
            let (name, version) = (&request.client_software_name, &request.client_software_version);
            context.session().set_software(name, version);
        }
        let published = self.published();
        let listener_apis = ListenerApis {
            apis: if self.metrics.are_served() { APIS } else { &WITHOUT_CLIENT_TELEMETRY },
            image: &published.image,
            offset: published.offset,
            kraft_version: self.controllers.kraft_version(),
        };
        api_versions_response(context, &request, &listener_apis).into()
    }
}
