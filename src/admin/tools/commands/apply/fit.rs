//! `ottla apply --fit`: adapts the file of a production cluster to a small one for tests.

use client::cluster::Cluster;
use model::ErrorCode;

use super::file::File;
use crate::frame::error::ToolError;
use crate::queries::configs::{self, Resource};
use crate::queries::schema::client::has_registry;

const TIERED_STORAGE: &str = "remote.log.storage.system.enable";

const TIERED: &str = "remote.storage.enable";

/// Adapts the file to a small cluster: lowers replication factors, and removes what needs a feature that the cluster
/// lacks. Returns a warning for each such feature. `min.insync.replicas` needs no change, because brokers cap it at the
/// number of replicas.
pub async fn fit(cluster: &mut Cluster, file: &mut File) -> Result<Vec<String>, ToolError> {
    file.cluster_id = None;
    let brokers = cluster.broker_ids().await?;
    let most_replicas = i16::try_from(brokers.len()).unwrap_or(i16::MAX).max(1);
    for declared in file.resources.values_mut() {
        declared.replication_factor = declared.replication_factor.map(|factor| factor.min(most_replicas));
    }
    let most_replicas = u32::from(most_replicas.unsigned_abs());
    for (_, rule) in file.rules.values_mut() {
        rule.min_replicas = rule.min_replicas.map(|count| count.min(most_replicas));
        rule.min_isr = rule.min_isr.map(|count| count.min(most_replicas - 1).max(1));
    }
    let mut warnings = Vec::new();
    if !file.acls.is_empty()
        && crate::queries::acl::all(cluster).await.is_err_and(|it| it.is(ErrorCode::SecurityDisabled))
    {
        file.acls.clear();
        warnings.push("the ACLs are left out: the cluster has no authorizer, as with `ottla run --acls`".to_owned());
    }
    if turns_on(file, TIERED) && !has_tiered_storage(cluster, &brokers).await? {
        remove(file, TIERED);
        warnings.push(format!("{TIERED} is left out: the cluster has no tiered storage"));
    }
    for key in config::SCHEMA_VALIDATION {
        if turns_on(file, key) && !has_registry(cluster).await? {
            remove(file, key);
            warnings.push(format!("{key} is left out: the cluster has no registry, as with `ottla run --registry`"));
        }
    }
    Ok(warnings)
}

fn turns_on(file: &File, key: &str) -> bool {
    let mut values = file.resources.values().filter_map(|declared| declared.configs.get(key));
    values.any(|(_, value)| value.eq_ignore_ascii_case("true"))
}

fn remove(file: &mut File, key: &str) {
    for declared in file.resources.values_mut() {
        declared.configs.remove(key);
    }
}

async fn has_tiered_storage(cluster: &mut Cluster, brokers: &[i32]) -> Result<bool, ToolError> {
    let brokers = Vec::from_iter(brokers.iter().copied().map(Resource::broker));
    let described = configs::describe(cluster, &brokers, Some(&[TIERED_STORAGE])).await?;
    Ok(described.iter().all(|configs| configs.get(TIERED_STORAGE).is_some_and(|value| value == "true")))
}
