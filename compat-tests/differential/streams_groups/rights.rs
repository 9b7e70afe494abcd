//! The rights that a streams application needs, granted one after the other.

use anyhow::Result;
use serde_json::json;

use super::super::client::Client;
use super::requests::*;

const GROUP: &str = "s-guarded";

pub fn run(client: &mut Client, users_port: u16) -> Result<()> {
    let subtopologies =
        json!([{"SubtopologyId": "0", "SourceTopics": [INPUT], "StateChangelogTopics": [{"Name": GROUP}]}]);
    // Resource type, name and operation.
    let grants = [
        ("describe the source", 2, INPUT, 8),
        ("read the group", 3, GROUP, 3),
        ("describe the changelog", 2, GROUP, 8),
        ("create the changelog", 2, GROUP, 5),
    ];
    send(client, "joins", &joins("s-hidden", "a"))?;
    grant(client, 3, "s-hidden", 8)?;
    for (label, resource, name, operation) in grants {
        grant(client, resource, name, operation)?;
        client.log_in(users_port, "alice");
        send(client, label, &joins_with(GROUP, "a", subtopologies.clone()))?;
        describe(client, label, GROUP)?;
        describe(client, label, "s-hidden")?;
        request(client, label, 93, 0, &json!({"GroupId": GROUP, "MemberId": "a"}))?;
        client.log_out();
    }
    super::topologies::wait_for_topic(client, GROUP)?;
    send(client, "finds its changelog", &beat(GROUP, "a", 2))
}

fn grant(client: &mut Client, resource: i8, name: &str, operation: i8) -> Result<()> {
    let acl = json!({
        "ResourceType": resource, "ResourceName": name, "ResourcePatternType": 3, "Principal": "User:alice",
        "Host": "*", "Operation": operation, "PermissionType": 3,
    });
    request(client, "grants", 30, 3, &json!({"Creations": [acl]}))?;
    client.settle()
}
