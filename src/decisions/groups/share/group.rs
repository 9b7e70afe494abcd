//! The durable state of a share group (`ShareGroup`), built by replaying the group's records.

use std::ops::Deref;
use std::sync::Arc;

use model::{Timestamp, TopicName};
use sorting::Collect as _;

use super::member::Member;
use super::partitions::StatePartitions;
use super::records;
use crate::consumer::partitions::Partitions;
use crate::modern::{Change, GroupState, LEAVE, Membership, ModernGroup};
use crate::{Group, Map, Record};

/// A share group. Cloning is cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShareGroup {
    membership: Membership<Member, Partitions>,
    /// The number of members that subscribe to each topic.
    pub(super) topics: Map<TopicName, usize>,
    pub(super) partitions: Arc<StatePartitions>,
}

impl ShareGroup {
    /// Returns the state that clients see. A share group has no rebalancing state, because its members need not revoke
    /// partitions. It is either empty or stable.
    pub fn state(&self) -> GroupState {
        if self.is_empty() { GroupState::Empty } else { GroupState::Stable }
    }

    /// Returns the topics that members subscribe to, and those for which the group has state. A topic may occur twice.
    pub(crate) fn used_topics(&self) -> impl Iterator<Item = &TopicName> {
        let with_state = self.partitions.initialized.values().chain(self.partitions.initializing.values());
        self.topics.keys().chain(with_state.map(|(name, _)| name))
    }

    /// Changes a member, or creates it.
    fn update_member(&mut self, id: &str, change: impl FnOnce(&mut Member)) {
        let mut member = self.member(id).map_or_else(|| Member::new(id), |old| Member::clone(old));
        let before = member.topics.clone();
        change(&mut member);
        if !Arc::ptr_eq(&before, &member.topics) {
            before.iter().for_each(|topic| self.count(topic, -1));
            member.topics.iter().for_each(|topic| self.count(topic, 1));
        }
        self.membership.put_member(Arc::new(member));
    }

    fn count(&mut self, topic: &TopicName, step: isize) {
        match self.topics.get(topic).copied().unwrap_or(0).saturating_add_signed(step) {
            0 => drop(self.topics.remove_mut(topic)),
            count => self.topics.insert_mut(topic.clone(), count),
        }
    }
}

impl Deref for ShareGroup {
    type Target = Membership<Member, Partitions>;

    fn deref(&self) -> &Self::Target {
        &self.membership
    }
}

impl ModernGroup for ShareGroup {
    type Member = Member;
    type Assignment = Partitions;

    const KIND: &'static str = "share";

    fn of(group: &Group) -> Option<&Self> {
        if let Group::Share(group) = group { Some(group) } else { None }
    }

    fn of_mut(group: &mut Group) -> Option<&mut Self> {
        if let Group::Share(group) = group { Some(group) } else { None }
    }

    fn into_group(self) -> Group {
        Group::Share(self)
    }

    fn group_id(record: &Record) -> Option<(&str, Change)> {
        Some(match record {
            Record::ShareGroupMetadata(key, value) => (&key.group_id, Change::of_main(value)),
            Record::ShareGroupMemberMetadata(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ShareGroupTargetAssignmentMetadata(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ShareGroupTargetAssignmentMember(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ShareGroupCurrentMemberAssignment(key, value) => (&key.group_id, Change::of_part(value)),
            Record::ShareGroupStatePartitionMetadata(key, value) => (&key.group_id, Change::of_part(value)),
            _ => return None,
        })
    }

    fn target_record(group: &str, member: &str, target: &Partitions) -> Record {
        records::target(group, member, Some(target))
    }

    fn target_epoch_record(group: &str, epoch: i32, at: Timestamp) -> Record {
        records::target_epoch(group, Some((epoch, at)))
    }

    fn replay(&mut self, record: &Record) {
        match record {
            Record::ShareGroupMetadata(_, Some(value)) => {
                (self.membership.epoch, self.membership.metadata_hash) = (value.epoch, value.metadata_hash);
            }
            Record::ShareGroupMemberMetadata(key, Some(value)) => self.update_member(&key.member_id, |member| {
                member.rack.clone_from(&value.rack_id);
                member.client_id.clone_from(&value.client_id);
                member.client_host.clone_from(&value.client_host);
                member.topics = Arc::new(value.subscribed_topic_names.iter().cloned().collect_set());
            }),
            Record::ShareGroupMemberMetadata(key, None) => {
                if let Some(old) = self.membership.remove_member(&key.member_id) {
                    old.topics.iter().for_each(|topic| self.count(topic, -1));
                }
            }
            Record::ShareGroupTargetAssignmentMetadata(_, value) => {
                let epoch = value.as_ref().map(|it| (it.assignment_epoch, it.assignment_timestamp));
                self.membership.set_target_epoch(epoch);
            }
            Record::ShareGroupTargetAssignmentMember(key, value) => {
                let topics = value.as_ref().map(|value| value.topic_partitions.iter());
                let target =
                    topics.map(|topics| topics.map(|it| records::topic(it.topic_id, &it.partitions)).collect_map());
                self.membership.set_target(&key.member_id, target);
            }
            Record::ShareGroupCurrentMemberAssignment(key, Some(value)) => {
                self.update_member(&key.member_id, |member| {
                    (member.epoch, member.previous_epoch) = (value.member_epoch, value.previous_member_epoch);
                    let topics = value.assigned_partitions.iter();
                    member.assigned =
                        Arc::new(topics.map(|it| records::topic(it.topic_id, &it.partitions)).collect_map());
                })
            }
            Record::ShareGroupCurrentMemberAssignment(key, None) if self.member(&key.member_id).is_some() => {
                self.update_member(&key.member_id, |member| {
                    (member.epoch, member.previous_epoch, member.assigned) = (LEAVE, LEAVE, Arc::default());
                });
            }
            Record::ShareGroupStatePartitionMetadata(_, value) => {
                self.partitions = Arc::new(value.as_ref().map(StatePartitions::of).unwrap_or_default());
            }
            _ => {}
        }
    }
}
