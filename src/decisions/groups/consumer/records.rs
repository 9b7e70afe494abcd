//! Creates the records of a consumer group (`GroupCoordinatorRecordHelpers`).

use std::sync::Arc;

use model::Timestamp;

use super::group::{ConsumerGroup, ResolvedRegex};
use super::member::Member;
use super::partitions::Partitions;
use crate::records::*;
use crate::{GroupId, Record};

/// The pending changes of a consumer group.
pub(crate) type Draft = crate::modern::Draft<ConsumerGroup>;

impl Draft {
    /// Writes a member's metadata.
    pub(crate) fn write_metadata(&mut self, member: &Member) {
        self.write(Record::ConsumerGroupMemberMetadata(metadata_key(&self.id, &member.id), Some(member.metadata())));
    }

    /// Writes a member's current assignment.
    pub(crate) fn write_assignment(&mut self, member: &Member) {
        let key = assignment_key(&self.id, &member.id);
        self.write(Record::ConsumerGroupCurrentMemberAssignment(key, Some(member.assignment())));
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

pub(super) fn target_record(group: &str, member: &str, target: &Partitions) -> Record {
    let topic = |(topic_id, partitions): (&_, &std::collections::BTreeSet<_>)| TopicPartition {
        topic_id: *topic_id,
        partitions: partitions.iter().copied().collect(),
        ..Default::default()
    };
    let topic_partitions = target.iter().map(topic).collect();
    let value = ConsumerGroupTargetAssignmentMemberValue { topic_partitions, ..Default::default() };
    Record::ConsumerGroupTargetAssignmentMember(target_key(group, member), Some(value))
}

pub(super) fn target_epoch_record(group: &str, assignment_epoch: i32, assignment_timestamp: Timestamp) -> Record {
    let value =
        ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp, ..Default::default() };
    Record::ConsumerGroupTargetAssignmentMetadata(target_epoch_key(group), Some(value))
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

fn group_key(group: &str) -> ConsumerGroupMetadataKey {
    ConsumerGroupMetadataKey { group_id: group.to_owned(), ..Default::default() }
}

fn metadata_key(group: &str, member: &str) -> ConsumerGroupMemberMetadataKey {
    ConsumerGroupMemberMetadataKey { group_id: group.to_owned(), member_id: member.to_owned(), ..Default::default() }
}

fn assignment_key(group: &str, member: &str) -> ConsumerGroupCurrentMemberAssignmentKey {
    ConsumerGroupCurrentMemberAssignmentKey {
        group_id: group.to_owned(),
        member_id: member.to_owned(),
        ..Default::default()
    }
}

fn target_key(group: &str, member: &str) -> ConsumerGroupTargetAssignmentMemberKey {
    ConsumerGroupTargetAssignmentMemberKey {
        group_id: group.to_owned(),
        member_id: member.to_owned(),
        ..Default::default()
    }
}

fn target_epoch_key(group: &str) -> ConsumerGroupTargetAssignmentMetadataKey {
    ConsumerGroupTargetAssignmentMetadataKey { group_id: group.to_owned(), ..Default::default() }
}

fn regex_key(group: &str, regex: &str) -> ConsumerGroupRegularExpressionKey {
    ConsumerGroupRegularExpressionKey {
        group_id: group.to_owned(),
        regular_expression: regex.to_owned(),
        ..Default::default()
    }
}
