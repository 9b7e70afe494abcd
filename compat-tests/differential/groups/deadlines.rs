//! Tests session timeouts, rebalance timeouts, offset expiration and `group.max.size` with classic groups. The brokers
//! are configured to allow short timeouts.

use anyhow::{Result, ensure};
use kafka_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest,
};

use super::super::client::{Client, Step};
use super::super::requests::{s, topic};
use super::requests::{
    TOPIC, commit, describe, fetch, heartbeat, join, leave, sync, wait, wait_for, wait_for_coordinators, with_protocol,
};
use crate::kit::{Broker, Layout};

/// Allows short session timeouts, limits groups to two members, and checks for expired offsets every 100 ms.
pub fn layout(layout: Layout) -> Layout {
    layout
        .with("group.min.session.timeout.ms", "100")
        .with("group.max.size", "2")
        .with("offsets.retention.check.interval.ms", "100")
}

pub fn run(broker: Broker) -> Result<Vec<Step>> {
    let mut client = Client::new(broker)?;
    let client = &mut client;
    client.start_part("deadlines");
    client.create(&[topic(TOPIC, 3)])?;
    wait_for_coordinators(
        client,
        &["gone", "silent", "late", "unsynced", "pending", "sized", "kept", "lost", "watched", "barrier"],
    )?;
    session_timeout(client)?;
    one_silent_member(client)?;
    missed_rebalance(client)?;
    leader_without_assignments(client)?;
    unused_member_id(client)?;
    max_size(client)?;
    retention_time(client)?;
    Ok(client.take_steps())
}

fn within(group: &str, member: &str, session: i32, rebalance: i32) -> JoinGroupRequest {
    join(group, member, &["range"]).with_session_timeout_ms(session).with_rebalance_timeout_ms(rebalance)
}

fn synced(group: &str, member: &str, generation: i32, assignments: &[&str]) -> SyncGroupRequest {
    with_protocol(sync(group, member, generation, assignments), "consumer", "range")
}

/// Creates a stable group with one member, and returns the member id. Uses JoinGroup v3 to join in a single request.
/// Later versions need two requests, and the coordinator could delete the still empty group between them.
fn stable_group_of_one(client: &mut Client, group: &str, session: i32, rebalance: i32) -> Result<String> {
    let joined = client.call(3, &within(group, "", session, rebalance))?;
    let member = joined.member_id.to_string();
    let error_code = client.call(5, &synced(group, &member, 1, &[&member]))?.error_code;
    ensure!(
        (joined.error_code, error_code) == (0, 0),
        "{group}: JoinGroup returned error {}, SyncGroup returned error {error_code}",
        joined.error_code
    );
    Ok(member)
}

/// Creates a group with two members in generation 2. The first member is the leader, and has not sent assignments yet.
/// `session` is the session timeout of the second member.
fn group_of_two(client: &mut Client, group: &str, session: i32, rebalance: i32) -> Result<(String, String)> {
    let first = stable_group_of_one(client, group, 30_000, rebalance)?;
    let second = client.call(9, &within(group, "", session, rebalance))?.member_id.to_string();
    let waiting = client.begin(9, &within(group, &second, session, rebalance))?;
    wait_for(client, group, "PreparingRebalance")?;
    client
        .send_sorted("the leader", 9, &within(group, &first, 30_000, rebalance), |response| response.members.clear())?;
    client.finish::<JoinGroupRequest>("the second member joins", 9, waiting)?;
    Ok((first, second))
}

/// Waits until the heartbeat returns an error.
fn wait_for_rebalance(client: &mut Client, request: &HeartbeatRequest) -> Result<()> {
    wait(client, "a rebalance", |client| Ok(client.call(4, request)?.error_code != 0))
}

