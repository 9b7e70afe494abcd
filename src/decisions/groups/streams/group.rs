//! The durable state of a streams group (`StreamsGroup`), built by replaying its records.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use model::{PartitionIndex, Timestamp, TopicName};

use super::member::Member;
use super::records;
use super::tasks::{Role, SubtopologyId, Task, TaskId, Tasks};
use super::topology::Topology;
use crate::modern::{Change, LEAVE, Membership, ModernGroup};
use crate::{Group, Map, MemberId, Record};

/// A streams group. Cloning is cheap, because its maps are copy-on-write.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsGroup {
    membership: Membership<Member, Tasks>,
    pub(super) topology: Option<Arc<Topology>>,
    pub(super) basis: Arc<EpochBasis>,
    /// The subtopology that reads each topic.
    pub(super) readers: Arc<BTreeMap<TopicName, SubtopologyId>>,
    /// The members that hold each task, and their roles. A member holds a task until it has finished giving it up.
    holders: Map<TaskId, Vec<(Role, MemberId)>>,
}

/// What the group's record stores beside the group epoch and the metadata hash.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct EpochBasis {
    /// The topology's epoch if all its topics existed with the right partition counts; otherwise -1.
    pub validated_topology_epoch: i32,
    /// See [`super::StreamsSettings::assignment_configs`].
    pub assignment_configs: BTreeMap<String, String>,
    /// Two topology epochs that Apache Kafka keeps for its topology description plugin (KIP-1331): the epoch whose
    /// description the plugin has stored, and the epoch whose description it has refused. Ottla only preserves these
    /// values.
    pub description_epochs: (i32, i32),
}

impl Default for EpochBasis {
    fn default() -> Self {
        Self { validated_topology_epoch: -1, assignment_configs: BTreeMap::new(), description_epochs: (-1, -1) }
    }
}

impl Deref for StreamsGroup {
    type Target = Membership<Member, Tasks>;

    fn deref(&self) -> &Self::Target {
        &self.membership
    }
}

impl StreamsGroup {
    /// Returns the state that clients see. It is `NotReady` while a group with members lacks topics or has topics with
    /// the wrong partition counts. Otherwise the states are the same as for a consumer group.
    pub fn state_name(&self) -> &'static str {
        let is_ready = self.topology.as_ref().is_some_and(|it| it.epoch == self.basis.validated_topology_epoch);
        if is_ready || self.is_empty() { self.state().name() } else { "NotReady" }
    }

    /// Returns true if the group has members, and they read this topic.
    pub(crate) fn reads(&self, topic: &str) -> bool {
        !self.is_empty() && self.readers.contains_key(topic)
    }

    /// Returns the subtopology that reads a topic.
    pub(crate) fn reader_of(&self, topic: &str) -> Option<&SubtopologyId> {
        self.readers.get(topic)
    }

    /// Returns the topics that the topology reads.
    pub(crate) fn source_topics(&self) -> impl Iterator<Item = &TopicName> {
        self.readers.keys()
    }

    /// Returns true if a member runs the task that reads this partition.
    pub(crate) fn is_owned(&self, topic: &str, partition: PartitionIndex) -> bool {
        let Some(subtopology) = self.reader_of(topic) else { return false };
        let holders = self.holders.get(&TaskId { subtopology: subtopology.clone(), partition });
        holders.into_iter().flatten().any(|(role, _)| *role == Role::Active)
    }

    /// The number of tasks that members hold, in any role.
    pub(super) fn held_tasks(&self) -> usize {
        self.holders.size()
    }

    /// Returns true if `member` must wait for another member to give up the task. Two rules apply: a task is active on
    /// at most one member, and at most one member of each process holds the task, in whatever role.
    pub(super) fn is_unreleased(&self, member: &Member, (role, id): &Task) -> bool {
        let is_in_process =
            |other: &str| self.member(other).is_some_and(|it| it.metadata.process == member.metadata.process);
        let mut others = self.holders.get(id).into_iter().flatten().filter(|(_, holder)| *holder != member.id);
        others.any(|(held, holder)| (*held, *role) == (Role::Active, Role::Active) || is_in_process(holder))
    }

    /// Changes a member, or creates it.
    fn update_member(&mut self, id: &str, change: impl FnOnce(&mut Member)) {
        let old = self.member(id).cloned().unwrap_or_else(|| Arc::new(Member::new(id.into())));
        let mut new = Member::clone(&old);
        change(&mut new);
        self.update_holders(&old, &new);
        self.membership.put_member(Arc::new(new));
    }

    fn update_holders(&mut self, old: &Member, new: &Member) {
        let lacks =
            |member: &Member, task: &Task| !member.assigned.contains_key(task) && !member.revoking.contains_key(task);
        for (role, id) in old.held().filter(|task| lacks(new, task)) {
            let Some(holders) = self.holders.get_mut(id) else { continue };
            holders.retain(|(held, holder)| (held, holder) != (role, &old.id));
            if holders.is_empty() {
                self.holders.remove_mut(id);
            }
        }
        for (role, id) in new.held().filter(|task| lacks(old, task)) {
            match self.holders.get_mut(id) {
                Some(holders) => holders.push((*role, new.id.clone())),
                None => self.holders.insert_mut(id.clone(), vec![(*role, new.id.clone())]),
            }
        }
    }
}

