//! Reads ACLs.

use client::cluster::Cluster;
use client::protocol::string;
use host::task::compiled_once;
use kafka_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType, WILDCARD};
use serde::Serialize;
use sorting::Order as _;

use crate::frame::error::{self, ToolError};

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

/// An ACL. Types and operations are spelled as in Kafka.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedAcl {
    /// The type of the resource, such as `TOPIC`.
    pub resource_type: &'static str,
    /// The resource name, or a prefix of it.
    pub resource_name: String,
    /// `LITERAL` or `PREFIXED`.
    pub pattern_type: &'static str,
    /// The principal.
    pub principal: String,
    /// The client address that the ACL applies to, or `*`.
    pub host: String,
    /// The operation, such as `READ`.
    pub operation: &'static str,
    /// `ALLOW` or `DENY`.
    pub permission_type: &'static str,
}

impl From<&Acl> for ListedAcl {
    fn from(acl: &Acl) -> Self {
        Self {
            resource_type: acl.resource_type.name(),
            resource_name: acl.resource_name.clone(),
            pattern_type: acl.pattern_type.name(),
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.name(),
            permission_type: acl.permission_type.name(),
        }
    }
}

/// Returns all ACLs, sorted.
///
/// # Errors
/// The cluster has no authorizer, or the client may not describe ACLs.
#[compiled_once]
pub async fn acls(cluster: &mut Cluster) -> Result<Vec<ListedAcl>, ToolError> {
    Ok(all(cluster).await?.iter().map(ListedAcl::from).collect())
}

/// Works like [`acls`].
pub async fn all(cluster: &mut Cluster) -> Result<Vec<Acl>, ToolError> {
    read_all(cluster, &[ANY]).await
}

/// Returns the ACLs that match any of the filters, sorted.
pub async fn read_all(cluster: &mut Cluster, filters: &[AclFilter]) -> Result<Vec<Acl>, ToolError> {
    // A request has only one filter.
    let requests = Vec::from_iter(filters.iter().map(description));
    let mut acls = Vec::new();
    for response in cluster.call_all(&requests).await? {
        acls.extend(acls_in(response)?);
    }
    acls.order();
    acls.dedup();
    Ok(acls)
}

/// Returns the ACLs that match a filter.
pub async fn read(cluster: &mut Cluster, filter: &AclFilter) -> Result<Vec<Acl>, ToolError> {
    acls_in(cluster.call(&description(filter)).await?)
}

fn description(filter: &AclFilter) -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(filter.resource_type.code())
        .with_resource_name_filter(filter.resource_name.as_deref().map(string))
        .with_pattern_type_filter(filter.pattern_type.code())
        .with_principal_filter(filter.principal.as_deref().map(string))
        .with_host_filter(filter.host.as_deref().map(string))
        .with_operation(filter.operation.code())
        .with_permission_type(filter.permission_type.code())
}

fn acls_in(response: DescribeAclsResponse) -> Result<Vec<Acl>, ToolError> {
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut acls = Vec::new();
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
    Ok(acls)
}

/// Describes an ACL in one line, such as `ALLOW User:alice READ on TOPIC orders (LITERAL)`.
pub fn describe(acl: &Acl) -> String {
    let host = if acl.host == WILDCARD { String::new() } else { format!(" from {}", acl.host) };
    format!(
        "{} {}{host} {} on {} {} ({})",
        acl.permission_type.name(),
        acl.principal,
        acl.operation.name(),
        acl.resource_type.name(),
        acl.resource_name,
        acl.pattern_type.name()
    )
}
