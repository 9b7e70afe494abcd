//! Describes, creates and deletes ACLs.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use model::ErrorCode;
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType};
use sorting::Order as _;

use super::{Gap, Listing};
use crate::cluster::Cluster;
use crate::error::{self, ClientError};
use crate::protocol::string;

/// The filter that matches every ACL.
pub const ANY: AclFilter = AclFilter {
    resource_type: ResourceType::Any,
    resource_name: None,
    pattern_type: PatternType::Any,
    principal: None,
    host: None,
    operation: AclOperation::Any,
    permission_type: AclPermissionType::Any,
};

/// The ACLs that a filter has matched, each with the result of its deletion.
pub type Deleted = Vec<(Acl, Result<(), ClientError>)>;

/// Returns the ACLs that match any of the filters, sorted. They are hidden from a login without Describe on the
/// cluster.
///
/// # Errors
/// The broker does not respond. SECURITY_DISABLED if the cluster has no authorizer.
pub async fn describe(cluster: &mut Cluster, filters: &[AclFilter]) -> Result<Listing<Acl>, ClientError> {
    // A request has only one filter.
    let requests = Vec::from_iter(filters.iter().map(|filter| {
        DescribeAclsRequest::default()
            .with_resource_type_filter(filter.resource_type.code())
            .with_resource_name_filter(filter.resource_name.as_deref().map(string))
            .with_pattern_type_filter(filter.pattern_type.code())
            .with_principal_filter(filter.principal.as_deref().map(string))
            .with_host_filter(filter.host.as_deref().map(string))
            .with_operation(filter.operation.code())
            .with_permission_type(filter.permission_type.code())
    }));
    let mut acls = Vec::new();
    let mut gaps = Vec::new();
    for response in cluster.call_all(&requests).await? {
        match error::check(response.error_code, response.error_message.as_deref()) {
            Err(error) if error.is(ErrorCode::ClusterAuthorizationFailed) => gaps.push(Gap::Hidden(error)),
            result => result?,
        }
        for resource in response.resources {
            acls.extend(resource.acls.iter().map(|acl| Acl {
                resource_type: ResourceType::from_code(resource.resource_type),
                resource_name: resource.resource_name.to_string(),
                pattern_type: PatternType::from_code(resource.pattern_type),
                principal: acl.principal.to_string(),
                host: acl.host.to_string(),
                operation: AclOperation::from_code(acl.operation),
                permission_type: AclPermissionType::from_code(acl.permission_type),
            }));
        }
    }
    acls.order();
    acls.dedup();
    Ok(Listing::new(acls, gaps))
}

/// Creates ACLs in one request, and returns the result of each.
///
/// # Errors
/// The broker does not respond.
pub async fn create(cluster: &mut Cluster, acls: &[Acl]) -> Result<Vec<Result<(), ClientError>>, ClientError> {
    let creations = acls.iter().map(|acl| {
        AclCreation::default()
            .with_resource_type(acl.resource_type.code())
            .with_resource_name(string(&acl.resource_name))
            .with_resource_pattern_type(acl.pattern_type.code())
            .with_principal(string(&acl.principal))
            .with_host(string(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission_type.code())
    });
    let response = cluster.call(&CreateAclsRequest::default().with_creations(creations.collect())).await?;
    Ok(response.results.iter().map(|it| error::check(it.error_code, it.error_message.as_deref())).collect())
}

/// Deletes the ACLs that match the filters, in one request. Returns the result of each filter.
///
/// # Errors
/// The broker does not respond.
pub async fn delete(
    cluster: &mut Cluster,
    filters: &[AclFilter],
) -> Result<Vec<Result<Deleted, ClientError>>, ClientError> {
    let filters = filters.iter().map(|filter| {
        DeleteAclsFilter::default()
            .with_resource_type_filter(filter.resource_type.code())
            .with_resource_name_filter(filter.resource_name.as_deref().map(string))
            .with_pattern_type_filter(filter.pattern_type.code())
            .with_principal_filter(filter.principal.as_deref().map(string))
            .with_host_filter(filter.host.as_deref().map(string))
            .with_operation(filter.operation.code())
            .with_permission_type(filter.permission_type.code())
    });
    let response = cluster.call(&DeleteAclsRequest::default().with_filters(filters.collect())).await?;
    let results = response.filter_results.into_iter().map(|result| {
        error::check(result.error_code, result.error_message.as_deref())?;
        let deleted = result.matching_acls.iter().map(|it| {
            let acl = Acl {
                resource_type: ResourceType::from_code(it.resource_type),
                resource_name: it.resource_name.to_string(),
                pattern_type: PatternType::from_code(it.pattern_type),
                principal: it.principal.to_string(),
                host: it.host.to_string(),
                operation: AclOperation::from_code(it.operation),
                permission_type: AclPermissionType::from_code(it.permission_type),
            };
            (acl, error::check(it.error_code, it.error_message.as_deref()))
        });
        Ok(deleted.collect())
    });
    Ok(results.collect())
}
