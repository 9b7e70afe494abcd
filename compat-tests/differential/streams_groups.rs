//! Streams groups (KIP-1071): members join, get tasks and leave; internal topics are created; statuses are reported.
//!
//! Apache Kafka's assignor breaks ties by hash order, so the scenarios have none. It describes the partition counts of
//! internal topics only after a group's second write, so the scenarios make one first.

mod other_apis;
mod requests;
mod rights;
mod topologies;

use std::path::Path;

use anyhow::Result;
use serde_json::json;

use self::requests::*;
use super::client::{Client, Step};
use super::groups::wait_for_coordinators;
use super::requests::{LONG_TIMEOUT_MS, set, topic};
use crate::kit::{Broker, Kind, Layout};

/// The resource type of group configurations.
const GROUP: i8 = 32;

/// Assigns tasks at once, and lets no session expire.
pub fn layout(layout: Layout) -> Layout {
    let session_timeout = LONG_TIMEOUT_MS.to_string();
    layout
        .with("group.streams.initial.rebalance.delay.ms", "0")
        .with("group.streams.assignment.interval.ms", "0")
        .with("group.streams.session.timeout.ms", &session_timeout)
        .with("group.streams.max.session.timeout.ms", &session_timeout)
        .with("group.streams.max.size", "3")
}

pub fn run(kind: Kind, dir: &Path, base: Layout) -> Result<Vec<Step>> {
    let (layout, users_port) = super::rights::with_users(layout(base))?;
    let broker = Broker::start(kind, dir, layout)?;
    let address = broker.address();
    let client = &mut Client::new(broker)?;
    client.start_part("streams");
    wait_for_coordinators(client, &["", "a", "b", "c"])?;
    run_reproducible(client)?;
    rejected(client)?;
    topologies::run(client, &address)?;
    group_configs(client)?;
    other_apis::run(client)?;
    rights::run(client, users_port)?;
    Ok(client.take_steps())
}

/// Runs the scenarios that write the same records to `__consumer_offsets` on every run.
pub fn run_reproducible(client: &mut Client) -> Result<()> {
    client.create(&[topic(INPUT, 4), topic(CHANGELOG, 4)])?;
    client.settle()?;
    for version in 0..=1 {
        let group = &format!("s-one-{version}");
        send_version(client, "joins", version, &joins(group, "a"))?;
        send_version(client, "reports its tasks", version, &owns(beat(group, "a", 2), &[0, 1, 2, 3], &[]))?;
        send_version(client, "joins again", version, &joins(group, "a"))?;
        send_version(client, "names a rack", version, &with(beat(group, "a", 2), json!({"RackId": "r"})))?;
        describe(client, "one member", group)?;
        send_version(client, "leaves", version, &beat(group, "a", -1))?;
        describe(client, "empty", group)?;
    }
    standbys(client)?;
    static_members(client)?;
    endpoints(client)?;
    other_apis::delete(client, "empty", "s-one-0")
}

