//! Classic groups and committed offsets: members find the coordinator, join, rebalance, commit and leave. The
//! coordinator rejects unknown members.

pub mod deadlines;
pub mod requests;
pub mod retention;
mod states;
mod static_members;
pub mod trouble;

use anyhow::Result;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, GroupId, JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest,
    SyncGroupRequest,
};

use super::client::Client;
use super::requests::{name, s, topic};
pub use requests::wait_for_coordinators;
use requests::{TOPIC, commit, describe, fetch, forget, heartbeat, join, leave, sync, with_protocol};

pub fn run(client: &mut Client) -> Result<()> {
    client.create(&[topic(TOPIC, 3)])?;
    wait_for_coordinators(client, &["", "g", "x", "y", "z", "static", "simple", "two"])?;
    for version in 0..=6 {
        coordinator(client, version)?;
    }
    for version in 0..=9 {
        one_member(client, version)?;
    }
    two_members(client)?;
    static_member(client)?;
    static_members::run(client)?;
    without_members(client)?;
    states::run(client)?;
    list_groups(client)
}

fn coordinator(client: &mut Client, version: i16) -> Result<()> {
    for (label, key, kind) in [("group", "g", 0), ("empty", "", 0), ("no such kind", "g", 9), ("below", "g", -1)] {
        let request = FindCoordinatorRequest::default();
        let request = match version {
            ..4 => request.with_key(s(key)),
            _ => request.with_coordinator_keys(vec![s(key), s("another")]),
        };
        let request = if version == 0 { request } else { request.with_key_type(kind) };
        client.send(label, version, &request)?;
    }
    Ok(())
}

/// A member joins, syncs, heartbeats, commits offsets and leaves. Requests with a wrong member id or generation are
/// rejected.
fn one_member(client: &mut Client, version: i16) -> Result<()> {
    let group = &format!("alone-{version}");
    let valid_join = join(group, "", &["range", "roundrobin"]);
    let valid_join = if version == 0 { valid_join.with_rebalance_timeout_ms(-1) } else { valid_join };
    for (label, timeout) in [("too short a session", 1), ("too long a session", 10_000_000)] {
        client.send(label, version, &valid_join.clone().with_session_timeout_ms(timeout))?;
    }
    client.send("no protocols", version, &valid_join.clone().with_protocols(vec![]))?;
    client.send("no protocol type", version, &valid_join.clone().with_protocol_type(s("")))?;
    client.send("an unknown member", version, &valid_join.clone().with_member_id(s("stranger")))?;
    let Some(mut joined) = client.send("joins", version, &valid_join)? else { return Ok(()) };
    if version >= 4 {
        let again = valid_join.clone().with_member_id(joined.member_id.clone());
        let Some(again) = client.send("joins again", version, &again)? else { return Ok(()) };
        joined = again;
    }
    let member = joined.member_id.as_str();
    describe(client, "before it syncs", group)?;
    let v = version.min(5);
    let add_protocol =
        |request: SyncGroupRequest| if v >= 5 { with_protocol(request, "consumer", "range") } else { request };
    client.send("a stale generation", v, &add_protocol(sync(group, member, 7, &[])))?;
    client.send("an unknown member", v, &add_protocol(sync(group, "stranger", 1, &[])))?;
    if v >= 5 {
        client.send("without a protocol", v, &sync(group, member, 1, &[]))?;
        client.send("another protocol type", v, &with_protocol(sync(group, member, 1, &[]), "connect", "range"))?;
        client.send("another protocol", v, &with_protocol(sync(group, member, 1, &[]), "consumer", "roundrobin"))?;
    }
    client.send("gets the assignment", v, &add_protocol(sync(group, member, 1, &[member])))?;
    client.send("gets the assignment again", v, &add_protocol(sync(group, member, 1, &[])))?;
    describe(client, "stable", group)?;
    let v = version.min(4);
    for (label, id, generation) in
        [("heartbeat", member, 1), ("a stale generation", member, 0), ("an unknown member", "stranger", 1)]
    {
        client.send(label, v, &heartbeat(group, id, generation))?;
    }
    client.send("an unknown group", v, &heartbeat("nobody", member, 1))?;
    client.send("an empty group id", v, &heartbeat("", member, 1))?;

    let v = (version + 2).min(9);
    let long = "long ".repeat(900);
    let partitions = [(0, 42, "so far"), (1, 7, ""), (2, 0, long.as_str()), (99, 1, "")];
    for (label, id, generation) in [
        ("as a member", member, 1),
        ("stale", member, 0),
        ("as an unknown member", "stranger", 1),
        ("as a non-member", "", -1),
        ("a member id without a generation", member, -1),
    ] {
        client.send(label, v, &commit(group, id, generation, &partitions))?;
    }
    client.send("to an unknown group", v, &commit("nobody-at-all", member, 1, &partitions))?;
    for partitions in [Some(&[0, 1, 2, 99][..]), Some(&[]), None] {
        let label = format!("of {partitions:?}");
        client.send_sorted(&label, 8, &fetch(group, partitions), |response| {
            let topics = response.groups.iter_mut().flat_map(|group| &mut group.topics);
            topics.for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
        })?;
    }
    let delete_offsets = forget(group, TOPIC, &[0, 99]);
    client.send("with members", 0, &delete_offsets)?;
    let v = version.min(2);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(s(group))]);
    client.send("with members", v, &delete)?;
    let v = version.min(5);
    if v < 3 {
        let request = LeaveGroupRequest::default().with_group_id(GroupId(s(group)));
        client.send("an unknown member", v, &request.clone().with_member_id(s("stranger")))?;
        client.send("leaves", v, &request.clone().with_member_id(s(member)))?;
        client.send("leaves again", v, &request.with_member_id(s(member)))?;
    } else {
        client.send("an empty member list", v, &leave(group, &[]))?;
        client.send("leaves", v, &leave(group, &[("stranger", None), (member, None), ("", Some("no instance"))]))?;
        client.send("leaves again", v, &leave(group, &[(member, None)]))?;
        client.send("leaves an unknown group", v, &leave("nobody", &[(member, None)]))?;
    }
    describe(client, "empty", group)?;
    client.send("without members", 0, &delete_offsets)?;
    client.send("another protocol type joins", version, &valid_join.with_protocol_type(s("connect")))?;
    let v = version.min(2);
    client.send("after the member has left", v, &delete)?;
    client.send("deletes the group again", v, &delete)?;
    describe(client, "gone", group)
}

