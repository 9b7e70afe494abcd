//! Consumer groups (KIP-848): members join, reconcile their assignments, are fenced and leave. The scenarios also
//! cover regex subscriptions, static members, group configurations, and groups that mix classic and KIP-848 members.

mod mixed;
mod patterns;

use anyhow::Result;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse, DeleteGroupsRequest, DescribeGroupsRequest, GroupId, ListGroupsRequest,
    OffsetCommitRequest, OffsetFetchRequest,
};
use uuid::Uuid;

use super::client::Client;
use super::requests::{LONG_TIMEOUT_MS, name, s, set, topic};
use crate::wait::{self, ready_if};

const TOPIC: &str = "consumed";
const OTHER: &str = "consumed-too";
/// The resource type of group configurations.
const GROUP: i8 = 32;

pub fn run(client: &mut Client) -> Result<()> {
    run_reproducible(client)?;
    patterns::expressions(client)?;
    list_groups(client)
}

/// Runs only the reproducible scenarios: those that write the same records to `__consumer_offsets` on every run.
pub fn run_reproducible(client: &mut Client) -> Result<()> {
    client.create(&[topic(TOPIC, 4), topic(OTHER, 2)])?;
    // Recorded responses have numbered placeholders instead of random ids. Look up the topic ids now, so that each
    // topic gets the same number for Ottla and Apache Kafka.
    client.id(TOPIC)?;
    client.id(OTHER)?;
    rejected(client)?;
    for version in 0..=1 {
        one_member(client, version)?;
    }
    three_members(client)?;
    several_topics(client)?;
    static_members(client)?;
    offsets(client)?;
    group_configs(client)?;
    rebalance_timeout(client)?;
    patterns::resolution(client)?;
    mixed::run(client)
}

fn heartbeat(group: &str, member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(s(group)))
        .with_member_id(s(member))
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(-1)
        .with_instance_id(None)
        .with_rack_id(None)
        .with_subscribed_topic_names(None)
        .with_subscribed_topic_regex(None)
        .with_server_assignor(None)
        .with_topic_partitions(None)
}

fn joins(group: &str, member: &str, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
    heartbeat(group, member, 0)
        .with_rebalance_timeout_ms(LONG_TIMEOUT_MS)
        .with_subscribed_topic_names(Some(topics.iter().map(|topic| name(topic)).collect()))
        .with_topic_partitions(Some(vec![]))
}

fn owns(request: ConsumerGroupHeartbeatRequest, topics: &[(Uuid, &[i32])]) -> ConsumerGroupHeartbeatRequest {
    let owned = topics.iter().map(|(topic, partitions)| {
        TopicPartitions::default().with_topic_id(*topic).with_partitions(partitions.to_vec())
    });
    request.with_topic_partitions(Some(owned.collect()))
}

