//! Creates and reads the records of a streams group (`StreamsCoordinatorRecordHelpers`).

mod topology;

use std::sync::Arc;

use model::Timestamp;
use sorting::Collect as _;

use super::group::{EpochBasis, StreamsGroup};
use super::member::{Endpoint, Member, MemberMetadata};
use super::tasks::{HeldTasks, Role, TaskId, Tasks, by_subtopology, tasks_of};
use super::topology::Topology;
use crate::Record;
use crate::modern::{Draft, MemberState};
use crate::records::streams::{
    self as stored, LastAssignmentConfig, StreamsGroupCurrentMemberAssignmentKey,
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupCurrentMemberAssignmentValueTaskIds as HeldTaskIds,
    StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue, StreamsGroupMetadataKey, StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyKey,
};

/// The codes of the member states. They are not those of consumer groups.
const STATES: [(MemberState, i8); 3] =
    [(MemberState::Stable, 1), (MemberState::UnrevokedPartitions, 2), (MemberState::UnreleasedPartitions, 3)];
const UNKNOWN_STATE: i8 = 127;

impl Draft<StreamsGroup> {
    /// Writes the next group epoch.
    pub(super) fn bump_epoch(&mut self, metadata_hash: i64, basis: &EpochBasis) {
        let config = |(key, value): (&String, &String)| LastAssignmentConfig {
            key: key.clone(),
            value: value.clone(),
            ..Default::default()
        };
        let value = StreamsGroupMetadataValue {
            epoch: self.group.epoch.saturating_add(1),
            metadata_hash,
            validated_topology_epoch: basis.validated_topology_epoch,
            last_assignment_configs: Some(basis.assignment_configs.iter().map(config).collect()),
            stored_description_topology_epoch: basis.description_epochs.0,
            failed_description_topology_epoch: basis.description_epochs.1,
            ..Default::default()
        };
        self.write(epoch(&self.id, Some(value)));
    }

    pub(super) fn write_topology(&mut self, value: &Topology) {
        self.write(topology(&self.id, Some(value)));
    }

    pub(super) fn write_metadata(&mut self, member: &Member) {
        self.write(metadata(&self.id, &member.id, Some(&member.metadata)));
    }

    pub(super) fn write_assignment(&mut self, member: &Member) {
        self.write(assignment(&self.id, &member.id, Some(member)));
    }

    pub(super) fn delete_member(&mut self, member: &str) {
        self.write(assignment(&self.id, member, None));
        self.write(target(&self.id, member, None));
        self.write(metadata(&self.id, member, None));
    }
}

impl StreamsGroup {
    /// The tombstones that delete a group without members, in the order that Kafka requires.
    pub(super) fn tombstones(id: &str) -> [Record; 3] {
        [target_epoch(id, None), epoch(id, None), topology(id, None)]
    }
}

fn epoch(group: &str, value: Option<StreamsGroupMetadataValue>) -> Record {
    Record::StreamsGroupMetadata(StreamsGroupMetadataKey { group_id: group.to_owned(), ..Default::default() }, value)
}

fn topology(group: &str, value: Option<&Topology>) -> Record {
    let key = StreamsGroupTopologyKey { group_id: group.to_owned(), ..Default::default() };
    Record::StreamsGroupTopology(key, value.map(Into::into))
}

fn metadata(group: &str, member: &str, value: Option<&MemberMetadata>) -> Record {
    let key = StreamsGroupMemberMetadataKey {
        group_id: group.to_owned(),
        member_id: member.to_owned(),
        ..Default::default()
    };
    let value = value.cloned().map(|it| StreamsGroupMemberMetadataValue {
        instance_id: it.instance.as_deref().map(str::to_owned),
        rack_id: it.rack,
        client_id: it.client_id,
        client_host: it.client_host,
        rebalance_timeout_ms: it.rebalance_timeout_ms,
        topology_epoch: it.topology_epoch,
        process_id: it.process,
        user_endpoint: it.endpoint.map(|Endpoint { host, port }| stored::Endpoint { host, port, ..Default::default() }),
        client_tags: it
            .tags
            .into_iter()
            .map(|(key, value)| stored::KeyValue { key, value, ..Default::default() })
            .collect(),
        ..Default::default()
    });
    Record::StreamsGroupMemberMetadata(key, value)
}

pub(super) fn target_epoch(group: &str, value: Option<(i32, Timestamp)>) -> Record {
    let key = StreamsGroupTargetAssignmentMetadataKey { group_id: group.to_owned(), ..Default::default() };
    let value = value.map(|(assignment_epoch, assignment_timestamp)| StreamsGroupTargetAssignmentMetadataValue {
        assignment_epoch,
        assignment_timestamp,
        ..Default::default()
    });
    Record::StreamsGroupTargetAssignmentMetadata(key, value)
}

