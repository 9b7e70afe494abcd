//! Groups that mix members of the classic and consumer protocols, including online upgrade and downgrade.

use anyhow::Result;
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::{
    DescribeGroupsRequest, GroupId, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};

use super::{TOPIC, describe, heartbeat, joins, owns, send};
use crate::differential::client::Client;
use crate::differential::requests::{LONG_TIMEOUT_MS, s};

/// Encodes a subscription to the topic in this version of `ConsumerProtocolSubscription`.
fn wants(version: u8, owned: &[i32]) -> Bytes {
    let text = |it: &str| [&(it.len() as u16).to_be_bytes()[..], it.as_bytes()].concat();
    let mut bytes = vec![0, version, 0, 0, 0, 1];
    bytes.extend(text(TOPIC));
    bytes.extend([0xff; 4]); // Null user data.
    if version >= 1 {
        bytes.extend(u32::from(!owned.is_empty()).to_be_bytes());
        if !owned.is_empty() {
            bytes.extend(text(TOPIC));
            bytes.extend((owned.len() as u32).to_be_bytes());
            owned.iter().for_each(|partition| bytes.extend(partition.to_be_bytes()));
        }
    }
    if version >= 2 {
        bytes.extend((-1_i32).to_be_bytes()); // No generation.
    }
    if version >= 3 {
        bytes.extend([0xff; 2]); // Null rack.
    }
    bytes.into()
}

fn join(group: &str, member: &str, owned: &[i32]) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default().with_name(s("range")).with_metadata(wants(1, owned));
    JoinGroupRequest::default()
        .with_group_id(GroupId(s(group)))
        .with_session_timeout_ms(LONG_TIMEOUT_MS)
        .with_rebalance_timeout_ms(LONG_TIMEOUT_MS)
        .with_member_id(s(member))
        .with_protocol_type(s("consumer"))
        .with_protocols(vec![protocol])
}

fn sync(group: &str, member: &str, generation: i32) -> SyncGroupRequest {
    SyncGroupRequest::default()
        .with_group_id(GroupId(s(group)))
        .with_generation_id(generation)
        .with_member_id(s(member))
        .with_protocol_type(Some(s("consumer")))
        .with_protocol_name(Some(s("range")))
}

fn lives(group: &str, member: &str, generation: i32) -> HeartbeatRequest {
    let request = HeartbeatRequest::default().with_group_id(GroupId(s(group)));
    request.with_member_id(s(member)).with_generation_id(generation)
}

fn leave(group: &str, members: &[(&str, Option<&str>)]) -> LeaveGroupRequest {
    let members = members.iter().map(|(member, instance)| {
        MemberIdentity::default().with_member_id(s(member)).with_group_instance_id(instance.map(s))
    });
    LeaveGroupRequest::default().with_group_id(GroupId(s(group))).with_members(members.collect())
}

pub(super) fn run(client: &mut Client) -> Result<()> {
    classic_member_joins(client)?;
    upgraded(client)?;
    other_protocol_types(client)
}

/// A classic member joins a consumer group, gets its assignment and leaves.
fn classic_member_joins(client: &mut Client) -> Result<()> {
    let (id, group) = (client.id(TOPIC)?, "c-mixed");
    send(client, "a consumer member", &joins(group, "a", &[TOPIC]))?;
    client.send("a member of another protocol type", 9, &join(group, "", &[]).with_protocol_type(s("connect")))?;
    client.send("no protocols", 9, &join(group, "", &[]).with_protocols(vec![]))?;
    client.send("an unknown member", 9, &join(group, "stranger", &[]))?;
    let Some(joined) = client.send("a classic member", 9, &join(group, "", &[]))? else { return Ok(()) };
    let classic = joined.member_id.as_str();
    let rejoined = client.send("again, with its member id", 9, &join(group, classic, &[]))?;
    let generation = rejoined.map_or(0, |it| it.generation_id);
    describe(client, "a classic member", group)?;
    client.send("before a partition is free", 5, &sync(group, classic, generation))?;
    client.send("in a stale generation", 5, &sync(group, classic, generation - 1))?;
    client.send("another protocol", 5, &sync(group, classic, generation).with_protocol_name(Some(s("roundrobin"))))?;
    client.send(
        "another protocol type",
        5,
        &sync(group, classic, generation).with_protocol_type(Some(s("connect"))),
    )?;
    client.send("a consumer member", 5, &sync(group, "a", generation))?;
    client.send("heartbeat", 4, &lives(group, classic, generation))?;
    client.send("heartbeat in a stale generation", 4, &lives(group, classic, generation - 1))?;
    client.send("an unknown member", 4, &lives(group, "stranger", generation))?;
    client.send("a consumer member", 4, &lives(group, "a", generation))?;
    send(client, "the consumer member gets its new assignment", &heartbeat(group, "a", 2))?;
    send(client, "the consumer member revokes", &owns(heartbeat(group, "a", 2), &[(id, &[0, 1])]))?;
    client.send("a partition is free", 4, &lives(group, classic, generation))?;
    client.send("syncs before it rejoins", 5, &sync(group, classic, generation))?;
    client.send("joins for the partition", 9, &join(group, classic, &[]))?;
    client.send("gets the partition", 5, &sync(group, classic, generation))?;
    client.send("heartbeat with the partition", 4, &lives(group, classic, generation))?;
    describe(client, "both have partitions", group)?;
    for version in [5, 6] {
        client.send(
            "a mixed group",
            version,
            &DescribeGroupsRequest::default().with_groups(vec![GroupId(s(group))]),
        )?;
    }
    // Add a third member, so that the classic member has to revoke a partition.
    send(client, "a third member", &joins(group, "c", &[TOPIC]))?;
    client.send("must revoke partitions", 4, &lives(group, classic, generation))?;
    client.send("must join first", 5, &sync(group, classic, generation))?;
    client.send("joins with its partitions", 9, &join(group, classic, &[2, 3]))?;
    describe(client, "the classic member revokes", group)?;
    let response = client.call(9, &join(group, classic, &[2]))?;
    client.send("gets its remaining partitions", 5, &sync(group, classic, response.generation_id))?;
    client.send("heartbeat with fewer partitions", 4, &lives(group, classic, response.generation_id))?;
    client.send(
        "consumer and unknown members leave",
        5,
        &leave(group, &[("c", None), ("stranger", None), ("", Some("one"))]),
    )?;
    describe(client, "one member was removed", group)?;
    // Remove the last member that uses the consumer protocol. This downgrades the group to a classic group.
    send(client, "the last consumer member leaves", &heartbeat(group, "a", -1))?;
    describe(client, "no consumer group any more", group)?;
    client.send_sorted(
        "a classic group again",
        5,
        &DescribeGroupsRequest::default().with_groups(vec![GroupId(s(group))]),
        |_| {},
    )?;
    client.send("heartbeat after the downgrade", 4, &lives(group, classic, response.generation_id))?;
    client.send("leaves", 5, &leave(group, &[(classic, None)]))?;
    Ok(())
}

