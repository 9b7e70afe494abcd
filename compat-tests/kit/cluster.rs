//! An Apache Kafka or Ottla cluster of three combined nodes (broker and controller) with a static quorum.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use kafka_protocol::messages::DescribeClusterRequest;

use super::broker::{Broker, Kind, Node};
use super::port;
use super::properties::{Layout, Quorum};
use super::stopwatch::Stopwatch;
use crate::raw::Connection;

/// The node ids. They are not consecutive, and differ from the id in the default [`Layout`].
pub const IDS: [i32; 3] = [3, 5, 8];
/// Time limit for a cluster to start on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Three nodes (configuration and directories) and the broker processes that run on them.
#[derive(Debug)]
pub struct Cluster {
    kind: Kind,
    nodes: Vec<Node>,
    /// The broker of each node in `nodes`; `None` if it is stopped.
    brokers: Vec<Option<Broker>>,
}

impl Cluster {
    /// Creates three nodes in `dir` and starts them. All use `layout`, but each has its own node id and ports.
    ///
    /// # Errors
    /// A broker does not start, or the brokers do not find each other.
    pub fn start(kind: Kind, dir: &Path, layout: &Layout) -> Result<Self> {
        Self::start_on(kind, Self::prepare(dir, layout)?)
    }

    /// Writes the configurations of three nodes in `dir` without starting them.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn prepare(dir: &Path, layout: &Layout) -> Result<Vec<Node>> {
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

    /// Starts a cluster on existing nodes.
    ///
    /// # Errors
    /// The same as for [`Cluster::start`].
    pub fn start_on(kind: Kind, nodes: Vec<Node>) -> Result<Self> {
        // Start the nodes in parallel: no node responds until a majority of the voters is up.
        let brokers = std::thread::scope(|scope| {
            let starts: Vec<_> = nodes.iter().map(|node| scope.spawn(move || node.start(kind))).collect();
            let results =
                starts.into_iter().map(|it| it.join().map_err(|_| anyhow!("node startup panicked"))?.map(Some));
            results.collect::<Result<Vec<_>>>()
        })?;
        let cluster = Self { kind, nodes, brokers };
        cluster.wait_for_brokers()?;
        Ok(cluster)
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the `bootstrap.servers` value: the `host:port` of every node, separated by commas.
    pub fn addresses(&self) -> String {
        self.nodes.iter().map(Node::address).collect::<Vec<_>>().join(",")
    }

    /// Returns `host:port` of every controller, separated by commas.
    pub fn controllers(&self) -> String {
        let all: Vec<String> = self.nodes.iter().map(|node| format!("127.0.0.1:{}", node.controller_port())).collect();
        all.join(",")
    }

    /// Returns the running broker with this node id.
    ///
    /// # Errors
    /// The node is stopped or does not exist.
    pub fn broker(&self, id: i32) -> Result<&Broker> {
        self.running().find(|it| it.node().layout().node_id == id).with_context(|| format!("node {id} is stopped"))
    }

    /// Returns the running brokers.
    pub fn running(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.iter().flatten()
    }

    /// Stops a node with SIGTERM.
    ///
    /// # Errors
    /// The broker does not exit in time.
    pub fn stop(&mut self, id: i32) -> Result<()> {
        self.take(id)?.stop().map(drop)
    }

    /// Kills a node with SIGKILL.
    ///
    /// # Errors
    /// The node is stopped already.
    pub fn kill(&mut self, id: i32) -> Result<()> {
        self.take(id)?.kill();
        Ok(())
    }

    /// Starts a stopped node and waits until all nodes see each other.
    ///
    /// # Errors
    /// The broker does not start.
    pub fn start_again(&mut self, id: i32) -> Result<()> {
        let kind = self.kind;
        let (slot, node) = self.slot(id)?;
        ensure!(slot.is_none(), "node {id} is already running");
        *slot = Some(node.start(kind)?);
        self.wait_for_brokers()
    }

    /// Stops all brokers, with SIGTERM if `clean`, else with SIGKILL. Returns the nodes. The last two brokers of an
    /// Apache Kafka cluster always get SIGKILL.
    ///
    /// # Errors
    /// A broker does not shut down cleanly.
    pub fn end(mut self, clean: bool) -> Result<Vec<Node>> {
        let brokers: Vec<Broker> = self.brokers.iter_mut().filter_map(Option::take).collect();
        // A controlled shutdown needs a majority of the voters, and that majority is lost while the last two nodes
        // stop. Apache Kafka would then wait for five minutes, so kill its last two nodes instead.
        let stops_with_majority = brokers.len().saturating_sub(2);
        let can_stop_without_majority = self.kind == Kind::Ottla;
        for (at, broker) in brokers.into_iter().enumerate() {
            if clean && (can_stop_without_majority || at < stops_with_majority) {
                broker.stop()?;
            } else {
                broker.kill();
            }
        }
        Ok(self.nodes)
    }

    /// Waits until the metadata of every running broker lists exactly the running brokers.
    ///
    /// # Errors
    /// A broker still lists a different set of brokers after the time limit.
    pub fn wait_for_brokers(&self) -> Result<()> {
        let since = Stopwatch::start();
        let mut expected: Vec<i32> = self.running().map(|it| it.node().layout().node_id).collect();
        expected.sort_unstable();
        for broker in self.running() {
            loop {
                let ids = broker_ids(&broker.address());
                if ids.as_ref().is_ok_and(|ids| *ids == expected) {
                    break;
                }
                broker.process().ensure_running()?;
                ensure!(since.left_of(TIMEOUT).is_some(), "{} sees nodes {ids:?}, not {expected:?}", broker.address());
                crate::pause::short();
            }
        }
        Ok(())
    }

    fn take(&mut self, id: i32) -> Result<Broker> {
        self.slot(id)?.0.take().with_context(|| format!("node {id} is stopped"))
    }

    fn slot(&mut self, id: i32) -> Result<(&mut Option<Broker>, &Node)> {
        let mut all = self.brokers.iter_mut().zip(&self.nodes);
        all.find(|(_, node)| node.layout().node_id == id).with_context(|| format!("there is no node {id}"))
    }
}

/// Returns the ids of the brokers in a DescribeCluster response, sorted.
fn broker_ids(address: &str) -> Result<Vec<i32>> {
    let response = Connection::open(address)?.call(0, &DescribeClusterRequest::default())?;
    let mut ids: Vec<i32> = response.brokers.iter().map(|it| it.broker_id.0).collect();
    ids.sort_unstable();
    Ok(ids)
}
