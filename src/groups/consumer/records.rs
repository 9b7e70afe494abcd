//! Creates the records of a consumer group (`GroupCoordinatorRecordHelpers`).

use std::sync::Arc;

use model::Timestamp;

use super::group::{ConsumerGroup, ResolvedRegex};
use super::member::Member;
use super::partitions::Partitions;
use crate::history::event;
use crate::records::*;
use crate::{Decision, GroupEvent, GroupId, Record};

/// A working copy of a consumer group, together with the records that change it. Each record is applied to the copy
/// immediately, so that later changes see its effect.
#[derive(Debug)]
pub(crate) struct Draft {
    /// The group id.
    pub id: GroupId,
    /// The group with all changes.
    pub group: ConsumerGroup,
    /// The records of the changes.
    pub records: Vec<Record>,
    /// True if the metadata hash was computed from the current topics.
    pub topics_checked: bool,
    /// The events to add to the group's rebalance history, which explains why the group rebalanced.
    pub events: Vec<GroupEvent>,
}

impl Draft {
    /// Creates a draft of an existing or a new group.
    pub(crate) fn of(id: &str, group: Option<&ConsumerGroup>) -> Self {
        let group = group.cloned().unwrap_or_default();
        Self { id: id.into(), group, records: vec![], topics_checked: false, events: vec![] }
    }

    /// Queues an event for the group's history. The event is dropped unless the draft is passed to `Decision::write`.
    /// `member` holds the member id, the `client.id` and the address.
    pub(crate) fn explain(&mut self, member: [&str; 3], reason: &str) {
        self.events.push(event(member, reason));
    }

    fn write(&mut self, record: Record) {
        self.group.replay(&record);
        self.records.push(record);
    }

    /// Writes a member's metadata.
    pub(crate) fn write_metadata(&mut self, member: &Member) {
        self.write(Record::ConsumerGroupMemberMetadata(metadata_key(&self.id, &member.id), Some(member.metadata())));
    }

    /// Writes a member's current assignment.
    pub(crate) fn write_assignment(&mut self, member: &Member) {
        let key = assignment_key(&self.id, &member.id);
        self.write(Record::ConsumerGroupCurrentMemberAssignment(key, Some(member.assignment())));
    }

    /// Writes a member's target assignment.
    pub(crate) fn write_target(&mut self, member: &str, target: &Partitions) {
        let topic = |(topic_id, partitions): (&_, &std::collections::BTreeSet<_>)| TopicPartition {
            topic_id: *topic_id,
            partitions: partitions.iter().copied().collect(),
            ..Default::default()
        };
        let topic_partitions = target.iter().map(topic).collect();
        let value = ConsumerGroupTargetAssignmentMemberValue { topic_partitions, ..Default::default() };
        self.write(Record::ConsumerGroupTargetAssignmentMember(target_key(&self.id, member), Some(value)));
    }

    /// Writes the epoch of the target assignment.
    pub(crate) fn write_target_epoch(&mut self, assignment_epoch: i32, assignment_timestamp: Timestamp) {
        let value =
            ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp, ..Default::default() };
        self.write(Record::ConsumerGroupTargetAssignmentMetadata(target_epoch_key(&self.id), Some(value)));
    }

    /// Writes the group epoch.
    pub(crate) fn write_epoch(&mut self, epoch: i32, metadata_hash: i64) {
        let value = ConsumerGroupMetadataValue { epoch, metadata_hash, ..Default::default() };
        self.write(Record::ConsumerGroupMetadata(group_key(&self.id), Some(value)));
    }

    /// Writes the topics that a regular expression matched.
    pub(crate) fn write_regex(&mut self, regex: &str, resolved_regex: &ResolvedRegex) {
        let value = ConsumerGroupRegularExpressionValue {
            topics: resolved_regex.topics.iter().cloned().collect(),
            version: resolved_regex.version,
            timestamp: resolved_regex.at,
            ..Default::default()
        };
        self.write(Record::ConsumerGroupRegularExpression(regex_key(&self.id, regex), Some(value)));
    }

    /// Deletes a regular expression that no member subscribes to any more.
    pub(crate) fn delete_regex(&mut self, regex: &str) {
        self.write(Record::ConsumerGroupRegularExpression(regex_key(&self.id, regex), None));
    }

    /// Deletes the group's ConsumerGroupPartitionMetadata record, which is obsolete since Kafka 4.1.
    pub(crate) fn delete_partition_metadata(&mut self) {
        let key = ConsumerGroupPartitionMetadataKey { group_id: self.id.to_string(), ..Default::default() };
        self.write(Record::ConsumerGroupPartitionMetadata(key, None));
    }

    /// Deletes a member.
    pub(crate) fn delete_member(&mut self, member: &str) {
        self.write(Record::ConsumerGroupCurrentMemberAssignment(assignment_key(&self.id, member), None));
        self.write(Record::ConsumerGroupTargetAssignmentMember(target_key(&self.id, member), None));
        self.write(Record::ConsumerGroupMemberMetadata(metadata_key(&self.id, member), None));
    }
}

