//! Creates the groups of the busy cluster. A member joins once, and stays because its session lasts for an hour.

use anyhow::{Context, Result, ensure};
use bytes::{BufMut, Bytes};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{JoinGroupRequest, OffsetCommitRequest, SyncGroupRequest};
use serde_json::{Value, json};
use wire::ApiKey;

use super::Site;
use super::client::{Client, To, accepted};
use super::contents::{GROUPS, Group, MOVING_GROUP};
use crate::raw::{Connection, admin};
use crate::schema;

const HOUR_MS: i32 = 3_600_000;

pub fn create_groups(site: &Site, addresses: &[String]) -> Result<()> {
    let mut client = Client::new(addresses);
    for group in &GROUPS {
        match group.kind {
            "share" => set_start_offsets(site, group)?,
            // Only its writer commits, so that the offset never goes back.
            _ if group.name == MOVING_GROUP => {}
            _ => {
                for (topic, offsets) in group.commits {
                    commit(&mut client, group.name, topic, offsets)?;
                }
            }
        }
        if group.subscription.is_empty() {
            continue;
        }
        let mut epoch = 0;
        client.call(To::GroupCoordinator(group.name), |connection| match group.kind {
            "classic" => join_classic(connection, group),
            _ => heartbeat(connection, group, &mut epoch),
        })?;
    }
    crate::wait::eventually("the moving group has a commit", || {
        ensure!(site.progress().commit > 0, "it has none");
        Ok(())
    })
}

/// Commits the offsets of a topic's partitions, from partition 0 on, for a group without members.
pub fn commit(client: &mut Client, group: &'static str, topic: &str, offsets: &[i64]) -> Result<()> {
    let partitions = (0..).zip(offsets).map(|(index, offset)| {
        OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(*offset)
    });
    let topic = OffsetCommitRequestTopic::default().with_name(admin::name(topic)).with_partitions(partitions.collect());
    let request = OffsetCommitRequest::default().with_group_id(admin::group(group)).with_topics(vec![topic]);
    client.call(To::GroupCoordinator(group), |connection| {
        let topics = connection.call(7, &request)?.topics;
        topics.iter().flat_map(|it| &it.partitions).try_for_each(|it| accepted("OffsetCommit", it.error_code))
    })
}

fn set_start_offsets(site: &Site, group: &Group) -> Result<()> {
    let mut lines = String::new();
    for (topic, offsets) in group.commits {
        for (partition, offset) in offsets.iter().enumerate() {
            lines += &format!("{topic},{partition},{offset}\n");
        }
    }
    std::fs::write(site.dir.join("offsets.csv"), lines)?;
    site.change(&format!("group seek {} --share --from-file {{dir}}/offsets.csv", group.name))
}

/// Joins a classic group, and assigns the member those partitions that have a commit.
fn join_classic(connection: &mut Connection, group: &Group) -> Result<()> {
    // These are ConsumerProtocolSubscription and ConsumerProtocolAssignment in version 0, without user data.
    let mut subscription = vec![0, 0];
    subscription.put_i32(i32::try_from(group.subscription.len())?);
    for topic in group.subscription {
        put_name(&mut subscription, topic)?;
    }
    subscription.put_i32(0);
    let mut assignment = vec![0, 0];
    assignment.put_i32(i32::try_from(group.commits.len())?);
    for (topic, offsets) in group.commits {
        put_name(&mut assignment, topic)?;
        let count = i32::try_from(offsets.len())?;
        assignment.put_i32(count);
        (0..count).for_each(|partition| assignment.put_i32(partition));
    }
    assignment.put_i32(0);

    let protocol = JoinGroupRequestProtocol::default().with_name("range".into()).with_metadata(subscription.into());
    // With an instance id, a repeated attempt replaces the member instead of adding one.
    let join = JoinGroupRequest::default()
        .with_group_id(admin::group(group.name))
        .with_group_instance_id(Some("member".into()))
        .with_session_timeout_ms(HOUR_MS)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type("consumer".into())
        .with_protocols(vec![protocol]);
    let joined = connection.call(5, &join)?;
    accepted("JoinGroup", joined.error_code)?;
    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(Bytes::from(assignment));
    let sync = SyncGroupRequest::default()
        .with_group_id(admin::group(group.name))
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_assignments(vec![assignment]);
    accepted("SyncGroup", connection.call(3, &sync)?.error_code)
}

fn put_name(out: &mut Vec<u8>, name: &str) -> Result<()> {
    out.put_i16(i16::try_from(name.len())?);
    out.put_slice(name.as_bytes());
    Ok(())
}

/// Sends a heartbeat to a consumer, share or streams group. Fails unless the response assigns partitions.
fn heartbeat(connection: &mut Connection, group: &Group, epoch: &mut i32) -> Result<()> {
    let topics = group.subscription;
    let (api, joining) = match group.kind {
        "consumer" => (
            ApiKey::ConsumerGroupHeartbeat,
            json!({"SubscribedTopicNames": topics, "RebalanceTimeoutMs": HOUR_MS, "TopicPartitions": []}),
        ),
        "share" => (ApiKey::ShareGroupHeartbeat, json!({"SubscribedTopicNames": topics})),
        _ => (
            ApiKey::StreamsGroupHeartbeat,
            json!({
                "Topology": {"Subtopologies": [{"SubtopologyId": "0", "SourceTopics": topics}]},
                "ProcessId": "process", "RebalanceTimeoutMs": HOUR_MS,
                "ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": [],
            }),
        ),
    };
    let mut request: Value = if *epoch == 0 { joining } else { json!({}) };
    request["GroupId"] = json!(group.name);
    request["MemberId"] = json!("member");
    request["MemberEpoch"] = json!(*epoch);
    // After any failure, the member joins again.
    *epoch = 0;
    let lines = schema::json::call(connection, api as i16, 1, &request)?.lines();
    ensure!(lines.iter().any(|line| line == "errorcode: 0"), "{api:?} returned {lines:?}");
    *epoch = lines.iter().find_map(|line| line.strip_prefix("memberepoch: ")).context("no epoch")?.parse()?;
    ensure!(lines.iter().any(|line| line.contains(".partitions[0]")), "nothing is assigned: {lines:?}");
    Ok(())
}
