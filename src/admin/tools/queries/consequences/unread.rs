//! How far groups have read the topics that lose records.

use std::collections::{BTreeMap, BTreeSet};

use client::ClientError;
use client::cluster::Cluster;
use client::leaders::Results;
use model::acl::AclOperation;
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::Collect as _;

use super::extent::Removed;
use crate::queries::group::{list, members, offsets, share};
use crate::queries::inventory::cluster_rights;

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
    let mut found = offsets::committed(cluster, &others).await;
    for (group, progress) in share::progress(cluster, &shares).await {
        found.insert(group, progress.and_then(|progress| start_offsets(progress, &topics)));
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
                of_topic.entry(group.clone()).or_default().insert(partition.partition.0, offset);
            }
        }
    }
    // A group also reads the topics that are assigned to its members, even before it has committed for them.
    let has_offsets = |group: &str, topic: &TopicName| all.get(topic).is_some_and(|groups| groups.contains_key(group));
    let mut active = others;
    active.retain(|group| !group.is_empty() && !topics.iter().all(|topic| has_offsets(&group.name, topic)));
    for (group, membership) in members::of(cluster, &active, false).await.ok()? {
        match membership {
            Ok(membership) => {
                for partition in membership.assigned().filter(|partition| topics.contains(&partition.topic)) {
                    all.entry(partition.topic.clone()).or_default().entry(group.clone()).or_default();
                }
            }
            Err(error) if error.is(ErrorCode::GroupIdNotFound) => {}
            Err(error) if error.is(ErrorCode::GroupAuthorizationFailed) => is_complete = false,
            Err(_) => return None,
        }
    }
    Some(Groups { positions: all, is_complete })
}

fn start_offsets(
    progress: Results<share::Progress>,
    topics: &BTreeSet<&TopicName>,
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let mut offsets = BTreeMap::new();
    for (partition, progress) in progress {
        if topics.contains(&partition.topic) {
            offsets.insert(partition, progress?.start_offset);
        }
    }
    Ok(offsets)
}
