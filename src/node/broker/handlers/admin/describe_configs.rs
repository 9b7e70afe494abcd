//! DescribeConfigs v1 to v4 (KIP-133, KIP-226).

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use metadata::ResourceType;
use requests::FileSlice;
use requests::describe_configs::{configs_of, describe};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeConfigsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeConfigsRequest,
    ) -> HandlerResponse<DescribeConfigsResponse, FileSlice> {
        let (published, config) = (self.published(), self.config());
        let authorization = self.authorization(context);
        let configs = move |resource: &DescribeConfigsResource| {
            let mut configs = configs_of(&published.image, &config, resource)?;
            let is_of_mirror = resource.unknown_tagged_fields.contains_key(&mirroring::TAG);
            if is_of_mirror && resource.resource_type == ResourceType::TOPIC.0 {
                configs.extend(mirroring::describe_copy(&published.image, &resource.resource_name));
            }
            Ok(configs)
        };
        describe(context, authorization, configs, request).await
    }
}
