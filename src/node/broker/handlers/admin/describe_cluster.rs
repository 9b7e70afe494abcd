//! DescribeCluster v0 to v2: the brokers of the cluster (KIP-700, KIP-919, KIP-1073).

use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use model::ErrorCode;
use requests::FileSlice;
use requests::text::{text, text_or_null};
use requests::{BROKERS, CONTROLLERS};
use wire::own_fields::{ConnectedClients, TopicUseQuery, TrafficQuery};
use wire::{Context, Handle, HandlerResponse, own_fields};

use crate::node::Node;

impl Handle<DescribeClusterRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeClusterRequest,
    ) -> HandlerResponse<DescribeClusterResponse, FileSlice> {
        let rejection = match request.endpoint_type {
            BROKERS => None,
            CONTROLLERS => Some((
                ErrorCode::MismatchedEndpointType,
                "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
            )),
            _ => Some((ErrorCode::UnsupportedEndpointType, "Unsupported endpoint type")),
        };
        if let Some((error, message)) = rejection {
            let message = match error {
                ErrorCode::UnsupportedEndpointType => format!("{message} {}", request.endpoint_type),
                _ => message.to_owned(),
            };
            return DescribeClusterResponse::default()
                .with_error_code(error.code())
                .with_error_message(Some(text(message)))
                .into();
        }
        let brokers = self.metadata.registered_brokers(&context.session().listener).into_iter();
        let brokers = brokers.filter(|(_, is_fenced)| request.include_fenced_brokers || !is_fenced);
        let brokers = brokers.map(|(broker, is_fenced)| {
            DescribeClusterBroker::default()
                .with_broker_id(BrokerId(broker.node.0))
                .with_host(text(broker.host))
                .with_port(broker.port)
                .with_rack(text_or_null(broker.rack))
                .with_is_fenced(is_fenced)
        });
        let mut response = DescribeClusterResponse::default()
            .with_endpoint_type(BROKERS)
            .with_cluster_id(text(self.metadata.cluster_id()))
            .with_controller_id(BrokerId(self.metadata.any_alive_broker().0))
            .with_brokers(brokers.collect());
        if request.include_cluster_authorized_operations {
            response.cluster_authorized_operations = self.authorization(context).cluster_operations();
        }
        response.unknown_tagged_fields = self.answer_own_calls(context, &request.unknown_tagged_fields).await;
        response.into()
    }

    fn has_long_response(&self, _context: &Context, request: &DescribeClusterRequest) -> bool {
        let fields = &request.unknown_tagged_fields;
        own_fields::is_requested::<TrafficQuery>(fields)
            || own_fields::is_requested::<TopicUseQuery>(fields)
            || own_fields::is_requested::<ConnectedClients>(fields)
    }
}