fn send(
    client: &mut Client,
    label: &str,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<Option<ConsumerGroupHeartbeatResponse>> {
    send_version(client, label, 1, request)
}

fn send_version(
    client: &mut Client,
    label: &str,
    version: i16,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<Option<ConsumerGroupHeartbeatResponse>> {
    let ids = [client.id(TOPIC)?, client.id(OTHER)?];
    client.send_sorted(label, version, request, |response| {
        for topic in response.assignment.iter_mut().flat_map(|it| &mut it.topic_partitions) {
            topic.partitions.sort_unstable();
        }
        if let Some(assignment) = &mut response.assignment {
            assignment.topic_partitions.sort_by_key(|it| ids.iter().position(|id| *id == it.topic_id));
        }
    })
}

fn sort(response: &mut ConsumerGroupDescribeResponse) {
    response.groups.sort_by_key(|group| group.group_id.0.clone());
    for group in &mut response.groups {
        // Sort by id length first. Ids that the coordinator generates are long and random, so those members come last.
        group.members.sort_by_key(|it| (it.member_id.len(), it.member_id.clone()));
        for member in &mut group.members {
            member.subscribed_topic_names.sort();
            for assignment in [&mut member.assignment, &mut member.target_assignment] {
                assignment.topic_partitions.sort_by_key(|it| it.topic_name.clone());
                assignment.topic_partitions.iter_mut().for_each(|it| it.partitions.sort_unstable());
            }
        }
    }
}

fn describes(groups: &[&str]) -> ConsumerGroupDescribeRequest {
    let groups = groups.iter().map(|group| GroupId(s(group))).collect();
    ConsumerGroupDescribeRequest::default().with_group_ids(groups)
}

fn describe(client: &mut Client, label: &str, group: &str) -> Result<()> {
    for version in 0..=1 {
        client.send_sorted(label, version, &describes(&[group]).with_include_authorized_operations(true), sort)?;
    }
    Ok(())
}

/// Sends invalid heartbeats in ConsumerGroupHeartbeat v0 and v1.
fn rejected(client: &mut Client) -> Result<()> {
    let id = client.id(TOPIC)?;
    let good = joins("refused", "me", &[TOPIC]);
    let bad = [
        ("an empty group id", good.clone().with_group_id(GroupId(s("")))),
        ("a blank group", good.clone().with_group_id(GroupId(s("  ")))),
        ("no member id, at a positive epoch", heartbeat("refused", "", 3)),
        ("no member id, leaving", heartbeat("refused", "", -1)),
        ("a blank member id, leaving", heartbeat("refused", " ", -1)),
        ("an empty instance id", good.clone().with_instance_id(Some(s("")))),
        ("a blank rack id", good.clone().with_rack_id(Some(s(" ")))),
        ("no timeout", good.clone().with_rebalance_timeout_ms(-1)),
        ("null partitions", good.clone().with_topic_partitions(None)),
        ("owned partitions", owns(good.clone(), &[(id, &[0])])),
        ("nothing subscribed", good.clone().with_subscribed_topic_names(None)),
        ("temporary leave without an instance id", heartbeat("refused", "me", -2)),
        ("an invalid epoch", heartbeat("refused", "me", -3)),
        ("an unknown assignor", good.clone().with_server_assignor(Some(s("odd")))),
        ("an empty assignor", good.clone().with_server_assignor(Some(s("")))),
        ("an assignor in capitals", good.clone().with_server_assignor(Some(s("RANGE")))),
        ("heartbeat to an unknown group", heartbeat("refused", "me", 5)),
        ("leaves an unknown group", heartbeat("refused", "me", -1)),
        ("temporary leave of an unknown group", heartbeat("refused", "me", -2).with_instance_id(Some(s("i")))),
    ];
    for version in 0..=1 {
        for (label, request) in &bad {
            send_version(client, label, version, request)?;
        }
    }
    // Send this only in v1, where the client must generate the member id. In v0 an empty id is valid.
    send(client, "joins without a member id", &good.with_member_id(s("")))?;
    describe(client, "an unknown group", "refused")?;
    describe(client, "of an empty name", "")?;
    for version in 0..=1 {
        client.send("an empty group list", version, &describes(&[]))?;
        client.send_sorted("several groups", version, &describes(&["refused", "", "another"]), sort)?;
    }
    Ok(())
}

/// A member joins, heartbeats, changes its subscription and leaves. Requests with a wrong member id or epoch are
/// rejected.
fn one_member(client: &mut Client, version: i16) -> Result<()> {
    let (id, group) = (client.id(TOPIC)?, &format!("c-alone-{version}"));
    let for_version = |request: ConsumerGroupHeartbeatRequest| match version {
        0 => request.with_member_id(s("")),
        _ => request,
    };
    let Some(joined) = send_version(client, "joins", version, &for_version(joins(group, "me", &[TOPIC])))? else {
        return Ok(());
    };
    let member = joined.member_id.unwrap_or_default();
    let me = member.as_str();
    let all: &[i32] = &[0, 1, 2, 3];
    describe(client, "one member", group)?;
    let steps = [
        ("heartbeat", heartbeat(group, me, 2)),
        ("with its partitions", owns(heartbeat(group, me, 2), &[(id, all)])),
        ("with all fields", owns(joins(group, me, &[TOPIC]).with_member_epoch(2), &[(id, all)])),
        ("a future epoch", heartbeat(group, me, 3)),
        ("a stale epoch", heartbeat(group, me, 1)),
        ("a stale epoch, with its partitions", owns(heartbeat(group, me, 1), &[(id, all)])),
        ("a stale epoch again", heartbeat(group, me, 0).with_member_epoch(1)),
        ("an unknown member", heartbeat(group, "stranger", 2)),
        ("an unknown member leaves", heartbeat(group, "stranger", -1)),
        ("an unknown instance id", heartbeat(group, me, 2).with_instance_id(Some(s("one")))),
        ("another assignor", heartbeat(group, me, 2).with_server_assignor(Some(s("range")))),
        ("another rack", heartbeat(group, me, 2).with_rack_id(Some(s("r1")))),
        ("another timeout", heartbeat(group, me, 2).with_rebalance_timeout_ms(5_000)),
        ("an empty subscription", heartbeat(group, me, 2).with_subscribed_topic_names(Some(vec![]))),
    ];
    for (label, request) in &steps {
        send_version(client, label, version, request)?;
    }
    describe(client, "of a member with an empty subscription", group)?;
    let steps = [
        ("revokes partitions", owns(heartbeat(group, me, 2), &[])),
        ("heartbeat at the new epoch", heartbeat(group, me, 3)),
        (
            "two topics, one unknown",
            heartbeat(group, me, 3).with_subscribed_topic_names(Some(vec![name(OTHER), name("no-such-topic")])),
        ),
        (
            "the same subscription in another order",
            heartbeat(group, me, 4).with_subscribed_topic_names(Some(vec![name("no-such-topic"), name(OTHER)])),
        ),
        ("joins again", joins(group, me, &[TOPIC, OTHER])),
        ("joins once more", joins(group, me, &[TOPIC, OTHER])),
    ];
    for (label, request) in &steps {
        send_version(client, label, version, request)?;
    }
    describe(client, "of two topics", group)?;
    // Send DescribeGroups for this consumer group, although that API supports only classic groups.
    for version in [5, 6] {
        client.send(
            "a consumer group",
            version,
            &DescribeGroupsRequest::default().with_groups(vec![GroupId(s(group))]),
        )?;
    }
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(s(group))]);
    client.send("with a member", 2, &delete)?;
    send_version(client, "leaves", version, &heartbeat(group, me, -1))?;
    send_version(client, "leaves again", version, &heartbeat(group, me, -1))?;
    send_version(client, "heartbeat after leaving", version, &heartbeat(group, me, 5))?;
    describe(client, "empty", group)?;
    send_version(client, "returns", version, &joins(group, "me too", &[TOPIC]).with_server_assignor(Some(s("range"))))?;
    send_version(client, "leaves", version, &heartbeat(group, "me too", -1))?;
    client.send("without members", 2, &delete)?;
    describe(client, "deleted", group)?;
    send_version(client, "of a deleted group", version, &heartbeat(group, me, 5))?;
    Ok(())
}