fn rejected(client: &mut Client) -> Result<()> {
    let good = || joins("s-refused", "a");
    let task = json!([{"SubtopologyId": "0", "Partitions": [0]}]);
    let cases = [
        ("no member id", joins("s-refused", " ")),
        ("no group id", joins("", "a")),
        ("an empty instance id", with(good(), json!({"InstanceId": ""}))),
        ("an empty rack", with(good(), json!({"RackId": ""}))),
        ("no timeout", with(good(), json!({"RebalanceTimeoutMs": -1}))),
        ("no topology", with(good(), json!({"Topology": null}))),
        ("null tasks", with(good(), json!({"ActiveTasks": null, "StandbyTasks": null, "WarmupTasks": null}))),
        ("active tasks", with(good(), json!({"ActiveTasks": task}))),
        ("standby tasks", with(good(), json!({"StandbyTasks": task}))),
        ("warm-up tasks", with(good(), json!({"WarmupTasks": task}))),
        ("one kind of tasks", with(beat("s-refused", "a", 2), json!({"ActiveTasks": task}))),
        ("a topology without a join", with(good(), json!({"MemberEpoch": 2}))),
        ("a temporary leave without an instance id", beat("s-refused", "a", -2)),
        ("epoch -3", beat("s-refused", "a", -3)),
        ("no such group", beat("s-refused", "a", 2)),
        ("leaves no such group", beat("s-refused", "a", -1)),
    ];
    for (label, request) in cases {
        send(client, label, &request)?;
    }
    send(client, "joins", &good())?;
    let offset = json!({"SubtopologyId": "0", "Partition": 1, "Offset": 5});
    let cases = [
        ("an unknown member", beat("s-refused", "b", 2)),
        ("an unknown member leaves", beat("s-refused", "b", -1)),
        ("a future epoch", beat("s-refused", "a", 3)),
        ("an old epoch", beat("s-refused", "a", 1)),
        ("a task out of range", owns(beat("s-refused", "a", 2), &[4], &[])),
        (
            "an unknown subtopology",
            with(
                owns(beat("s-refused", "a", 2), &[], &[]),
                json!({"WarmupTasks": [{"SubtopologyId": "9", "Partitions": [0]}]}),
            ),
        ),
        ("an offset twice", with(beat("s-refused", "a", 2), json!({"TaskOffsets": [offset, offset]}))),
        ("offsets", with(beat("s-refused", "a", 2), json!({"TaskOffsets": [offset]}))),
        ("end offsets", with(beat("s-refused", "a", 2), json!({"TaskEndOffsets": [offset]}))),
        ("a second member", joins("s-refused", "b")),
    ];
    for (label, request) in cases {
        send(client, label, &request)?;
    }
    describe(client, "with offsets", "s-refused")?;
    send(client, "a third member", &joins("s-refused", "c"))?;
    send(client, "one member too many", &joins("s-refused", "d"))?;
    send(
        client,
        "leaves and asks for a shutdown",
        &with(beat("s-refused", "c", -1), json!({"ShutdownApplication": true})),
    )?;
    send(client, "learns of the shutdown", &beat("s-refused", "b", 3))?;
    for member in ["a", "b"] {
        send(client, "leaves", &beat("s-refused", member, -1))?;
    }
    send(client, "joins after the shutdown", &good())?;
    request(client, "without a plugin", 93, 0, &json!({"GroupId": "s-refused", "MemberId": "a"}))?;
    describe(client, "no such group", "s-absent")?;
    describe(client, "an empty id", "")
}

fn standbys(client: &mut Client) -> Result<()> {
    let group = "s-standbys";
    configure(client, group, "streams.num.standby.replicas", "1")?;
    send(client, "joins", &joins(group, "a"))?;
    send(client, "another joins", &joins(group, "b"))?;
    describe(client, "before the revocation", group)?;
    send(client, "must give up tasks", &beat(group, "a", 2))?;
    send(client, "waits for them", &beat(group, "b", 3))?;
    describe(client, "during the revocation", group)?;
    send(client, "has given them up", &owns(beat(group, "a", 2), &[0, 1], &[2, 3]))?;
    send(client, "missed the new epoch", &owns(beat(group, "a", 2), &[0, 1], &[2, 3]))?;
    send(client, "gets them", &beat(group, "b", 3))?;
    describe(client, "stable", group)?;
    send(client, "leaves", &beat(group, "a", -1))?;
    describe(client, "assigning", group)?;
    send(client, "its standbys become active", &beat(group, "b", 3))?;
    configure(client, group, "streams.num.standby.replicas", "0")?;
    send(client, "after a change of the standbys", &beat(group, "b", 4))
}

