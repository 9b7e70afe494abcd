//! Requests to a classic group in each of its states.

use anyhow::Result;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, GroupId, JoinGroupRequest, ListGroupsRequest, OffsetFetchRequest,
};

use super::super::client::Client;
use super::super::requests::{name, s, topic};
use super::requests::{
    TOPIC, commit, describe, fetch, forget, heartbeat, join, leave, sort_members, sync, wait_for,
    wait_for_coordinators, with_protocol,
};

const OTHER: &str = "not-subscribed";
/// The first four groups are named after their states. `in-simple` has committed offsets but never had members, and
/// `in-none` does not exist at first.
const GROUPS: &[&str] = &["in-empty", "in-stable", "in-completing", "in-preparing", "in-simple", "in-none"];

pub fn run(client: &mut Client) -> Result<()> {
    client.create(&[topic(OTHER, 1)])?;
    wait_for_coordinators(client, GROUPS)?;
    let mut members = Vec::new();
    for group in ["in-empty", "in-stable", "in-completing", "in-preparing"] {
        let member = client.call(9, &join(group, "", &["range"]))?.member_id;
        client.call(9, &join(group, &member, &["range"]))?;
        if group != "in-completing" {
            client.call(5, &with_protocol(sync(group, &member, 1, &[&member]), "consumer", "range"))?;
            client.call(9, &commit(group, &member, 1, &[(0, 1, "a"), (1, 2, "b")]))?;
        }
        members.push(member);
    }
    client.call(5, &leave("in-empty", &[(&members[0], None)]))?;
    for group in ["in-simple", "in-stable"] {
        let mut elsewhere = commit(group, "", -1, &[(0, 5, "elsewhere")]);
        elsewhere.topics.iter_mut().for_each(|topic| topic.name = name(OTHER));
        if group == "in-stable" {
            elsewhere = elsewhere.with_member_id(members[1].clone()).with_generation_id_or_member_epoch(1);
        }
        client.send("another topic", 9, &elsewhere)?;
    }
    client.call(9, &commit("in-simple", "", -1, &[(0, 3, "c")]))?;
    let second = client.call(9, &join("in-preparing", "", &["range"]))?.member_id;
    let waiting = client.begin(9, &join("in-preparing", &second, &["range"]))?;
    wait_for(client, "in-preparing", "PreparingRebalance")?;
    members.extend([s("nobody"), s("nobody")]);

    for (group, member) in GROUPS.iter().zip(&members) {
        questions(client, group, member)?;
    }
    let all = DescribeGroupsRequest::default().with_groups(GROUPS.iter().map(|it| GroupId(s(it))).collect());
    for version in 0..=6 {
        client.send_sorted("all groups", version, &all, |response| {
            response.groups.sort_by_key(|group| group.group_id.0.clone());
            response.groups.iter_mut().for_each(sort_members);
        })?;
    }
    lists(client)?;
    fetches(client)?;
    let all = DeleteGroupsRequest::default().with_groups_names(GROUPS.iter().map(|it| GroupId(s(it))).collect());
    client.send_sorted("all groups", 2, &all, |response| response.results.sort_by_key(|it| it.group_id.0.clone()))?;
    lists(client)?;
    client.call(5, &leave("in-preparing", &[(&members[3], None)]))?;
    client.finish::<JoinGroupRequest>("the member that waited", 9, waiting)?;
    client.send("in-preparing, the last member leaves", 5, &leave("in-preparing", &[(&second, None)]))?;
    client.send("in-stable, the last member leaves", 5, &leave("in-stable", &[(&members[1], None)]))?;
    client.send("leaves before it has an assignment", 5, &leave("in-completing", &[(&members[2], None)]))?;
    client.send_sorted("all groups after the members have left", 2, &all, |response| {
        response.results.sort_by_key(|it| it.group_id.0.clone())
    })?;
    Ok(())
}

