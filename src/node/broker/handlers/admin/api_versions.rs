//! ApiVersions v0 to v5 on the broker's listeners.

use std::sync::LazyLock;

use model::ErrorCode;
use requests::FileSlice;
use requests::api_versions::{ListenerApis, api_versions_response, error_response, is_mistaken_for_another};
use wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{Api, ApiKey, Context, Handle, HandlerResponse};

use crate::apis::APIS;
use crate::node::Node;

/// The APIs that a broker advertises if it has no Prometheus endpoint. Such a broker cannot export client metrics, so
/// it omits the client telemetry APIs, as Apache Kafka does without a telemetry plugin.
static WITHOUT_CLIENT_TELEMETRY: LazyLock<Vec<Api>> = LazyLock::new(|| {
    let is_telemetry = |key| matches!(key, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry);
    APIS.iter().filter(|api| !is_telemetry(api.key)).copied().collect()
});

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
        let mut response = api_versions_response(context, &request, &listener_apis);
        for api in response.api_keys.iter_mut().filter(|api| wire::RemovedVersion::exists_for(api.api_key)) {
            api.min_version = 0;
        }
        if response.error_code == ErrorCode::None.code()
            && is_mistaken_for_another(context, &request, self.metadata.cluster_id(), self.id())
        {
            return error_response(ErrorCode::RebootstrapRequired).into();
        }
        response.into()
    }
}
