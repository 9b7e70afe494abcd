//! Static members (KIP-345), replaced while their group is Stable, PreparingRebalance or CompletingRebalance.

use anyhow::Result;
use kafka_protocol::messages::{JoinGroupRequest, SyncGroupRequest};

use super::super::client::Client;
use super::super::requests::s;
use super::requests::{
    TOPIC, commit, describe, heartbeat, join, leave, sync, wait_for, wait_for_coordinators, with_protocol,
};

pub fn run(client: &mut Client) -> Result<()> {
    wait_for_coordinators(client, &["s-stable", "s-changed", "s-completing", "s-preparing"])?;
    stable(client)?;
    changed(client)?;
    completing(client)?;
    preparing(client)
}

/// Returns the JoinGroup request of a static member.
fn of(group: &str, member: &str, instance: &str) -> JoinGroupRequest {
    join(group, member, &["range"]).with_group_instance_id(Some(s(instance)))
}

fn synced(group: &str, member: &str, generation: i32, assignments: &[&str]) -> SyncGroupRequest {
    with_protocol(sync(group, member, generation, assignments), "consumer", "range")
}

/// The leader of a stable group rejoins and gets a new member id, in every JoinGroup version that supports static
/// members.
fn stable(client: &mut Client) -> Result<()> {
    let group = "s-stable";
    for version in 5..=9 {
        let instance = format!("leader-{version}");
        let Some(first) = client.send("joins", version, &of(group, "", &instance))? else { return Ok(()) };
        let first = first.member_id.as_str();
        client.send("gets the assignment", 5, &synced(group, first, first_generation(version), &[first]))?;
        client.send("the leader is replaced", version, &of(group, "", &instance))?;
        client.send("the leader is replaced again", version, &of(group, "", &instance))?;
        client.send("with a member id and no instance id", version, &join(group, first, &["range"]))?;
        client.send("with an unknown id", version, &of(group, "stranger", &instance))?;
        client.send("with another instance id", version, &of(group, first, "other"))?;
        describe(client, "replaced", group)?;
        client.send("leaves", 5, &leave(group, &[("", Some(&instance)), ("", Some("other"))]))?;
    }
    Ok(())
}

/// Returns the generation that the member in [`stable`] gets when it first joins with this JoinGroup version.
/// [`stable`] tests all versions on the same group. The generation goes up twice per version: once when the member
/// joins, and once when it leaves.
fn first_generation(version: i16) -> i32 {
    2 * i32::from(version - 5) + 1
}

/// A static member rejoins with another protocol.
fn changed(client: &mut Client) -> Result<()> {
    let group = "s-changed";
    let Some(first) = client.send("joins", 9, &of(group, "", "one"))? else { return Ok(()) };
    let first = first.member_id.as_str();
    client.send("gets the assignment", 5, &synced(group, first, 1, &[first]))?;
    client.send("commits", 9, &commit(group, first, 1, &[(0, 3, "")]).with_group_instance_id(Some(s("one"))))?;
    let other = join(group, "", &["roundrobin"]).with_group_instance_id(Some(s("one")));
    client.send("has another protocol", 9, &other)?;
    describe(client, "has another protocol", group)?;
    client.send("the old one is fenced", 4, &heartbeat(group, first, 1).with_group_instance_id(Some(s("one"))))?;
    client.send("the old one is fenced", 4, &heartbeat(group, first, 2).with_group_instance_id(Some(s("one"))))?;
    client.send("another instance id", 4, &heartbeat(group, first, 2).with_group_instance_id(Some(s("two"))))?;
    client.send("leaves", 5, &leave(group, &[("", Some("one"))]))?;
    Ok(())
}

/// A static member rejoins before it has received its assignment.
fn completing(client: &mut Client) -> Result<()> {
    let group = "s-completing";
    let Some(first) = client.send("joins", 9, &of(group, "", "one"))? else { return Ok(()) };
    let first = first.member_id.as_str();
    let Some(new_id) = client.send("joins again before it syncs", 9, &of(group, "", "one"))? else { return Ok(()) };
    let new_id = new_id.member_id.as_str();
    client.send(
        "the old one is fenced",
        5,
        &synced(group, first, 1, &[first]).with_group_instance_id(Some(s("one"))),
    )?;
    client.send(
        "the new one gets the assignment",
        5,
        &synced(group, new_id, 2, &[new_id]).with_group_instance_id(Some(s("one"))),
    )?;
    describe(client, "joins again before it syncs", group)?;
    let waiting = client.begin(9, &of(group, "", "two"))?;
    wait_for(client, group, "PreparingRebalance")?;
    client.send_sorted("the first joins", 9, &of(group, new_id, "one"), |response| {
        response.members.sort_by_key(|member| member.group_instance_id.clone());
    })?;
    client.finish::<JoinGroupRequest>("the second member joins", 9, waiting)?;
    // Remove both members, the leader first. The LeaveGroup request deliberately lists the second member twice.
    client.send("leaves", 5, &leave(group, &[("", Some("one")), ("", Some("two")), ("", Some("two"))]))?;
    client.send("commits without being a member", 9, &commit(group, "", -1, &[(0, 1, TOPIC)]))?;
    Ok(())
}

/// A static member rejoins while the group is waiting for other members to join.
fn preparing(client: &mut Client) -> Result<()> {
    let group = "s-preparing";
    let Some(first) = client.send("joins", 9, &of(group, "", "one"))? else { return Ok(()) };
    let first = first.member_id.as_str();
    client.send("gets the assignment", 5, &synced(group, first, 1, &[first]))?;
    let waiting = client.begin(9, &of(group, "", "two"))?;
    wait_for(client, group, "PreparingRebalance")?;
    describe(client, "a second member waits", group)?;
    let again = client.begin(9, &of(group, "", "two"))?;
    client.finish::<JoinGroupRequest>("the second is replaced while it waits", 9, waiting)?;
    client.send_sorted("the first joins as a new member", 9, &of(group, "", "one"), |response| {
        response.members.clear()
    })?;
    client.finish::<JoinGroupRequest>("the replacement of the second", 9, again)?;
    client.send("the old one is fenced", 4, &heartbeat(group, first, 2).with_group_instance_id(Some(s("one"))))?;
    describe(client, "both are members", group)?;
    client.send("leaves", 5, &leave(group, &[("", Some("one")), ("", Some("two"))]))?;
    Ok(())
}
