//! The processes of an Apache Kafka or Ottla cluster, which can be killed, shut down and restarted.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::DescribeClusterRequest;

use super::broker::{Broker, Kind, Node};
use super::network::Network;
use super::process::Process;
use super::properties::Layout;
use super::topology;
use crate::crash::power::{self, disk::Disk};
use crate::raw::Connection;
use crate::wait::{self, not_yet, ready_if};

/// The node ids of [`Cluster::start`]. They are not consecutive, and differ from the id in the default [`Layout`].
pub const IDS: [i32; 3] = [3, 5, 8];
/// Time limit for a cluster to start on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Time limit for a controlled shutdown under load.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// A node, and its broker while it runs.
#[derive(Debug)]
pub struct Server {
    pub id: i32,
    pub kind: Kind,
    pub node: Node,
    broker: Option<Broker>,
}

/// Dropping a cluster kills its nodes. [`topology`] has other shapes than that of [`Cluster::start`].
#[derive(Debug)]
pub struct Cluster {
    pub(super) servers: Vec<Server>,
    /// Dedicated controllers. They start before the brokers and run until the test ends.
    pub(super) controllers: Vec<Server>,
    pub(super) network: Option<Arc<Network>>,
}

impl Server {
    pub(super) fn new(kind: Kind, node: Node) -> Self {
        Self { id: node.layout().node_id, kind, node, broker: None }
    }

    fn spawn(&mut self, network: Option<&Network>) -> Result<()> {
        ensure!(self.broker.is_none(), "node {} is already running", self.id);
        let broker = self.broker.insert(Broker::spawn(self.kind, &self.node)?);
        if let Some(network) = network {
            network.register_process(self.id, broker.process().pid());
        }
        Ok(())
    }
}

impl Cluster {
    /// Returns a cluster of these nodes, none of which is started.
    pub fn of(kind: Kind, nodes: Vec<Node>) -> Self {
        let servers = nodes.into_iter().map(|node| Server::new(kind, node)).collect();
        Self { servers, controllers: Vec::new(), network: None }
    }

    /// Creates three nodes in `dir` and starts them. All use `layout`, but each has its own node id and ports.
    ///
    /// # Errors
    /// A broker does not start, or the brokers do not find each other.
    pub fn start(kind: Kind, dir: &Path, layout: &Layout) -> Result<Self> {
        Self::start_on(kind, topology::three(dir, layout)?)
    }

    /// Starts a cluster on existing nodes.
    ///
    /// # Errors
    /// The same as for [`Cluster::start`].
    pub fn start_on(kind: Kind, nodes: Vec<Node>) -> Result<Self> {
        let mut cluster = Self::of(kind, nodes);
        cluster.start_nodes(&cluster.ids())?;
        cluster.wait_for_brokers()?;
        Ok(cluster)
    }

    pub fn nodes(&self) -> Vec<&Node> {
        self.servers.iter().map(|server| &server.node).collect()
    }

    pub fn ids(&self) -> Vec<i32> {
        self.servers.iter().map(|server| server.id).collect()
    }

