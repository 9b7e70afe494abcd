//! The nodes of `ottla run`, as a whole.

use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow};
use config::Settings;
use host::signals::Kind;
use host::task::JoinSet;

use super::access::{Access, User};
use super::node::{self, Node};
use super::topics::{self, Topic};
use super::{certificates, settings};
use crate::Failure;

/// The time that nodes get to start. It must be enough even on a very busy machine.
const START_LIMIT: Duration = Duration::from_secs(120);

/// The cluster. Dropping it kills its nodes.
pub(super) struct Cluster {
    id: String,
    nodes: Vec<Node>,
    users: Vec<User>,
    /// True once a node has exited without being asked to.
    pub(super) has_failed: bool,
}

impl Cluster {
    /// Chooses the ports, and writes the settings of all nodes.
    pub(super) fn prepare(
        directory: &Path,
        count: u8,
        has_console: bool,
        has_registry: bool,
        access: &Access,
        overrides: &Settings,
    ) -> Result<Self, Failure> {
        let has_console = has_console
            || overrides.get(config::CONSOLE_ENABLE).is_some_and(|value| !value.eq_ignore_ascii_case("false"));
        let nodes = (1..=count)
            .map(|id| Node::new(directory, id, access, has_console, has_registry))
            .collect::<Result<Vec<_>, _>>();
        let nodes = nodes.context("there is no free port")?;
        let voters: Vec<SocketAddr> = nodes.iter().filter_map(Node::controller_address).collect();
        let mut settings = settings::of_cluster(count, &voters);
        settings.extend(overrides.clone());
        settings.extend(access.settings(directory, overrides)?);
        if access.tls {
            certificates::write(directory).context("the certificates cannot be made")?;
        }
        nodes.iter().try_for_each(|node| node.configure(settings.clone()))?;
        Ok(Self { id: host::random::uuid().to_string(), nodes, users: access.users.clone(), has_failed: false })
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter()
    }

    pub(super) fn bootstrap_servers(&self) -> String {
        self.nodes().map(|node| node.address().to_string()).collect::<Vec<_>>().join(",")
    }

    pub(super) fn plaintext_addresses(&self) -> Vec<SocketAddr> {
        self.nodes().map(Node::plaintext_address).collect()
    }

    /// Starts all nodes and creates the topics. Returns when each broker knows the others, and the topics' leaders.
    pub(super) async fn start(&mut self, topics: &[Topic]) -> anyhow::Result<()> {
        let mut starting = JoinSet::new();
        for node in &mut self.nodes {
            starting.spawn(node.spawn(&self.id, &self.users)?);
        }
        let brokers = self.plaintext_addresses();
        let ready = async {
            while let Some(started) = starting.join_next().await {
                started??;
            }
            topics::create(&brokers, topics).await
        };
        host::task::timeout(START_LIMIT, ready).await.map_err(|_| {
            let logs: Vec<String> = self.nodes().map(|it| format!("node {}: {}", it.id, node::tail(&it.log))).collect();
            anyhow!("the cluster is not ready after {START_LIMIT:?}; {}", logs.join("; "))
        })?
    }

    /// Starts a node again, on its ports and with its data. Waits until the node serves clients. If no majority of the
    /// controllers is running, returns at once, because the node cannot become ready.
    pub(super) async fn start_node(&mut self, id: u8) -> anyhow::Result<()> {
        let (cluster_id, users) = (self.id.clone(), self.users.clone());
        let ready = host::task::spawn(self.node(id)?.spawn(&cluster_id, &users)?);
        let voters: Vec<&Node> = self.nodes().filter(|node| node.controller_address().is_some()).collect();
        if voters.iter().filter(|node| node.pid().is_some()).count() * 2 <= voters.len() {
            return Ok(());
        }
        let ready = host::task::timeout(START_LIMIT, ready).await;
        ready.map_err(|_| anyhow!("node {id} is not ready after {START_LIMIT:?}"))??
    }

    /// Ends a node with a signal, and waits for its exit.
    pub(super) async fn end_node(&mut self, id: u8, signal: Kind) -> anyhow::Result<()> {
        self.node(id)?.end(signal).await
    }

    /// Notices the nodes that have exited, and warns of those that were not asked to.
    pub(super) fn report_exits(&mut self) {
        let is_asked = |signal| [Kind::KILL, Kind::TERM].map(Kind::as_raw).contains(&signal);
        for node in &mut self.nodes {
            if let Some(status) = node.take_exit().filter(|it| !it.success() && !it.signal().is_some_and(is_asked)) {
                self.has_failed = true;
                tracing::warn!("node {} has failed ({status}): {}", node.id, node::tail(&node.log));
            }
        }
    }

    /// Waits until no node is left.
    pub(super) async fn all_exited(&mut self) {
        while self.nodes().any(|node| node.pid().is_some()) {
            host::task::sleep(node::POLL * 20).await;
            self.report_exits();
        }
    }

    fn node(&mut self, id: u8) -> anyhow::Result<&mut Node> {
        self.report_exits();
        let count = self.nodes.len();
        let node = self.nodes.iter_mut().find(|node| node.id == id);
        node.with_context(|| format!("there is no node {id}: the ids are 1 to {count}"))
    }
}
