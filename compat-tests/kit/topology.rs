//! The shapes of test clusters: their roles, listeners and quorums. No node is started here.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;

use super::broker::{Kind, Node};
use super::cluster::{Cluster, IDS, Server};
use super::jars::Release;
use super::link::Links;
use super::network::Network;
use super::{Layout, Quorum, port, secure};

/// Additional configuration of the nodes: coordinators check for timed-out transactions every second, and
/// `__transaction_state` has three replicas.
pub const TRANSACTION_KEYS: &[(&str, &str)] = &[
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
];

/// Writes the configurations of the combined nodes [`IDS`] in `dir`, each in its own rack.
///
/// # Errors
/// A file cannot be written.
pub fn three(dir: &Path, layout: &Layout) -> Result<Vec<Node>> {
    let ports: Vec<(i32, u16, u16)> =
        IDS.iter().map(|id| Ok((*id, port::free()?, port::free()?))).collect::<Result<_>>()?;
    let voters: Vec<String> = ports.iter().map(|(id, _, port)| format!("{id}@127.0.0.1:{port}")).collect();
    let nodes = ports.iter().map(|(id, port, controller_port)| {
        let mut layout = Layout { node_id: *id, quorum: Quorum::Static, ..layout.clone() };
        let defaults = [
            ("controller.quorum.voters", voters.join(",")),
            ("broker.rack", format!("rack-{id}")),
            ("default.replication.factor", "3".to_owned()),
            ("min.insync.replicas", "2".to_owned()),
            ("offsets.topic.replication.factor", "3".to_owned()),
            ("transaction.state.log.replication.factor", "3".to_owned()),
            ("transaction.state.log.min.isr", "2".to_owned()),
            ("share.coordinator.state.topic.replication.factor", "3".to_owned()),
        ];
        let is_first = *id == IDS[0];
        for listener in layout.listeners.iter_mut().filter(|listener| !is_first || listener.port == 0) {
            listener.port = port::free()?;
        }
        for (key, value) in defaults {
            if !layout.extra.iter().any(|(it, _)| it == key) {
                layout = layout.with(key, &value);
            }
        }
        Node::at(&dir.join(format!("node-{id}")), layout, *port, *controller_port)
    });
    nodes.collect()
}