/// A second and a third member join and leave. Each partition has at most one owner at every step.
fn three_members(client: &mut Client) -> Result<()> {
    let (id, group) = (client.id(TOPIC)?, "c-two");
    send(client, "the first", &joins(group, "a", &[TOPIC]))?;
    send(client, "the second", &joins(group, "b", &[TOPIC]))?;
    describe(client, "the first must revoke", group)?;
    let steps = [
        ("the second waits", heartbeat(group, "b", 3)),
        ("the first gets its new assignment", heartbeat(group, "a", 2)),
        ("the first has not revoked yet", owns(heartbeat(group, "a", 2), &[(id, &[0, 1, 2, 3])])),
        ("the second still waits", owns(heartbeat(group, "b", 3), &[])),
        ("the first has revoked", owns(heartbeat(group, "a", 2), &[(id, &[0, 1])])),
        ("the second gets the assignment", heartbeat(group, "b", 3)),
        ("the first lost the response", owns(heartbeat(group, "a", 2), &[(id, &[0, 1])])),
        (
            "the first lost the response and still has a revoked partition",
            owns(heartbeat(group, "a", 2), &[(id, &[0, 1, 2])]),
        ),
    ];
    for (label, request) in &steps {
        send(client, label, request)?;
    }
    describe(client, "both have their partitions", group)?;
    send(client, "the third", &joins(group, "c", &[TOPIC]))?;
    describe(client, "three, reconciling", group)?;
    send(client, "the first heartbeats after the third joined", &heartbeat(group, "a", 3))?;
    send(client, "the second heartbeats after the third joined", &heartbeat(group, "b", 3))?;
    send(client, "the third waits", &heartbeat(group, "c", 4))?;
    describe(client, "three, revoking", group)?;
    // Each member revokes what is not in its target assignment.
    for member in ["a", "b"] {
        let response = client.call(1, &describes(&[group]))?;
        let members = response.groups.iter().flat_map(|group| &group.members);
        let mine = members.filter(|it| &*it.member_id == member).flat_map(|it| &it.target_assignment.topic_partitions);
        let kept: Vec<i32> = mine.flat_map(|it| it.partitions.clone()).collect();
        send(client, "revokes partitions", &owns(heartbeat(group, member, 3), &[(id, &kept)]))?;
    }
    send(client, "the third gets the assignment", &heartbeat(group, "c", 4))?;
    describe(client, "three, stable", group)?;
    send(client, "the second leaves", &heartbeat(group, "b", -1))?;
    describe(client, "one has left", group)?;
    send(client, "the first gets more", &heartbeat(group, "a", 4))?;
    send(client, "the third gets more", &heartbeat(group, "c", 4))?;
    describe(client, "two are left", group)?;
    // Rejoin as a fenced member would: with the same member id, epoch 0 and no partitions.
    send(client, "the first joins again", &joins(group, "a", &[TOPIC]))?;
    describe(client, "after a member joined again", group)?;
    for member in ["a", "c"] {
        send(client, "leaves", &heartbeat(group, member, -1))?;
    }
    Ok(())
}

