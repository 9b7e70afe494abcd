//! ApiVersions, unsupported versions, and malformed headers.

use anyhow::Result;
use kafka_protocol::messages::ApiVersionsRequest;
use model::NodeId;
use wire::messages::api_versions;

use super::client::Client;
use super::requests::s;
use crate::schema::{Schemas, Versions};

pub fn run(client: &mut Client) -> Result<()> {
    for (name, software_version) in
        [("judge", "1.0"), ("", ""), ("bad name!", "1.0"), ("judge", "-1"), ("-judge", "1"), ("a.b-c", "v1.0-x")]
    {
        // Test which client software names and versions are rejected. In a successful response, keep only ApiVersions
        // (key 18) in `api_keys`: another check compares the full list.
        for v in 3..=4 {
            let request = ApiVersionsRequest::default()
                .with_client_software_name(s(name))
                .with_client_software_version(s(software_version));
            client.send_sorted(&format!("{name:?} {software_version:?}"), v, &request, |response| {
                response.api_keys.retain(|api| api.api_key == 18 || response.error_code != 0);
                response.finalized_features_epoch = response.finalized_features_epoch.signum();
                response.supported_features.sort_by(|a, b| a.name.cmp(&b.name));
                response.finalized_features.sort_by(|a, b| a.name.cmp(&b.name));
            })?;
        }
    }
    for v in 0..=2 {
        client.send_sorted("", v, &ApiVersionsRequest::default(), |it| it.api_keys.retain(|api| api.api_key == 18))?;
    }
    expected_ids(client)?;
    // A request header: API key, version, correlation id, null client id.
    let header =
        |key: i16, version: i16| [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 7, 0xff, 0xff]].concat();
    for version in [6, 99, i16::MAX, -1, i16::MIN] {
        client.send_bytes(&format!("ApiVersions v{version}"), &[header(18, version), vec![0]].concat())?;
    }
    // Send requests that a broker does not serve. First, for each API, the versions just below and just above the
    // supported range. Then a version that is still in development. Last, API keys that are obsolete, controller-only
    // or undefined.
    for request in Schemas::kafka()?.all().filter(|schema| schema.role == "request") {
        let (Some(key), versions) = (request.key, request.versions) else { continue };
        // Skip ApiVersions, which has its own cases above.
        if key == 18 {
            continue;
        }
        let (below, above) = if versions == Versions::NONE { (0, 1) } else { (versions.min - 1, versions.max + 1) };
        client.send_bytes(&format!("API {key} v{below}"), &header(key, below))?;
        client.send_bytes(&format!("API {key} v{above}"), &[header(key, above), vec![0; 8]].concat())?;
    }
    client.send_bytes("API 22 v6", &[header(22, 6), vec![0; 8]].concat())?;
    for key in [4, 5, 6, 7, 52, 58, 92, 999, -1, i16::MAX] {
        client.send_bytes(&format!("API {key}"), &header(key, 0))?;
    }
    for (label, frame) in [
        ("an empty frame", vec![]),
        ("a header that ends early", vec![0, 18, 0]),
        ("a header that ends before the client id", vec![0, 18, 0, 0, 0, 0, 0, 7]),
        ("an empty client id", vec![0, 3, 0, 1, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0]),
        ("a client id longer than the frame", vec![0, 18, 0, 0, 0, 0, 0, 7, 0, 9, b'x']),
        ("a client id of length -2", vec![0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xfe, 0, 0, 0, 0]),
        ("a client id that is not UTF-8", vec![0, 3, 0, 1, 0, 0, 0, 7, 0, 1, 0xff, 0, 0, 0, 0]),
        ("a negative correlation id", vec![0, 3, 0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0]),
        ("bytes after Metadata v1", [header(3, 1), vec![0, 0, 0, 0, 1, 2, 3]].concat()),
        ("Metadata v1 cut short", [header(3, 1), vec![0, 0]].concat()),
        ("Metadata 1 with a list of length -2", [header(3, 1), vec![0xff, 0xff, 0xff, 0xfe]].concat()),
        ("Metadata v1 with a huge list", [header(3, 1), vec![0x7f, 0xff, 0xff, 0xff]].concat()),
        ("Metadata v12 without the header's tags", header(3, 12)),
        ("Metadata v12 with an unknown header tag", [header(3, 12), vec![1, 9, 2, 1, 2, 1, 1, 0, 0, 0]].concat()),
        ("Metadata v12 with an unknown tag in the body", [header(3, 12), vec![0, 1, 1, 0, 1, 9, 1, 7]].concat()),
        ("Metadata v12 with a tag twice", [header(3, 12), vec![0, 1, 1, 0, 2, 9, 1, 7, 9, 1, 7]].concat()),
        ("Metadata v12 with tags out of order", [header(3, 12), vec![0, 1, 1, 0, 2, 9, 1, 7, 8, 1, 7]].concat()),
        ("Metadata v12 with a boolean of value 2", [header(3, 12), vec![0, 1, 2, 0, 0]].concat()),
    ] {
        client.send_bytes(label, &frame)?;
    }
    Ok(())
}

/// Names the cluster and the node that the client expects (KIP-1242).
pub fn expected_ids(client: &mut Client) -> Result<()> {
    let own = client.cluster_id()?;
    for (label, cluster_id) in
        [("no cluster", None), ("this cluster", Some(own)), ("another cluster", Some("x".into()))]
    {
        for node in [-1, 7, 8] {
            let request = api_versions::ApiVersionsRequest {
                client_software_name: "judge".into(),
                client_software_version: "1".into(),
                cluster_id: cluster_id.clone(),
                node_id: NodeId(node),
                ..Default::default()
            };
            client.send_sorted(&format!("{label}, node {node}"), 5, &request, |response| {
                response.api_keys.retain(|api| api.api_key == 18);
                response.finalized_features_epoch = response.finalized_features_epoch.signum();
                response.supported_features.sort_by(|a, b| a.name.cmp(&b.name));
                response.finalized_features.sort_by(|a, b| a.name.cmp(&b.name));
            })?;
        }
    }
    Ok(())
}