/// Creates the combined nodes 1 to 3 under `dir`, with additional configuration.
///
/// # Errors
/// The configuration cannot be written.
pub fn combined(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Cluster> {
    with_network(kind, dir, keys, (None, false))
}

/// Creates node 1 alone, with this layout.
///
/// # Errors
/// The same as for [`combined`].
pub fn alone(kind: Kind, dir: &Path, layout: Layout) -> Result<Cluster> {
    let node = Node::new(dir, Layout { node_id: 1, ..layout })?;
    Ok(Cluster::of(kind, vec![node]))
}

/// Does the same as [`combined`], and adds node 4, which is only a broker.
///
/// # Errors
/// The same as for [`combined`].
pub fn with_a_spare_broker(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Cluster> {
    let mut nodes = combined(kind, dir, keys)?;
    let (id, port) = (4, port::free()?);
    let listener = format!("PLAINTEXT://127.0.0.1:{port}");
    let layout = Layout { node_id: id, ..nodes.server(1)?.node.layout().clone() }
        .with("process.roles", "broker")
        .with("listeners", &listener)
        .with("advertised.listeners", &listener);
    let node = Node::at(&dir.join(format!("node-{id}")), layout, port, port)?;
    nodes.servers.push(Server::new(kind, node));
    Ok(nodes)
}

/// Does the same as [`combined`], with slow links between the controllers.
///
/// # Errors
/// The same as for [`combined`].
pub fn far_apart(kind: Kind, dir: &Path, keys: &[(&str, &str)], links: Links) -> Result<Cluster> {
    with_network(kind, dir, keys, (Some(Arc::new(Network::of(links))), false))
}

/// Does the same as [`combined`], but connects the nodes through proxies that can simulate network partitions.
/// Clients connect directly.
///
/// # Errors
/// The same as for [`combined`].
pub fn in_network(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Cluster> {
    with_network(kind, dir, keys, (Some(Arc::default()), true))
}

/// Does the same as [`in_network`], with the controllers on the nodes 4 to 6.
///
/// # Errors
/// The same as for [`combined`].
pub fn with_separate_controllers(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Cluster> {
    let network = Arc::new(Network::default());
    let mut ports = Vec::new();
    for id in 1..=6 {
        let inner = port::free()?;
        ports.push((id, inner, network.proxy_port(id, inner)?));
    }
    let voters = Vec::from_iter(ports[3..].iter().map(|(id, _, proxy)| format!("{id}@127.0.0.1:{proxy}"))).join(",");
    let mut servers = Vec::new();
    for (id, inner, proxy) in ports {
        let clients = port::free()?;
        let (role, listeners) = match id {
            ..=3 => ("broker", format!("PLAINTEXT://127.0.0.1:{clients},BROKER")),
            _ => ("controller", "CONTROLLER".to_owned()),
        };
        let layout = Layout { node_id: id, quorum: Quorum::Static, ..Layout::default() }
            .with("process.roles", role)
            .with("controller.quorum.voters", &voters)
            .with("listeners", &format!("{listeners}://127.0.0.1:{inner}"))
            .with("advertised.listeners", &format!("{listeners}://127.0.0.1:{proxy}"))
            .with("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT")
            .with("inter.broker.listener.name", "BROKER");
        let node = Node::at(&dir.join(format!("node-{id}")), with_keys(layout, keys), clients, inner)?;
        servers.push(Server::new(kind, node));
    }
    Ok(Cluster { controllers: servers.split_off(3), servers, network: Some(network) })
}

/// Creates one broker for each entry of `brokers`, with the ids 1, 2, ..., and one dedicated controller. If
/// `is_secure`, the nodes connect to each other over SASL_SSL.
///
/// # Errors
/// The same as for [`combined`].
pub fn under(controller: Kind, brokers: &[Kind], release: Release, dir: &Path, is_secure: bool) -> Result<Cluster> {
    let keys = if is_secure { secure::between_nodes(&dir.join("certificates"))? } else { Vec::new() };
    let (controller_id, controller_port) = (i32::try_from(brokers.len())? + 1, port::free()?);
    let layout = |node_id, role: &str, listener: String| {
        let layout = Layout { node_id, quorum: Quorum::Static, release, ..Layout::default() }
            .with("process.roles", role)
            .with("listeners", &listener)
            .with("advertised.listeners", &listener)
            .with("controller.quorum.voters", &format!("{controller_id}@127.0.0.1:{controller_port}"));
        let keys = keys.iter().filter(|(key, _)| role == "broker" || *key != "inter.broker.listener.name");
        let keys = keys.map(|(key, value)| (*key, value.as_str())).chain(TRANSACTION_KEYS.iter().copied());
        with_keys(layout, &keys.collect::<Vec<_>>())
    };
    let server = |id, kind, role: &str, listener: &str, port| {
        let mut listeners = format!("{listener}://127.0.0.1:{port}");
        if is_secure && role == "broker" {
            listeners += &format!(",{}://127.0.0.1:{}", secure::BETWEEN_NODES, port::free()?);
        }
        let layout = layout(id, role, listeners);
        let node = Node::at(&dir.join(format!("node-{id}")), layout, port, port)?;
        anyhow::Ok(Server::new(kind, node))
    };
    let controllers = vec![server(controller_id, controller, "controller", "CONTROLLER", controller_port)?];
    let brokers = (1..).zip(brokers).map(|(id, kind)| server(id, *kind, "broker", "PLAINTEXT", port::free()?));
    Ok(Cluster { servers: brokers.collect::<Result<_>>()?, controllers, network: None })
}

/// Creates one broker for each entry of `brokers`, with the ids 1, 2, ..., under a dynamic quorum that exists.
///
/// # Errors
/// The same as for [`combined`].
pub fn joining(brokers: &[Kind], dir: &Path, bootstrap_servers: &str) -> Result<Cluster> {
    let servers = (1..).zip(brokers).map(|(id, kind)| {
        let port = port::free()?;
        let listener = format!("PLAINTEXT://127.0.0.1:{port}");
        let keys = [
            ("process.roles", "broker"),
            ("listeners", &listener),
            ("advertised.listeners", &listener),
            ("controller.quorum.bootstrap.servers", bootstrap_servers),
        ];
        let layout = with_keys(Layout { node_id: id, quorum: Quorum::Joining, ..Layout::default() }, &keys);
        let node = Node::at(&dir.join(format!("node-{id}")), layout, port, port)?;
        Ok(Server::new(*kind, node))
    });
    Ok(Cluster { servers: servers.collect::<Result<_>>()?, controllers: Vec::new(), network: None })
}

/// Creates nodes whose controllers, and optionally brokers, reach each other through a proxy network.
fn with_network(
    kind: Kind,
    dir: &Path,
    keys: &[(&str, &str)],
    (network, brokers_too): (Option<Arc<Network>>, bool),
) -> Result<Cluster> {
    let ports: Vec<(i32, u16, u16)> =
        (1..=3).map(|id| Ok((id, port::free()?, port::free()?))).collect::<Result<_>>()?;
    let proxy_ports = ports.iter().map(|(id, _, port)| match &network {
        Some(network) => Ok((*id, network.proxy_port(*id, *port)?)),
        None => Ok((*id, *port)),
    });
    let proxy_ports = proxy_ports.collect::<Result<Vec<_>>>()?;
    let voters: Vec<String> = proxy_ports.iter().map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect();
    let mut servers = Vec::new();
    for (id, port, controller_port) in ports {
        let layout = Layout { node_id: id, quorum: Quorum::Static, ..Layout::default() };
        let layout = layout.with("controller.quorum.voters", &voters.join(","));
        let layout = match (&network, proxy_ports.iter().find(|(it, _)| *it == id)) {
            (Some(network), Some((_, controller_proxy_port))) if brokers_too => {
                let broker_port = port::free()?;
                with_proxies(
                    layout,
                    (port, broker_port, controller_port),
                    network.proxy_port(id, broker_port)?,
                    *controller_proxy_port,
                )
            }
            _ => layout,
        };
        let node = Node::at(&dir.join(format!("node-{id}")), with_keys(layout, keys), port, controller_port)?;
        servers.push(Server::new(kind, node));
    }
    Ok(Cluster { servers, controllers: Vec::new(), network })
}

/// Adds `keys` and the default settings of a three-node test cluster to `layout`. `keys` override the defaults.
fn with_keys(layout: Layout, keys: &[(&str, &str)]) -> Layout {
    let defaults = [
        ("default.replication.factor", "3"),
        ("min.insync.replicas", "2"),
        ("auto.create.topics.enable", "false"),
        ("offsets.topic.replication.factor", "3"),
    ];
    let defaults = defaults.iter().filter(|(key, _)| keys.iter().all(|(other, _)| other != key));
    defaults.chain(keys).fold(layout, |layout, (key, value)| layout.with(key, value))
}

/// Configures three listeners. The inter-broker and controller listeners are advertised with the ports of the proxy
/// network.
fn with_proxies(
    layout: Layout,
    (clients, brokers, controllers): (u16, u16, u16),
    brokers_proxy_port: u16,
    controllers_proxy_port: u16,
) -> Layout {
    let list = |clients: u16, brokers: u16, controllers: u16| {
        format!("PLAINTEXT://127.0.0.1:{clients},BROKER://127.0.0.1:{brokers},CONTROLLER://127.0.0.1:{controllers}")
    };
    layout
        .with("listeners", &list(clients, brokers, controllers))
        .with("advertised.listeners", &list(clients, brokers_proxy_port, controllers_proxy_port))
        .with("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT")
        .with("inter.broker.listener.name", "BROKER")
}