/// Members with different subscriptions, with both assignors.
fn several_topics(client: &mut Client) -> Result<()> {
    for assignor in ["uniform", "range"] {
        let group = &format!("c-{assignor}");
        let joins = |member, topics: &[&str]| joins(group, member, topics).with_server_assignor(Some(s(assignor)));
        send(client, "subscribes to both topics", &joins("a", &[TOPIC, OTHER]))?;
        send(client, "subscribes to one topic", &joins("b", &[TOPIC]))?;
        send(client, "subscribes to the other topic", &joins("c", &[OTHER]))?;
        send(client, "subscribes to nothing", &joins("d", &[]))?;
        send(client, "subscribes to an unknown topic", &joins("e", &["no-such-topic"]))?;
        describe(client, "five members", group)?;
        send(client, "gets its new assignment", &heartbeat(group, "a", 2))?;
        send(client, "has revoked all partitions", &owns(heartbeat(group, "a", 2), &[]))?;
        for member in ["b", "c", "d"] {
            let response = client.call(1, &describes(&[group]))?;
            let members = response.groups.iter().flat_map(|group| &group.members);
            let epoch = members.filter(|it| &*it.member_id == member).map(|it| it.member_epoch).max().unwrap_or(0);
            send(client, "gets the assignment", &heartbeat(group, member, epoch))?;
        }
        describe(client, "five members, after heartbeats", group)?;
        for member in ["a", "b", "c", "d", "e"] {
            send(client, "leaves", &heartbeat(group, member, -1))?;
        }
    }
    Ok(())
}

