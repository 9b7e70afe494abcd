//! GetTelemetrySubscriptions v0 and PushTelemetry v0 (KIP-714). Clients push their metrics, which the broker
//! exports alongside its own.

use kafka_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse, PushTelemetryRequest, PushTelemetryResponse,
};
use model::Uuid;
use requests::FileSlice;
use requests::text::text;
use telemetry::clients::{ClientInfo, Push};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

/// The codecs that clients may use, in order of preference: zstd, lz4, gzip, snappy.
const COMPRESSION_TYPES: [i8; 4] = [4, 3, 1, 2];

impl Handle<GetTelemetrySubscriptionsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: GetTelemetrySubscriptionsRequest,
    ) -> HandlerResponse<GetTelemetrySubscriptionsResponse, FileSlice> {
        if !self.metrics.are_served() {
            return HandlerResponse::Close;
        }
        let id = match Uuid::from(request.client_instance_id) {
            Uuid::ZERO => host::random::uuid(),
            id => id,
        };
        let response = GetTelemetrySubscriptionsResponse::default();
        match self.metrics.clients.subscription(id, client_info(context), host::clock::uptime()) {
            Ok(subscription) => response
                .with_client_instance_id(id.0)
                .with_subscription_id(subscription.id)
                .with_accepted_compression_types(COMPRESSION_TYPES.to_vec())
                .with_push_interval_ms(subscription.interval_ms)
                .with_telemetry_max_bytes(self.config().server.telemetry_max_bytes)
                .with_delta_temporality(true)
                .with_requested_metrics(subscription.metrics.into_iter().map(text).collect()),
            Err(error) => response.with_error_code(error.code()),
        }
        .into()
    }
}

impl Handle<PushTelemetryRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: PushTelemetryRequest,
    ) -> HandlerResponse<PushTelemetryResponse, FileSlice> {
        if !self.metrics.are_served() {
            return HandlerResponse::Close;
        }
        let push = Push {
            subscription_id: request.subscription_id,
            is_terminating: request.terminating,
            compression: request.compression_type,
            metrics: &request.metrics,
            max_bytes: usize::try_from(self.config().server.telemetry_max_bytes).unwrap_or(0),
        };
        let id = Uuid::from(request.client_instance_id);
        let pushed = self.metrics.clients.push(id, client_info(context), push, host::clock::uptime());
        PushTelemetryResponse::default().with_error_code(pushed.err().map_or(0, |error| error.code())).into()
    }
}

fn client_info(context: &Context) -> ClientInfo {
    let session = context.session();
    let (software_name, software_version) = session.software();
    ClientInfo {
        client_id: context.client_id().to_owned(),
        software_name: software_name.to_owned(),
        software_version: software_version.to_owned(),
        address: session.host(),
        port: session.port,
    }
}
