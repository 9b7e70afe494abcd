//! Expiration of committed offsets (KIP-211). If the group never had members, `offsets.retention.minutes` counts from
//! the last commit. Otherwise it counts from when the group became empty. Offsets never expire while a member
//! subscribes to their topic.

use std::time::Duration;

use anyhow::Result;
use kafka_protocol::messages::OffsetFetchRequest;

use super::super::client::{Client, Step};
use super::super::requests::topic;
use super::requests::{
    TOPIC, commit, describe, fetch, heartbeat, join, leave, sync, wait_for, wait_for_coordinators, with_protocol,
};
use crate::kit::{Broker, Layout};
use crate::wait::{self, ready_if};

/// Configures the shortest retention that Kafka accepts.
pub fn layout(layout: Layout) -> Layout {
    layout.with("offsets.retention.minutes", "1").with("offsets.retention.check.interval.ms", "100")
}

pub fn run(broker: Broker) -> Result<Vec<Step>> {
    let mut client = Client::new(broker)?;
    let client = &mut client;
    client.start_part("retention");
    client.create(&[topic(TOPIC, 3)])?;
    wait_for_coordinators(client, &["simple", "left", "working", "again"])?;
    let working_member = &stable_group_of_one(client, "working")?;
    let leaving_member = &stable_group_of_one(client, "left")?;
    client.send("with a member", 9, &commit("working", working_member, 1, &[(0, 5, "its own"), (1, 6, "")]))?;
    client.send("before the member leaves", 9, &commit("left", leaving_member, 1, &[(0, 7, "")]))?;
    client.send("without a member", 9, &commit("simple", "", -1, &[(0, 1, ""), (1, 2, "")]))?;
    client.send("without a member", 9, &commit("again", "", -1, &[(0, 1, ""), (1, 2, "")]))?;
    // Wait for the offsets of "simple" to expire, and later for those of "left". Each wait takes about one retention
    // period (a minute).
    wait_until_expired(client, "simple", working_member)?;
    describe(client, "the group's offsets have expired", "simple")?;
    fetch_all(client, "the group's offsets have expired", "simple")?;
    describe(client, "the member is subscribed", "working")?;
    fetch_all(client, "the member is subscribed", "working")?;
    fetch_all(client, "the group still has a member", "left")?;
    client.send("the last member leaves", 5, &leave("left", &[(leaving_member, None)]))?;
    wait_for(client, "left", "Empty")?;
    fetch_all(client, "the group has just become empty", "left")?;
    client.send("without a member, later", 9, &commit("again", "", -1, &[(1, 3, "")]))?;
    wait_until_expired(client, "left", working_member)?;
    wait_for(client, "left", "Dead")?;
    describe(client, "after the retention period", "left")?;
    fetch_all(client, "the member is still subscribed", "working")?;
    Ok(client.take_steps())
}

/// Creates a stable group with one member, whose session timeout is longer than this script takes to run.
fn stable_group_of_one(client: &mut Client, group: &str) -> Result<String> {
    let member = client.call(3, &join(group, "", &["range"]))?.member_id.to_string();
    client.call(5, &with_protocol(sync(group, &member, 1, &[&member]), "consumer", "range"))?;
    Ok(member)
}

/// Waits until the offsets of a group have expired. Meanwhile the member of the group "working" sends heartbeats.
fn wait_until_expired(client: &mut Client, group: &str, working_member: &str) -> Result<()> {
    wait::until(Duration::from_secs(120), || {
        client.call(4, &heartbeat("working", working_member, 1))?;
        let response = client.call(8, &fetch(group, None))?;
        let mut topics = response.groups.iter().flat_map(|group| &group.topics);
        ready_if!(topics.all(|topic| topic.partitions.is_empty()), "the offsets of {group} have not expired")
    })
}

fn fetch_all(client: &mut Client, label: &str, group: &str) -> Result<()> {
    let request: OffsetFetchRequest = fetch(group, None);
    client.send_sorted(label, 8, &request, |response| {
        let topics = response.groups.iter_mut().flat_map(|group| &mut group.topics);
        topics.for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
    })?;
    Ok(())
}