/// The session of the only member expires.
fn session_timeout(client: &mut Client) -> Result<()> {
    let group = "gone";
    let member = &stable_group_of_one(client, group, 2_000, 2_000)?;
    client.send("in time", 9, &commit(group, member, 1, &[(0, 3, "in time")]))?;
    wait_for(client, group, "Empty")?;
    describe(client, "the session has expired", group)?;
    client.send("too late", 4, &heartbeat(group, member, 1))?;
    client.send("too late", 9, &commit(group, member, 1, &[(0, 4, "late")]))?;
    client.send("too late", 5, &synced(group, member, 1, &[]))?;
    client.send("too late", 9, &within(group, member, 2_000, 2_000))?;
    client.send("too late", 5, &leave(group, &[(member, None)]))?;
    client.send("all offsets", 8, &fetch(group, None))?;
    Ok(())
}

/// One of two members sends no heartbeats.
fn one_silent_member(client: &mut Client) -> Result<()> {
    let group = "silent";
    let (first, second) = &group_of_two(client, group, 2_000, 30_000)?;
    client.send("the leader assigns", 5, &synced(group, first, 2, &[first, second]))?;
    wait_for_rebalance(client, &heartbeat(group, first, 2))?;
    client.send("after the silent member has expired", 4, &heartbeat(group, first, 2))?;
    client.send("the silent member", 4, &heartbeat(group, second, 2))?;
    client.send("the silent member", 9, &commit(group, second, 2, &[(0, 4, "late")]))?;
    client.send("the remaining member", 9, &commit(group, first, 2, &[(0, 4, "in time")]))?;
    client.send("the remaining member", 9, &within(group, first, 30_000, 30_000))?;
    describe(client, "without the silent member", group)?;
    client.send("the last member leaves", 5, &leave(group, &[(first, None)]))?;
    Ok(())
}

/// A member's session is still valid, but the member does not rejoin within the rebalance timeout.
fn missed_rebalance(client: &mut Client) -> Result<()> {
    // The first member does not rejoin, and is removed. The second member never sends SyncGroup, so it would also be
    // removed one rebalance timeout later. The requests below must finish before then, and 3 s is enough for that.
    let group = "late";
    let first = &stable_group_of_one(client, group, 30_000, 3_000)?;
    let second = client.call(9, &within(group, "", 30_000, 3_000))?.member_id;
    let waiting = client.begin(9, &within(group, &second, 30_000, 3_000))?;
    client.finish::<JoinGroupRequest>("the rebalance completes without the late member", 9, waiting)?;
    client.send("too late", 4, &heartbeat(group, first, 2))?;
    client.send("too late", 9, &within(group, first, 30_000, 3_000))?;
    describe(client, "without the late member", group)?;
    client.send("the last member leaves", 5, &leave(group, &[(&second, None)]))?;
    Ok(())
}

/// The leader sends no assignments.
fn leader_without_assignments(client: &mut Client) -> Result<()> {
    let group = "unsynced";
    let (first, second) = &group_of_two(client, group, 30_000, 2_000)?;
    let waiting = client.begin(5, &synced(group, second, 2, &[]))?;
    client.finish::<SyncGroupRequest>("the follower gets no assignment", 5, waiting)?;
    client.send("the leader", 4, &heartbeat(group, first, 2))?;
    client.send("the leader", 5, &synced(group, first, 2, &[first, second]))?;
    client.send("the follower", 9, &within(group, second, 30_000, 2_000))?;
    describe(client, "without the leader", group)?;
    client.send("the last member leaves", 5, &leave(group, &[(second, None)]))?;
    Ok(())
}

/// A pending member expires because it does not rejoin with the member id that it was given.
fn unused_member_id(client: &mut Client) -> Result<()> {
    let group = "pending";
    let Some(given) = client.send("gets a member id", 9, &within(group, "", 100, 1_000))? else { return Ok(()) };
    // Wait for the member id to expire, which takes 100 ms. Use the group `barrier` as a timer: the session of its only
    // member expires after 2 s. That group then has neither members nor offsets, and becomes Dead.
    stable_group_of_one(client, "barrier", 2_000, 2_000)?;
    wait_for(client, "barrier", "Dead")?;
    client.send("the member id has expired", 9, &within(group, &given.member_id, 100, 1_000))?;
    Ok(())
}

