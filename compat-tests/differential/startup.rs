//! Starts brokers from a Latin-1 encoded `server.properties` that uses config providers. Compares the resulting
//! configuration and the addresses of the listeners.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::MetadataRequest;

use crate::kit::broker::{Node, api_versions};
use crate::kit::{Kind, Layout};
use crate::raw::Connection;

/// The hosts to try in `listeners`, one per broker.
const HOSTS: [&str; 4] = ["localhost", "", "127.0.0.1", "[::1]"];
/// Addresses to connect to. 127.0.0.2 is reachable only if the listener is bound to all addresses.
const ADDRESSES: [&str; 3] = ["127.0.0.1", "127.0.0.2", "[::1]"];

/// Starts a broker for each host and returns lines that describe how each broker looks to clients.
///
/// # Errors
/// A broker does not start.
pub fn run(kind: Kind, dir: &Path) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for (index, host) in HOSTS.iter().enumerate() {
        let node = Node::new(&dir.join(index.to_string()), Layout::default())?;
        let mut text = std::fs::read_to_string(node.properties())?;
        text = text.replace("\nlisteners=PLAINTEXT://127.0.0.1:", &format!("\nlisteners=PLAINTEXT://{host}:"));
        text += "broker.rack=caf\u{e9} ${env:PATH}\nconfig.providers=env\n";
        text += "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";
        let bytes: Result<Vec<u8>, _> = text.chars().map(|character| u8::try_from(u32::from(character))).collect();
        std::fs::write(node.properties(), bytes?)?;
        node.format(kind)?;
        let process = node.spawn(kind)?;
        let reached = |address: &str| anyhow::Ok(api_versions(format!("{address}:{}", node.port()).parse()?).is_ok());
        let address = if *host == "[::1]" { host } else { "127.0.0.1" };
        while !reached(address)? {
            let ended = process.wait(std::time::Duration::from_millis(20));
            ensure!(ended.is_none(), "with the host {host:?} the broker exited: {}", process.log_tail());
            ensure!(
                process.started().elapsed().as_secs() < 60,
                "with the host {host:?} the broker is unreachable at {address}"
            );
        }
        for address in ADDRESSES {
            lines.push(format!("listeners=PLAINTEXT://{host}:PORT is reachable at {address}: {}", reached(address)?));
        }
        let mut connection = Connection::open(&format!("{address}:{}", node.port()))?;
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        // A broker may respond before it appears in the metadata, so retry until it is listed.
        let mut brokers = connection.call(9, &request)?.brokers;
        while brokers.is_empty() && process.started().elapsed().as_secs() < 60 {
            crate::pause::short();
            brokers = connection.call(9, &request)?.brokers;
        }
        let broker = brokers.first().context("the Metadata response lists no brokers")?;
        lines.push(format!("broker.rack is {:?}, the advertised host is {:?}", broker.rack, broker.host));
        let has_colours = std::fs::read(node.log(kind))?.contains(&b'\x1b');
        lines.push(format!("the log file has colour codes: {has_colours}"));
    }
    Ok(lines)
}
