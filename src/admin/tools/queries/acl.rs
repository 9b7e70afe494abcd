//! Reads ACLs.

use client::admin::acls::{self, ANY};
use client::cluster::Cluster;
use host::task::compiled_once;
use model::acl::{Acl, AclFilter, WILDCARD};
use serde::Serialize;

use crate::frame::error::ToolError;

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

/// Works like [`acls()`].
pub async fn all(cluster: &mut Cluster) -> Result<Vec<Acl>, ToolError> {
    read_all(cluster, &[ANY]).await
}

/// Returns the ACLs that match any of the filters, sorted.
pub async fn read_all(cluster: &mut Cluster, filters: &[AclFilter]) -> Result<Vec<Acl>, ToolError> {
    Ok(acls::describe(cluster, filters).await?.complete()?)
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
