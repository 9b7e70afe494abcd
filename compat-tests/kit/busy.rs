//! A busy cluster, on which tools are tested. It knows what a tool must report about it.
//!
//! The cluster has three nodes with logins and ACLs, whose disks take 50 ms for each sync. [`contents`] lists its
//! topics, groups and transactions. Two threads write to it for as long as it exists, also while nodes restart.
//!
//! To judge a command, take the [`Progress`] of the writers before and after it. The two make a [`Truth`].

mod client;
pub mod contents;
mod load;
mod members;
mod truth;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};

use super::broker::Node;
use super::{Broker, Cluster, Kind, Layout, Output, Quorum, port, programs, stopwatch};
use crate::crash::node_failures::state;
use crate::raw::Connection;
use crate::wait::eventually;
use load::{Load, Shared};
pub use truth::{Progress, Truth};

/// The nodes that run. Each is a broker and a controller.
pub const NODES: [i32; 3] = [1, 2, 3];
/// A broker that is configured, but neither formatted nor started.
pub const SPARE_NODE: i32 = 4;

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const HOUR_MS: &str = "3600000";

/// The settings of all nodes, besides those that connect them.
const SETTINGS: &[(&str, &str)] = &[
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    // The nodes and the writers connect without a login.
    ("super.users", "User:ANONYMOUS;User:admin"),
    // PLAIN is much cheaper than SCRAM in an unoptimized build.
    ("listener.name.users.sasl.enabled.mechanisms", "PLAIN"),
    ("ottla.schema.registry.security", "USERS"),
    ("delegation.token.secret.key", "secret"),
    ("num.partitions", "1"),
    ("default.replication.factor", "3"),
    ("offsets.topic.num.partitions", "3"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("transaction.max.timeout.ms", HOUR_MS),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "2"),
    ("log.initial.task.delay.ms", "0"),
    ("log.retention.check.interval.ms", "500"),
    ("log.cleaner.backoff.ms", "500"),
    // The members of groups stay without heartbeats.
    ("group.max.session.timeout.ms", HOUR_MS),
    ("group.consumer.session.timeout.ms", HOUR_MS),
    ("group.consumer.max.session.timeout.ms", HOUR_MS),
    ("group.share.session.timeout.ms", HOUR_MS),
    ("group.share.max.session.timeout.ms", HOUR_MS),
    ("group.streams.session.timeout.ms", HOUR_MS),
    ("group.streams.max.session.timeout.ms", HOUR_MS),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

/// A user of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// The super user `admin`.
    Super,
    /// The user `shop`. It may describe the cluster, and read what has a name that starts with `shop-`.
    Narrow,
}

impl Login {
    pub const ALL: [Self; 2] = [Self::Super, Self::Narrow];

    pub fn user(self) -> &'static str {
        match self {
            Self::Super => "admin",
            Self::Narrow => "shop",
        }
    }

    /// Returns true if the login may describe this topic, group, subject or transactional id.
    pub fn sees(self, name: &str) -> bool {
        self == Self::Super || name.starts_with("shop-")
    }
}

/// Dropping the cluster stops its writers and kills its nodes.
pub struct BusyCluster {
    // The writers come first, so that they are dropped while the nodes still answer.
    load: Load,
    pub nodes: Cluster,
    pub site: Site,
    _mirror_source: Broker,
}

/// The cluster as its users reach it. It can be used while another thread restarts the nodes.
pub struct Site {
    pub dir: PathBuf,
    /// When the first contents were created, in milliseconds since 1970.
    pub filled_ms: u64,
    shared: Arc<Shared>,
}

impl BusyCluster {
    /// Starts the cluster in `dir`, and returns once it has all its contents.
    ///
    /// # Errors
    /// A node does not start, or refuses a part of the contents.
    pub fn start(dir: &Path) -> Result<Self> {
        let mut site = Site { dir: dir.to_owned(), filled_ms: 0, shared: Arc::default() };
        let mut nodes = configure(&site)?;
        let sync_count = dir.join("syncs");
        std::fs::write(&sync_count, "")?;
        nodes.set_variable("SYNC_COUNT", &sync_count);
        nodes.preload(dir, "slow_syncs")?;
        nodes.start_nodes(&NODES)?;
        // A start formats all nodes, also the spare one.
        std::fs::remove_dir_all(nodes.log_dir(SPARE_NODE)?)?;
        let source_layout = Layout { cluster_id: "c291cmNlLW9mLW1pcnJvcg".to_owned(), ..Layout::default() };
        let source_layout = source_layout.with("offsets.topic.num.partitions", "1");
        let mirror_source = Broker::start(Kind::Ottla, &dir.join("mirror-source"), source_layout)?;
        nodes.wait_for_brokers()?;

        let addresses = Vec::from_iter(nodes.running().map(Broker::address));
        site.filled_ms = stopwatch::now_ms();
        contents::create(&site, &addresses)?;
        let load = Load::start(&addresses, &site.shared)?;
        members::create_groups(&site, &addresses)?;
        contents::create_mirror(&site, &addresses, &mirror_source.address())?;
        contents::wait_until_logs_shrink(&addresses)?;
        // One of any four transfers is aborted.
        site.wait_for_transfers(4)?;
        Ok(Self { load, nodes, site, _mirror_source: mirror_source })
    }