/// Static members leave temporarily, return, are replaced and are fenced.
fn static_members(client: &mut Client) -> Result<()> {
    let (id, group) = (client.id(TOPIC)?, "c-static");
    let as_static = |request: ConsumerGroupHeartbeatRequest, who: &str| request.with_instance_id(Some(s(who)));
    let steps = [
        ("joins", as_static(joins(group, "a1", &[TOPIC]), "a")),
        ("another with the instance id", as_static(joins(group, "a2", &[TOPIC]), "a")),
        ("heartbeat", as_static(heartbeat(group, "a1", 2), "a")),
        ("heartbeat without the instance id", heartbeat(group, "a1", 2)),
        ("heartbeat of the other", as_static(heartbeat(group, "a2", 2), "a")),
        ("another leaves", as_static(heartbeat(group, "a2", -1), "a")),
        ("leaves temporarily", as_static(heartbeat(group, "a1", -2), "a")),
    ];
    for (label, request) in &steps {
        send(client, label, request)?;
    }
    describe(client, "left temporarily", group)?;
    let steps = [
        ("heartbeat after a temporary leave", as_static(heartbeat(group, "a1", 2), "a")),
        ("leaves temporarily again", as_static(heartbeat(group, "a1", -2), "a")),
        ("a second member joins", as_static(joins(group, "b1", &[TOPIC]), "b")),
    ];
    for (label, request) in &steps {
        send(client, label, request)?;
    }
    describe(client, "one left temporarily, another waits", group)?;
    let steps = [
        ("returns", as_static(joins(group, "a2", &[TOPIC]), "a")),
        ("the replaced member", as_static(heartbeat(group, "a1", 2), "a")),
        ("the replaced member leaves", as_static(heartbeat(group, "a1", -1), "a")),
        ("gets the partitions to revoke", as_static(heartbeat(group, "a2", 3), "a")),
        ("heartbeat at the previous epoch", as_static(heartbeat(group, "a2", 2), "a")),
        ("revokes partitions", as_static(owns(heartbeat(group, "a2", 2), &[(id, &[0, 1])]), "a")),
        ("the second gets the assignment", as_static(heartbeat(group, "b1", 3), "b")),
    ];
    for (label, request) in &steps {
        send(client, label, request)?;
    }
    describe(client, "returned", group)?;
    let steps = [
        ("leaves temporarily", as_static(heartbeat(group, "a2", -2), "a")),
        ("returns with the same subscription", as_static(joins(group, "a2", &[TOPIC]), "a")),
        ("joins while the instance id is in use", as_static(joins(group, "a3", &[OTHER]), "a")),
        ("leaves temporarily", as_static(heartbeat(group, "a2", -2), "a")),
        ("returns with another subscription", as_static(joins(group, "a3", &[OTHER]), "a")),
        ("the second heartbeats after the subscription change", as_static(heartbeat(group, "b1", 3), "b")),
        ("leaves permanently", as_static(heartbeat(group, "a3", -1), "a")),
        ("leaves permanently", as_static(heartbeat(group, "b1", -1), "b")),
    ];
    for (label, request) in &steps {
        send(client, label, request)?;
    }
    describe(client, "all members have left", group)
}

fn commit(group: &str, member: &str, epoch: i32, offset: i64) -> OffsetCommitRequest {
    let partition =
        |index| OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(offset);
    let topic =
        OffsetCommitRequestTopic::default().with_name(name(TOPIC)).with_partitions((0..4).map(partition).collect());
    OffsetCommitRequest::default()
        .with_group_id(GroupId(s(group)))
        .with_member_id(s(member))
        .with_generation_id_or_member_epoch(epoch)
        .with_topics(vec![topic])
}

fn fetch(group: &str, member: Option<&str>, epoch: i32) -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopics::default().with_name(name(TOPIC)).with_partition_indexes(vec![0, 1, 9]);
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(s(group)))
        .with_member_id(member.map(s))
        .with_member_epoch(epoch)
        .with_topics(Some(vec![topic]));
    OffsetFetchRequest::default().with_groups(vec![group])
}

