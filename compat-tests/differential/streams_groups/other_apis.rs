//! Offsets of streams groups, their administration, and the other group protocols meeting them.

use anyhow::Result;
use serde_json::{Value as Json, json};

use super::super::client::Client;
use super::super::generated::sorted;
use super::requests::*;
use crate::schema::json::body;

pub fn run(client: &mut Client) -> Result<()> {
    offsets(client)?;
    other_protocols(client)?;
    let filters = [json!({}), json!({"TypesFilter": ["Streams"], "StatesFilter": ["not_ready", "Assigning"]})];
    filters.iter().try_for_each(|filter| request(client, "groups", 16, 5, filter))
}

pub fn delete(client: &mut Client, label: &str, group: &str) -> Result<()> {
    request(client, label, 42, 2, &json!({"GroupsNames": [group]}))
}

fn commit(group: &str, member: &str, epoch: i32, partition: i32) -> Json {
    let partitions = json!([{"PartitionIndex": partition, "CommittedOffset": 10 + epoch}]);
    let topics = json!([{"Name": INPUT, "Partitions": partitions}]);
    json!({"GroupId": group, "MemberId": member, "GenerationIdOrMemberEpoch": epoch, "Topics": topics})
}

fn fetch(client: &mut Client, label: &str, group: &str, member: Option<&str>, epoch: i32) -> Result<()> {
    request(
        client,
        label,
        9,
        9,
        &json!({"Groups": [{"GroupId": group, "MemberId": member, "MemberEpoch": epoch, "Topics": null}]}),
    )
}

fn offsets(client: &mut Client) -> Result<()> {
    let group = "s-offsets";
    send(client, "joins", &joins(group, "a"))?;
    send(client, "another joins", &joins(group, "b"))?;
    send(client, "has given up tasks", &owns(beat(group, "a", 2), &[0, 1], &[]))?;
    let cases = [
        ("as a member", "a", 3, 0),
        ("for another's task", "a", 3, 3),
        ("at its previous epoch", "a", 2, 1),
        ("at its previous epoch, for a lost task", "a", 2, 2),
        ("before it had the task", "a", 1, 0),
        ("at a future epoch", "a", 4, 0),
        ("as an unknown member", "c", 3, 0),
        ("as a non-member", "", -1, 0),
    ];
    for (label, member, epoch, partition) in cases {
        for version in [8, 9] {
            request(client, label, 8, version, &commit(group, member, epoch, partition))?;
        }
        fetch(client, label, group, Some(member).filter(|it| !it.is_empty()), epoch)?;
    }
    let delete_offsets =
        |topic| json!({"GroupId": group, "Topics": [{"Name": topic, "Partitions": [{"PartitionIndex": 0}]}]});
    request(client, "of a source", 47, 0, &delete_offsets(INPUT))?;
    request(client, "of a changelog", 47, 0, &delete_offsets(CHANGELOG))?;
    delete(client, "with members", group)?;
    for member in ["a", "b"] {
        send(client, "leaves", &beat(group, member, -1))?;
    }
    request(client, "of an empty group", 47, 0, &delete_offsets(INPUT))?;
    request(client, "to an empty group", 8, 9, &commit(group, "", -1, 2))?;
    fetch(client, "of an empty group", group, None, -1)?;
    delete(client, "empty", group)?;
    fetch(client, "of a deleted group", group, None, -1)
}

fn other_protocols(client: &mut Client) -> Result<()> {
    let group = "s-migrating";
    request(client, "creates a simple group", 8, 9, &commit(group, "", -1, 0))?;
    describe(client, "a classic group", group)?;
    send(client, "to a classic group", &beat(group, "a", 2))?;
    send(client, "replaces the classic group", &joins(group, "a"))?;
    fetch(client, "after the migration", group, None, -1)?;
    let classic = json!({"GroupId": group, "MemberId": "a", "GenerationId": 2});
    let join = json!({
        "GroupId": group, "SessionTimeoutMs": 600_000, "RebalanceTimeoutMs": 600_000, "ProtocolType": "consumer",
        "Protocols": [{"Name": "stream"}],
    });
    let consumer = json!({
        "GroupId": group, "MemberId": "c", "RebalanceTimeoutMs": 1, "SubscribedTopicNames": [], "TopicPartitions": [],
    });
    for label in ["with a member", "empty"] {
        request(client, label, 12, 4, &classic)?;
        request(client, label, 14, 5, &classic)?;
        request(client, label, 13, 5, &json!({"GroupId": group, "Members": [{"MemberId": "a"}]}))?;
        request(client, label, 15, 6, &json!({"Groups": [group]}))?;
        request(client, label, 68, 1, &consumer)?;
        request(client, label, 69, 1, &json!({"GroupIds": [group]}))?;
        // The error code tells whether the group was replaced. The rest has a random member id.
        client.send_body(label, 11, 9, &body(11, 9, &join)?, |response| {
            sorted(response).lines().into_iter().filter(|line| line.starts_with("errorcode")).collect()
        })?;
        send(client, "leaves", &beat(group, "a", -1))?;
    }
    fetch(client, "after the migration back", group, None, -1)?;
    request(client, "a consumer group", 68, 1, &with(consumer, json!({"GroupId": "s-consumers"})))?;
    send(client, "to a consumer group", &joins("s-consumers", "a"))
}
