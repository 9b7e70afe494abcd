//! Compares a file with a cluster.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use metadata::MetadataVersion;
use model::Subnet;
use model::acl::{Acl, AclOperation, AclPermissionType};

use super::current::{self, OwnConfigs};
use super::file::{Declared, File};
use super::step::{Difference, Step};
use super::{Prune, keys};
use crate::cluster::features;
use crate::configs::{Resource, ResourceType};
use crate::connect::command_line;
use crate::error::ToolError;
use crate::{acl, quota};

/// A step, with the line that asks for it. What is pruned has no line.
pub type Planned = (Step, Option<usize>);

/// Returns the steps that make the cluster match the file, in their order. Only reads what the file or `prune` names,
/// so the client needs no other rights.
pub async fn plan(cluster: &mut Cluster, file: &File, prune: &[Prune]) -> Result<Vec<Planned>, ToolError> {
    let mut steps = resources(cluster, file, prune).await?;
    steps.extend(quotas(cluster, file, prune.contains(&Prune::Quotas)).await?);
    steps.extend(acls(cluster, file, prune.contains(&Prune::Acls)).await?);
    let early = before_defaults(file, &steps)?;
    steps.sort_by_key(|(step, _)| match step {
        Step::Configure(resource, _) if early.contains(resource) => -1,
        // New topics are validated against the defaults.
        Step::Configure(resource, _) if resource.kind == ResourceType::Broker => 0,
        Step::CreateTopic { .. } | Step::AddPartitions { .. } | Step::Configure(..) | Step::SetQuotas(..) => 1,
        // ACLs may take this client's rights away. No state in between allows what both ends deny.
        Step::AddAcl(acl) if acl.permission_type == AclPermissionType::Deny => 2,
        Step::AddAcl(_) => 3,
        Step::RemoveAcl(acl) if acl.permission_type == AclPermissionType::Allow => 4,
        Step::RemoveAcl(_) => 5,
        // Only this cannot be undone.
        Step::DeleteTopic(_) => 6,
    });
    Ok(steps)
}

/// Returns the topics whose retention must change before the defaults do, so that no state in between deletes records
/// that both ends keep. Refuses a topic that would have a mix of both ends for a while.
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
        if let Some(key) = defaults.iter().find(|key| !declared.configs.contains_key(**key)) {
            let remedy = format!("give the topic its own {key} for this run");
            let reason =
                format!("the retention of {topic} and its default both change, which may delete records in between");
            return refuse(declared.line, format!("{reason}; {remedy}"));
        }
    }
    Ok(if defaults.is_empty() { BTreeSet::new() } else { topics })
}

fn refuse_cut_off<T>(line: usize) -> Result<T, ToolError> {
    refuse(line, "the file may be cut off in this value; if it is whole, end it with a line break")
}

fn refuse<T>(line: usize, reason: impl std::fmt::Display) -> Result<T, ToolError> {
    Err(ToolError::Usage(format!("line {line}: {reason}")))
}

fn refuse_to_delete_all<T>(section: &str) -> Result<T, ToolError> {
    Err(ToolError::Usage(format!("the file has no {section}, so `--prune {section}` would delete them all")))
}

async fn resources(cluster: &mut Cluster, file: &File, prune: &[Prune]) -> Result<Vec<Planned>, ToolError> {
    let topics = current::topics(cluster).await?;
    let prunes_configs = prune.contains(&Prune::Configs);
    let (mut steps, mut configured) = (Vec::new(), Vec::new());
    for (resource, declared) in &file.resources {
        if resource.kind == ResourceType::Topic {
            let Some(topic) = topics.get(&resource.name) else {
                let Declared { line, partitions, replication_factor, .. } = *declared;
                let configs = differences(file, resource, &OwnConfigs::new(), false)?;
                let name = resource.name.clone();
                steps.push((Step::CreateTopic { name, partitions, replication_factor, configs }, Some(line)));
                continue;
            };
            steps.extend(resize(cluster, &resource.name, declared, topic)?);
        }
        if prunes_configs || !declared.configs.is_empty() {
            configured.push(resource.clone());
        }
    }
    for (resource, own) in current::configs(cluster, configured).await? {
        let changes = differences(file, &resource, &own, prunes_configs)?;
        let declared = &file.resources[&resource];
        let mut changed = changes.iter().filter_map(|change| declared.configs.get(&change.key));
        if let Some((line, _)) = changed.find(|(line, _)| Some(*line) == file.unfinished_line) {
            return refuse_cut_off(*line);
        }
        if !changes.is_empty() {
            steps.push((Step::Configure(resource, changes), Some(declared.line)));
        }
    }
    if prune.contains(&Prune::Topics) {
        let has_topics = file.resources.keys().any(|resource| resource.kind == ResourceType::Topic);
        let is_extra = |name: &String| !name.starts_with('_') && !file.resources.contains_key(&Resource::topic(name));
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
        return refuse(declared.line, format!("topic {name} has replication factor {present}; `{command}` changes it"));
    }
    let from = topic.partitions as i32;
    match declared.partitions {
        Some(to) if to < from => {
            refuse(declared.line, format!("topic {name} has {from} partitions, and partitions cannot be removed"))
        }
        Some(to) if to > from => {
            Ok(Some((Step::AddPartitions { name: name.to_owned(), from, to }, Some(declared.line))))
        }
        _ => Ok(None),
    }
}

