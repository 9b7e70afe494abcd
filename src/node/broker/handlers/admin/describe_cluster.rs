//! DescribeCluster v0 to v2: the brokers of the cluster (KIP-700, KIP-919, KIP-1073).

use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use model::ErrorCode;
use model::acl::{AclOperation, ResourceType};
use requests::FileSlice;
use requests::text::{text, text_or_null};
use requests::{BROKERS, CONTROLLERS};
use share_state::in_flight::InFlightQuery;
use wire::own_fields::{BusiestClients, GroupWarnings, TaggedFields, TrafficQuery, UnreadQuery};
use wire::{Context, Handle, HandlerResponse, own_fields};

use crate::metrics::activity::BrokerReport;
use crate::metrics::traffic;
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
        // The report names all topics and groups, so only brokers get it.
        if own_fields::is_requested::<BrokerReport>(&request.unknown_tagged_fields)
            && self.authorization(context).cluster(AclOperation::ClusterAction)
        {
            own_fields::insert(
                &mut response.unknown_tagged_fields,
                &Box::pin(BrokerReport::of(&self.replicas, &self.groups, &self.metrics)).await,
            );
        }
        if own_fields::is_requested::<own_fields::InterBrokerLogin>(&request.unknown_tagged_fields)
            && let Some(login) = &self.scram_login
            && self.authorization(context).cluster(AclOperation::Alter)
        {
            own_fields::insert(&mut response.unknown_tagged_fields, login);
        }
        self.add_client_reports(context, &request.unknown_tagged_fields, &mut response.unknown_tagged_fields).await;
        if let Some(query) = own_fields::get::<InFlightQuery>(&request.unknown_tagged_fields) {
            let rights = self.authorization(context);
            if rights.group(AclOperation::Describe, &query.group) {
                let is_visible = |topic: &str| rights.lists(AclOperation::Describe, ResourceType::Topic, topic);
                let report = self.share.delivery.in_flight(&query.group, is_visible);
                own_fields::insert(&mut response.unknown_tagged_fields, &report);
            }
        }
        if let Some(registry) = &self.registry
            && let Some(call) = own_fields::get::<own_fields::RegistryCall>(&request.unknown_tagged_fields)
        {
            let answer = if call.address.is_empty() {
                own_fields::with(&registry.answer_tool(call, context).await)
            } else {
                registry.answer_broker(call, context).await
            };
            response.unknown_tagged_fields.extend(answer);
        }
        if request.unknown_tagged_fields.contains_key(&mirroring::TAG) {
            let answer = self.answer_mirror_order(context, &request.unknown_tagged_fields).await;
            response.unknown_tagged_fields.extend(answer);
        }
        response.into()
    }

    fn has_long_response(&self, _context: &Context, request: &DescribeClusterRequest) -> bool {
        own_fields::is_requested::<TrafficQuery>(&request.unknown_tagged_fields)
    }
}

impl Node {
    /// Adds the reports that the request asks for, such as those about groups, storms and traffic.
    async fn add_client_reports(&self, context: &Context, request: &TaggedFields, response: &mut TaggedFields) {
        if own_fields::is_requested::<GroupWarnings>(request) {
            own_fields::insert(response, &self.group_watch.visible_warnings(&self.authorization(context)));
        }
        if let Some(query) = own_fields::get::<TrafficQuery>(request) {
            own_fields::insert(response, &traffic::report(&self.replicas, &query, &self.authorization(context)));
        }
        if own_fields::is_requested::<BusiestClients>(request)
            && self.authorization(context).cluster(AclOperation::Describe)
        {
            own_fields::insert(response, &self.storms.busiest());
        }
        if own_fields::is_requested::<own_fields::RecentRefusals>(request)
            && self.authorization(context).cluster(AclOperation::Describe)
        {
            own_fields::insert(response, &requests::refusals::latest());
        }
        let may_audit = || self.authorization(context).cluster(AclOperation::Alter);
        if own_fields::is_requested::<own_fields::RecentAudit>(request) && may_audit() {
            own_fields::insert(response, &requests::audit::recent(self.id()));
        }
        if own_fields::is_requested::<own_fields::ControllersAudit>(request) && may_audit() {
            own_fields::insert(response, &Box::pin(self.controllers.recent_audit()).await);
        }
        if own_fields::is_requested::<UnreadQuery>(request)
            && self.authorization(context).cluster(AclOperation::ClusterAction)
            && let Some(query) = own_fields::get(request)
            && let Some(report) = Box::pin(self.group_watch.leader.answer(query)).await
        {
            own_fields::insert(response, &report);
        }
    }
}
