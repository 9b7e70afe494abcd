//! Share groups (KIP-932): members join and leave, administrators change offsets, and other APIs meet a share group.
//!
//! Which member gets which partition depends on hash order in Apache Kafka, so only their number is compared.

mod offsets;
mod state;

use std::path::Path;

use anyhow::Result;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, GroupId, ListGroupsRequest,
};
use model::{PartitionIndex, TopicId};
use wire::messages::share_group_describe::ShareGroupDescribeRequest;
use wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;

use super::client::{Client, Step};
use super::groups::requests as classic;
use super::requests::{LONG_TIMEOUT_MS, name, s, set, topic};
use crate::kit::{Broker, Kind, Layout};

const TOPIC: &str = "queue";
const OTHER: &str = "queue-too";
/// The resource type of group configurations.
const GROUP: i8 = 32;

pub fn run(kind: Kind, dir: &Path, layout: Layout) -> Result<Vec<Step>> {
    let session_timeout = LONG_TIMEOUT_MS.to_string();
    let layout = layout
        .with("group.share.assignment.interval.ms", "0")
        .with("group.share.session.timeout.ms", &session_timeout)
        .with("group.share.max.session.timeout.ms", &session_timeout)
        .with("group.share.max.size", "2")
        .with("share.coordinator.state.topic.num.partitions", "3");
    let client = &mut Client::new(Broker::start(kind, dir, layout)?)?;
    client.create(&[topic(TOPIC, 2), topic(OTHER, 1), topic(classic::TOPIC, 1)])?;
    let id = name_id(client, TOPIC)?;
    name_id(client, OTHER)?;
    classic::wait_for_coordinators(client, &["a", "b", "c", "d"])?;
    client.start_part("share state");
    state::run(client, id)?;
    client.start_part("share groups");
    rejected(client)?;
    members(client)?;
    other_apis(client)?;
    client.start_part("share offsets");
    offsets::run(client, id)?;
    Ok(client.take_steps())
}

/// Returns the id of a topic, which responses show as the topic's name from then on.
fn name_id(client: &mut Client, topic: &str) -> Result<TopicId> {
    let id = TopicId::from(client.id(topic)?);
    client.name_text(&id.to_string(), &format!("ID-OF-{topic}"))?;
    Ok(id)
}

fn beat(group: &str, member: &str, member_epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest { group_id: group.into(), member_id: member.into(), member_epoch, ..Default::default() }
}

fn subscribes(request: ShareGroupHeartbeatRequest, topics: &[&str]) -> ShareGroupHeartbeatRequest {
    let subscribed_topic_names = Some(topics.iter().map(|topic| (*topic).into()).collect());
    ShareGroupHeartbeatRequest { subscribed_topic_names, ..request }
}

fn joins(group: &str, member: &str) -> ShareGroupHeartbeatRequest {
    subscribes(beat(group, member, 0), &[TOPIC])
}

fn send(client: &mut Client, label: &str, request: &ShareGroupHeartbeatRequest) -> Result<()> {
    let sent = client.send_sorted(label, 1, request, |response| {
        let topics = response.assignment.iter_mut().flat_map(|it| &mut it.topic_partitions);
        topics.for_each(|topic| topic.partitions.fill(PartitionIndex(0)));
    });
    sent.map(drop)
}

fn describe(client: &mut Client, label: &str, group: &str) -> Result<()> {
    let group_ids = vec![group.to_owned()];
    let request = ShareGroupDescribeRequest { group_ids, include_authorized_operations: true, ..Default::default() };
    let sent = client.send_sorted(label, 1, &request, |response| {
        for members in response.groups.iter_mut().map(|group| &mut group.members) {
            members.sort_by_key(|member| member.member_id.clone());
            let topics = members.iter_mut().flat_map(|member| &mut member.assignment.topic_partitions);
            topics.for_each(|topic| topic.partitions.fill(PartitionIndex(0)));
        }
    });
    sent.map(drop)
}

fn delete(client: &mut Client, label: &str, group: &str) -> Result<()> {
    client.send(label, 2, &DeleteGroupsRequest::default().with_groups_names(vec![GroupId(s(group))])).map(drop)
}

