//! Compares a file with a cluster.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use metadata::MetadataVersion;
use model::Subnet;
use model::acl::{Acl, AclOperation, AclPermissionType};
use sorting::{Collect as _, Order as _};

use super::current::{self, OwnConfigs};
use super::file::{Declared, File, Place};
use super::prune::{Kind, Prune};
use super::step::{Difference, Step};
use super::{keys, rules};
use crate::commands::acl::{arguments, reach};
use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::queries::configs::{Resource, ResourceType};
use crate::queries::{acl, features, quota};

/// A step, with the line of the file that asks for it. A step that comes only from `--prune` has no line.
pub type Planned = (Step, Option<Place>);

/// Returns the steps that make the cluster match the file, in the order in which they must be made. Reads only what the
/// file or `prune` names, so the client needs no rights on anything else.
pub async fn plan(cluster: &mut Cluster, file: &File, prune: &Prune) -> Result<Vec<Planned>, ToolError> {
    let mut steps = resources(cluster, file, prune).await?;
    steps.extend(quotas(cluster, file, prune).await?);
    steps.extend(acls(cluster, file, prune).await?);
    steps.extend(rules::plan(cluster, file, prune).await?);
    rules::check_deletions(file, &steps)?;
    let early = before_defaults(file, &steps)?;
    steps.order_by_key(|(step, _)| match step {
        Step::Configure(resource, _) if early.contains(resource) => -1,
        // New topics are validated against the defaults.
        Step::Configure(resource, _) if resource.kind == ResourceType::Broker => 0,
        Step::CreateTopic { .. } => 1,
        Step::AddPartitions { .. } => 2,
        Step::Configure(..) => 3,
        // Set rules after topics. A cluster may have topics that break a rule which was added later, and it must be
        // possible to apply that cluster's export to an empty cluster.
        Step::SetQuotas(..) | Step::SetRule { .. } => 4,
        // Change ACLs late, because they may take away this client's rights. Add the deny ACLs first and remove them
        // last. Then nothing that both the old and the new ACLs deny is allowed in between.
        Step::AddAcl(acl) if acl.permission_type == AclPermissionType::Deny => 5,
        Step::AddAcl(_) => 6,
        Step::RemoveAcl(acl) if acl.permission_type == AclPermissionType::Allow => 7,
        Step::RemoveAcl(_) => 8,
        // Delete topics last, because that cannot be undone.
        Step::DeleteTopic(_) => 9,
    });
    Ok(steps)
}

/// Returns the topics whose retention must be changed before the brokers' default retention is. If the defaults changed
/// first, these topics would briefly run with a mix of old and new settings. That mix could delete records that both
/// the old and the new settings keep.
///
/// Fails if one of these topics is to inherit a default that changes, because then both orders lead to such a mix.
/// That does not matter in a new cluster.
fn before_defaults(file: &File, steps: &[Planned]) -> Result<BTreeSet<Resource>, ToolError> {
    let (mut defaults, mut topics) = (Vec::new(), BTreeSet::new());
    for (step, _) in steps {
        let Step::Configure(resource, changes) = step else { continue };
        for change in changes {
            match resource.kind {
                ResourceType::Broker => defaults.extend(keys::retention_with_default(&change.key)),
                ResourceType::Topic if keys::RETENTION.contains(&&*change.key) => _ = topics.insert(resource.clone()),
                _ => {}
            }
        }
    }
    for topic in &topics {
        let declared = &file.resources[topic];
        if let Some(key) = defaults.iter().find(|key| !declared.configs.contains_key(**key))
            && !file.is_for_new_cluster
        {
            let remedy = format!("give the topic its own {key} for this run");
            let reason =
                format!("the retention of {topic} and its default both change, which may delete records in between");
            return declared.place.refuse(format!("{reason}; {remedy}"));
        }
    }
    Ok(if defaults.is_empty() { BTreeSet::new() } else { topics })
}

pub fn refuse_to_delete_all<T>(section: &str) -> Result<T, ToolError> {
    Err(ToolError::Usage(format!("the file has no {section}, so `--prune {section}` would delete them all")))
}