fn differences(file: &File, resource: &Resource, own: &OwnConfigs, prunes: bool) -> Result<Vec<Difference>, ToolError> {
    let wanted = &file.resources[resource].configs;
    let mut changes = Vec::new();
    for (key, (line, new)) in wanted {
        let old = own.get(key).cloned().flatten();
        if old.as_ref().is_some_and(|old| keys::is_same(resource, key, old, new)) {
            continue;
        }
        // The cluster knows best which keys topics and groups have, but takes any key for brokers.
        if resource.kind == ResourceType::Broker && old.is_none() && keys::declared(resource, key).is_none() {
            return refuse(*line, format!("unknown key {key:?}; for that of a plug-in, use `ottla config set`"));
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

async fn quotas(cluster: &mut Cluster, file: &File, prunes: bool) -> Result<Vec<Planned>, ToolError> {
    if file.quotas.is_empty() && !prunes {
        return Ok(Vec::new());
    }
    let present = quota::all(cluster).await.map_err(|error| error.context("the quotas"))?;
    if file.quotas.is_empty() && !present.is_empty() {
        return refuse_to_delete_all("quotas");
    }
    let (mut steps, none) = (Vec::new(), BTreeMap::new());
    for entity in BTreeSet::from_iter(file.quotas.keys().chain(present.keys())) {
        let (line, wanted) = file.quotas.get(entity).map_or((None, &none), |(line, limits)| (Some(*line), limits));
        let limits = present.get(entity).unwrap_or(&none);
        let mut changes = Vec::new();
        for key in BTreeSet::from_iter(wanted.keys().chain(limits.keys())) {
            let (old, new) = (limits.get(key).copied(), wanted.get(key).copied());
            if old != new && (prunes || new.is_some()) {
                changes.push(Difference { key: key.clone(), old, new });
            }
        }
        if !changes.is_empty() {
            line.map_or(Ok(()), |line| check_finished(file, line))?;
            steps.push((Step::SetQuotas(entity.clone(), changes), line));
        }
    }
    Ok(steps)
}

async fn acls(cluster: &mut Cluster, file: &File, prunes: bool) -> Result<Vec<Planned>, ToolError> {
    if file.acls.is_empty() && !prunes {
        return Ok(Vec::new());
    }
    let mut others = BTreeSet::from_iter(acl::all(cluster).await.map_err(|error| error.context("the ACLs"))?);
    if file.acls.is_empty() && !others.is_empty() {
        return refuse_to_delete_all("acls");
    }
    let mut steps = Vec::new();
    for (acl, line) in &file.acls {
        if !others.remove(acl) {
            check_finished(file, *line)?;
            check_new(acl, *line)?;
            check_subnet(cluster, &acl.host, *line).await?;
            steps.push((Step::AddAcl(acl.clone()), Some(*line)));
        }
    }
    if prunes {
        steps.extend(others.into_iter().map(|acl| (Step::RemoveAcl(acl), None)));
    }
    Ok(steps)
}

/// Refuses the entry that starts on `line` if the file may be cut off in it.
fn check_finished(file: &File, line: usize) -> Result<(), ToolError> {
    file.unfinished_line.filter(|_| file.last_entry == Some(line)).map_or(Ok(()), refuse_cut_off)
}

/// CreateAcls has no dry run, and would add the ACLs that allow while it refuses one that denies.
async fn check_subnet(cluster: &mut Cluster, host: &str, line: usize) -> Result<(), ToolError> {
    if !host.contains('/') {
        return Ok(());
    }
    if let Err(reason) = host.parse::<Subnet>() {
        return refuse(line, format!("host {host:?} is no subnet: {reason}"));
    }
    let levels = features::finalized(cluster).await?;
    if !levels.get("metadata.version").is_some_and(|level| MetadataVersion(*level).has_subnet_acls()) {
        return refuse(line, "a subnet as host needs metadata.version 4.4-IV1");
    }
    Ok(())
}

/// Refuses an ACL that could have no effect. One that the cluster already has is not checked, so that any export applies.
fn check_new(acl: &Acl, line: usize) -> Result<(), ToolError> {
    if let Err(reason) = acl::arguments::principal(&acl.principal) {
        return refuse(line, format!("principal: {reason}"));
    }
    if acl.resource_name.is_empty() || acl.host.is_empty() {
        return refuse(line, r#"a name is empty; "*" stands for all"#);
    }
    if acl.operation != AclOperation::All && !acl.resource_type.operations().contains(&acl.operation) {
        return refuse(line, format!("{} has no operation {}", acl.resource_type.name(), acl.operation.name()));
    }
    Ok(())
}