fn rejected(client: &mut Client) -> Result<()> {
    let cases = [
        ("no member id", joins("refused", "")),
        ("a blank member id", joins("refused", " ")),
        ("a long member id", joins("refused", &"m".repeat(37))),
        ("no group id", joins("", "a")),
        ("an empty rack", ShareGroupHeartbeatRequest { rack_id: Some(String::new()), ..joins("refused", "a") }),
        ("no subscription", beat("refused", "a", 0)),
        ("an empty subscription", subscribes(beat("refused", "a", 0), &[])),
        ("epoch -2", beat("refused", "a", -2)),
        ("no such group", beat("refused", "a", 2)),
        ("leaves no such group", beat("refused", "a", -1)),
    ];
    cases.iter().try_for_each(|(label, request)| send(client, label, request))?;
    describe(client, "no such group", "refused")?;
    describe(client, "no group id", "")
}

fn members(client: &mut Client) -> Result<()> {
    const ID: &str = "workers";
    send(client, "joins", &ShareGroupHeartbeatRequest { rack_id: Some("r".into()), ..joins(ID, "a") })?;
    offsets::wait_for_partitions(client, ID, 2)?;
    send(client, "gets the initialized partitions", &beat(ID, "a", 2))?;
    send(client, "has lost the response", &beat(ID, "a", 2))?;
    send(client, "nothing new", &beat(ID, "a", 3))?;
    describe(client, "one member", ID)?;
    let cases = [
        ("a future epoch", beat(ID, "a", 4)),
        ("an old epoch", beat(ID, "a", 1)),
        ("an unknown member", beat(ID, "b", 3)),
        ("an unknown member leaves", beat(ID, "b", -1)),
        ("a second member", joins(ID, "b")),
        ("gives up a partition", beat(ID, "a", 3)),
        ("a member too many", joins(ID, "c")),
        ("joins again", joins(ID, "a")),
        ("changes its subscription", subscribes(beat(ID, "b", 4), &[OTHER])),
    ];
    cases.iter().try_for_each(|(label, request)| send(client, label, request))?;
    offsets::wait_for_partitions(client, ID, 3)?;
    send(client, "gets its new topic", &beat(ID, "b", 5))?;
    send(client, "gets the partition back", &beat(ID, "a", 4))?;
    describe(client, "different subscriptions", ID)?;
    client.call(1, &set(GROUP, ID, &[("share.heartbeat.interval.ms", 0, Some("7000"))]))?;
    client.settle()?;
    send(client, "subscribes to nothing, at the group's interval", &subscribes(beat(ID, "b", 6), &[]))?;
    send(client, "leaves", &beat(ID, "b", -1))?;
    describe(client, "after a member has left", ID)?;
    send(client, "leaves last", &beat(ID, "a", -1))?;
    describe(client, "empty", ID)?;
    delete(client, "empty", ID)?;
    describe(client, "deleted", ID)
}

/// The APIs of other kinds of group meet a share group, and the reverse.
fn other_apis(client: &mut Client) -> Result<()> {
    const ID: &str = "shared";
    let consumer = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(s(ID)))
        .with_member_id(s("m"))
        .with_rebalance_timeout_ms(LONG_TIMEOUT_MS)
        .with_subscribed_topic_names(Some(vec![name(TOPIC)]))
        .with_topic_partitions(Some(vec![]));
    for (label, request) in [("a share group", subscribes(beat(ID, "a", 0), &["absent"])), ("empty", beat(ID, "a", -1))]
    {
        send(client, label, &request)?;
        client.send(label, 9, &classic::join(ID, "", &["range"]))?;
        client.send(label, 5, &classic::sync(ID, "a", 1, &[]))?;
        client.send(label, 4, &classic::heartbeat(ID, "a", 1))?;
        client.send(label, 5, &classic::leave(ID, &[("a", None)]))?;
        for version in [8, 9] {
            client.send(label, version, &classic::commit(ID, "", -1, &[(0, 1, "")]))?;
        }
        client.send(label, 7, &classic::fetch(ID, Some(&[0])))?;
        client.send(label, 0, &classic::forget(ID, classic::TOPIC, &[0]))?;
        classic::describe(client, label, ID)?;
        client.send(label, 1, &consumer)?;
        client.send(label, 1, &ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(s(ID))]))?;
        client.send(label, 5, &ListGroupsRequest::default().with_types_filter(vec![s("Share")]))?;
        client.send(label, 4, &ListGroupsRequest::default().with_states_filter(vec![s("stable")]))?;
        delete(client, label, ID)?;
    }
    client.call(8, &classic::commit("simple", "", -1, &[(0, 1, "")]))?;
    send(client, "joins a classic group", &joins("simple", "a"))?;
    send(client, "leaves a classic group", &beat("simple", "a", -1))?;
    describe(client, "a classic group", "simple")
}
