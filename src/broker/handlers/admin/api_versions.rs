//! ApiVersions v0 to v5 on the broker's listeners.

use std::sync::LazyLock;

use model::{ErrorCode, KafkaPrincipal};
use requests::FileSlice;
use requests::api_versions::{ListenerApis, api_versions_response, error_response};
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
        let response = api_versions_response(context, &request, &listener_apis);
        if response.error_code == ErrorCode::None.code() && self.is_mistaken_for_another(context, &request) {
            return error_response(ErrorCode::RebootstrapRequired).into();
        }
        response.into()
    }
}

impl Node {
    /// Returns true if the client expects another cluster or broker at this address (KIP-1242). A client that has yet
    /// to log in is not told, because it could probe for the ids.
    fn is_mistaken_for_another(&self, context: &Context, request: &ApiVersionsRequest) -> bool {
        let session = context.session();
        let must_log_in = session.protocol.has_sasl() && session.principal == KafkaPrincipal::anonymous();
        let is_other = |cluster: &String| *cluster != self.metadata.cluster_id() || request.node_id != self.id();
        !must_log_in && request.cluster_id.as_ref().is_some_and(is_other)
    }
}
