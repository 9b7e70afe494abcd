//! The target assignment of a group for an epoch (`TargetAssignmentBuilder`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Timestamp, TopicId, TopicName};

use super::assignor::{Assignor, GroupAssignment, GroupSpec, Subscriber};
use super::group::ConsumerGroup;
use super::invariants;
use super::member::Member;
use super::records::Draft;
use crate::history::NO_MEMBER;
use crate::{ClusterView, Groups};

impl Groups {
    /// Computes the target assignment if there is none for the group epoch. The assignor runs at most once per
    /// `group.consumer.assignment.interval.ms` (KIP-1263), so a burst of joins does not run it for every member.
    ///
    /// The wall-clock time `wall` is stored as the assignment timestamp. The interval is measured from that timestamp.
    /// A timestamp from another coordinator's clock may be in the future. The interval then counts as elapsed.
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
        write(wall, draft, assignment);
    }

    /// Returns true if the group epoch has no target assignment yet and the assignment interval has passed.
    pub(crate) fn is_target_due(&self, wall: Timestamp, id: &str, group: &ConsumerGroup) -> bool {
        let interval = self.group_config(id).and_then(|it| it.consumer_assignment_interval_ms);
        let interval = interval.or(self.cluster.consumer_assignment_interval_ms);
        let interval = interval.unwrap_or(self.settings.consumer.assignment_interval_ms);
        let is_recent = (0..i64::from(interval)).contains(&wall.ms_since(group.assigned_at));
        let interval_has_passed = group.assigned_at.0 == 0 || !is_recent;
        group.assignment_epoch < group.epoch && interval_has_passed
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
            Arc::new(topics.map(|topic| topic.id).collect())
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

/// Writes the target assignment. A member gets a record only if its target is new or has changed.
fn write(wall: Timestamp, draft: &mut Draft, mut assignment: GroupAssignment) {
    let members: Vec<_> = draft.group.members().map(|member| member.id.clone()).collect();
    for member in members {
        let new = assignment.remove(&member).unwrap_or_default();
        let old = draft.group.target(&member);
        if !draft.group.has_target(&member) || !(Arc::ptr_eq(&old, &new) || old == new) {
            draft.write_target(&member, &new);
        }
    }
    let reason =
        format!("epoch {} began with a new target assignment (members: {})", draft.group.epoch, draft.group.len());
    draft.explain(NO_MEMBER, &reason);
    draft.write_target_epoch(draft.group.epoch, wall);
}