/// A member that uses the consumer protocol joins a classic group, which upgrades the group. Then both members leave.
fn upgraded(client: &mut Client) -> Result<()> {
    let group = "c-upgraded";
    let member_id = client.call(9, &join(group, "", &[]))?.member_id;
    let classic = member_id.as_str();
    client.send("the classic member joins alone", 9, &join(group, classic, &[]))?;
    send(client, "consumer heartbeat before the classic member syncs", &heartbeat(group, "a", 3))?;
    let assigned = {
        let mut bytes = vec![0, 1, 0, 0, 0, 1, 0, TOPIC.len() as u8];
        bytes.extend(TOPIC.as_bytes());
        // Four partitions (0 to 3), then null user data.
        bytes.extend([0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 3, 0xff, 0xff, 0xff, 0xff]);
        let assignment = kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment::default();
        assignment.with_member_id(member_id.clone()).with_assignment(bytes.into())
    };
    client.send("has all partitions", 5, &sync(group, classic, 1).with_assignments(vec![assigned]))?;
    send(client, "a consumer member joins", &joins(group, "a", &[TOPIC]))?;
    describe(client, "upgraded", group)?;
    client.send("must join", 4, &lives(group, classic, 1))?;
    client.send("joins", 9, &join(group, classic, &[0, 1, 2, 3]))?;
    describe(client, "revokes partitions", group)?;
    let response = client.call(9, &join(group, classic, &[0, 1]))?;
    client.send("gets the assignment", 5, &sync(group, classic, response.generation_id))?;
    send(client, "the consumer member gets the assignment", &heartbeat(group, "a", 2))?;
    describe(client, "the members share the partitions", group)?;
    client.send("leaves", 5, &leave(group, &[(classic, None)]))?;
    describe(client, "only the consumer member is left", group)?;
    send(client, "leaves", &heartbeat(group, "a", -1))?;
    Ok(())
}

/// Classic groups whose protocol type is not `consumer` are not upgraded.
fn other_protocol_types(client: &mut Client) -> Result<()> {
    let group = "c-connect";
    let connect_join = |member: &str| {
        let protocol = JoinGroupRequestProtocol::default().with_name(s("odd")).with_metadata(Bytes::from_static(b"?"));
        join(group, member, &[]).with_protocol_type(s("connect")).with_protocols(vec![protocol])
    };
    let member = client.call(9, &connect_join(""))?.member_id;
    client.call(9, &connect_join(&member))?;
    send(client, "joins a group of protocol type connect", &joins(group, "a", &[TOPIC]))?;
    describe(client, "a group of protocol type connect", group)?;
    client.send("leaves", 5, &leave(group, &[(&member, None)]))?;
    send(client, "joins an empty group", &joins(group, "a", &[TOPIC]))?;
    describe(client, "a consumer group now", group)?;
    client.send("a connect member joins the consumer group", 9, &connect_join(""))?;
    send(client, "leaves", &heartbeat(group, "a", -1))?;
    // Do not describe the group after the JoinGroup below. Apache Kafka would return the last replicated state, which
    // may not include the join yet.
    client.send("a connect member joins the empty group", 9, &connect_join(""))?;
    Ok(())
}