/// A second member joins a stable group.
fn two_members(client: &mut Client) -> Result<()> {
    let group = "two";
    let first = client.call(9, &join(group, "", &["range"]))?.member_id;
    let first = first.as_str();
    client.call(9, &join(group, first, &["range"]))?;
    client.send("the first syncs alone", 5, &with_protocol(sync(group, first, 1, &[first]), "consumer", "range"))?;
    client.send("no common protocol", 9, &join(group, "", &["roundrobin"]))?;
    let second = client.call(9, &join(group, "", &["range"]))?.member_id;
    let second = second.as_str();
    let waiting = client.begin(9, &join(group, second, &["range"]))?;
    // Wait until the second member's JoinGroup has started a rebalance: the first member's heartbeat then fails.
    loop {
        if client.call(4, &heartbeat(group, first, 1))?.error_code != 0 {
            break;
        }
        crate::pause::short();
    }
    client.send("during the rebalance", 4, &heartbeat(group, first, 1))?;
    client.send("during the rebalance", 9, &commit(group, first, 1, &[(0, 5, "late")]))?;
    client.send("during the rebalance", 5, &with_protocol(sync(group, first, 1, &[]), "consumer", "range"))?;
    describe(client, "rebalancing", group)?;
    client.send_sorted("the first rejoins", 9, &join(group, first, &["range"]), |response| response.members.clear())?;
    client.finish::<JoinGroupRequest>("the second", 9, waiting)?;
    let waiting = client.begin(5, &with_protocol(sync(group, second, 2, &[]), "consumer", "range"))?;
    client.send(
        "the leader assigns",
        5,
        &with_protocol(sync(group, first, 2, &[first, second]), "consumer", "range"),
    )?;
    client.finish::<SyncGroupRequest>("the follower", 5, waiting)?;
    client.send("stale", 9, &commit(group, first, 1, &[(0, 5, "late")]))?;
    client.send("the current generation", 9, &commit(group, second, 2, &[(0, 6, "in time")]))?;
    client.send("the follower leaves", 5, &leave(group, &[(second, None)]))?;
    client.send("after one has left", 4, &heartbeat(group, first, 2))?;
    client.send("the remaining member rejoins", 9, &join(group, first, &["range"]))?;
    client.send("the last leaves", 5, &leave(group, &[(first, None)]))?;
    Ok(())
}

