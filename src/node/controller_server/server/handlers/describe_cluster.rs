//! DescribeCluster v1 and v2 on the controller's listeners: the registered controllers (KIP-919).

use std::time::Duration;

use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use model::acl::AclOperation;
use model::{ErrorCode, NodeId};
use requests::text::{text, text_or_null};
use requests::{BROKERS, CONTROLLERS, FileSlice};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

/// How long a response waits for an election. Kafka's admin client does not ask again after a response without an active
/// controller: its call times out.
const MAX_ELECTION_WAIT: Duration = Duration::from_secs(3);

impl Handle<DescribeClusterRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeClusterRequest,
    ) -> HandlerResponse<DescribeClusterResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Alter) {
            return DescribeClusterResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(text_or_null(error.message))
                .into();
        }
        let reject = |error: ErrorCode, message: String| {
            DescribeClusterResponse::default().with_error_code(error.code()).with_error_message(Some(text(message)))
        };
        match request.endpoint_type {
            CONTROLLERS => {}
            BROKERS => {
                let message =
                    "The request was sent to an endpoint of type CONTROLLER, but we wanted an endpoint of type BROKER";
                return reject(ErrorCode::MismatchedEndpointType, message.to_owned()).into();
            }
            other => {
                let message = format!("Unsupported endpoint type {other}");
                return reject(ErrorCode::UnsupportedEndpointType, message).into();
            }
        }
        let mut status = self.status.clone();
        let elected = async { status.wait_for(|status| status.leader.is_some()).await.ok()?.leader };
        let leader = host::task::timeout(MAX_ELECTION_WAIT, elected).await.ok().flatten().unwrap_or(NodeId::NONE);
        let image = self.image();
        let listener = &*context.session().listener;
        let controllers = image.controllers.values().filter_map(|controller| {
            let endpoint = controller.end_points.iter().find(|endpoint| endpoint.name == listener)?;
            let node = DescribeClusterBroker::default()
                .with_broker_id(BrokerId(controller.controller_id.0))
                .with_host(text(endpoint.host.clone()))
                .with_port(i32::from(endpoint.port))
                .with_rack(None);
            Some(node)
        });
        let mut response = DescribeClusterResponse::default()
            .with_endpoint_type(CONTROLLERS)
            .with_cluster_id(text(self.cluster_id.0.clone()))
            .with_controller_id(BrokerId(leader.0))
            .with_brokers(controllers.collect());
        if request.include_cluster_authorized_operations {
            response.cluster_authorized_operations = self.authorization(context).cluster_operations();
        }
        response.into()
    }
}