fn static_members(client: &mut Client) -> Result<()> {
    let group = "s-static";
    let fixed = |request| with(request, json!({"InstanceId": "one", "ProcessId": "p"}));
    send(client, "joins", &fixed(joins(group, "a")))?;
    send(client, "stays", &fixed(beat(group, "a", 2)))?;
    send(client, "claims the instance id", &fixed(joins(group, "b")))?;
    send(client, "uses the instance id", &fixed(beat(group, "b", 2)))?;
    send(client, "an unknown instance id", &with(beat(group, "a", 2), json!({"InstanceId": "two"})))?;
    send(client, "leaves temporarily", &fixed(beat(group, "a", -2)))?;
    describe(client, "while it is away", group)?;
    send(client, "returns", &fixed(joins(group, "b")))?;
    send(client, "leaves temporarily", &fixed(beat(group, "b", -2)))?;
    send(client, "returns as another process", &with(fixed(joins(group, "c")), json!({"ProcessId": "q"})))?;
    describe(client, "after its return", group)?;
    send(client, "leaves for good", &fixed(beat(group, "c", -1)))
}

fn endpoints(client: &mut Client) -> Result<()> {
    let group = "s-endpoints";
    let at = |port: u16, request| with(request, json!({"UserEndpoint": {"Host": "h", "Port": port}}));
    let knowing = |epoch: i32, request| with(request, json!({"EndpointInformationEpoch": epoch}));
    let tags = json!({"RackId": "r", "ClientTags": [{"Key": "zone", "Value": "z"}]});
    send(client, "joins", &with(at(1, joins(group, "a")), tags))?;
    send(client, "knows the endpoints", &beat(group, "a", 2))?;
    send(client, "another joins", &at(65_535, joins(group, "b")))?;
    send(client, "must give up tasks", &beat(group, "a", 2))?;
    send(client, "has given them up", &knowing(2, owns(beat(group, "a", 2), &[0, 1], &[])))?;
    send(client, "gets them", &knowing(1, beat(group, "b", 3)))?;
    send(client, "moves", &knowing(3, at(2, beat(group, "a", 3))))?;
    describe(client, "with endpoints", group)
}

fn group_configs(client: &mut Client) -> Result<()> {
    let group = "s-configured";
    for (key, values) in [
        ("streams.heartbeat.interval.ms", &["4999", "8000"][..]),
        ("streams.num.standby.replicas", &["3", "2"]),
        ("streams.task.offset.interval.ms", &["14999", "20000"]),
        ("streams.acceptable.recovery.lag", &["-1", "5000000000"]),
        ("streams.num.warmup.replicas", &["21", "0"]),
        ("streams.assignor.name", &["other", "sticky"]),
        ("streams.rack.aware.assignment.tags", &["zone,zone", "zone, cell"]),
        ("streams.assignment.interval.ms", &["15001", "15000"]),
    ] {
        for value in values {
            client.send(&format!("{key} {value}"), 1, &set(GROUP, group, &[(key, 0, Some(value))]))?;
        }
    }
    client.settle()?;
    send(client, "joins without tags", &joins(group, "a"))?;
    send_version(client, "does not know of missing tags", 0, &beat(group, "a", 2))?;
    let tagged = with(joins(group, "b"), json!({"ClientTags": [{"Key": "zone", "Value": "z"}]}));
    send(client, "another joins within the assignment interval", &tagged)?;
    configure(client, "s-delayed", "streams.initial.rebalance.delay.ms", &LONG_TIMEOUT_MS.to_string())?;
    send(client, "joins within the initial delay", &joins("s-delayed", "a"))?;
    send(client, "waits", &beat("s-delayed", "a", 1))?;
    send(client, "another joins within the initial delay", &joins("s-delayed", "b"))?;
    describe(client, "within the initial delay", "s-delayed")
}

fn configure(client: &mut Client, group: &str, key: &str, value: &str) -> Result<()> {
    client.call(1, &set(GROUP, group, &[(key, 0, Some(value))]))?;
    client.settle()
}
