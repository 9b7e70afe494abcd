//! Records the values that commands other than `apply` replace, on a cluster whose nodes start with `OTTLA_APPLY`.
//!
//! Suppose that `ottla export` copies a retention of 1 day into the file that the nodes apply when they start, and an
//! operator then sets 7 days with `ottla config set`. Unless the replaced value is recorded, the next start would take
//! the 1 day for a new edit of the file, and undo the operator's change.

use client::cluster::Cluster;
use model::acl::Acl;

use super::history::hash;
use super::{State, acl_name, shared, store};
use crate::apply::current;
use crate::configs;
use crate::consequences::ConfigChanges;
use crate::error::ToolError;
use crate::report::note;

/// Works like [`configs::alter_all`], and records the values that are replaced.
pub async fn alter_configs(
    cluster: &mut Cluster,
    changes: &ConfigChanges,
    is_dry_run: bool,
) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    if is_dry_run || !has_starts(cluster).await {
        return configs::alter_all(cluster, changes, is_dry_run).await;
    }
    // Read the resources one by one, so that a topic that does not exist does not make the read of the others fail.
    let mut before = Vec::new();
    for (resource, _) in changes {
        before.push(current::configs(cluster, vec![resource.clone()]).await.map(|mut all| all.remove(resource)));
    }
    let results = configs::alter_all(cluster, changes, false).await?;
    let mut replaced = State::default();
    for (((resource, values), before), result) in changes.iter().zip(before).zip(&results) {
        let before = match (result, before) {
            (Ok(()), Ok(before)) => before.unwrap_or_default(),
            (Ok(()), Err(error)) => {
                warn_unrecorded(&error);
                continue;
            }
            (Err(_), _) => continue,
        };
        for (key, new) in values {
            if let Some(Some(old)) = before.get(key)
                && new.as_ref() != Some(old)
            {
                replaced.entries.entry(resource.to_string()).or_default().insert(key.clone(), old.clone());
            }
        }
    }
    record(cluster, replaced).await;
    Ok(results)
}

/// Records ACLs that a command has removed.
pub async fn record_removed_acls(cluster: &mut Cluster, acls: &[&Acl]) {
    if acls.is_empty() || !has_starts(cluster).await {
        return;
    }
    let mut replaced = State::default();
    replaced.entries.extend(acls.iter().map(|acl| (acl_name(acl), configs::Configs::new())));
    record(cluster, replaced).await;
}

/// Returns true if a node has recorded a start with `OTTLA_APPLY`, as far as this login can see.
async fn has_starts(cluster: &mut Cluster) -> bool {
    shared::read(cluster).await.is_ok_and(|history| history.newest_version().is_some())
}

/// Records the replaced values in the cluster's history. The command has already succeeded, so a failure here is only a
/// warning.
async fn record(cluster: &mut Cluster, replaced: State) {
    if !replaced.entries.is_empty()
        && let Err(error) = try_to_record(cluster, replaced).await
    {
        warn_unrecorded(&error);
    }
}

async fn try_to_record(cluster: &mut Cluster, mut replaced: State) -> Result<(), ToolError> {
    replaced.read_topic_ids(cluster).await?;
    let before = shared::read(cluster).await?;
    let mut history = before.clone();
    for [entry, key, value] in replaced.triples() {
        history.replace_by_command(replaced.hash_of_key(entry, key), hash([value]));
    }
    history.limit();
    if history == before {
        return Ok(());
    }
    if !store::may_write(cluster).await? {
        return Err(ToolError::Usage("this login lacks AlterConfigs on the cluster".to_owned()));
    }
    // Use at most half of the parts. The other half is left for the files of the nodes.
    shared::write(cluster, &history, shared::MAX_PARTS / 2).await
}

fn warn_unrecorded(error: &ToolError) {
    note(format!(
        "warning: update the file of OTTLA_APPLY, or a start may undo this change. It was not recorded: {error}"
    ));
}