/// Sends OffsetCommit and OffsetFetch as known and unknown members, with current and stale epochs.
fn offsets(client: &mut Client) -> Result<()> {
    let (id, group) = (client.id(TOPIC)?, "c-offsets");
    send(client, "joins", &joins(group, "a", &[TOPIC]))?;
    send(client, "another joins", &joins(group, "b", &[TOPIC]))?;
    send(client, "gets its new assignment", &heartbeat(group, "a", 2))?;
    let cases = [
        ("as a member", "a", 2),
        ("a future epoch", "a", 3),
        ("a stale epoch", "a", 1),
        ("as the other", "b", 3),
        ("as the other, with a stale epoch", "b", 2),
        ("as an unknown member", "stranger", 2),
        ("as a non-member", "", -1),
        ("a member id without an epoch", "a", -1),
        ("at epoch 0", "a", 0),
    ];
    for (label, member, epoch) in cases {
        for version in [2, 8, 9] {
            client.send(label, version, &commit(group, member, epoch, i64::from(version)))?;
        }
        let mut by_id = commit(group, member, epoch, 10);
        by_id.topics.iter_mut().for_each(|topic| *topic = topic.clone().with_name(name("")).with_topic_id(id));
        client.send(label, 10, &by_id)?;
        let member = (!member.is_empty()).then_some(member);
        client.send(label, 8, &fetch(group, None, -1))?;
        client.send(label, 9, &fetch(group, member, epoch))?;
    }
    client.send("without an epoch", 9, &fetch(group, Some("a"), -1))?;
    client.send("without a member", 9, &fetch(group, None, 2))?;
    // Revoking the partitions bumps the member's epoch. The member then commits and fetches with its previous epoch.
    send(client, "revokes partitions", &owns(heartbeat(group, "a", 2), &[(id, &[0, 1])]))?;
    client.send("at the previous epoch", 9, &commit(group, "a", 2, 20))?;
    client.send("at the previous epoch", 9, &fetch(group, Some("a"), 2))?;
    send(client, "the other gets the assignment", &heartbeat(group, "b", 3))?;
    client.send("the other", 9, &commit(group, "b", 3, 30))?;
    client.send("the other at its previous epoch", 9, &commit(group, "b", 2, 30))?;
    let delete_offsets = |topic: &str| {
        use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
        let topic = OffsetDeleteRequestTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![OffsetDeleteRequestPartition::default()]);
        kafka_protocol::messages::OffsetDeleteRequest::default()
            .with_group_id(GroupId(s(group)))
            .with_topics(vec![topic])
    };
    client.send("of a topic that is consumed", 0, &delete_offsets(TOPIC))?;
    client.send("of another topic", 0, &delete_offsets(OTHER))?;
    for member in ["a", "b"] {
        send(client, "leaves", &heartbeat(group, member, -1))?;
    }
    client.send("as a non-member of an empty group", 9, &commit(group, "", -1, 40))?;
    client.send("as a member that has left", 9, &commit(group, "a", 3, 50))?;
    client.send("as a non-member of an empty group", 9, &fetch(group, None, -1))?;
    client.send("of an empty group", 0, &delete_offsets(TOPIC))?;
    Ok(())
}

/// A member that does not revoke partitions within its rebalance timeout is removed.
fn rebalance_timeout(client: &mut Client) -> Result<()> {
    let group = "c-late";
    send(client, "joins", &joins(group, "a", &[TOPIC]).with_rebalance_timeout_ms(300))?;
    send(client, "another joins", &joins(group, "b", &[TOPIC]))?;
    send(client, "gets its new assignment", &heartbeat(group, "a", 2))?;
    until_epoch(client, group, 4)?;
    describe(client, "one member was removed", group)?;
    send(client, "too late", &owns(heartbeat(group, "a", 2), &[]))?;
    send(client, "the remaining member gets the partitions", &heartbeat(group, "b", 3))?;
    send(client, "leaves", &heartbeat(group, "b", -1))?;
    Ok(())
}

