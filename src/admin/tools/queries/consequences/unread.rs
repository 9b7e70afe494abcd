//! How far groups have read the topics that lose records.

use std::collections::BTreeMap;

use client::admin::groups::{self, Description, Scope};
use client::admin::{Answer, Gap, offsets};
use client::cluster::Cluster;
use model::{TopicName, TopicPartition};
use sorting::Collect as _;

use super::extent::Removed;

const HIDDEN: &str = "not all groups can be listed with this login";

/// The next offset to read, by topic, group and partition.
pub type Positions = BTreeMap<TopicName, BTreeMap<String, BTreeMap<i32, i64>>>;

/// The groups that the client may describe.
pub struct Groups {
    pub positions: Positions,
    /// Why other groups may read these topics too; `None` if `positions` has them all.
    pub gap: Option<String>,
}

/// Returns the groups of the topics that lose records; `None` if a coordinator does not report them.
pub async fn groups(cluster: &mut Cluster, removed: &BTreeMap<TopicPartition, Removed>) -> Option<Groups> {
    let losing = removed.iter().filter(|(_, removed)| removed.records() > 0);
    let topics = losing.map(|(partition, _)| &partition.topic).collect_set();
    let mut all = Positions::new();
    let mut gap = None;
    if topics.is_empty() {
        return Some(Groups { positions: all, gap });
    }
    let (groups, gaps) = groups::list(cluster, Scope::All).await.ok()?.partial();
    for reason in gaps {
        match reason {
            Gap::Hidden(_) => gap = Some(HIDDEN.to_owned()),
            Gap::Unreachable { .. } => return None,
        }
    }
    // The login may describe the topics that lose records, so the coordinators leave out no offset that matters here.
    for (group, answer) in offsets::of(cluster, &Vec::from_iter(&groups)).await {
        match answer {
            Answer::Known(offsets) => {
                for (partition, offset) in offsets.select(|it| topics.contains(&it.topic)).ok()? {
                    let of_topic = all.entry(partition.topic).or_default();
                    of_topic.entry(group.clone()).or_default().insert(partition.partition.0, offset);
                }
            }
            Answer::Absent => {}
            Answer::Hidden(_) => gap = Some(HIDDEN.to_owned()),
            Answer::Unreachable(_) => return None,
        }
    }
    // A group also reads the topics that its members subscribe to, even before it has committed for them.
    let has_offsets = |group: &str, topic: &TopicName| all.get(topic).is_some_and(|groups| groups.contains_key(group));
    let mut active = Vec::from_iter(&groups);
    active.retain(|group| !group.is_empty() && !topics.iter().all(|topic| has_offsets(&group.name, topic)));
    for (group, answer) in groups::describe(cluster, &active, false).await.ok()? {
        match answer {
            Answer::Known(Description { topics: Some(subscribed), .. }) => {
                for topic in subscribed.into_iter().filter(|topic| topics.contains(topic)) {
                    all.entry(topic).or_default().entry(group.clone()).or_default();
                }
            }
            Answer::Known(_) => gap = Some(format!("group {group} does not report its topics while it rebalances")),
            Answer::Absent => {}
            Answer::Hidden(_) => gap = Some(HIDDEN.to_owned()),
            Answer::Unreachable(_) => return None,
        }
    }
    Some(Groups { positions: all, gap })
}
