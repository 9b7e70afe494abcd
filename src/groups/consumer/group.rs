//! The durable state of a consumer group (KIP-848, `ConsumerGroup`), and indexes over that state. Both are built by
//! replaying the group's records.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{PartitionIndex, Timestamp, TopicId, TopicName};

use super::member::{LEAVE, Member};
use super::partitions::{AssignedPartitions, Partitions, each};
use crate::records::*;
use crate::{Map, MemberId, Record};

/// A consumer group. Cloning is cheap, because its maps are copy-on-write.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerGroup {
    /// The group epoch, which is bumped by changes of members, subscriptions and topics.
    pub epoch: i32,
    /// The hash of the subscribed topics' metadata (KIP-1101), as of the last bump of the group epoch.
    pub metadata_hash: i64,
    /// True if the group still has a partition metadata record that needs a tombstone. Kafka wrote such records before
    /// version 4.1.
    pub has_partition_metadata: bool,
    /// The epoch of the target assignment; -1 if the target was deleted.
    pub assignment_epoch: i32,
    /// The time at which the target assignment was computed; 0 if it never was.
    pub assigned_at: Timestamp,
    members: Map<MemberId, Arc<Member>>,
    target: Map<MemberId, Arc<Partitions>>,
    resolved_regexes: Map<Arc<str>, Arc<ResolvedRegex>>,
    /// Member ids by instance id.
    static_members: Map<Arc<str>, MemberId>,
    /// The number of subscriptions to each subscribed topic.
    topics: Map<TopicName, Subscribers>,
    /// The number of members that subscribe to each regular expression.
    regex_subscribers: Map<Arc<str>, usize>,
    /// The member epoch of each partition's owner (`currentPartitionEpoch`). A member owns a partition until it has
    /// finished revoking it.
    owners: Map<(TopicId, PartitionIndex), i32>,
    classic_members: usize,
}

/// The topics that a regular expression matched when it was last resolved (`ResolvedRegularExpression`).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ResolvedRegex {
    /// The matched topics.
    pub topics: BTreeSet<TopicName>,
    /// The offset of the metadata image in which the topics were matched.
    pub version: i64,
    /// The time at which they were matched.
    pub at: Timestamp,
}

/// The subscriptions to a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Subscribers {
    /// The number of members that subscribe to it by name.
    pub by_name: usize,
    /// The number of regular expressions that match it.
    pub by_regex: usize,
}

/// The state of a consumer group (`ConsumerGroupState`), derived from its epochs and members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// The group has no members.
    Empty,
    /// The group epoch is higher than the epoch of the target assignment.
    Assigning,
    /// Some member has not reached its target assignment.
    Reconciling,
    /// All members have reached their target assignment.
    Stable,
}

impl GroupState {
    /// The name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// A new group. Its epochs start at 1, because member epoch 0 means "rejoin". If they started at 0, the first member
/// could be given epoch 0 while it waits for its assignment.
impl Default for ConsumerGroup {
    fn default() -> Self {
        Self {
            epoch: 1,
            metadata_hash: 0,
            has_partition_metadata: false,
            assignment_epoch: 1,
            assigned_at: Timestamp(0),
            members: Map::default(),
            target: Map::default(),
            resolved_regexes: Map::default(),
            static_members: Map::default(),
            topics: Map::default(),
            regex_subscribers: Map::default(),
            owners: Map::default(),
            classic_members: 0,
        }
    }
}

impl ConsumerGroup {
    /// Returns true if the group has no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.size()
    }

    /// The number of members that use the classic protocol.
    pub fn classic_members(&self) -> usize {
        self.classic_members
    }

    /// The members, in the order of their ids.
    pub fn members(&self) -> impl Iterator<Item = &Arc<Member>> {
        self.members.values()
    }

    /// The member with this id.
    pub fn member(&self, id: &str) -> Option<&Arc<Member>> {
        self.members.get(id)
    }

    /// The member with this instance id.
    pub fn static_member(&self, instance: &str) -> Option<&Arc<Member>> {
        self.members.get(self.static_members.get(instance)?)
    }

    /// The target assignment of a member.
    pub fn target(&self, member: &str) -> Arc<Partitions> {
        self.target.get(member).cloned().unwrap_or_default()
    }

    /// Returns true if there is a record of the member's target assignment.
    pub fn has_target(&self, member: &str) -> bool {
        self.target.contains_key(member)
    }

