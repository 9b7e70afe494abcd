//! Builds the requests that members and admin clients send for classic groups.

use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, SyncGroupRequest,
};

use super::super::client::Client;
use super::super::requests::{LONG_TIMEOUT_MS, name, s};
use crate::kit::Stopwatch;
use crate::wait::{self, ready_if};

pub const TOPIC: &str = "grouped";
/// A `ConsumerProtocolSubscription` v0 for [`TOPIC`]. It must be well-formed, or Apache Kafka's coordinator fails and
/// never responds.
pub const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x07grouped\xff\xff\xff\xff";

/// Waits until `__consumer_offsets` exists and the coordinators of these groups have finished loading.
pub fn wait_for_coordinators(client: &mut Client, groups: &[&str]) -> Result<()> {
    let since = Stopwatch::start();
    for group in groups {
        wait::until(Duration::from_secs(60).saturating_sub(since.elapsed()), || {
            let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(s(group))]);
            client.call(3, &FindCoordinatorRequest::default().with_key(s(group)))?;
            let described = client.call(5, &request)?.groups;
            ready_if!(described.iter().all(|it| it.error_code == 0), "{group:?} has no coordinator")
        })?;
    }
    Ok(())
}

pub fn join(group: &str, member: &str, protocols: &[&str]) -> JoinGroupRequest {
    let protocols = protocols.iter().map(|protocol| {
        JoinGroupRequestProtocol::default().with_name(s(protocol)).with_metadata(Bytes::from_static(SUBSCRIPTION))
    });
    JoinGroupRequest::default()
        .with_group_id(GroupId(s(group)))
        .with_session_timeout_ms(LONG_TIMEOUT_MS)
        .with_rebalance_timeout_ms(LONG_TIMEOUT_MS)
        .with_member_id(s(member))
        .with_protocol_type(s("consumer"))
        .with_protocols(protocols.collect())
}

pub fn sync(group: &str, member: &str, generation: i32, assignees: &[&str]) -> SyncGroupRequest {
    let assignments = assignees.iter().map(|member| {
        let assignment = SyncGroupRequestAssignment::default().with_member_id(s(member));
        assignment.with_assignment(Bytes::from_static(b"what you get"))
    });
    SyncGroupRequest::default()
        .with_group_id(GroupId(s(group)))
        .with_generation_id(generation)
        .with_member_id(s(member))
        .with_assignments(assignments.collect())
}

pub fn with_protocol(request: SyncGroupRequest, kind: &str, protocol: &str) -> SyncGroupRequest {
    request.with_protocol_type(Some(s(kind))).with_protocol_name(Some(s(protocol)))
}

pub fn heartbeat(group: &str, member: &str, generation: i32) -> HeartbeatRequest {
    let request = HeartbeatRequest::default().with_group_id(GroupId(s(group)));
    request.with_member_id(s(member)).with_generation_id(generation)
}

pub fn commit(group: &str, member: &str, generation: i32, partitions: &[(i32, i64, &str)]) -> OffsetCommitRequest {
    let partitions = partitions.iter().map(|(index, offset, metadata)| {
        let partition = OffsetCommitRequestPartition::default().with_partition_index(*index);
        partition.with_committed_offset(*offset).with_committed_metadata(Some(s(metadata)))
    });
    let topic = OffsetCommitRequestTopic::default().with_name(name(TOPIC)).with_partitions(partitions.collect());
    OffsetCommitRequest::default()
        .with_group_id(GroupId(s(group)))
        .with_member_id(s(member))
        .with_generation_id_or_member_epoch(generation)
        .with_topics(vec![topic])
}

pub fn fetch(group: &str, partitions: Option<&[i32]>) -> OffsetFetchRequest {
    let topics = partitions.map(|partitions| {
        vec![OffsetFetchRequestTopics::default().with_name(name(TOPIC)).with_partition_indexes(partitions.to_vec())]
    });
    let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(s(group))).with_topics(topics);
    OffsetFetchRequest::default().with_groups(vec![group])
}

pub fn leave(group: &str, members: &[(&str, Option<&str>)]) -> LeaveGroupRequest {
    let members = members.iter().map(|(member, instance)| {
        MemberIdentity::default().with_member_id(s(member)).with_group_instance_id(instance.map(s))
    });
    LeaveGroupRequest::default().with_group_id(GroupId(s(group))).with_members(members.collect())
}

pub fn describe(client: &mut Client, label: &str, group: &str) -> Result<()> {
    for version in [4, 6] {
        let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(s(group))]);
        client.send_sorted(label, version, &request.with_include_authorized_operations(true), |response| {
            response.groups.iter_mut().for_each(sort_members);
        })?;
    }
    Ok(())
}

/// Sorts the members of a group, whose ids are random, by instance id and assignment. A new member, which has no
/// assignment yet, comes first. During a rebalance, Ottla shows no assignments at all (KAFKA-21648), but it lists the
/// members in the order in which they joined. Reversing that order puts the new member first there too.
pub fn sort_members(group: &mut DescribedGroup) {
    group.members.reverse();
    group.members.sort_by_key(|member| (member.group_instance_id.clone(), member.member_assignment.clone()));
}

/// Returns an OffsetDelete request for partitions of a topic.
pub fn forget(group: &str, topic: &str, partitions: &[i32]) -> OffsetDeleteRequest {
    let partitions = partitions.iter().map(|it| OffsetDeleteRequestPartition::default().with_partition_index(*it));
    let topic = OffsetDeleteRequestTopic::default().with_name(name(topic)).with_partitions(partitions.collect());
    OffsetDeleteRequest::default().with_group_id(GroupId(s(group))).with_topics(vec![topic])
}

/// Waits until a condition holds.
///
/// # Errors
/// The condition does not hold within 60 seconds.
pub fn wait(client: &mut Client, what: &str, mut condition: impl FnMut(&mut Client) -> Result<bool>) -> Result<()> {
    wait::until(Duration::from_secs(60), || ready_if!(condition(client)?, "waiting for: {what}"))
}

/// Waits until a group is in the given state.
///
/// # Errors
/// The group is not in that state in time.
pub fn wait_for(client: &mut Client, group: &str, state: &str) -> Result<()> {
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(s(group))]);
    wait(client, &format!("group {group} to be {state}"), |client| {
        Ok(client.call(5, &request)?.groups.iter().all(|group| &*group.group_state == state))
    })
}
