//! Compares a file with the cluster, and removes from the file the values that [`Start`] decides not to apply.

use client::cluster::Cluster;
use model::acl::AclPermissionType;

use super::start::{Loss, Reason, Start};
use super::{acl_name, quota_name, rule_name};
use crate::apply::file::File;
use crate::apply::{current, rules};
use crate::configs::{self, Configs, Resource, ResourceType};
use crate::consequences::{Forecast, Removal};
use crate::error::ToolError;
use crate::{acl, quota, rule};

/// Removes the values that must not be applied from `file`. Returns a warning for each removed value in which the
/// cluster differs from the file.
pub async fn keep_only_edits(
    cluster: &mut Cluster,
    file: &mut File,
    start: &mut Start,
) -> Result<Vec<String>, ToolError> {
    let mut kept = resources(cluster, file, start).await?;
    kept.extend(quotas(cluster, file, start).await?);
    kept.extend(acls(cluster, file, start).await?);
    kept.extend(rules(cluster, file, start).await?);
    Ok(kept)
}

fn advice(reason: Reason) -> &'static str {
    match reason {
        Reason::NotEdited => {
            "the file had the same at the last run: update the file, or run `ottla apply` without --state"
        }
        Reason::MayDelete => {
            "the file may be out of date, and could delete records: check it with `ottla apply --dry-run`, and \
             apply it by hand"
        }
        Reason::MayWeaken => "the file may be out of date: check it with `ottla apply --dry-run`, and apply it by hand",
        Reason::Revoked => "it was revoked: to grant it again, run `ottla apply` without --state",
    }
}

fn stays(entry: impl std::fmt::Display, key: &str, present: Option<&str>, wanted: &str) -> String {
    let present = present.map_or("unset".to_owned(), |value| configs::text(Some(value)));
    format!("{entry}: {key} stays {present}, although the file has {wanted}")
}

async fn resources(cluster: &mut Cluster, file: &mut File, start: &mut Start) -> Result<Vec<String>, ToolError> {
    let topics = current::topics(cluster).await?;
    let mut kept = Vec::new();
    let mut configured = Vec::new();
    for (resource, declared) in &mut file.resources {
        if resource.kind == ResourceType::Topic {
            let Some(topic) = topics.get(&resource.name) else { continue };
            if let Some(wanted) = declared.partitions.take_if(|wanted| (*wanted as usize) < topic.partitions) {
                kept.push(stays(resource, "partitions", Some(&topic.partitions.to_string()), &wanted.to_string()));
            }
            let factors = &topic.replication_factors;
            if let Some(wanted) = declared.replication_factor.take_if(|wanted| !factors.contains(&(*wanted as usize))) {
                let present = factors.first().map(ToString::to_string);
                kept.push(stays(resource, "replication_factor", present.as_deref(), &wanted.to_string()));
            }
        }
        if !declared.configs.is_empty() {
            configured.push(resource.clone());
        }
    }
    for (resource, own) in current::configs(cluster, configured).await? {
        let Some(declared) = file.resources.get_mut(&resource) else { continue };
        let loss = loss(cluster, &resource, start.edits_to_forecast(&resource, &own)).await;
        for (key, reason) in start.hold_configs(&resource, &own, loss) {
            let Some((_, wanted)) = declared.configs.remove(&key) else { continue };
            let present = own.get(&key).and_then(Option::as_deref);
            kept.push(format!("{}; {}", stays(&resource, &key, present, &wanted), advice(reason)));
        }
    }
    Ok(kept)
}

async fn loss(cluster: &Cluster, resource: &Resource, edits: Configs) -> Loss {
    let edits = edits.into_iter().map(|(key, value)| (key, Some(value))).collect();
    let forecast = Forecast::of_configs(cluster, &vec![(resource.clone(), edits)]).await;
    let shortened = forecast.removals();
    if forecast.warning().is_some() || shortened.iter().any(Removal::may_lose_records) {
        Loss::Now
    } else if shortened.is_empty() {
        Loss::None
    } else {
        Loss::Later
    }
}

async fn quotas(cluster: &mut Cluster, file: &mut File, start: &Start) -> Result<Vec<String>, ToolError> {
    let mut kept = Vec::new();
    if file.quotas.is_empty() {
        return Ok(kept);
    }
    let all = quota::all(cluster).await.map_err(|error| error.context("the quotas"))?;
    for (entity, (_, limits)) in &mut file.quotas {
        let name = quota_name(entity);
        limits.retain(|key, wanted| {
            let present = all.get(entity).and_then(|limits| limits.get(key)).map(f64::to_string);
            let wanted = wanted.to_string();
            let is_edited = start.is_edited(&name, key);
            if !is_edited && present.as_ref() != Some(&wanted) {
                let difference = stays(&name, key, present.as_deref(), &wanted);
                kept.push(format!("{difference}; {}", advice(Reason::NotEdited)));
            }
            is_edited
        });
    }
    Ok(kept)
}

async fn acls(cluster: &mut Cluster, file: &mut File, start: &Start) -> Result<Vec<String>, ToolError> {
    let mut kept = Vec::new();
    if file.acls.is_empty() {
        return Ok(kept);
    }
    let present = acl::all(cluster).await.map_err(|error| error.context("the ACLs"))?;
    file.acls.retain(|acl, _| {
        let name = acl_name(acl);
        let Some(reason) = start.hold_acl(&name, acl.permission_type == AclPermissionType::Deny) else { return true };
        if present.binary_search(acl).is_err() {
            kept.push(format!("{name} stays removed, although the file has it; {}", advice(reason)));
        }
        false
    });
    Ok(kept)
}

async fn rules(cluster: &mut Cluster, file: &mut File, start: &mut Start) -> Result<Vec<String>, ToolError> {
    let mut kept = Vec::new();
    if file.rules.is_empty() {
        return Ok(kept);
    }
    let present = rule::stored(cluster).await.map_err(|error| error.context("the rules"))?;
    file.rules.retain(|name, (_, rule)| {
        let stored = present.get(name);
        if rules::is_same(stored, rule) {
            return false;
        }
        let Some(reason) = start.hold_rule(&rule_name(name), stored.map(String::as_str)) else { return true };
        kept.push(format!("rule {name} stays as it is, although the file differs; {}", advice(reason)));
        false
    });
    Ok(kept)
}
