//! Creates the records of a share group (`GroupCoordinatorRecordHelpers`). Pass `None` as the value to get a tombstone.

use std::collections::BTreeSet;

use model::{PartitionIndex, Timestamp, TopicId};
use sorting::Collect as _;

use super::member::Member;
use super::partitions::StatePartitions;
use crate::Record;
use crate::consumer::partitions::Partitions;
use crate::modern::MemberState;
use crate::records::share::*;

/// The group epoch and the metadata hash.
pub(super) fn epoch(group: &str, epoch: Option<(i32, i64)>) -> Record {
    let value =
        epoch.map(|(epoch, metadata_hash)| ShareGroupMetadataValue { epoch, metadata_hash, ..Default::default() });
    Record::ShareGroupMetadata(ShareGroupMetadataKey { group_id: group.to_owned(), ..Default::default() }, value)
}

/// A member's client and subscription.
pub(super) fn metadata(group: &str, id: &str, member: Option<&Member>) -> Record {
    let key = ShareGroupMemberMetadataKey { group_id: group.into(), member_id: id.into(), ..Default::default() };
    let value = member.map(|member| ShareGroupMemberMetadataValue {
        rack_id: member.rack.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        subscribed_topic_names: member.topics.iter().cloned().collect(),
        ..Default::default()
    });
    Record::ShareGroupMemberMetadata(key, value)
}

/// A member's epoch and current assignment.
pub(super) fn assignment(group: &str, id: &str, member: Option<&Member>) -> Record {
    let key =
        ShareGroupCurrentMemberAssignmentKey { group_id: group.into(), member_id: id.into(), ..Default::default() };
    let value = member.map(|member| {
        let topics = member.assigned.iter().map(|(id, partitions)| TopicPartitions {
            topic_id: *id,
            partitions: partitions.iter().copied().collect(),
            ..Default::default()
        });
        ShareGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch,
            previous_member_epoch: member.previous_epoch,
            state: MemberState::Stable.code(),
            assigned_partitions: topics.collect(),
            ..Default::default()
        }
    });
    Record::ShareGroupCurrentMemberAssignment(key, value)
}

/// A member's target assignment.
pub(super) fn target(group: &str, id: &str, target: Option<&Partitions>) -> Record {
    let key =
        ShareGroupTargetAssignmentMemberKey { group_id: group.into(), member_id: id.into(), ..Default::default() };
    let value = target.map(|target| {
        let topics = target.iter().map(|(id, partitions)| TopicPartition {
            topic_id: *id,
            partitions: partitions.iter().copied().collect(),
            ..Default::default()
        });
        ShareGroupTargetAssignmentMemberValue { topic_partitions: topics.collect(), ..Default::default() }
    });
    Record::ShareGroupTargetAssignmentMember(key, value)
}

/// The epoch of the target assignment, and the time at which it was computed.
pub(super) fn target_epoch(group: &str, epoch: Option<(i32, Timestamp)>) -> Record {
    let key = ShareGroupTargetAssignmentMetadataKey { group_id: group.to_owned(), ..Default::default() };
    let value = epoch.map(|(assignment_epoch, assignment_timestamp)| ShareGroupTargetAssignmentMetadataValue {
        assignment_epoch,
        assignment_timestamp,
        ..Default::default()
    });
    Record::ShareGroupTargetAssignmentMetadata(key, value)
}

/// The partitions that have state at the share coordinators.
pub(super) fn state_partitions(group: &str, partitions: Option<&StatePartitions>) -> Record {
    let key = ShareGroupStatePartitionMetadataKey { group_id: group.to_owned(), ..Default::default() };
    Record::ShareGroupStatePartitionMetadata(key, partitions.map(StatePartitions::value))
}

/// The tombstones of a group without members, in Kafka's order.
pub(super) fn tombstones(group: &str) -> [Record; 3] {
    [target_epoch(group, None), state_partitions(group, None), epoch(group, None)]
}

/// Reads one topic of an assignment.
pub(super) fn topic(id: TopicId, partitions: &[PartitionIndex]) -> (TopicId, BTreeSet<PartitionIndex>) {
    (id, partitions.iter().copied().collect_set())
}
