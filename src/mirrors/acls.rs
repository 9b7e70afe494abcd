//! Adds the source's ACLs here. None is removed: before a move, producers may lose their rights at the source.

use std::collections::BTreeSet;

use client::cluster::Cluster;
use client::error;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{CreateAclsRequest, DescribeAclsRequest};
use mirroring::{State, Tag};
use model::acl::{PatternType, ResourceType};

use crate::{Mirror, Result, refused};

/// The code that matches all in a filter.
const ANY: i8 = 1;
const CHUNK: usize = 1_000;

pub async fn all_of(cluster: &mut Cluster) -> Result<Vec<AclCreation>> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let (response, mut acls) = (cluster.call(&request).await?, Vec::new());
    error::check(response.error_code, Some("listing ACLs needs an authorizer, and the right Describe on the cluster"))?;
    for resource in response.resources {
        let on = AclCreation::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
            .with_resource_pattern_type(resource.pattern_type);
        acls.extend(resource.acls.into_iter().map(|acl| {
            on.clone()
                .with_principal(acl.principal)
                .with_host(acl.host)
                .with_operation(acl.operation)
                .with_permission_type(acl.permission_type)
        }));
    }
    Ok(acls)
}

fn identity(acl: &AclCreation) -> ([i8; 4], [&str; 3]) {
    (
        [acl.resource_type, acl.resource_pattern_type, acl.operation, acl.permission_type],
        [&acl.resource_name, &acl.principal, &acl.host],
    )
}

impl Mirror {
    /// Adds those that cover a mirrored topic or a selected group, and those of transactional ids. Returns a warning for
    /// each principal that has such an ACL only here.
    pub(crate) async fn copy_acls(&self, source: &mut Cluster, here: &mut Cluster) -> Result<BTreeSet<String>> {
        if !self.definition.settings.copies_acls {
            return Ok(BTreeSet::new());
        }
        let (mut missing, present, groups) = (all_of(source).await?, all_of(here).await?, self.groups(source).await?);
        let (published, filter) =
            (self.all.metadata.published(), self.definition.settings.groups.filter().map_err(refused)?);
        let topics = Tag::all_of(&published.image, &self.name);
        let is_selected = |acl: &AclCreation| {
            let (pattern, is_on) = (acl.resource_name.as_str(), |kind: ResourceType| acl.resource_type == kind as i8);
            let covers = |name: &str| match acl.resource_pattern_type == PatternType::Prefixed as i8 {
                true => name.starts_with(pattern),
                false => pattern == "*" || pattern == name,
            };
            is_on(ResourceType::TransactionalId)
                || (is_on(ResourceType::Group)
                    && (filter.takes(pattern) || groups.iter().any(|it| covers(&it.1.group_id))))
                || (is_on(ResourceType::Topic)
                    && topics.iter().any(|(it, tag)| tag.state == State::Mirroring && covers(&it.name)))
        };
        let at_source = BTreeSet::from_iter(missing.iter().map(identity));
        let only_here = present.iter().filter(|acl| !at_source.contains(&identity(acl)) && is_selected(acl));
        let warnings = BTreeSet::from_iter(only_here.map(|AclCreation { principal, resource_name, .. }| {
            format!("{principal} has an ACL on {resource_name} that the source does not have")
        }));
        let present = BTreeSet::from_iter(present.iter().map(identity));
        missing.retain(|acl| !present.contains(&identity(acl)) && is_selected(acl));
        // Denials have the lower code, and go first.
        missing.sort_by_key(|acl| acl.permission_type);
        for chunk in missing.chunks(CHUNK) {
            let response = here.call(&CreateAclsRequest::default().with_creations(chunk.to_vec())).await?;
            response.results.iter().try_for_each(|it| error::check(it.error_code, it.error_message.as_deref()))?;
        }
        Ok(warnings)
    }
}
