//! The durable state of a consumer group (KIP-848, `ConsumerGroup`), and indexes over that state. Both are built by
//! replaying the group's records.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

use model::{PartitionIndex, Timestamp, TopicId, TopicName};

use super::member::Member;
use super::partitions::{AssignedPartitions, Partitions, each};
use crate::modern::{Change, LEAVE, Membership, ModernGroup};
use crate::records::*;
use crate::{Group, Map, Record};

/// A consumer group. Cloning is cheap, because its maps are copy-on-write.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConsumerGroup {
    membership: Membership<Member, Partitions>,
    /// True if the group still has a partition metadata record that needs a tombstone. Kafka wrote such records before
    /// version 4.1.
    pub has_partition_metadata: bool,
    resolved_regexes: Map<Arc<str>, Arc<ResolvedRegex>>,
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

impl ConsumerGroup {
    /// The number of members that use the classic protocol.
    pub fn classic_members(&self) -> usize {
        self.classic_members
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
        let all = self.len();
        match self.regex_subscribers.values().next() {
            None => self.topics.values().all(|topic| topic.by_name == all),
            Some(count) => *count == all && self.topics.values().all(|topic| topic.by_name == 0 && topic.by_regex == 1),
        }
    }

    /// The server-side assignor that most members prefer; `None` if no member prefers one. In a tie, the name that
    /// sorts last wins.
    pub fn preferred_assignor(&self) -> Option<&str> {
        let mut votes = std::collections::BTreeMap::<&str, usize>::new();
        for assignor in self.members().filter_map(|member| member.assignor.as_deref()) {
            *votes.entry(assignor).or_default() += 1;
        }
        votes.into_iter().max_by_key(|(_, votes)| *votes).map(|(name, _)| name)
    }
}

impl Deref for ConsumerGroup {
    type Target = Membership<Member, Partitions>;

    fn deref(&self) -> &Self::Target {
        &self.membership
    }
}

impl ModernGroup for ConsumerGroup {
    type Member = Member;
    type Assignment = Partitions;

    const KIND: &'static str = "consumer";

    fn of(group: &Group) -> Option<&Self> {
        if let Group::Consumer(group) = group { Some(group) } else { None }
    }

    fn of_mut(group: &mut Group) -> Option<&mut Self> {
        if let Group::Consumer(group) = group { Some(group) } else { None }
    }

    fn into_group(self) -> Group {
        Group::Consumer(self)
    }

    fn group_id(record: &Record) -> Option<(&str, Change)> {
        Some(match record {
            Record::ConsumerGroupMetadata(key, value) => (&key.group_id, Change::of_main(value)),
            Record::ConsumerGroupPartitionMetadata(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ConsumerGroupMemberMetadata(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ConsumerGroupTargetAssignmentMetadata(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ConsumerGroupTargetAssignmentMember(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ConsumerGroupCurrentMemberAssignment(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ConsumerGroupRegularExpression(key, value) => (&key.group_id, Change::of_part(value)),
            _ => return None,
        })
    }

    fn target_record(group: &str, member: &str, target: &Partitions) -> Record {
        super::records::target_record(group, member, target)
    }

    fn target_epoch_record(group: &str, epoch: i32, at: Timestamp) -> Record {
        super::records::target_epoch_record(group, epoch, at)
    }

    fn replay(&mut self, record: &Record) {
        match record {
            Record::ConsumerGroupMetadata(_, Some(value)) => {
                self.membership.epoch = value.epoch;
                self.membership.metadata_hash = value.metadata_hash;
            }
            Record::ConsumerGroupPartitionMetadata(_, value) => self.has_partition_metadata = value.is_some(),
            Record::ConsumerGroupMemberMetadata(key, Some(value)) => {
                self.update_member(&key.member_id, |member| member.set_metadata(value));
            }
            Record::ConsumerGroupMemberMetadata(key, None) => self.remove(&key.member_id),
            Record::ConsumerGroupTargetAssignmentMetadata(_, value) => {
                self.membership
                    .set_target_epoch(value.as_ref().map(|it| (it.assignment_epoch, it.assignment_timestamp)));
            }
            Record::ConsumerGroupTargetAssignmentMember(key, value) => {
                let topic = |it: &TopicPartition| (it.topic_id, it.partitions.iter().copied().collect());
                let target = value.as_ref().map(|value| value.topic_partitions.iter().map(topic).collect());
                self.membership.set_target(&key.member_id, target);
            }
            Record::ConsumerGroupCurrentMemberAssignment(key, Some(value)) => {
                self.update_member(&key.member_id, |member| member.set_assignment(value));
            }
            Record::ConsumerGroupCurrentMemberAssignment(key, None) if self.member(&key.member_id).is_some() => {
                self.update_member(&key.member_id, |member| {
                    (member.epoch, member.previous_epoch) = (LEAVE, LEAVE);
                    (member.assigned, member.revoking) = (Arc::default(), AssignedPartitions::new());
                });
            }
            Record::ConsumerGroupRegularExpression(key, value) => self.replay_regex(&key.regular_expression, value),
            _ => {}
        }
    }
}

impl ConsumerGroup {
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
        let old = self.member(id).cloned();
        let mut member = old.as_deref().cloned().unwrap_or_else(|| Member::new(id.into()));
        change(&mut member);
        let member = Arc::new(member);
        self.remove_from_indexes(old.as_deref(), Some(&member));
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
        self.membership.put_member(member);
    }

    fn remove(&mut self, id: &str) {
        let old = self.membership.remove_member(id);
        self.remove_from_indexes(old.as_deref(), None);
    }

    /// Removes a member's old state from the group's indexes. If its new state subscribes to the same topics, the
    /// counts of subscribers per topic are left as they are.
    fn remove_from_indexes(&mut self, old: Option<&Member>, new: Option<&Member>) {
        let Some(old) = old else { return };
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
