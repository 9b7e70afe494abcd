//! ListConfigResources v0 to v1: the names of configurable resources (KIP-1142).

use std::collections::BTreeSet;

use kafka_protocol::messages::list_config_resources_response::ConfigResource as ListedResource;
use kafka_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use metadata::ResourceType;
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::text;
use sorting::Collect as _;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

/// Resource types, in the order of Kafka's response.
const RESOURCE_TYPES: [ResourceType; 5] = [
    ResourceType::TOPIC,
    ResourceType::BROKER,
    ResourceType::BROKER_LOGGER,
    ResourceType::CLIENT_METRICS,
    ResourceType::GROUP,
];

impl Handle<ListConfigResourcesRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ListConfigResourcesRequest,
    ) -> HandlerResponse<ListConfigResourcesResponse, FileSlice> {
        if !self.authorization(context).cluster(AclOperation::DescribeConfigs) {
            let error = ErrorCode::ClusterAuthorizationFailed.code();
            return ListConfigResourcesResponse::default().with_error_code(error).into();
        }
        let requested: BTreeSet<i8> = match context.lists_client_metrics_only() {
            true => [ResourceType::CLIENT_METRICS.0].collect_set(),
            false if request.resource_types.is_empty() => RESOURCE_TYPES.map(|kind| kind.0).collect_set(),
            false => request.resource_types.iter().copied().collect_set(),
        };
        if requested.iter().any(|kind| !RESOURCE_TYPES.contains(&ResourceType(*kind))) {
            return ListConfigResourcesResponse::default().with_error_code(ErrorCode::UnsupportedVersion.code()).into();
        }
        let published = self.published();
        let image = &published.image;
        let mut listed = Vec::new();
        for kind in RESOURCE_TYPES.into_iter().filter(|kind| requested.contains(&kind.0)) {
            let names: Vec<String> = match kind {
                ResourceType::TOPIC => image.topics().map(|topic| topic.name.to_string()).collect(),
                ResourceType::BROKER | ResourceType::BROKER_LOGGER => {
                    image.brokers.keys().map(ToString::to_string).collect()
                }
                _ => {
                    let configured = image.configs.keys().filter(|resource| resource.kind == kind);
                    configured.map(|resource| resource.name.clone()).collect()
                }
            };
            let resources = names.into_iter().map(text);
            listed
                .extend(resources.map(|n| ListedResource::default().with_resource_name(n).with_resource_type(kind.0)));
        }
        ListConfigResourcesResponse::default().with_config_resources(listed).into()
    }
}