    /// The topics that a regular expression matched, if it was resolved.
    pub fn resolved_regex(&self, regex: &str) -> Option<&Arc<ResolvedRegex>> {
        self.resolved_regexes.get(regex)
    }

    /// All resolved regular expressions.
    pub fn resolved_regexes(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<ResolvedRegex>)> {
        self.resolved_regexes.iter()
    }

    /// The regular expressions that members subscribe to, each with its number of subscribers.
    pub fn regex_subscribers(&self) -> &Map<Arc<str>, usize> {
        &self.regex_subscribers
    }

    /// The topics that members subscribe to, by name or by regular expression.
    pub fn topics(&self) -> &Map<TopicName, Subscribers> {
        &self.topics
    }

    /// Returns true if a member owns this partition.
    pub fn is_owned(&self, topic: TopicId, partition: PartitionIndex) -> bool {
        self.owners.contains_key(&(topic, partition))
    }

    /// Returns true if all members subscribe to the same topics, which lets the assignor use a simpler algorithm.
    pub fn is_homogeneous(&self) -> bool {
        let all = self.members.size();
        match self.regex_subscribers.values().next() {
            None => self.topics.values().all(|topic| topic.by_name == all),
            Some(count) => *count == all && self.topics.values().all(|topic| topic.by_name == 0 && topic.by_regex == 1),
        }
    }

