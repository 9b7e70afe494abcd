//! DescribeConfigs v1 to v4 on the controller's listeners, including on controller-only nodes (KIP-919).

use std::sync::Arc;

use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use metadata::Image;
use requests::FileSlice;
use requests::describe_configs::{describe, dynamic_configs};
use tracing::warn;
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<DescribeConfigsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeConfigsRequest,
    ) -> HandlerResponse<DescribeConfigsResponse, FileSlice> {
        let image = self.image();
        let (cluster_wide, per_node) = dynamic_configs(&image, self.id());
        let effective = match self.config.with_dynamic(&cluster_wide, &per_node) {
            Ok((effective, _)) => Arc::new(effective),
            Err(error) => {
                warn!(%error, "ignoring the dynamic broker configuration: it is invalid");
                self.config.clone()
            }
        };
        let rights = self.authorization(context);
        describe(context, rights, (Image::clone(&image), effective), |_, _| None, request).await
    }
}
