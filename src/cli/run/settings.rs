//! The settings of the nodes of `ottla run`.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::anyhow;
use config::Settings;
use sorting::Collect as _;

use crate::Failure;

/// The keys that decide where a node listens and writes. They cannot be overridden, because `ottla run` could then not
/// find the node, or not remove its data.
const FIXED: &[&str] = &[
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "node.id",
    "process.roles",
    config::CONSOLE_LISTENER,
    config::METRICS_LISTENER,
    config::REGISTRY_LISTENER,
];

/// The largest number of controllers, and the largest default number of replicas.
pub(super) const REPLICAS: u8 = 3;

/// Parses `--override`.
pub(super) fn overrides(texts: &[String]) -> Result<Settings, Failure> {
    let settings = texts.iter().map(|text| config::parse_override(text)).try_collect_map()?;
    match settings.keys().find(|key| FIXED.contains(&key.as_str())) {
        Some(key) => Err(Failure::InvalidUsage(anyhow!("`ottla run` chooses {key}; to set it, use `ottla serve`"))),
        None => Ok(settings),
    }
}

/// Returns the settings that all nodes share. `voters` are the controllers' addresses, in the order of their ids.
pub(super) fn of_cluster(nodes: u8, voters: &[SocketAddr]) -> Settings {
    let replicas = nodes.min(REPLICAS);
    let min_isr = (replicas - 1).max(1);
    let voters: Vec<String> = (1..).zip(voters).map(|(id, address)| format!("{id}@{address}")).collect();
    to_settings([
        ("controller.quorum.voters", voters.join(",")),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT".to_owned()),
        ("offsets.topic.replication.factor", replicas.to_string()),
        ("transaction.state.log.replication.factor", replicas.to_string()),
        ("transaction.state.log.min.isr", min_isr.to_string()),
        ("group.initial.rebalance.delay.ms", "0".to_owned()),
        (config::preset::WITHOUT_SYNCS.0, config::preset::WITHOUT_SYNCS.1.to_owned()),
    ])
}

/// Returns the settings of one node.
pub(super) fn of_node(
    id: u8,
    data: &Path,
    broker: SocketAddr,
    secured: Option<SocketAddr>,
    controller: Option<SocketAddr>,
    console: Option<SocketAddr>,
) -> Settings {
    let (roles, mut listeners) = match controller {
        Some(controller) => ("broker,controller", format!("PLAINTEXT://{broker},CONTROLLER://{controller}")),
        None => ("broker", format!("PLAINTEXT://{broker}")),
    };
    if let Some(address) = secured {
        listeners = format!("CLIENTS://{address},{listeners}");
    }
    let mut settings = to_settings([
        ("node.id", id.to_string()),
        ("process.roles", roles.to_owned()),
        ("listeners", listeners),
        ("log.dirs", data.display().to_string()),
    ]);
    if let Some(address) = console {
        let keys = [(config::METRICS_LISTENER, address.to_string()), (config::CONSOLE_ENABLE, "true".to_owned())];
        settings.extend(to_settings(keys));
    }
    settings
}

pub(super) fn to_settings<const N: usize>(pairs: [(&str, String); N]) -> Settings {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect_map()
}
