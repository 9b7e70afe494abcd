//! How far groups have read the topics that lose records.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::Collect as _;

use super::extent::Removed;
use crate::error::ToolError;
use crate::group::{lag, list, share};

/// The next offset to read, by topic, group and partition.
pub type Positions = BTreeMap<TopicName, BTreeMap<String, BTreeMap<i32, i64>>>;

/// Returns the positions of the groups that the client may describe; `None` if a coordinator does not report them.
pub async fn positions(cluster: &mut Cluster, removed: &BTreeMap<TopicPartition, Removed>) -> Option<Positions> {
    let losing = removed.iter().filter(|(_, removed)| removed.records() > 0);
    let topics = losing.map(|(partition, _)| &partition.topic).collect_set();
    let mut all = Positions::new();
    if topics.is_empty() {
        return Some(all);
    }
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
            Err(error) if error.is(ErrorCode::GroupAuthorizationFailed) || error.is(ErrorCode::GroupIdNotFound) => {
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
    Some(all)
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