async fn resources(cluster: &mut Cluster, file: &File, prune: &Prune) -> Result<Vec<Planned>, ToolError> {
    let topics = current::topics(cluster).await?;
    let (mut steps, mut configured) = (Vec::new(), Vec::new());
    for (resource, declared) in &file.resources {
        if resource.kind == ResourceType::Topic {
            let Some(topic) = topics.get(&resource.name) else {
                let Declared { partitions, replication_factor, .. } = *declared;
                let configs = differences(file, resource, &OwnConfigs::new(), false)?;
                let name = resource.name.clone();
                steps.push((
                    Step::CreateTopic { name, partitions, replication_factor, configs },
                    Some(declared.place.clone()),
                ));
                continue;
            };
            steps.extend(resize(cluster, &resource.name, declared, topic)?);
        }
        if prune.covers_configs(resource) || !declared.configs.is_empty() {
            configured.push(resource.clone());
        }
    }
    for (resource, own) in current::configs(cluster, configured).await? {
        let changes = differences(file, &resource, &own, prune.covers_configs(&resource))?;
        let declared = &file.resources[&resource];
        for (place, _) in changes.iter().filter_map(|change| declared.configs.get(&change.key)) {
            file.check_value(place)?;
        }
        if !changes.is_empty() {
            steps.push((Step::Configure(resource, changes), Some(declared.place.clone())));
        }
    }
    if prune.has(Kind::Topics) {
        let has_topics = file.resources.keys().any(|resource| resource.kind == ResourceType::Topic);
        let is_extra = |name: &String| prune.covers_topic(name) && !file.resources.contains_key(&Resource::topic(name));
        for name in topics.into_keys().filter(is_extra) {
            if !has_topics {
                return refuse_to_delete_all("topics");
            }
            steps.push((Step::DeleteTopic(name), None));
        }
    }
    Ok(steps)
}

fn resize(
    cluster: &Cluster,
    name: &str,
    declared: &Declared,
    topic: &current::Topic,
) -> Result<Option<Planned>, ToolError> {
    if let Some(factor) = declared.replication_factor
        && !topic.replication_factors.contains(&(factor as usize))
    {
        let command = command_line(cluster, &format!("partition move --topic={name} --replication-factor {factor}"));
        let present = topic.replication_factors.first().unwrap_or(&0);
        return declared.place.refuse(format!("topic {name} has replication factor {present}; `{command}` changes it"));
    }
    let from = topic.partitions as i32;
    match declared.partitions {
        Some(to) if to < from => {
            declared.place.refuse(format!("topic {name} has {from} partitions, and partitions cannot be removed"))
        }
        Some(to) if to > from => {
            Ok(Some((Step::AddPartitions { name: name.to_owned(), from, to }, Some(declared.place.clone()))))
        }
        _ => Ok(None),
    }
}

fn differences(file: &File, resource: &Resource, own: &OwnConfigs, prunes: bool) -> Result<Vec<Difference>, ToolError> {
    let wanted = &file.resources[resource].configs;
    let mut changes = Vec::new();
    for (key, (place, new)) in wanted {
        let old = own.get(key).cloned().flatten();
        if old.as_ref().is_some_and(|old| keys::is_same(resource, key, old, new)) {
            continue;
        }
        // The cluster validates the keys of topics and groups, but accepts any key for brokers. So check those here.
        if resource.kind == ResourceType::Broker && old.is_none() && keys::declared(resource, key).is_none() {
            return place.refuse(format!("unknown key {key:?}; for that of a plug-in, use `ottla config set`"));
        }
        changes.push(Difference { key: key.clone(), old, new: Some(new.clone()) });
    }
    for (key, old) in own {
        if prunes && old.is_some() && !wanted.contains_key(key) && keys::is_prunable(resource, key) {
            changes.push(Difference { key: key.clone(), old: old.clone(), new: None });
        }
    }
    Ok(changes)
}

