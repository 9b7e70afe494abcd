//! DescribeAcls v1 to v3 on the controller's listeners.

use kafka_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use requests::{FileSlice, describe_acls};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<DescribeAclsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeAclsRequest,
    ) -> HandlerResponse<DescribeAclsResponse, FileSlice> {
        describe_acls(&self.authorization(context), self.authorizer.is_some(), &self.image(), request)
    }
}