impl ModernGroup for StreamsGroup {
    type Member = Member;
    type Assignment = Tasks;

    const KIND: &'static str = "streams";

    fn of(group: &Group) -> Option<&Self> {
        if let Group::Streams(group) = group { Some(group) } else { None }
    }

    fn of_mut(group: &mut Group) -> Option<&mut Self> {
        if let Group::Streams(group) = group { Some(group) } else { None }
    }

    fn into_group(self) -> Group {
        Group::Streams(self)
    }

    fn group_id(record: &Record) -> Option<(&str, Change)> {
        match record {
            Record::StreamsGroupMetadata(key, value) => Some((&key.group_id, Change::of_main(value))),
            Record::StreamsGroupTopology(key, value) => Some((&key.group_id, Change::of_part(value))),
            Record::StreamsGroupMemberMetadata(key, value) => Some((&key.group_id, Change::of_part(value))),
            Record::StreamsGroupTargetAssignmentMetadata(key, value) => Some((&key.group_id, Change::of_part(value))),
            Record::StreamsGroupTargetAssignmentMember(key, value) => Some((&key.group_id, Change::of_part(value))),
            Record::StreamsGroupCurrentMemberAssignment(key, value) => Some((&key.group_id, Change::of_part(value))),
            _ => None,
        }
    }

    fn replay(&mut self, record: &Record) {
        match record {
            Record::StreamsGroupMetadata(_, Some(value)) => {
                (self.membership.epoch, self.membership.metadata_hash) = (value.epoch, value.metadata_hash);
                self.basis = Arc::new(value.into());
            }
            Record::StreamsGroupTopology(_, value) => {
                self.topology = value.as_ref().map(|value| Arc::new(value.into()));
                self.readers = Arc::new(self.topology.as_deref().map(Topology::readers).unwrap_or_default());
            }
            Record::StreamsGroupMemberMetadata(key, Some(value)) => {
                self.update_member(&key.member_id, |member| member.metadata = value.into());
            }
            Record::StreamsGroupMemberMetadata(key, None) => {
                if let Some(old) = self.membership.remove_member(&key.member_id) {
                    self.update_holders(&old, &Member::new(old.id.clone()));
                }
            }
            Record::StreamsGroupTargetAssignmentMetadata(_, value) => {
                self.membership
                    .set_target_epoch(value.as_ref().map(|it| (it.assignment_epoch, it.assignment_timestamp)));
            }
            Record::StreamsGroupTargetAssignmentMember(key, value) => {
                self.membership.set_target(&key.member_id, value.as_ref().map(records::read_target));
            }
            Record::StreamsGroupCurrentMemberAssignment(key, Some(value)) => {
                self.update_member(&key.member_id, |member| records::read_assignment(member, value));
            }
            Record::StreamsGroupCurrentMemberAssignment(key, None) if self.member(&key.member_id).is_some() => {
                self.update_member(&key.member_id, |member| {
                    (member.epoch, member.previous_epoch) = (LEAVE, LEAVE);
                    (member.assigned, member.revoking) = Default::default();
                });
            }
            _ => {}
        }
    }

    fn target_record(group: &str, member: &str, target: &Tasks) -> Record {
        records::target(group, member, Some(target))
    }

    fn target_epoch_record(group: &str, epoch: i32, at: Timestamp) -> Record {
        records::target_epoch(group, Some((epoch, at)))
    }
}
