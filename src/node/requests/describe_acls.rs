//! The response to DescribeAcls v1 to v3 (`AclApis.handleDescribeAcls`).

use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use metadata::Image;
use model::ErrorCode;
use model::acl::{AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType};
use wire::HandlerResponse;

use crate::text::{owned_or_none, text, text_or_null};
use crate::{Authorization, FileSlice};

/// Builds the response of a broker or a controller. If no authorizer is configured (`has_authorizer` is false),
/// responds with SECURITY_DISABLED, as `kafka-acls` and MirrorMaker expect.
pub fn describe_acls(
    rights: &Authorization,
    has_authorizer: bool,
    image: &Image,
    request: DescribeAclsRequest,
) -> HandlerResponse<DescribeAclsResponse, FileSlice> {
    let codes = [request.resource_type_filter, request.pattern_type_filter, request.operation, request.permission_type];
    // Code 0 is UNKNOWN, which makes the request malformed.
    if codes.contains(&0) {
        return HandlerResponse::Close;
    }
    let filter = AclFilter {
        resource_type: ResourceType::from_code(request.resource_type_filter),
        resource_name: owned_or_none(request.resource_name_filter),
        pattern_type: PatternType::from_code(request.pattern_type_filter),
        principal: owned_or_none(request.principal_filter),
        host: owned_or_none(request.host_filter),
        operation: AclOperation::from_code(request.operation),
        permission_type: AclPermissionType::from_code(request.permission_type),
    };
    let response = DescribeAclsResponse::default();
    if let Err(error) = rights.check_cluster(AclOperation::Describe) {
        let message = text_or_null(error.message);
        return response.with_error_code(error.code.code()).with_error_message(message).into();
    }
    if !has_authorizer {
        let message = text("No Authorizer is configured on the broker");
        return response.with_error_code(ErrorCode::SecurityDisabled.code()).with_error_message(Some(message)).into();
    }
    let mut resources: Vec<DescribeAclsResource> = Vec::new();
    // ACLs are sorted by resource, so grouping only needs to compare with the previous resource.
    for (acl, _) in image.acls.candidates(&filter).filter(|(acl, _)| filter.matches(acl)) {
        let resource = DescribeAclsResource::default()
            .with_resource_type(acl.resource_type.code())
            .with_resource_name(text(acl.resource_name.as_str()))
            .with_pattern_type(acl.pattern_type.code());
        let is_same = |last: &&mut DescribeAclsResource| {
            let key = |it: &DescribeAclsResource| (it.resource_type, it.pattern_type, it.resource_name.clone());
            key(last) == key(&resource)
        };
        let description = AclDescription::default()
            .with_principal(text(acl.principal.as_str()))
            .with_host(text(acl.host.as_str()))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission_type.code());
        match resources.last_mut().filter(is_same) {
            // Skip duplicates: the metadata log may hold the same ACL under several ids.
            Some(last) if last.acls.last() == Some(&description) => {}
            Some(last) => last.acls.push(description),
            None => resources.push(resource.with_acls(vec![description])),
        }
    }
    response.with_resources(resources).into()
}
