//! DescribeConfigs v1 to v4 (KIP-133, KIP-226).

use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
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
        describe(context, authorization, move |resource| configs_of(&published.image, &config, resource), request).await
    }
}