/// Sends valid and invalid requests to one group. Some of them change its committed offsets.
fn questions(client: &mut Client, group: &str, member: &str) -> Result<()> {
    describe(client, group, group)?;
    for generation in [1, 2] {
        let label = format!("{group}, generation {generation}");
        client.send(&label, 4, &heartbeat(group, member, generation))?;
        client.send(&label, 9, &commit(group, member, generation, &[(2, 7, "of a member")]))?;
    }
    client.send(&format!("{group}, from a non-member"), 9, &commit(group, "", -1, &[(2, 8, "from outside")]))?;
    client.send(&format!("{group}, a member without a generation"), 9, &commit(group, member, -1, &[(2, 9, "")]))?;
    client.send(&format!("{group}, a generation without a member"), 9, &commit(group, "", 1, &[(2, 9, "")]))?;
    client.send(&format!("{group}, an unknown member"), 9, &join(group, "stranger", &["range"]))?;
    client.send(
        &format!("{group}, another protocol type"),
        9,
        &join(group, "", &["range"]).with_protocol_type(s("connect")),
    )?;
    client.send(&format!("{group}, no common protocol"), 9, &join(group, "stranger", &["odd"]))?;
    client.send(&format!("{group}, an unknown member leaves"), 5, &leave(group, &[("stranger", None)]))?;
    for (label, topic, partitions) in
        [("subscribed", TOPIC, &[2, 99][..]), ("not subscribed", OTHER, &[0]), ("unknown topic", "absent", &[0])]
    {
        client.send(&format!("{group}, {label}"), 0, &forget(group, topic, partitions))?;
    }
    sorted(client, &format!("{group}, all"), 8, &fetch(group, None))
}

/// Sends an OffsetFetch request, and sorts the topics and partitions of the response.
fn sorted(client: &mut Client, label: &str, version: i16, request: &OffsetFetchRequest) -> Result<()> {
    client
        .send_sorted(label, version, request, |response| {
            response.topics.sort_by_key(|topic| topic.name.clone());
            response.topics.iter_mut().for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
            for group in &mut response.groups {
                group.topics.sort_by_key(|topic| topic.name.clone());
                group.topics.iter_mut().for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
            }
        })
        .map(drop)
}

fn lists(client: &mut Client) -> Result<()> {
    let filters: [(&[&str], &[&str]); 9] = [
        (&[], &[]),
        (&["Stable"], &[]),
        (&["preparingrebalance", "COMPLETINGREBALANCE"], &[]),
        (&["Empty"], &["classic"]),
        (&["Dead"], &[]),
        (&["Stable", "odd"], &[]),
        (&[], &["consumer"]),
        (&["Assigning", "Reconciling"], &["consumer", "classic", "share"]),
        (&[], &["odd", "classic"]),
    ];
    for (states, types) in filters {
        for version in [4, 5] {
            let request = ListGroupsRequest::default().with_states_filter(states.iter().map(|it| s(it)).collect());
            let request =
                if version == 5 { request.with_types_filter(types.iter().map(|it| s(it)).collect()) } else { request };
            client.send_sorted(&format!("in each state, {states:?} {types:?}"), version, &request, |response| {
                response.groups.sort_by_key(|group| group.group_id.0.clone());
            })?;
        }
    }
    Ok(())
}

/// OffsetFetch in every version, for one group and for several at once.
fn fetches(client: &mut Client) -> Result<()> {
    for version in 1..=7 {
        for (group, partitions) in [
            ("in-stable", Some(&[0, 1, 7][..])),
            ("in-stable", Some(&[])),
            ("in-stable", None),
            ("in-none", Some(&[0])),
        ] {
            let topics = partitions.map(|it| {
                vec![OffsetFetchRequestTopic::default().with_name(name(TOPIC)).with_partition_indexes(it.into())]
            });
            let request = OffsetFetchRequest::default().with_group_id(GroupId(s(group))).with_topics(topics);
            let request = if version == 7 { request.with_require_stable(true) } else { request };
            sorted(client, &format!("{group} {partitions:?}"), version, &request)?;
        }
    }
    let several = GROUPS.iter().flat_map(|group| fetch(group, Some(&[0, 1])).groups).collect();
    let several = OffsetFetchRequest::default().with_groups(several);
    for version in [8, 9] {
        sorted(client, "several groups", version, &several)?;
        sorted(client, "several groups, require stable", version, &several.clone().with_require_stable(true))?;
    }
    for (member, epoch) in [(None, -1), (Some(""), -1), (Some("stranger"), -1), (Some("stranger"), 1), (None, 1)] {
        let mut request = fetch("in-stable", Some(&[0]));
        for group in &mut request.groups {
            group.member_id = member.map(s);
            group.member_epoch = epoch;
        }
        sorted(client, &format!("as member {member:?} with epoch {epoch}"), 9, &request)?;
    }
    Ok(())
}
