//! Three brokers and three voters. Every listener is SASL_SSL, and ACLs decide what a client may do.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::crash::node_failures::replicas;
use crate::kit::broker::Node;
use crate::kit::jars::Release;
use crate::kit::process::Process;
use crate::kit::secure::{self, Authority};
use crate::kit::{Kind, Layout, Output, Quorum, Stopwatch, port, programs};
use crate::wait::{self, not_yet};

pub const BROKERS: [i32; 3] = [1, 2, 3];
const DEDICATED_CONTROLLERS: [i32; 3] = [11, 12, 13];
const DIRECTORY_IDS: [&str; 3] = ["b3R0bGEtdm90ZXItZGlyMQ", "b3R0bGEtdm90ZXItZGlyMg", "b3R0bGEtdm90ZXItZGlyMw"];
const TIMEOUT: Duration = Duration::from_secs(400);
/// How long combined nodes that stop together get before they are killed, as in the manual.
const GRACE: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_secs(1);

const KEYS: [(&str, &str); 18] = [
    ("listener.security.protocol.map", "BROKER:SASL_SSL,CONTROLLER:SASL_SSL"),
    ("inter.broker.listener.name", "BROKER"),
    ("ssl.keystore.type", "PEM"),
    ("ssl.truststore.type", "PEM"),
    ("sasl.enabled.mechanisms", "SCRAM-SHA-512,PLAIN"),
    ("listener.name.broker.sasl.enabled.mechanisms", "SCRAM-SHA-512"),
    ("listener.name.controller.sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512"),
    ("sasl.mechanism.controller.protocol", "PLAIN"),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:node;User:admin"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("transaction.state.log.num.partitions", "3"),
    // Every cluster that has run for an hour has snapshots, so each program must start from the other's.
    ("metadata.log.max.record.bytes.between.snapshots", "20000"),
];

/// The nodes, and the programs that run on them.
pub struct SecureCluster {
    dir: PathBuf,
    nodes: BTreeMap<i32, Node>,
    controllers: [i32; 3],
    running: BTreeMap<i32, Process>,
}

impl SecureCluster {
    /// Starts Apache Kafka on all nodes, and waits until the cluster is healthy. The quorum is static for Kafka 3, and
    /// otherwise dynamic.
    pub fn start(release: Release, is_combined: bool, dir: &Path) -> Result<Self> {
        Authority::new(dir)?.issue("node")?;
        let controllers = if is_combined { BROKERS } else { DEDICATED_CONTROLLERS };
        let ports = |ids: [i32; 3]| ids.into_iter().map(|id| Ok((id, port::free()?))).collect::<Result<Ports>>();
        let (brokers, voters) = (ports(BROKERS)?, ports(controllers)?);
        let mut cluster = Self { dir: dir.to_owned(), nodes: BTreeMap::new(), controllers, running: BTreeMap::new() };
        for &id in brokers.keys().chain(voters.keys().filter(|_| !is_combined)) {
            let layout = secured(with_roles(id, release, &brokers, &voters), dir);
            let port = |ports: &Ports| ports.get(&id).copied().unwrap_or_default();
            let node = Node::at(&dir.join(format!("node-{id}")), layout, port(&brokers), port(&voters))?;
            node.format(Kind::Kafka)?;
            cluster.nodes.insert(id, node);
        }
        for user in ["admin", "observer"] {
            let servers = addresses(&brokers, |_, address| address);
            let login = secure::scram_client(user, &dir.join("ca.pem"));
            std::fs::write(cluster.client_file(user), format!("bootstrap.servers={servers}\n{login}"))?;
        }
        cluster.spawn(&controllers, Kind::Kafka)?;
        if !is_combined {
            // A broker of Kafka 4.4 that has followed a short-lived first leader may never find the next one.
            cluster.retry(|| cluster.has_committed_metadata())?;
            cluster.spawn(&BROKERS, Kind::Kafka)?;
        }
        cluster.wait_until_healthy()?;
        Ok(cluster)
    }

