//! The requests of streams groups, as JSON.

use anyhow::Result;
use serde_json::{Value as Json, json};

use super::super::client::Client;
use super::super::generated::sorted;
use crate::schema::json::body;

/// The topics of the usual topology, which has one stateful subtopology.
pub const INPUT: &str = "streamed";
pub const CHANGELOG: &str = "streamed-changelog";

/// Returns a request with some fields replaced.
pub fn with(mut request: Json, fields: Json) -> Json {
    if let (Json::Object(request), Json::Object(fields)) = (&mut request, fields) {
        request.extend(fields);
    }
    request
}

pub fn beat(group: &str, member: &str, epoch: i32) -> Json {
    json!({"GroupId": group, "MemberId": member, "MemberEpoch": epoch})
}

/// Reports partitions of the subtopology 0 as active and standby tasks.
pub fn owns(request: Json, active: &[i32], standby: &[i32]) -> Json {
    let tasks = |it: &[i32]| if it.is_empty() { json!([]) } else { json!([{"SubtopologyId": "0", "Partitions": it}]) };
    with(request, json!({"ActiveTasks": tasks(active), "StandbyTasks": tasks(standby), "WarmupTasks": []}))
}

/// The join of a member in a process of its own.
pub fn joins(group: &str, member: &str) -> Json {
    let changelog = json!({"Name": CHANGELOG, "TopicConfigs": [{"Key": "cleanup.policy", "Value": "compact"}]});
    joins_with(
        group,
        member,
        json!([{"SubtopologyId": "0", "SourceTopics": [INPUT], "StateChangelogTopics": [changelog]}]),
    )
}

pub fn joins_with(group: &str, member: &str, subtopologies: Json) -> Json {
    let fields = json!({
        "RebalanceTimeoutMs": super::LONG_TIMEOUT_MS,
        "ProcessId": format!("process-{member}"),
        "Topology": {"Epoch": 1, "Subtopologies": subtopologies},
    });
    with(owns(beat(group, member, 0), &[], &[]), fields)
}

pub fn request(client: &mut Client, label: &str, key: i16, version: i16, request: &Json) -> Result<()> {
    client.send_body(label, key, version, &body(key, version, request)?, |response| sorted(response).lines())
}

pub fn send(client: &mut Client, label: &str, heartbeat: &Json) -> Result<()> {
    send_version(client, label, 1, heartbeat)
}

pub fn send_version(client: &mut Client, label: &str, version: i16, heartbeat: &Json) -> Result<()> {
    request(client, label, 88, version, heartbeat)
}

pub fn describe(client: &mut Client, label: &str, group: &str) -> Result<()> {
    let describe =
        json!({"GroupIds": [group], "IncludeAuthorizedOperations": true, "IncludeTopologyDescription": true});
    (0..=1).try_for_each(|version| request(client, label, 89, version, &describe))
}
