//! DescribeConfigs v1 to v4 (KIP-133, KIP-226).

use config::DescribedConfig;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use metadata::{Image, ResourceType};
use requests::FileSlice;
use requests::describe_configs::describe;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeConfigsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeConfigsRequest,
    ) -> HandlerResponse<DescribeConfigsResponse, FileSlice> {
        let (image, config) = (self.published().image.clone(), self.config());
        describe(context, self.authorization(context), (image, config), state_of_copy, request).await
    }
}

/// Returns the config that tells a mirror about a topic that is itself a copy.
fn state_of_copy(image: &Image, resource: &DescribeConfigsResource) -> Option<DescribedConfig> {
    let is_of_mirror = resource.unknown_tagged_fields.contains_key(&mirroring::TAG);
    if !is_of_mirror || resource.resource_type != ResourceType::TOPIC.0 {
        return None;
    }
    mirroring::describe_copy(image, &resource.resource_name)
}