    fn spawn(&mut self, ids: &[i32], kind: Kind) -> Result<()> {
        for id in ids {
            self.running.insert(*id, self.nodes.get(id).context("there is no such node")?.spawn(kind)?);
        }
        Ok(())
    }

    fn has_committed_metadata(&self) -> Result<()> {
        let logs = self.nodes.values().filter_map(|node| std::fs::read_to_string(node.log(Kind::Kafka)).ok());
        let count = logs.filter(|log| log.contains("Completed initial ACL load process")).count();
        ensure!(count == self.controllers.len(), "only {count} controllers have loaded the metadata");
        Ok(())
    }

    pub fn controllers(&self) -> Vec<i32> {
        self.controllers.to_vec()
    }

    /// Returns the client properties of `admin`, who is a super user, or of `observer`, who may describe everything.
    pub fn client_file(&self, user: &str) -> PathBuf {
        self.dir.join(format!("{user}.properties"))
    }

    fn ottla(&self, user: &str, args: &[&str]) -> Result<Output> {
        let file = self.client_file(user).display().to_string();
        programs::ottla(&[args, &["--command-config", &file]].concat(), b"")
    }

    /// Runs `ottla migrate check` with the file of each node.
    pub fn migrate_check(&self) -> Result<()> {
        for node in self.nodes.values() {
            let file = node.properties().display().to_string();
            let text = self.ottla("observer", &["migrate", "check", "--config", &file])?.ok()?;
            ensure!(text.lines().any(|it| it.starts_with("ready to migrate: 3 brokers")), "migrate check: {text}");
        }
        Ok(())
    }

    /// Stops these nodes together, and then starts `kind` on them. Says how they stopped.
    pub fn switch(&mut self, ids: &[i32], kind: Kind) -> Result<String> {
        let stopping: Vec<Process> = ids.iter().filter_map(|id| self.running.remove(id)).collect();
        stopping.iter().for_each(Process::request_shutdown);
        // A broker whose controllers have left before it cannot finish its controlled shutdown.
        let may_hang = ids == BROKERS;
        let (since, limit, mut killed) = (Stopwatch::start(), if may_hang { GRACE } else { TIMEOUT }, 0);
        for process in stopping {
            match process.wait(since.left_of(limit).unwrap_or_default()) {
                Some(status) => {
                    let is_clean = status.success() || status.code() == Some(143);
                    ensure!(is_clean, "a node exited with {status}:\n{}", process.log_tail());
                }
                None => {
                    ensure!(may_hang, "a node does not stop:\n{}", process.log_tail());
                    process.kill();
                    killed += 1;
                }
            }
        }
        let took = since.elapsed().as_secs_f64();
        self.spawn(ids, kind)?;
        Ok(format!("stopped in {took:.1} s, {killed} killed"))
    }

    /// Waits until the cluster is healthy, and gives each broker its leaders back.
    pub fn settle(&self) -> Result<()> {
        self.wait_until_healthy()?;
        let are_preferred = || {
            self.ottla("admin", &["partition", "elect"])?.ok()?;
            let text = self.ottla("admin", &["topic", "describe", "orders", "--json"])?.ok()?;
            let mut leaders: Vec<&str> =
                text.split("\"leader\":").skip(1).filter_map(|it| it.split(',').next()).map(str::trim).collect();
            leaders.sort_unstable();
            ensure!(leaders == BROKERS.map(|id| id.to_string()), "not every broker leads a partition: {text}");
            Ok(())
        };
        self.retry(are_preferred)
    }

    fn wait_until_healthy(&self) -> Result<()> {
        self.retry(|| {
            let text = self.ottla("admin", &["cluster", "health", "--max-disk-usage", "100"])?.ok()?;
            ensure!(text.starts_with("healthy: 3 brokers"), "ottla cluster health: {text}");
            Ok(())
        })
    }

