//! DescribeAcls, CreateAcls and DeleteAcls v1 to v3 (KIP-140, KIP-290). Creations and deletions are forwarded to the
//! controller. The connection is closed if a resource type, pattern type, operation or permission type is `UNKNOWN`, as
//! in Apache Kafka.

use kafka_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use requests::FileSlice;
use requests::describe_acls;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<DescribeAclsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeAclsRequest,
    ) -> HandlerResponse<DescribeAclsResponse, FileSlice> {
        describe_acls(&self.authorization(context), self.security.has_authorizer(), &self.published().image, request)
    }
}

impl Handle<CreateAclsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: CreateAclsRequest,
    ) -> HandlerResponse<CreateAclsResponse, FileSlice> {
        let mut acls = request.creations.iter();
        if !acls.all(|it| is_known(it.resource_type, it.resource_pattern_type, it.operation, it.permission_type)) {
            return HandlerResponse::Close;
        }
        self.controllers.forward(context, request).await
    }
}

impl Handle<DeleteAclsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteAclsRequest,
    ) -> HandlerResponse<DeleteAclsResponse, FileSlice> {
        let mut filters = request.filters.iter();
        if !filters
            .all(|it| is_known(it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type))
        {
            return HandlerResponse::Close;
        }
        self.controllers.forward(context, request).await
    }
}

/// Returns false if any of the codes is 0, which the protocol calls `UNKNOWN`.
fn is_known(resource_type: i8, pattern_type: i8, operation: i8, permission_type: i8) -> bool {
    [resource_type, pattern_type, operation, permission_type].iter().all(|code| *code != 0)
}