/// A third member tries to join a full group (`group.max.size` is 2).
fn max_size(client: &mut Client) -> Result<()> {
    let group = "sized";
    let (first, second) = &group_of_two(client, group, 30_000, 30_000)?;
    for version in 0..=9 {
        let third = within(group, "", 30_000, 30_000);
        let third = if version == 0 { third.with_rebalance_timeout_ms(-1) } else { third };
        client.send("a third member", version, &third)?;
        if version >= 5 {
            client.send("a static third member", version, &third.with_group_instance_id(Some(s("third"))))?;
        }
    }
    client.send("a third member with an id", 9, &within(group, "third", 30_000, 30_000))?;
    client.send("the second member leaves", 5, &leave(group, &[(second, None)]))?;
    client.send("after the second member has left", 4, &heartbeat(group, first, 2))?;
    let Some(third) = client.send("a third member after one has left", 9, &within(group, "", 30_000, 30_000))? else {
        return Ok(());
    };
    client.send("a fourth member gets an id", 9, &within(group, "", 30_000, 30_000))?;
    let third = third.member_id.to_string();
    let waiting = client.begin(9, &within(group, &third, 30_000, 30_000))?;
    wait(client, "the third member to join", |client| {
        let request = kafka_protocol::messages::DescribeGroupsRequest::default()
            .with_groups(vec![kafka_protocol::messages::GroupId(s(group))]);
        Ok(client.call(5, &request)?.groups.iter().all(|group| group.members.len() == 2))
    })?;
    client.send_sorted("the first member rejoins", 9, &within(group, first, 30_000, 30_000), |response| {
        response.members.clear()
    })?;
    client.finish::<JoinGroupRequest>("the third member joins", 9, waiting)?;
    client.send("all leave", 5, &leave(group, &[(first, None), (&third, None)]))?;
    Ok(())
}

/// OffsetCommit in the versions that have a retention time.
fn retention_time(client: &mut Client) -> Result<()> {
    let expiring = |mut request: OffsetCommitRequest| {
        request.retention_time_ms = 1;
        request
    };
    let wait_for_expiry = |client: &mut Client, group: &str, index: i32| {
        wait(client, &format!("the offset of {group} for partition {index} to expire"), |client| {
            let response = client.call(8, &fetch(group, Some(&[index])))?;
            let mut parts = response.groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
            Ok(parts.all(|part| part.committed_offset == -1))
        })
    };
    let fetch_all = |client: &mut Client, label: &str, group: &str| {
        let request: OffsetFetchRequest = fetch(group, None);
        client.send_sorted(label, 8, &request, |response| {
            let topics = response.groups.iter_mut().flat_map(|group| &mut group.topics);
            topics.for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
        })
    };
    let member = &stable_group_of_one(client, "watched", 30_000, 30_000)?;
    client.send("with a member", 4, &expiring(commit("watched", member, 1, &[(0, 5, "its own")])))?;
    client.send("without a retention time", 3, &commit("kept", "", -1, &[(1, 2, "as long as others")]))?;
    for version in 2..=4 {
        client.send(
            "with a retention time of 1 ms",
            version,
            &expiring(commit("kept", "", -1, &[(0, 1, "a moment")])),
        )?;
        wait_for_expiry(client, "kept", 0)?;
        fetch_all(client, "one offset has expired", "kept")?;
        client.send(
            "with a retention time of 1 ms",
            version,
            &expiring(commit("lost", "", -1, &[(0, 1, ""), (1, 1, "")])),
        )?;
        wait_for_expiry(client, "lost", 0)?;
        wait_for_expiry(client, "lost", 1)?;
        describe(client, "the group's offsets have expired", "lost")?;
        fetch_all(client, "all offsets have expired", "lost")?;
    }
    describe(client, "some of the group's offsets have expired", "kept")?;
    fetch_all(client, "with a member", "watched")?;
    client.send("the last member leaves", 5, &leave("watched", &[(member, None)]))?;
    wait_for_expiry(client, "watched", 0)?;
    wait_for(client, "watched", "Dead")?;
    describe(client, "the group is deleted", "watched")
}