    /// Returns the state of the group.
    pub fn state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch > self.assignment_epoch {
            GroupState::Assigning
        } else if self.members.values().any(|member| !member.is_reconciled_to(self.assignment_epoch)) {
            GroupState::Reconciling
        } else {
            GroupState::Stable
        }
    }

    /// The server-side assignor that most members prefer; `None` if no member prefers one. In a tie, the name that
    /// sorts last wins.
    pub fn preferred_assignor(&self) -> Option<&str> {
        let mut votes = std::collections::BTreeMap::<&str, usize>::new();
        for assignor in self.members.values().filter_map(|member| member.assignor.as_deref()) {
            *votes.entry(assignor).or_default() += 1;
        }
        votes.into_iter().max_by_key(|(_, votes)| *votes).map(|(name, _)| name)
    }

    /// Returns a record's group id, and whether the record is a tombstone. Returns `None` if the record does not
    /// describe a consumer group.
    pub(crate) fn of(record: &Record) -> Option<(&str, bool)> {
        match record {
            Record::ConsumerGroupMetadata(key, value) => Some((&key.group_id, value.is_none())),
            Record::ConsumerGroupPartitionMetadata(key, value) => Some((&key.group_id, value.is_none())),
            Record::ConsumerGroupMemberMetadata(key, value) => Some((&key.group_id, value.is_none())),
            Record::ConsumerGroupTargetAssignmentMetadata(key, value) => Some((&key.group_id, value.is_none())),
            Record::ConsumerGroupTargetAssignmentMember(key, value) => Some((&key.group_id, value.is_none())),
            Record::ConsumerGroupCurrentMemberAssignment(key, value) => Some((&key.group_id, value.is_none())),
            Record::ConsumerGroupRegularExpression(key, value) => Some((&key.group_id, value.is_none())),
            _ => None,
        }
    }

    /// Applies one record of this group.
    pub(crate) fn replay(&mut self, record: &Record) {
        match record {
            Record::ConsumerGroupMetadata(_, Some(value)) => {
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
            }
            Record::ConsumerGroupPartitionMetadata(_, value) => self.has_partition_metadata = value.is_some(),
            Record::ConsumerGroupMemberMetadata(key, Some(value)) => {
                self.update_member(&key.member_id, |member| member.set_metadata(value));
            }
            Record::ConsumerGroupMemberMetadata(key, None) => self.remove(&key.member_id),
            Record::ConsumerGroupTargetAssignmentMetadata(_, value) => {
                self.assignment_epoch = value.as_ref().map_or(-1, |value| value.assignment_epoch);
                self.assigned_at = value.as_ref().map_or(Timestamp(0), |value| value.assignment_timestamp);
            }
            Record::ConsumerGroupTargetAssignmentMember(key, Some(value)) => {
                let topics = value.topic_partitions.iter();
                let target = topics.map(|it| (it.topic_id, it.partitions.iter().copied().collect())).collect();
                self.target.insert_mut(key.member_id.as_str().into(), Arc::new(target));
            }
            Record::ConsumerGroupTargetAssignmentMember(key, None) => {
                self.target.remove_mut(key.member_id.as_str());
            }
            Record::ConsumerGroupCurrentMemberAssignment(key, Some(value)) => {
                self.update_member(&key.member_id, |member| member.set_assignment(value));
            }
            Record::ConsumerGroupCurrentMemberAssignment(key, None) if self.member(&key.member_id).is_some() => {
                self.update_member(&key.member_id, |member| {
                    (member.epoch, member.previous_epoch) = (LEAVE, LEAVE);
                    (member.assigned, member.revoking) = (AssignedPartitions::new(), AssignedPartitions::new());
                });
            }
            Record::ConsumerGroupRegularExpression(key, value) => self.replay_regex(&key.regular_expression, value),
            _ => {}
        }
    }

    fn replay_regex(&mut self, regex: &str, value: &Option<ConsumerGroupRegularExpressionValue>) {
        if let Some(old) = self.resolved_regexes.get(regex).cloned() {
            old.topics
                .iter()
                .for_each(|topic| self.count_topic(topic, |it| it.by_regex = it.by_regex.saturating_sub(1)));
            self.resolved_regexes.remove_mut(regex);
        }
        let Some(value) = value else { return };
        let topics: BTreeSet<_> = value.topics.iter().cloned().collect();
        topics.iter().for_each(|topic| self.count_topic(topic, |it| it.by_regex += 1));
        let resolved_regex = ResolvedRegex { topics, version: value.version, at: value.timestamp };
        self.resolved_regexes.insert_mut(regex.into(), Arc::new(resolved_regex));
    }

    /// Changes a member, or creates it, and updates the indexes.
    fn update_member(&mut self, id: &str, change: impl FnOnce(&mut Member)) {
        let old = self.members.get(id).cloned();
        let mut member = old.as_deref().cloned().unwrap_or_else(|| Member::new(id.into()));
        change(&mut member);
        let member = Arc::new(member);
        self.remove_from_indexes(old.as_deref(), Some(&member));
        if let Some(instance) = &member.instance {
            self.static_members.insert_mut(instance.clone(), member.id.clone());
        }
        if let Some(regex) = &member.regex {
            let count = self.regex_subscribers.get(regex).copied().unwrap_or(0);
            self.regex_subscribers.insert_mut(regex.clone(), count + 1);
        }
        if old.as_ref().is_none_or(|old| old.topics != member.topics) {
            member.topics.iter().for_each(|topic| self.count_topic(topic, |it| it.by_name += 1));
        }
        for partition in each(&member.assigned).chain(each(&member.revoking)) {
            if self.owners.get(&partition).is_none_or(|epoch| *epoch < member.epoch) {
                self.owners.insert_mut(partition, member.epoch);
            }
        }
        self.classic_members += usize::from(member.classic.is_some());
        self.members.insert_mut(member.id.clone(), member);
    }

    fn remove(&mut self, id: &str) {
        let Some(old) = self.members.get(id).cloned() else { return };
        self.members.remove_mut(id);
        self.remove_from_indexes(Some(&old), None);
    }

    /// Removes a member's old state from the indexes, but keeps its topic counts if `new` subscribes to the same
    /// topics.
    fn remove_from_indexes(&mut self, old: Option<&Member>, new: Option<&Member>) {
        let Some(old) = old else { return };
        if let Some(instance) = old.instance.as_ref().filter(|it| self.static_members.get(*it) == Some(&old.id)) {
            self.static_members.remove_mut(instance);
        }
        if let Some(regex) = &old.regex {
            match self.regex_subscribers.get(regex).copied().unwrap_or(0) {
                0 | 1 => drop(self.regex_subscribers.remove_mut(regex)),
                count => self.regex_subscribers.insert_mut(regex.clone(), count - 1),
            }
        }
        if new.is_none_or(|new| new.topics != old.topics) {
            old.topics.iter().for_each(|topic| self.count_topic(topic, |it| it.by_name = it.by_name.saturating_sub(1)));
        }
        for partition in each(&old.assigned).chain(each(&old.revoking)) {
            if self.owners.get(&partition) == Some(&old.epoch) {
                self.owners.remove_mut(&partition);
            }
        }
        self.classic_members -= usize::from(old.classic.is_some());
    }

    fn count_topic(&mut self, topic: &TopicName, change: impl FnOnce(&mut Subscribers)) {
        let mut count = self.topics.get(topic).copied().unwrap_or_default();
        change(&mut count);
        if count == Subscribers::default() {
            self.topics.remove_mut(topic);
        } else {
            self.topics.insert_mut(topic.clone(), count);
        }
    }
}