/// A static member is replaced.
fn static_member(client: &mut Client) -> Result<()> {
    let group = "static";
    let static_join = |member: &str| join(group, member, &["range"]).with_group_instance_id(Some(s("one")));
    let Some(joined) = client.send("joins", 9, &static_join(""))? else { return Ok(()) };
    let first = joined.member_id.as_str();
    let as_static =
        |request: SyncGroupRequest| with_protocol(request, "consumer", "range").with_group_instance_id(Some(s("one")));
    client.send("gets the assignment", 5, &as_static(sync(group, first, 1, &[first])))?;
    let Some(joined) = client.send("is replaced", 9, &static_join(""))? else { return Ok(()) };
    let second = joined.member_id.as_str();
    client.send("the new one gets the assignment", 5, &as_static(sync(group, second, 1, &[])))?;
    let static_heartbeat = |member: &str| heartbeat(group, member, 1).with_group_instance_id(Some(s("one")));
    client.send("heartbeat of the new one", 4, &static_heartbeat(second))?;
    client.send("the old one is fenced", 4, &static_heartbeat(first))?;
    client.send("the old one is fenced", 9, &static_join(first))?;
    client.send("the old one is fenced", 5, &as_static(sync(group, first, 1, &[])))?;
    let late = commit(group, first, 1, &[(0, 1, "")]).with_group_instance_id(Some(s("one")));
    client.send("the old one is fenced", 9, &late)?;
    describe(client, "a static member", group)?;
    client.send("leaves with the replaced member id", 5, &leave(group, &[(first, Some("one"))]))?;
    client.send("by the instance id alone", 5, &leave(group, &[("", Some("one"))]))?;
    Ok(())
}

/// Offsets committed without a group membership.
fn without_members(client: &mut Client) -> Result<()> {
    let group = "simple";
    let offsets = [(0, 1, "a"), (2, 3, "c")];
    for version in 2..=9 {
        client.send("as a non-member", version, &commit(group, "", -1, &offsets))?;
    }
    let unknown = OffsetCommitRequestTopic::default().with_name(name("no-such-topic"));
    let unknown = unknown.with_partitions(vec![OffsetCommitRequestPartition::default().with_committed_metadata(None)]);
    let mut both = commit(group, "", -1, &offsets);
    both.topics.push(unknown);
    client.send("an unknown topic", 9, &both)?;
    let mut twice = commit(group, "", -1, &offsets);
    twice.topics.extend(commit(group, "", -1, &[(0, 9, "twice"), (1, -5, "below")]).topics);
    client.send("a topic twice", 9, &twice)?;
    let id = client.id(TOPIC)?;
    let mut by_id = commit(group, "", -1, &offsets);
    by_id.topics.iter_mut().for_each(|topic| *topic = topic.clone().with_name(name("")).with_topic_id(id));
    let unknown_id = uuid::Uuid::from_u128(7);
    by_id.topics.push(
        OffsetCommitRequestTopic::default()
            .with_topic_id(unknown_id)
            .with_partitions(vec![OffsetCommitRequestPartition::default()]),
    );
    client.send("by id", 10, &by_id)?;
    let mut by_id = fetch(group, Some(&[0, 1]));
    for topic in by_id.groups.iter_mut().flat_map(|group| &mut group.topics).flatten() {
        *topic = topic.clone().with_name(name("")).with_topic_id(id);
    }
    client.send("by id", 10, &by_id)?;
    client.send_sorted("all, by id", 10, &fetch(group, None), |response| {
        let topics = response.groups.iter_mut().flat_map(|group| &mut group.topics);
        topics.for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
    })?;
    describe(client, "without members", group)?;
    if let Some(joined) = client.send("a member joins", 3, &join(group, "", &["range"]))? {
        client.send("it leaves", 5, &leave(group, &[(&joined.member_id, None)]))?;
    }
    Ok(())
}

fn list_groups(client: &mut Client) -> Result<()> {
    let filters: [(&str, &[&str], &[&str]); 5] = [
        ("all", &[], &[]),
        ("empty ones", &["Empty"], &[]),
        ("filters in mixed case", &["eMPTY", "stable"], &["CLASSIC"]),
        ("of an unknown state", &["odd"], &[]),
        ("of an unknown type", &[], &["odd"]),
    ];
    for (label, states, types) in filters {
        for version in 0..=5 {
            let request = ListGroupsRequest::default();
            let request = if version >= 4 {
                request.with_states_filter(states.iter().map(|it| s(it)).collect())
            } else {
                request
            };
            let request =
                if version >= 5 { request.with_types_filter(types.iter().map(|it| s(it)).collect()) } else { request };
            client.send_sorted(label, version, &request, |response| {
                response.groups.sort_by_key(|group| group.group_id.0.clone())
            })?;
        }
    }
    Ok(())
}