    /// Repeats `attempt` until it succeeds. Fails at once if a node has exited.
    fn retry(&self, attempt: impl Fn() -> Result<()>) -> Result<()> {
        wait::until_every(TIMEOUT, POLL, || {
            self.running.values().try_for_each(Process::ensure_running)?;
            attempt().map_err(not_yet)
        })
    }

    /// Waits until the brokers have the same bytes in each partition of these topics, and checks that Ottla has not
    /// panicked.
    pub fn compare_replicas(&self, topics: &[&str], partitions: i32) -> Result<()> {
        let dirs: Vec<PathBuf> = BROKERS.iter().filter_map(|id| self.nodes.get(id)).flat_map(Node::log_dirs).collect();
        for partition in topics.iter().flat_map(|topic| (0..partitions).map(move |n| format!("{topic}-{n}"))) {
            self.retry(|| {
                let logs = dirs.iter().map(|dir| replicas::log(&dir.join(&partition))).collect::<Result<Vec<_>>>()?;
                let are_equal = logs.iter().all(|log| !log.is_empty() && Some(log) == logs.first());
                ensure!(are_equal, "the replicas of {partition} differ");
                Ok(())
            })?;
        }
        for (id, node) in &self.nodes {
            let log = std::fs::read_to_string(node.log(Kind::Ottla))?;
            ensure!(!log.contains("panicked at"), "node {id} has panicked");
        }
        Ok(())
    }
}

/// The ports of one listener, by node id.
type Ports = BTreeMap<i32, u16>;

fn addresses(ports: &Ports, entry: impl Fn(i32, String) -> String) -> String {
    ports.iter().map(|(id, port)| entry(*id, format!("127.0.0.1:{port}"))).collect::<Vec<_>>().join(",")
}

/// Returns the roles, the listeners and the quorum of a node.
fn with_roles(node_id: i32, release: Release, brokers: &Ports, voters: &Ports) -> Layout {
    let own = [("broker", brokers), ("controller", voters)].into_iter().filter_map(|(role, ports)| {
        Some((role, format!("{}://127.0.0.1:{}", role.to_uppercase(), ports.get(&node_id)?)))
    });
    let (roles, listeners): (Vec<&str>, Vec<String>) = own.unzip();
    let layout = Layout { node_id, release, ..Layout::default() }
        .with("process.roles", &roles.join(","))
        .with("listeners", &listeners.join(","))
        .with("advertised.listeners", &listeners.join(","));
    let voter_list = addresses(voters, |id, address| format!("{id}@{address}"));
    if release == Release::Second {
        return Layout { quorum: Quorum::Static, ..layout }.with("controller.quorum.voters", &voter_list);
    }
    let initial = voter_list.split(',').zip(DIRECTORY_IDS).map(|(voter, directory)| format!("{voter}:{directory}"));
    let initial_controllers = voters.contains_key(&node_id).then(|| initial.collect::<Vec<_>>().join(","));
    Layout { quorum: Quorum::Joining, initial_controllers, ..layout }
        .with("controller.quorum.bootstrap.servers", &addresses(voters, |_, address| address))
}

fn secured(layout: Layout, certificates: &Path) -> Layout {
    let file = |name: &str| certificates.join(name).display().to_string();
    let login = |module: &str, more: &str| {
        format!("org.apache.kafka.common.security.{module} required username=\"node\" password=\"secret\"{more};")
    };
    let users = ["node", "admin"].map(|user| format!("SCRAM-SHA-512=[name={user},password=secret]")).to_vec();
    KEYS.iter()
        .fold(Layout { users, ..layout }, |layout, (key, value)| layout.with(key, value))
        .with("ssl.keystore.location", &file("node-all.pem"))
        .with("ssl.truststore.location", &file("ca.pem"))
        .with("listener.name.broker.scram-sha-512.sasl.jaas.config", &login("scram.ScramLoginModule", ""))
        .with(
            "listener.name.controller.plain.sasl.jaas.config",
            &login("plain.PlainLoginModule", " user_node=\"secret\""),
        )
}