impl Decision {
    /// Adds the records and events of a draft.
    pub(crate) fn write(&mut self, draft: Draft) {
        let Draft { id, records, events, .. } = draft;
        self.records.extend(records);
        self.events.extend(events.into_iter().map(|event| (id.clone(), event)));
    }
}

impl ConsumerGroup {
    /// Adds the tombstones that delete the group, in Kafka's order.
    pub(crate) fn tombstones(&self, id: &GroupId, records: &mut Vec<Record>) {
        let members: Vec<_> = self.members().map(|member| member.id.clone()).collect();
        let each = |record: &dyn Fn(&Arc<str>) -> Record| members.iter().map(record).collect::<Vec<_>>();
        records.extend(each(&|it| Record::ConsumerGroupCurrentMemberAssignment(assignment_key(id, it), None)));
        records.extend(each(&|it| Record::ConsumerGroupTargetAssignmentMember(target_key(id, it), None)));
        records.push(Record::ConsumerGroupTargetAssignmentMetadata(target_epoch_key(id), None));
        records.extend(each(&|it| Record::ConsumerGroupMemberMetadata(metadata_key(id, it), None)));
        for (regex, _) in self.resolved_regexes() {
            records.push(Record::ConsumerGroupRegularExpression(regex_key(id, regex), None));
        }
        let key = ConsumerGroupPartitionMetadataKey { group_id: id.to_string(), ..Default::default() };
        records.push(Record::ConsumerGroupPartitionMetadata(key, None));
        records.push(Record::ConsumerGroupMetadata(group_key(id), None));
    }
}

fn group_key(group: &GroupId) -> ConsumerGroupMetadataKey {
    ConsumerGroupMetadataKey { group_id: group.to_string(), ..Default::default() }
}

fn metadata_key(group: &GroupId, member: &str) -> ConsumerGroupMemberMetadataKey {
    ConsumerGroupMemberMetadataKey { group_id: group.to_string(), member_id: member.to_owned(), ..Default::default() }
}

fn assignment_key(group: &GroupId, member: &str) -> ConsumerGroupCurrentMemberAssignmentKey {
    ConsumerGroupCurrentMemberAssignmentKey {
        group_id: group.to_string(),
        member_id: member.to_owned(),
        ..Default::default()
    }
}

fn target_key(group: &GroupId, member: &str) -> ConsumerGroupTargetAssignmentMemberKey {
    ConsumerGroupTargetAssignmentMemberKey {
        group_id: group.to_string(),
        member_id: member.to_owned(),
        ..Default::default()
    }
}

fn target_epoch_key(group: &GroupId) -> ConsumerGroupTargetAssignmentMetadataKey {
    ConsumerGroupTargetAssignmentMetadataKey { group_id: group.to_string(), ..Default::default() }
}

fn regex_key(group: &GroupId, regex: &str) -> ConsumerGroupRegularExpressionKey {
    ConsumerGroupRegularExpressionKey {
        group_id: group.to_string(),
        regular_expression: regex.to_owned(),
        ..Default::default()
    }
}
