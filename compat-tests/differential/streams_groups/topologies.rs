//! Topologies: invalid ones, their internal topics, and topics that do not fit them.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::super::client::Client;
use super::super::requests::topic;
use super::requests::*;
use crate::raw::Connection;
use crate::schema::json::call;
use crate::wait::{self, ready_if};

const TIMEOUT: Duration = Duration::from_secs(60);

pub fn run(client: &mut Client, address: &str) -> Result<()> {
    client.create(&[topic("streamed-too", 2)])?;
    client.settle()?;
    faults(client)?;
    internal_topics(client)?;
    failed_creation(client, address)?;
    let of_epoch = |member, epoch: i32| {
        let topology = json!({"Epoch": epoch, "Subtopologies": [{"SubtopologyId": "0", "SourceTopics": [INPUT]}]});
        with(joins("s-epochs", member), json!({"Topology": topology}))
    };
    send(client, "joins", &joins("s-epochs", "a"))?;
    send(client, "another topology", &of_epoch("b", 1))?;
    send(client, "a newer topology", &of_epoch("b", 2))?;
    send(client, "an older topology", &of_epoch("b", 0))
}

fn faults(client: &mut Client) -> Result<()> {
    let one = |fields| json!([with(json!({"SubtopologyId": "0", "SourceTopics": [INPUT]}), fields)]);
    let cases = [
        ("a pattern", one(json!({"SourceTopicRegex": ["s.*"]}))),
        ("an internal topic of Kafka's", one(json!({"SourceTopics": ["__consumer_offsets"]}))),
        ("invalid names", one(json!({"SourceTopics": ["a b"], "RepartitionSinkTopics": [""]}))),
        ("a changelog with partitions", one(json!({"StateChangelogTopics": [{"Name": "c", "Partitions": 3}]}))),
        ("no sources", one(json!({"SourceTopics": []}))),
        ("no subtopologies", json!([])),
        ("a source that nothing writes", one(json!({"RepartitionSourceTopics": [{"Name": "r"}]}))),
        (
            "a loop",
            one(
                json!({"SourceTopics": [], "RepartitionSourceTopics": [{"Name": "r"}], "RepartitionSinkTopics": ["r"]}),
            ),
        ),
        ("missing sources", one(json!({"SourceTopics": ["m5", "m4", "m3", "m2", "m1"]}))),
        ("a changelog of another size", one(json!({"StateChangelogTopics": [{"Name": "streamed-too"}]}))),
        (
            "a join of unequal topics",
            one(json!({"SourceTopics": [INPUT, "streamed-too"], "CopartitionGroups": [{"SourceTopics": [0, 1]}]})),
        ),
        (
            "a join with a fixed repartition topic",
            one(json!({
                "RepartitionSourceTopics": [{"Name": "r", "Partitions": 3}],
                "CopartitionGroups": [{"SourceTopics": [0], "RepartitionSourceTopics": [0]}],
            })),
        ),
    ];
    for (number, (label, subtopologies)) in cases.into_iter().enumerate() {
        let group = &format!("s-fault-{number}");
        send(client, label, &joins_with(group, "a", subtopologies))?;
        describe(client, label, group)?;
    }
    Ok(())
}

/// The count of `s-late` depends on the order in which the subtopologies are visited.
fn internal_topics(client: &mut Client) -> Result<()> {
    let group = "s-internal";
    let configs = json!([{"Key": "retention.ms", "Value": "-1"}, {"Key": "cleanup.policy", "Value": "compact"}]);
    let subtopologies = json!([
        {"SubtopologyId": "9", "SourceTopics": [INPUT], "RepartitionSinkTopics": ["s-wide", "s-joined"]},
        {
            "SubtopologyId": "10", "SourceTopics": ["streamed-too"], "RepartitionSinkTopics": ["s-late"],
            "RepartitionSourceTopics": [{"Name": "s-wide"}, {"Name": "s-joined", "ReplicationFactor": 1}],
            "CopartitionGroups": [{"SourceTopics": [0], "RepartitionSourceTopics": [1]}],
            "StateChangelogTopics": [{"Name": "s-store", "TopicConfigs": configs}],
        },
        {"SubtopologyId": "1", "RepartitionSourceTopics": [{"Name": "s-late"}, {"Name": "s-fixed", "Partitions": 1}]},
    ]);
    send(client, "joins", &joins_with(group, "a", subtopologies))?;
    wait_for_topic(client, "s-store")?;
    describe(client, "before the next heartbeat", group)?;
    send(client, "finds its topics", &with(beat(group, "a", 2), json!({"UserEndpoint": {"Host": "h", "Port": 1}})))?;
    describe(client, "with its topics", group)?;
    let resource =
        json!({"ResourceType": 2, "ResourceName": "s-store", "ConfigurationKeys": ["cleanup.policy", "retention.ms"]});
    request(client, "of the changelog", 32, 4, &json!({"Resources": [resource]}))?;
    send(
        client,
        "joins",
        &joins_with("s-losing", "a", json!([{"SubtopologyId": "0", "SourceTopics": ["streamed-too"]}])),
    )?;
    client.delete(&["streamed-too"])?;
    client.settle()?;
    send(client, "has lost its source", &beat("s-losing", "a", 2))
}

pub fn wait_for_topic(client: &mut Client, name: &str) -> Result<()> {
    wait::until(TIMEOUT, || ready_if!(!client.id(name)?.is_nil(), "the internal topic {name} was not created"))?;
    client.settle()
}

fn failed_creation(client: &mut Client, address: &str) -> Result<()> {
    let group = "s-failing";
    let changelog = json!({"Name": "s-unmade", "TopicConfigs": [{"Key": "no.such.key", "Value": "1"}]});
    let subtopologies = json!([{"SubtopologyId": "0", "SourceTopics": [INPUT], "StateChangelogTopics": [changelog]}]);
    send(client, "joins", &joins_with(group, "a", subtopologies))?;
    let mut connection = Connection::open(address)?;
    wait::until(TIMEOUT, || {
        let lines = call(&mut connection, 88, 1, &beat(group, "a", 2))?.lines();
        ready_if!(lines.iter().any(|line| line.contains("Creation failed")), "the failed creation was not reported")
    })?;
    send(client, "learns why", &beat(group, "a", 2))
}