/// Sets valid and invalid group configurations, and observes their effect on heartbeats and assignments.
fn group_configs(client: &mut Client) -> Result<()> {
    let group = "c-configured";
    // The script sets `group.consumer.max.session.timeout.ms` to `LONG_TIMEOUT_MS`.
    let too_long = (LONG_TIMEOUT_MS + 1).to_string();
    for (key, values) in [
        ("consumer.session.timeout.ms", &["45000", "44999", too_long.as_str(), "1", "x", "50000"][..]),
        ("consumer.heartbeat.interval.ms", &["4999", "15001", "0", "5000", "8000"]),
        ("consumer.assignment.interval.ms", &["-1", "15001", "0", "15000"]),
        ("consumer.assignor.offload.enable", &["false"]),
        ("consumer.nothing", &["1"]),
    ] {
        for value in values {
            client.send(&format!("{key} {value}"), 1, &set(GROUP, group, &[(key, 0, Some(value))]))?;
        }
    }
    client.send("without a name", 1, &set(GROUP, "", &[("consumer.session.timeout.ms", 0, Some("45000"))]))?;
    client.settle()?;
    send(client, "joins", &joins(group, "a", &[TOPIC]))?;
    send(client, "another joins before the assignment interval", &joins(group, "b", &[TOPIC]))?;
    describe(client, "no new target assignment yet", group)?;
    send(client, "heartbeat in the meantime", &heartbeat(group, "a", 2))?;
    client.call(1, &set(GROUP, group, &[("consumer.assignment.interval.ms", 0, Some("0"))]))?;
    client.settle()?;
    send(client, "after the new target assignment", &heartbeat(group, "a", 2))?;
    describe(client, "a new target assignment", group)?;
    client.call(1, &set(GROUP, group, &[("consumer.heartbeat.interval.ms", 1, None)]))?;
    client.settle()?;
    send(client, "gets the default heartbeat interval", &heartbeat(group, "a", 2))?;
    for member in ["a", "b"] {
        send(client, "leaves", &heartbeat(group, member, -1))?;
    }
    Ok(())
}

/// ListGroups by type and state.
fn list_groups(client: &mut Client) -> Result<()> {
    send(client, "a group with a member", &joins("c-listed", "a", &[TOPIC]))?;
    send(client, "another that reconciles", &joins("c-listed-too", "a", &[TOPIC]))?;
    send(client, "another that reconciles", &joins("c-listed-too", "b", &[TOPIC]))?;
    let filters: [(&str, &[&str], &[&str]); 8] = [
        ("all", &[], &[]),
        ("consumer groups", &[], &["consumer"]),
        ("a type in capitals", &[], &["CONSUMER"]),
        ("both types", &[], &["classic", "consumer"]),
        ("stable ones", &["Stable"], &["consumer"]),
        ("reconciling ones", &["reconciling"], &[]),
        ("empty consumer groups", &["Empty"], &["consumer"]),
        ("assigning ones", &["Assigning"], &["consumer"]),
    ];
    for (label, states, types) in filters {
        let request = ListGroupsRequest::default()
            .with_states_filter(states.iter().map(|it| s(it)).collect())
            .with_types_filter(types.iter().map(|it| s(it)).collect());
        client.send_sorted(label, 5, &request, |response| {
            response.groups.sort_by_key(|group| group.group_id.0.clone())
        })?;
    }
    client.send_sorted("all", 3, &ListGroupsRequest::default(), |response| {
        response.groups.sort_by_key(|group| group.group_id.0.clone())
    })?;
    Ok(())
}

/// Waits until the group epoch is at least `epoch`. Sends no heartbeats: the coordinator must bump the epoch on its
/// own.
fn until_epoch(client: &mut Client, group: &str, epoch: i32) -> Result<()> {
    wait::until(std::time::Duration::from_secs(30), || {
        let groups = client.call(1, &describes(&[group]))?.groups;
        ready_if!(groups.iter().any(|it| it.group_epoch >= epoch), "{group} did not reach epoch {epoch}")
    })
}
