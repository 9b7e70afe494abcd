//! The target assignment of a group for an epoch (`TargetAssignmentBuilder`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Timestamp, TopicId, TopicName};
use sorting::Collect as _;

use super::assignor::{Assignor, GroupSpec, Subscriber};
use super::group::ConsumerGroup;
use super::invariants;
use super::member::Member;
use super::records::Draft;
use crate::{ClusterView, Groups};

impl Groups {
    /// Computes the target assignment if there is none for the group epoch. The assignor runs at most once per
    /// `group.consumer.assignment.interval.ms` (KIP-1263), so a burst of joins does not run it for every member.
    pub(crate) fn update_target(&self, wall: Timestamp, draft: &mut Draft) {
        let group = &draft.group;
        if !self.is_target_due(wall, &draft.id, group) {
            return;
        }
        let preferred = group.preferred_assignor().and_then(Assignor::named);
        let assignor = preferred.unwrap_or(self.default_assignor());
        let spec = spec(group, &self.cluster);
        let assignment = assignor.assign(&spec);
        invariants::assert_target(&spec, &assignment);
        draft.write_targets(wall, assignment);
    }

    /// Returns true if the group epoch has no target assignment yet and the assignment interval has passed.
    pub(crate) fn is_target_due(&self, wall: Timestamp, id: &str, group: &ConsumerGroup) -> bool {
        let interval = self.group_config(id).and_then(|it| it.consumer_assignment_interval_ms);
        let interval = interval.or(self.cluster.consumer_assignment_interval_ms);
        group.is_target_due(wall, interval.unwrap_or(self.settings.consumer.assignment_interval_ms))
    }

    /// The assignor to use if no member names one: the first of `group.consumer.assignors`.
    pub(crate) fn default_assignor(&self) -> Assignor {
        let mut known = self.settings.consumer.assignors.iter().filter_map(|name| Assignor::named(name));
        known.next().unwrap_or(Assignor::Uniform)
    }
}

/// Returns the input of an assignor.
fn spec(group: &ConsumerGroup, cluster: &ClusterView) -> GroupSpec {
    let mut counts = BTreeMap::new();
    for topic in group.topics().keys().filter_map(|name| cluster.topic(name)) {
        counts.insert(topic.id, topic.partitions());
    }
    // Cache the topic ids per subscription: most members have the same one.
    let mut cache = BTreeMap::<(Arc<BTreeSet<TopicName>>, Option<Arc<str>>), Arc<BTreeSet<TopicId>>>::new();
    let mut members = BTreeMap::new();
    for member in group.members() {
        let ids = || {
            let topics = subscription(group, member).filter_map(|name| cluster.topic(name));
            Arc::new(topics.map(|topic| topic.id).collect_set())
        };
        let topics = cache.entry((member.topics.clone(), member.regex.clone())).or_insert_with(ids).clone();
        let subscriber = Subscriber { instance: member.instance.clone(), topics, current: group.target(&member.id) };
        members.insert(member.id.clone(), subscriber);
    }
    GroupSpec { members, homogeneous: group.is_homogeneous(), counts }
}

/// Iterates over the topics that a member subscribes to, by name and by regular expression, possibly with duplicates.
pub(crate) fn subscription<'a>(group: &'a ConsumerGroup, member: &'a Member) -> impl Iterator<Item = &'a TopicName> {
    let resolved_regex = member.regex.as_ref().and_then(|regex| group.resolved_regex(regex));
    member.topics.iter().chain(resolved_regex.into_iter().flat_map(|it| it.topics.iter()))
}
