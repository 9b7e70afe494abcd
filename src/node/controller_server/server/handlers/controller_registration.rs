//! ControllerRegistration v0: registers a controller's endpoints and features (KIP-919).

use controller::{Event, RegisterController, Reply};
use kafka_protocol::messages::{ControllerRegistrationRequest, ControllerRegistrationResponse};
use metadata::records::{ControllerEndpoint, ControllerFeature};
use model::acl::AclOperation;
use model::{NodeId, Uuid};
use requests::FileSlice;
use requests::text::text_or_null;
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<ControllerRegistrationRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: ControllerRegistrationRequest,
    ) -> HandlerResponse<ControllerRegistrationResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return ControllerRegistrationResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(text_or_null(error.message))
                .into();
        }
        let endpoints = request.listeners.iter().map(|listener| ControllerEndpoint {
            name: listener.name.to_string(),
            host: listener.host.to_string(),
            port: listener.port,
            security_protocol: listener.security_protocol,
            ..ControllerEndpoint::default()
        });
        let features = request.features.iter().map(|feature| ControllerFeature {
            name: feature.name.to_string(),
            min_supported_version: feature.min_supported_version,
            max_supported_version: feature.max_supported_version,
            ..ControllerFeature::default()
        });
        let registration = RegisterController {
            controller: NodeId(request.controller_id),
            incarnation: Uuid::from(request.incarnation_id),
            endpoints: endpoints.collect(),
            features: features.collect(),
        };
        let response = ControllerRegistrationResponse::default().with_error_message(None);
        match self.submit(Event::RegisterController(registration)).await {
            Ok(Reply::RegisterController(Ok(()))) => response,
            Ok(Reply::RegisterController(Err(error))) => {
                response.with_error_code(error.code.code()).with_error_message(text_or_null(error.message))
            }
            other => response.with_error_code(submit_error(context, &other).code.code()),
        }
        .into()
    }
}