async fn quotas(cluster: &mut Cluster, file: &File, prune: &Prune) -> Result<Vec<Planned>, ToolError> {
    if file.quotas.is_empty() && !prune.has(Kind::Quotas) {
        return Ok(Vec::new());
    }
    let present = quota::all(cluster).await.map_err(|error| error.context("the quotas"))?;
    if file.quotas.is_empty() && present.keys().any(|entity| prune.covers_quota(entity)) {
        return refuse_to_delete_all("quotas");
    }
    let mut steps = Vec::new();
    let none = BTreeMap::new();
    for entity in file.quotas.keys().chain(present.keys()).collect_set() {
        let declared = file.quotas.get(entity);
        let wanted = declared.map_or(&none, |(_, limits)| limits);
        let limits = present.get(entity).unwrap_or(&none);
        let mut changes = Vec::new();
        for key in wanted.keys().chain(limits.keys()).collect_set() {
            let change = Difference { key: key.clone(), old: limits.get(key).copied(), new: wanted.get(key).copied() };
            // Compare the bits, so that a stored NaN equals itself.
            let is_changed = change.old.map(f64::to_bits) != change.new.map(f64::to_bits);
            if is_changed && (change.new.is_some() || prune.covers_quota(entity)) {
                changes.push(change);
            }
        }
        if changes.is_empty() {
            continue;
        }
        let place = declared.map(|(place, _)| place.clone());
        if let Some(place) = &place {
            file.check_entry(place)?;
        }
        steps.push((Step::SetQuotas(entity.clone(), changes), place));
    }
    Ok(steps)
}

async fn acls(cluster: &mut Cluster, file: &File, prune: &Prune) -> Result<Vec<Planned>, ToolError> {
    if file.acls.is_empty() && !prune.has(Kind::Acls) {
        return Ok(Vec::new());
    }
    let mut others = acl::all(cluster).await.map_err(|error| error.context("the ACLs"))?.collect_set();
    let mut steps = Vec::new();
    let mut has_subnets = None;
    for (acl, place) in &file.acls {
        if !others.remove(acl) {
            file.check_entry(place)?;
            check_new(acl, place)?;
            check_subnet(cluster, &acl.host, place, &mut has_subnets).await?;
            steps.push((Step::AddAcl(acl.clone()), Some(place.clone())));
        }
    }
    others.retain(|acl| prune.covers_acl(acl));
    if file.acls.is_empty() && !others.is_empty() {
        return refuse_to_delete_all("acls");
    }
    steps.extend(others.into_iter().map(|acl| (Step::RemoveAcl(acl), None)));
    Ok(steps)
}

/// Validates an ACL's subnet before anything is sent. CreateAcls has no dry run. So without this check, the cluster
/// could refuse a deny ACL for its invalid subnet, and still add the allow ACLs of the same request.
/// `has_subnets` remembers whether the cluster supports subnets.
async fn check_subnet(
    cluster: &mut Cluster,
    host: &str,
    place: &Place,
    has_subnets: &mut Option<bool>,
) -> Result<(), ToolError> {
    if !host.contains('/') {
        return Ok(());
    }
    if let Err(reason) = host.parse::<Subnet>() {
        return place.refuse(format!("host {host:?} is no subnet: {reason}"));
    }
    if has_subnets.is_none() {
        let levels = features::finalized(cluster).await?;
        *has_subnets =
            Some(levels.get("metadata.version").is_some_and(|level| MetadataVersion(*level).has_subnet_acls()));
    }
    if *has_subnets == Some(false) {
        return place.refuse("a subnet as host needs metadata.version 4.4-IV1");
    }
    Ok(())
}

/// Refuses a new ACL that could never have an effect. ACLs that the cluster already has are not checked, so that a
/// cluster's own export can always be applied to it.
fn check_new(acl: &Acl, place: &Place) -> Result<(), ToolError> {
    if let Err(reason) = arguments::principal(&acl.principal) {
        return place.refuse(format!("principal: {reason}"));
    }
    if acl.resource_name.is_empty() || acl.host.is_empty() {
        return place.refuse(r#"a name is empty; "*" stands for all"#);
    }
    if acl.operation != AclOperation::All && !acl.resource_type.operations().contains(&acl.operation) {
        return place.refuse(format!("{} has no operation {}", acl.resource_type.name(), acl.operation.name()));
    }
    if let Some(reason) = reach::refusal(acl, reach::Syntax::File) {
        return place.refuse(reason);
    }
    Ok(())
}