pub(super) fn target(group: &str, member: &str, tasks: Option<&Tasks>) -> Record {
    let key = StreamsGroupTargetAssignmentMemberKey {
        group_id: group.to_owned(),
        member_id: member.to_owned(),
        ..Default::default()
    };
    let value = tasks.map(|tasks| {
        let [active_tasks, standby_tasks, warmup_tasks] = Role::ALL.map(|role| {
            let lists = by_subtopology(tasks, &[role]).into_iter();
            lists
                .map(|(id, partitions)| stored::TaskIds {
                    subtopology_id: id.to_string(),
                    partitions,
                    ..Default::default()
                })
                .collect()
        });
        StreamsGroupTargetAssignmentMemberValue { active_tasks, standby_tasks, warmup_tasks, ..Default::default() }
    });
    Record::StreamsGroupTargetAssignmentMember(key, value)
}

pub(super) fn assignment(group: &str, member: &str, value: Option<&Member>) -> Record {
    let key = StreamsGroupCurrentMemberAssignmentKey {
        group_id: group.to_owned(),
        member_id: member.to_owned(),
        ..Default::default()
    };
    let value = value.map(|member| {
        let [active_tasks, standby_tasks, warmup_tasks] = held_lists(&member.assigned);
        let [active_tasks_pending_revocation, standby_tasks_pending_revocation, warmup_tasks_pending_revocation] =
            held_lists(&member.revoking);
        StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch,
            previous_member_epoch: member.previous_epoch,
            state: STATES.iter().find(|(state, _)| *state == member.state).map_or(UNKNOWN_STATE, |(_, code)| *code),
            active_tasks,
            standby_tasks,
            warmup_tasks,
            active_tasks_pending_revocation,
            standby_tasks_pending_revocation,
            warmup_tasks_pending_revocation,
            ..Default::default()
        }
    });
    Record::StreamsGroupCurrentMemberAssignment(key, value)
}

fn held_lists(tasks: &HeldTasks) -> [Vec<HeldTaskIds>; 3] {
    Role::ALL.map(|role| {
        let lists = by_subtopology(tasks.keys(), &[role]).into_iter().map(|(id, partitions)| {
            let epoch = |&partition| tasks.get(&(Role::Active, TaskId { subtopology: id.clone(), partition })).copied();
            let epochs = partitions.iter().filter(|_| role == Role::Active).filter_map(epoch).collect();
            HeldTaskIds {
                subtopology_id: id.to_string(),
                partitions,
                assignment_epochs: Some(epochs),
                ..Default::default()
            }
        });
        lists.collect()
    })
}

pub(super) fn read_target(value: &StreamsGroupTargetAssignmentMemberValue) -> Tasks {
    let lists = Role::ALL.into_iter().zip([&value.active_tasks, &value.standby_tasks, &value.warmup_tasks]);
    lists
        .flat_map(|(role, list)| list.iter().flat_map(move |it| tasks_of(role, &it.subtopology_id, &it.partitions)))
        .collect_set()
}

pub(super) fn read_assignment(member: &mut Member, value: &StreamsGroupCurrentMemberAssignmentValue) {
    let read = |lists: [&Vec<HeldTaskIds>; 3]| {
        let mut held = HeldTasks::new();
        for (role, ids) in
            Role::ALL.into_iter().zip(lists).flat_map(|(role, list)| list.iter().map(move |it| (role, it)))
        {
            // Early releases of Kafka wrote no assignment epochs. Use the member epoch instead.
            let epochs = ids.assignment_epochs.iter().filter(|it| it.len() == ids.partitions.len()).flatten();
            let epochs = epochs.copied().chain(std::iter::repeat(value.member_epoch));
            let epochs = epochs.map(|epoch| if role == Role::Active { epoch } else { 0 });
            held.extend(tasks_of(role, &ids.subtopology_id, &ids.partitions).zip(epochs));
        }
        Arc::new(held)
    };
    (member.epoch, member.previous_epoch) = (value.member_epoch, value.previous_member_epoch);
    member.state =
        STATES.iter().find(|(_, code)| *code == value.state).map_or(MemberState::Unknown, |(state, _)| *state);
    member.assigned = read([&value.active_tasks, &value.standby_tasks, &value.warmup_tasks]);
    member.revoking = read([
        &value.active_tasks_pending_revocation,
        &value.standby_tasks_pending_revocation,
        &value.warmup_tasks_pending_revocation,
    ]);
}

impl From<&StreamsGroupMetadataValue> for EpochBasis {
    fn from(value: &StreamsGroupMetadataValue) -> Self {
        let configs = value.last_assignment_configs.iter().flatten();
        Self {
            validated_topology_epoch: value.validated_topology_epoch,
            assignment_configs: configs.map(|it| (it.key.clone(), it.value.clone())).collect_map(),
            description_epochs: (value.stored_description_topology_epoch, value.failed_description_topology_epoch),
        }
    }
}

impl From<&StreamsGroupMemberMetadataValue> for MemberMetadata {
    fn from(value: &StreamsGroupMemberMetadataValue) -> Self {
        let value = value.clone();
        Self {
            instance: value.instance_id.map(Arc::from),
            rack: value.rack_id,
            client_id: value.client_id,
            client_host: value.client_host,
            rebalance_timeout_ms: value.rebalance_timeout_ms,
            topology_epoch: value.topology_epoch,
            process: value.process_id,
            endpoint: value.user_endpoint.map(|it| Endpoint { host: it.host, port: it.port }),
            tags: value.client_tags.into_iter().map(|tag| (tag.key, tag.value)).collect_map(),
        }
    }
}
