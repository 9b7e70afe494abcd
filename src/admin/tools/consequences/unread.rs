//! How far groups have read the topics that lose records.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use model::acl::AclOperation;
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::Collect as _;

use super::extent::Removed;
use crate::error::ToolError;
use crate::group::{describe, lag, list, share};
use crate::inventory::cluster_rights;

/// The next offset to read, by topic, group and partition.
pub type Positions = BTreeMap<TopicName, BTreeMap<String, BTreeMap<i32, i64>>>;

/// The groups that the client may describe.
pub struct Groups {
    pub positions: Positions,
    /// False if there may be other groups.
    pub is_complete: bool,
}

/// Returns the groups of the topics that lose records; `None` if a coordinator does not report them.
pub async fn groups(cluster: &mut Cluster, removed: &BTreeMap<TopicPartition, Removed>) -> Option<Groups> {
    let losing = removed.iter().filter(|(_, removed)| removed.records() > 0);
    let topics = losing.map(|(partition, _)| &partition.topic).collect_set();
    let mut all = Positions::new();
    if topics.is_empty() {
        return Some(Groups { positions: all, is_complete: true });
    }
    // Without Describe on the cluster, ListGroups silently leaves out the groups that the client may not describe.
    let mut is_complete = cluster_rights(cluster).await.is_ok_and(|rights| rights.allow(AclOperation::Describe));
    let gaps = cluster.missing().gaps();
    let groups = list::groups(cluster).await.ok()?;
    if cluster.missing().gaps() > gaps {
        return None;
    }
    let (shares, others): (Vec<_>, Vec<_>) = groups.iter().partition(|group| group.is_share());
    let mut found = Vec::new();
    for (group, offsets) in lag::committed_offsets(cluster, &others).await {
        found.push((group, offsets.map_err(ToolError::from)));
    }
    for group in shares {
        found.push((group, start_offsets(cluster, &group.name, &topics).await));
    }
    for (group, offsets) in found {
        let offsets = match offsets {
            Ok(offsets) => offsets,
            Err(error) if error.is(ErrorCode::GroupIdNotFound) => continue,
            Err(error) if error.is(ErrorCode::GroupAuthorizationFailed) => {
                is_complete = false;
                continue;
            }
            Err(_) => return None,
        };
        for (partition, offset) in offsets {
            if topics.contains(&partition.topic) {
                let of_topic = all.entry(partition.topic).or_default();
                of_topic.entry(group.name.clone()).or_default().insert(partition.partition.0, offset);
            }
        }
    }
    // A group also reads the topics that are assigned to its members, even before it has committed for them.
    for group in others.into_iter().filter(|group| !group.is_empty()) {
        let has_offsets = |topic: &&TopicName| all.get(*topic).is_some_and(|groups| groups.contains_key(&group.name));
        if topics.iter().all(has_offsets) {
            continue;
        }
        match describe::assigned(cluster, group).await {
            Ok(assigned) => {
                for partition in assigned.into_iter().filter(|partition| topics.contains(&partition.topic)) {
                    all.entry(partition.topic).or_default().entry(group.name.clone()).or_default();
                }
            }
            Err(error) if error.is(ErrorCode::GroupIdNotFound) => {}
            Err(error) if error.is(ErrorCode::GroupAuthorizationFailed) => is_complete = false,
            Err(_) => return None,
        }
    }
    Some(Groups { positions: all, is_complete })
}

async fn start_offsets(
    cluster: &mut Cluster,
    group: &str,
    topics: &BTreeSet<&TopicName>,
) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    let mut offsets = BTreeMap::new();
    for (partition, progress) in share::progress(cluster, group).await? {
        if topics.contains(&partition.topic) {
            offsets.insert(partition, progress?.start_offset);
        }
    }
    Ok(offsets)
}
