//! The `range` assignor: each subscriber gets one contiguous range of every topic (`RangeAssignor`).
//!
//! The member order is the same for every topic. If all members subscribe to the same topics and the partition counts
//! are equal, a member gets the same partition numbers of each topic (co-partitioning, as stream joins require).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::PartitionIndex;
use sorting::{Collect as _, Order as _};

use super::{GroupAssignment, GroupSpec, Subscriber};
use crate::consumer::partitions::Partitions;

/// A topic, and how much of it is assigned.
struct Topic {
    partitions: i32,
    next: i32,
    quota: i32,
    /// How many of the remaining subscribers get one partition more than `quota`.
    extra: i32,
}

pub(super) fn assign(spec: &GroupSpec) -> GroupAssignment {
    let mut subscriber_counts = BTreeMap::new();
    for topic in spec.members.values().flat_map(|member| member.topics.iter()) {
        *subscriber_counts.entry(*topic).or_insert(0) += 1;
    }
    let mut topics = subscriber_counts
        .into_iter()
        .map(|(topic, subscribers)| {
            let partitions = spec.count(topic);
            (topic, Topic { partitions, next: 0, quota: partitions / subscribers, extra: partitions % subscribers })
        })
        .collect_map();
    let mut assignments = GroupAssignment::new();
    for (member_id, member) in in_order(spec) {
        let mut assigned = Partitions::new();
        for topic_id in member.topics.iter() {
            let Some(topic) = topics.get_mut(topic_id) else { continue };
            let quota = topic.quota + i32::from(topic.extra > 0);
            topic.extra = (topic.extra - 1).max(0);
            let range = topic.next..topic.partitions.min(topic.next + quota);
            topic.next = range.end;
            if !range.is_empty() {
                assigned.insert(*topic_id, range.map(PartitionIndex).collect_set());
            }
        }
        assignments.insert(member_id.clone(), Arc::new(assigned));
    }
    assignments
}

/// Returns the static members sorted by instance id, then the dynamic members sorted by member id. A static member that
/// rejoins under another member id thus keeps its position and its ranges.
fn in_order(spec: &GroupSpec) -> Vec<(&Arc<str>, &Subscriber)> {
    let mut members: Vec<_> = spec.members.iter().collect();
    members.order_by_key(|(id, member)| match &member.instance {
        Some(instance) => (false, instance.clone()),
        None => (true, (*id).clone()),
    });
    members
}