    /// Stops the writers and the nodes.
    ///
    /// # Errors
    /// A writer has failed, or a node has panicked.
    pub fn end(mut self) -> Result<()> {
        self.load.stop()?;
        self.nodes.check_health()
    }
}

/// Waits until all running nodes see each other, and report all replicas as in sync.
///
/// # Errors
/// That does not happen in time.
pub fn wait_until_in_sync(nodes: &Cluster) -> Result<()> {
    nodes.wait_for_brokers()?;
    for broker in nodes.running() {
        eventually("all replicas are in sync", || {
            for (name, partition) in state::partitions(&mut Connection::open(&broker.address())?)? {
                ensure!(partition.in_sync.len() == partition.replicas.len(), "{name:?}: {partition:?}");
            }
            Ok(())
        })?;
    }
    Ok(())
}

impl Site {
    /// Returns the client properties of a login.
    pub fn properties(&self, login: Login) -> PathBuf {
        self.dir.join(format!("{}.properties", login.user()))
    }

    /// Runs `ottla`. The words of `line` are separated by single spaces, and `{dir}` stands for the cluster's folder.
    ///
    /// # Errors
    /// The program cannot be started.
    pub fn run(&self, login: Login, line: &str) -> Result<Output> {
        let dir = self.dir.to_str().context("the folder's name is not UTF-8")?;
        let mut words = Vec::from_iter(line.split(' ').map(|word| word.replace("{dir}", dir)));
        words.push(format!("--command-config={}", self.properties(login).display()));
        programs::ottla(&Vec::from_iter(words.iter().map(String::as_str)), b"")
    }

    /// Returns how far the writers have come.
    pub fn progress(&self) -> Progress {
        self.shared.progress()
    }

    /// Waits until this many more transfers have ended.
    ///
    /// # Errors
    /// The ledger's writer makes no progress.
    pub fn wait_for_transfers(&self, count: i64) -> Result<()> {
        let awaited = self.progress().settled_transfers + count;
        eventually("the ledger grows", || {
            ensure!(self.progress().settled_transfers >= awaited, "it has fewer than {awaited} transfers");
            Ok(())
        })
    }

    /// Runs a command as the super user, until it succeeds.
    fn change(&self, line: &str) -> Result<()> {
        eventually(&format!("`ottla {line}` succeeds"), || self.run(Login::Super, line)?.ok().map(drop))
    }
}

/// Writes the configurations of the nodes, and the client properties of the logins.
fn configure(site: &Site) -> Result<Cluster> {
    let controller_ports = [port::free()?, port::free()?, port::free()?, port::free()?];
    let voters = Vec::from_iter(NODES.iter().zip(controller_ports).map(|(id, port)| format!("{id}@127.0.0.1:{port}")));
    let users = format!("{PLAIN_MODULE} user_admin=\"secret\" user_shop=\"secret\";");
    let mut nodes = Vec::new();
    let mut login_addresses = Vec::new();
    for (id, controller_port) in (1..=SPARE_NODE).zip(controller_ports) {
        let port = port::free()?;
        let login_port = port::free()?;
        let mut layout = Layout { node_id: id, quorum: Quorum::Static, ..Layout::default() }
            .with_listener("USERS", "SASL_PLAINTEXT", login_port)
            .with("listener.name.users.plain.sasl.jaas.config", &users)
            .with("controller.quorum.voters", &voters.join(","))
            .with("broker.rack", &format!("rack-{}", (id - 1) % 3 + 1))
            .with("ottla.schema.registry.listener", &format!("127.0.0.1:{}", port::free()?));
        for (key, value) in SETTINGS {
            layout = layout.with(key, value);
        }
        if id == SPARE_NODE {
            let listeners = format!("PLAINTEXT://127.0.0.1:{port},USERS://localhost:{login_port}");
            layout = layout.with("process.roles", "broker");
            layout = layout.with("listeners", &listeners).with("advertised.listeners", &listeners);
        } else {
            login_addresses.push(format!("localhost:{login_port}"));
        }
        nodes.push(Node::at(&site.dir.join(format!("node-{id}")), layout, port, controller_port)?);
    }
    for login in Login::ALL {
        let properties = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
             sasl.jaas.config={PLAIN_MODULE} username=\"{}\" password=\"secret\";\n",
            login_addresses.join(","),
            login.user()
        );
        std::fs::write(site.properties(login), properties)?;
    }
    Ok(Cluster::of(Kind::Ottla, nodes))
}
