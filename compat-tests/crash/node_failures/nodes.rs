//! The brokers of a test cluster, which can be killed, shut down, paused and restarted. They either run in combined
//! mode or share a dedicated controller (Apache Kafka or Ottla).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::link::Links;
use super::network::Network;
use crate::crash::power::{self, disk::Disk};
use crate::kit::broker::{Kind, Node};
use crate::kit::jars::Release;
use crate::kit::process::Process;
use crate::kit::secure;
use crate::kit::{Layout, Quorum, port};

/// Time limit for a controlled shutdown.
const STOPPED: Duration = Duration::from_secs(90);

/// A node and its process.
#[derive(Debug)]
pub struct Server {
    pub id: i32,
    pub kind: Kind,
    pub node: Node,
    process: Option<Process>,
}

/// All nodes of the cluster.
///
/// Create them with one of the constructors, start them with [`Nodes::start`], and restart a killed one with
/// [`Nodes::spawn`].
#[derive(Debug)]
pub struct Nodes {
    servers: Vec<Server>,
    /// Dedicated controllers. They start before the brokers and run until the test ends.
    controllers: Vec<Server>,
    network: Option<Arc<Network>>,
}

impl Nodes {
    /// Creates nodes under `dir` with additional configuration. Log directories are formatted at the first start.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn new(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Self> {
        Self::with_network(kind, dir, keys, (None, false))
    }

    /// Creates node 1 alone, with this layout.
    ///
    /// # Errors
    /// The same as for [`Nodes::new`].
    pub fn alone(kind: Kind, dir: &Path, layout: Layout) -> Result<Self> {
        let node = Node::new(dir, Layout { node_id: 1, ..layout })?;
        Ok(Self { servers: vec![Server { id: 1, kind, node, process: None }], controllers: Vec::new(), network: None })
    }

    /// Does the same as [`Nodes::new`], and adds node 4, which is only a broker.
    ///
    /// # Errors
    /// The same as for [`Nodes::new`].
    pub fn with_a_spare_broker(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Self> {
        let mut nodes = Self::new(kind, dir, keys)?;
        let (id, port) = (4, port::free()?);
        let listener = format!("PLAINTEXT://127.0.0.1:{port}");
        let layout = Layout { node_id: id, ..nodes.server(1)?.node.layout().clone() }
            .with("process.roles", "broker")
            .with("listeners", &listener)
            .with("advertised.listeners", &listener);
        let node = Node::at(&dir.join(format!("node-{id}")), layout, port, port)?;
        nodes.servers.push(Server { id, kind, node, process: None });
        Ok(nodes)
    }

    /// Does the same as [`Nodes::new`], with slow links between the controllers.
    ///
    /// # Errors
    /// The same as for [`Nodes::new`].
    pub fn far_apart(kind: Kind, dir: &Path, keys: &[(&str, &str)], links: Links) -> Result<Self> {
        Self::with_network(kind, dir, keys, (Some(Arc::new(Network::of(links))), false))
    }

    /// Does the same as [`Nodes::new`], but connects the nodes through proxies that can simulate network partitions.
    /// Clients connect directly.
    ///
    /// # Errors
    /// The same as for [`Nodes::new`].
    pub fn in_network(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Self> {
        Self::with_network(kind, dir, keys, (Some(Arc::default()), true))
    }

    /// Does the same as [`Nodes::in_network`], with the controllers on the nodes 4 to 6.
    ///
    /// # Errors
    /// The same as for [`Nodes::new`].
    pub fn with_separate_controllers(kind: Kind, dir: &Path, keys: &[(&str, &str)]) -> Result<Self> {
        let network = Arc::new(Network::default());
        let mut ports = Vec::new();
        for id in 1..=6 {
            let inner = port::free()?;
            ports.push((id, inner, network.proxy_port(id, inner)?));
        }
        let voters =
            Vec::from_iter(ports[3..].iter().map(|(id, _, proxy)| format!("{id}@127.0.0.1:{proxy}"))).join(",");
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
            servers.push(Server { id, kind, node, process: None });
        }
        Ok(Self { controllers: servers.split_off(3), servers, network: Some(network) })
    }

    /// Creates one broker for each entry of `brokers`, with the ids 1, 2, ..., and one dedicated controller. If
    /// `is_secure`, the nodes connect to each other over SASL_SSL.
    ///
    /// # Errors
    /// The same as for [`Nodes::new`].
    pub fn under(controller: Kind, brokers: &[Kind], release: Release, dir: &Path, is_secure: bool) -> Result<Self> {
        let keys = if is_secure { secure::between_nodes(&dir.join("certificates"))? } else { Vec::new() };
        let (controller_id, controller_port) = (i32::try_from(brokers.len())? + 1, port::free()?);
        let layout = |node_id, role: &str, listener: String| {
            let layout = Layout { node_id, quorum: Quorum::Static, release, ..Layout::default() }
                .with("process.roles", role)
                .with("listeners", &listener)
                .with("advertised.listeners", &listener)
                .with("controller.quorum.voters", &format!("{controller_id}@127.0.0.1:{controller_port}"));
            let keys = keys.iter().filter(|(key, _)| role == "broker" || *key != "inter.broker.listener.name");
            let keys = keys.map(|(key, value)| (*key, value.as_str())).chain(super::transactions::KEYS.iter().copied());
            with_keys(layout, &keys.collect::<Vec<_>>())
        };
        let server = |id, kind, role: &str, listener: &str, port| {
            let mut listeners = format!("{listener}://127.0.0.1:{port}");
            if is_secure && role == "broker" {
                listeners += &format!(",{}://127.0.0.1:{}", secure::BETWEEN_NODES, port::free()?);
            }
            let layout = layout(id, role, listeners);
            let node = Node::at(&dir.join(format!("node-{id}")), layout, port, port)?;
            anyhow::Ok(Server { id, kind, node, process: None })
        };
        let controllers = vec![server(controller_id, controller, "controller", "CONTROLLER", controller_port)?];
        let brokers = (1..).zip(brokers).map(|(id, kind)| server(id, *kind, "broker", "PLAINTEXT", port::free()?));
        Ok(Self { servers: brokers.collect::<Result<_>>()?, controllers, network: None })
    }

    /// Creates one broker for each entry of `brokers`, with the ids 1, 2, ..., under a dynamic quorum that exists.
    ///
    /// # Errors
    /// The same as for [`Nodes::new`].
    pub fn joining(brokers: &[Kind], dir: &Path, bootstrap_servers: &str) -> Result<Self> {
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
            Ok(Server { id, kind: *kind, node, process: None })
        });
        Ok(Self { servers: servers.collect::<Result<_>>()?, controllers: Vec::new(), network: None })
    }

    /// Returns the proxy network between the nodes, if they use one.
    pub fn network(&self) -> Option<Arc<Network>> {
        self.network.clone()
    }

    /// Creates nodes whose controllers, and optionally brokers, reach each other through a proxy network.
    fn with_network(
        kind: Kind,
        dir: &Path,
        keys: &[(&str, &str)],
        (network, brokers_too): (Option<Arc<Network>>, bool),
    ) -> Result<Self> {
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
            servers.push(Server { id, kind, node, process: None });
        }
        Ok(Self { servers, controllers: Vec::new(), network })
    }

    pub fn ids(&self) -> Vec<i32> {
        self.servers.iter().map(|server| server.id).collect()
    }

    /// Returns true if any broker is of this kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.servers.iter().any(|server| server.kind == kind)
    }

    /// Returns the addresses for clients.
    pub fn addresses(&self) -> Vec<String> {
        self.servers.iter().map(|server| server.node.address()).collect()
    }

    /// # Errors
    /// There is no such node.
    pub fn server(&self, id: i32) -> Result<&Server> {
        self.servers.iter().find(|server| server.id == id).with_context(|| format!("there is no node {id}"))
    }

    /// # Errors
    /// There is no such node, or it is stopped.
    pub fn process(&self, id: i32) -> Result<&Process> {
        self.server(id)?.process.as_ref().with_context(|| format!("node {id} is not running"))
    }

    /// Starts these nodes, and waits until each responds to clients.
    ///
    /// # Errors
    /// A node does not start.
    pub fn start(&mut self, ids: &[i32]) -> Result<()> {
        for server in self.controllers.iter().chain(&self.servers) {
            server.node.format(server.kind)?;
        }
        for server in self.controllers.iter_mut().filter(|server| server.process.is_none()) {
            server.process = Some(spawn_server(server, self.network.as_deref())?);
        }
        for server in self.servers.iter_mut().filter(|server| ids.contains(&server.id)) {
            ensure!(server.process.is_none(), "node {} is already running", server.id);
            server.process = Some(spawn_server(server, self.network.as_deref())?);
        }
        for server in self.servers.iter().filter(|server| ids.contains(&server.id)) {
            let process = server.process.as_ref().context("the started node has no process")?;
            server.node.wait_until_ready(process).with_context(|| format!("node {}", server.id))?;
        }
        Ok(())
    }

    /// Starts a node without waiting for it.
    ///
    /// # Errors
    /// The node is already running, or cannot be started.
    pub fn spawn(&mut self, id: i32) -> Result<()> {
        let network = self.network.clone();
        let server = self.servers.iter_mut().find(|server| server.id == id).context("no such node")?;
        ensure!(server.process.is_none(), "node {id} is already running");
        server.process = Some(spawn_server(server, network.as_deref())?);
        Ok(())
    }

    /// Makes a node run this build of Ottla from its next start on; `None` is the build under test.
    pub fn set_program(&mut self, id: i32, program: Option<&Path>) {
        let servers = self.servers.iter_mut().filter(|server| server.id == id);
        servers.for_each(|server| server.node.set_program(program.map(Path::to_owned)));
    }

    /// Sets an environment variable for all nodes, from their next start on.
    pub fn set_variable(&mut self, name: &'static str, value: &Path) {
        for server in self.servers.iter_mut().chain(&mut self.controllers) {
            server.node.set_variable(name, value.display().to_string());
        }
    }

    /// Makes a node run this kind of broker from its next start on.
    pub fn set_kind(&mut self, id: i32, kind: Kind) {
        self.servers.iter_mut().filter(|server| server.id == id).for_each(|server| server.kind = kind);
    }

    /// Makes the nodes found a dynamic quorum (KIP-853) instead of a static one. They must not have been started.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn make_quorum_dynamic(&mut self) -> Result<()> {
        let voters: Vec<(i32, u16)> = self.servers.iter().map(|it| (it.id, it.node.controller_port())).collect();
        for server in &mut self.servers {
            server.node = server.node.founding(&voters)?;
        }
        Ok(())
    }

    /// Adds properties to these nodes, from their next start on.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn configure(&mut self, ids: &[i32], keys: &[(&str, String)]) -> Result<()> {
        let all = self.servers.iter_mut().chain(&mut self.controllers);
        for Server { node, .. } in all.filter(|server| ids.contains(&server.id)) {
            let layout = keys.iter().fold(node.layout().clone(), |layout, (key, value)| layout.with(key, value));
            *node = Node::at(&node.properties().with_file_name(""), layout, node.port(), node.controller_port())?;
        }
        Ok(())
    }

    /// Kills a node (SIGKILL).
    ///
    /// # Errors
    /// The node is not running.
    pub fn kill(&mut self, id: i32) -> Result<()> {
        self.take(id)?.kill();
        Ok(())
    }

    /// Kills all brokers and controllers at once: none sees another end.
    pub fn kill_all(&mut self) {
        let servers = self.controllers.iter_mut().chain(&mut self.servers);
        let processes = Vec::from_iter(servers.filter_map(|server| server.process.take()));
        processes.iter().for_each(Process::pause);
        processes.iter().for_each(Process::kill);
    }

    /// Simulates a power cut on a node. `disk` must hold the node's log directory.
    ///
    /// # Errors
    /// The node is not running, or the disk cannot be shut down.
    pub fn cut_power(&mut self, id: i32, disk: &Disk) -> Result<()> {
        power::cut(&self.take(id)?, disk)
    }

    /// Shuts a node down (SIGTERM), and waits until it has exited.
    ///
    /// # Errors
    /// The node is not running, does not exit in time, or exits with a failure.
    pub fn terminate(&mut self, id: i32) -> Result<()> {
        let process = self.take(id)?;
        let status = process.terminate(STOPPED)?;
        ensure!(
            status.success() || status.code() == Some(143),
            "node {id} ended with {status}:\n{}",
            process.log_tail()
        );
        Ok(())
    }

    fn take(&mut self, id: i32) -> Result<Process> {
        let server = self.servers.iter_mut().find(|server| server.id == id).context("no such node")?;
        server.process.take().with_context(|| format!("node {id} is not running"))
    }

    /// Returns the log directory of a node.
    ///
    /// # Errors
    /// There is no such node.
    pub fn log_dir(&self, id: i32) -> Result<PathBuf> {
        self.server(id)?.node.log_dirs().into_iter().next().context("no log directory")
    }

    /// Verifies that no node has panicked or exited unexpectedly.
    ///
    /// # Errors
    /// A node has exited unexpectedly, or one has panicked.
    pub fn check_health(&self) -> Result<()> {
        for server in self.servers.iter().chain(&self.controllers) {
            if let Some(process) = &server.process {
                process.ensure_running()?;
            }
            let log = std::fs::read(server.node.log(server.kind)).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            let panic = log.lines().find(|line| line.contains("panicked at"));
            ensure!(panic.is_none(), "node {} panicked: {}", server.id, panic.unwrap_or_default());
        }
        Ok(())
    }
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

fn spawn_server(server: &Server, network: Option<&Network>) -> Result<Process> {
    let process = server.node.spawn(server.kind)?;
    if let Some(network) = network {
        network.register_process(server.id, process.pid());
    }
    Ok(process)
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