    /// Returns true if any broker is of this kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.servers.iter().any(|server| server.kind == kind)
    }

    /// Returns the addresses for clients.
    pub fn address_list(&self) -> Vec<String> {
        self.servers.iter().map(|server| server.node.address()).collect()
    }

    /// # Errors
    /// There is no such node.
    pub fn server(&self, id: i32) -> Result<&Server> {
        self.servers.iter().find(|server| server.id == id).with_context(|| format!("there is no node {id}"))
    }

    /// Returns the proxy network between the nodes, if they use one.
    pub fn network(&self) -> Option<Arc<Network>> {
        self.network.clone()
    }

    /// Returns the `bootstrap.servers` value: the `host:port` of every node, separated by commas.
    pub fn addresses(&self) -> String {
        self.address_list().join(",")
    }

    /// Returns `host:port` of every controller, separated by commas.
    pub fn controllers(&self) -> String {
        let all: Vec<String> =
            self.nodes().iter().map(|node| format!("127.0.0.1:{}", node.controller_port())).collect();
        all.join(",")
    }

    /// Returns the running broker with this node id.
    ///
    /// # Errors
    /// The node is stopped or does not exist.
    pub fn broker(&self, id: i32) -> Result<&Broker> {
        self.server(id)?.broker.as_ref().with_context(|| format!("node {id} is stopped"))
    }

    /// Returns the running brokers.
    pub fn running(&self) -> impl Iterator<Item = &Broker> {
        self.servers.iter().filter_map(|server| server.broker.as_ref())
    }

    /// Stops a node with SIGTERM.
    ///
    /// # Errors
    /// The broker does not exit in time.
    pub fn stop(&mut self, id: i32) -> Result<()> {
        self.take(id)?.stop_within(STOP_TIMEOUT).map(drop)
    }

    /// Kills a node with SIGKILL.
    ///
    /// # Errors
    /// The node is stopped already.
    pub fn kill(&mut self, id: i32) -> Result<()> {
        self.take(id)?.kill();
        Ok(())
    }

    /// # Errors
    /// There is no such node, or it is stopped.
    pub fn process(&self, id: i32) -> Result<&Process> {
        Ok(self.broker(id)?.process())
    }

    /// Connects to a running node.
    ///
    /// # Errors
    /// No node is running, or the chosen one does not respond.
    pub fn any(&self) -> Result<Connection> {
        Connection::open(&self.running().next().context("no node is running")?.address())
    }

    /// Starts these nodes, and waits until each responds to clients.
    ///
    /// # Errors
    /// A node does not start.
    pub fn start_nodes(&mut self, ids: &[i32]) -> Result<()> {
        for server in self.controllers.iter().chain(&self.servers) {
            server.node.format(server.kind)?;
        }
        for server in self.controllers.iter_mut().filter(|server| server.broker.is_none()) {
            server.spawn(self.network.as_deref())?;
        }
        // No node responds until a majority of the voters is up.
        for id in ids {
            self.spawn(*id)?;
        }
        ids.iter().try_for_each(|id| self.broker(*id)?.wait_until_ready())
    }

    /// Starts the nodes that are stopped or have exited. Returns true if there were any.
    ///
    /// # Errors
    /// A node does not start.
    pub fn restart_stopped(&mut self) -> Result<bool> {
        let mut ids = Vec::new();
        for server in &mut self.servers {
            server.broker.take_if(|broker| broker.process().wait(Duration::ZERO).is_some());
            if server.broker.is_none() {
                ids.push(server.id);
            }
        }
        self.start_nodes(&ids)?;
        Ok(!ids.is_empty())
    }

    /// Starts a stopped node and waits until all nodes see each other.
    ///
    /// # Errors
    /// The broker does not start.
    pub fn start_again(&mut self, id: i32) -> Result<()> {
        self.start_nodes(&[id])?;
        self.wait_for_brokers()
    }

    /// Starts a node without waiting for it.
    ///
    /// # Errors
    /// The node is already running, or cannot be started.
    pub fn spawn(&mut self, id: i32) -> Result<()> {
        let network = self.network.clone();
        self.server_mut(id)?.spawn(network.as_deref())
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

    /// Compiles `compat/protocol/outcomes/NAME.c` into `dir`, and preloads it into all nodes from their next start on.
    ///
    /// # Errors
    /// The C compiler fails.
    pub fn preload(&mut self, dir: &Path, name: &str) -> Result<()> {
        let source = super::paths::checkout()?.join(format!("compat-tests/compat/protocol/outcomes/{name}.c"));
        let library = dir.join(format!("{name}.so"));
        let mut compiler = std::process::Command::new("cc");
        compiler.args(["-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o"]).arg(&library).arg(source);
        checks::shell::output(compiler)?;
        self.set_variable("LD_PRELOAD", &library);
        Ok(())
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
            *node = node.with_layout(layout)?;
        }
        Ok(())
    }

    /// Leaves all nodes with only these properties, and those that connect them.
    ///
    /// # Errors
    /// The configuration cannot be written.
    pub fn keep_only(&mut self, keys: &[(&str, &str)]) -> Result<()> {
        for Server { node, .. } in self.servers.iter_mut().chain(&mut self.controllers) {
            let only = Some(keys.iter().map(|(key, _)| (*key).to_owned()).collect());
            *node = node.with_layout(Layout { only, ..node.layout().clone() })?;
        }
        Ok(())
    }

    /// Kills all brokers and controllers at once: none sees another end.
    pub fn kill_all(&mut self) {
        let servers = self.controllers.iter_mut().chain(&mut self.servers);
        let brokers = Vec::from_iter(servers.filter_map(|server| server.broker.take()));
        brokers.iter().map(Broker::process).for_each(Process::pause);
        brokers.iter().map(Broker::process).for_each(Process::kill);
    }

    /// Simulates a power cut on a node. `disk` must hold the node's log directory.
    ///
    /// # Errors
    /// The node is not running, or the disk cannot be shut down.
    pub fn cut_power(&mut self, id: i32, disk: &Disk) -> Result<()> {
        power::cut(self.take(id)?.process(), disk)
    }

    /// Stops all brokers, with SIGTERM if `clean`, else with SIGKILL. Returns the nodes. The last two brokers of an
    /// Apache Kafka cluster always get SIGKILL.
    ///
    /// # Errors
    /// A broker does not shut down cleanly.
    pub fn end(mut self, clean: bool) -> Result<Vec<Node>> {
        let brokers: Vec<Broker> = self.servers.iter_mut().filter_map(|server| server.broker.take()).collect();
        // A controlled shutdown needs a majority of the voters, and that majority is lost while the last two nodes
        // stop. Apache Kafka would then wait for five minutes, so kill its last two nodes instead.
        let stops_with_majority = brokers.len().saturating_sub(2);
        let can_stop_without_majority = !self.has(Kind::Kafka);
        for (at, broker) in brokers.into_iter().enumerate() {
            if clean && (can_stop_without_majority || at < stops_with_majority) {
                broker.stop()?;
            } else {
                broker.kill();
            }
        }
        Ok(self.servers.into_iter().map(|server| server.node).collect())
    }

    /// Waits until the metadata of every running broker lists exactly the running brokers.
    ///
    /// # Errors
    /// A broker still lists a different set of brokers after the time limit.
    pub fn wait_for_brokers(&self) -> Result<()> {
        let mut expected: Vec<i32> = self.running().map(Broker::id).collect();
        expected.sort_unstable();
        for broker in self.running() {
            wait::until(TIMEOUT, || {
                broker.process().ensure_running()?;
                let ids = broker_ids(&broker.address()).map_err(not_yet)?;
                ready_if!(ids == expected, "{} sees nodes {ids:?}, not {expected:?}", broker.address())
            })?;
        }
        Ok(())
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
            if let Some(broker) = &server.broker {
                broker.process().ensure_running()?;
            }
            let log = server.node.log_text(server.kind);
            let panic = log.lines().find(|line| line.contains("panicked at"));
            ensure!(panic.is_none(), "node {} panicked: {}", server.id, panic.unwrap_or_default());
        }
        Ok(())
    }

    fn take(&mut self, id: i32) -> Result<Broker> {
        self.server_mut(id)?.broker.take().with_context(|| format!("node {id} is stopped"))
    }

    fn server_mut(&mut self, id: i32) -> Result<&mut Server> {
        self.servers.iter_mut().find(|server| server.id == id).with_context(|| format!("there is no node {id}"))
    }
}

/// Returns the ids of the brokers in a DescribeCluster response, sorted.
fn broker_ids(address: &str) -> Result<Vec<i32>> {
    let response = Connection::open(address)?.call(0, &DescribeClusterRequest::default())?;
    let mut ids: Vec<i32> = response.brokers.iter().map(|it| it.broker_id.0).collect();
    ids.sort_unstable();
    Ok(ids)
}
