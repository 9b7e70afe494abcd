//! Generates the `server.properties` that both Apache Kafka and Ottla are started with.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use super::jars::Release;

/// How `server.properties` specifies the controller quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    /// Dynamic quorum (KIP-853): `controller.quorum.bootstrap.servers`. The voters are in the metadata log, which is
    /// formatted with `--standalone`.
    Dynamic,
    /// A dynamic quorum that other nodes have founded: the log is formatted with `--no-initial-controllers`.
    Joining,
    /// Static quorum: `controller.quorum.voters`.
    Static,
}

/// Configuration of a combined node (broker and controller).
#[derive(Clone, Debug)]
pub struct Layout {
    pub node_id: i32,
    pub cluster_id: String,
    pub quorum: Quorum,
    /// The argument of `format --initial-controllers`, which makes a [`Quorum::Joining`] node one of the founders.
    pub initial_controllers: Option<String>,
    /// Number of `log.dirs`.
    pub dirs: usize,
    /// Release of Apache Kafka to use if the node runs Kafka rather than Ottla.
    pub release: Release,
    /// The build of Ottla to run instead of the one under test.
    pub program: Option<PathBuf>,
    /// The node runs as in production: Apache Kafka with the JVM of its start script, and no extra logging.
    pub is_measured: bool,
    /// A folder with further jars for Apache Kafka.
    pub plug_ins: Option<PathBuf>,
    /// The initial SCRAM users, as arguments of `format --add-scram`.
    pub users: Vec<String>,
    /// Further listeners of the broker.
    pub listeners: Vec<ExtraListener>,
    /// Environment variables of the broker's process.
    pub environment: Vec<(&'static str, String)>,
    /// Additional properties, which override the generated ones.
    pub extra: Vec<(String, String)>,
    /// If set, the file has only these keys, and those without which the node cannot run.
    pub only: Option<Vec<String>>,
}

/// A listener in addition to the default PLAINTEXT listener.
#[derive(Clone, Debug)]
pub struct ExtraListener {
    name: &'static str,
    protocol: &'static str,
    /// The listener's port. In a cluster, only the first node uses this port, and the others get free ports. If `port`
    /// is 0, the first node gets a free port too.
    pub port: u16,
}

impl Default for Layout {
    /// Uses an unusual node id and cluster id, so that tests catch a broker that ignores the configured values.
    fn default() -> Self {
        Self {
            node_id: 7,
            cluster_id: "MkU3OEVBNTcwNTJENDM2Qg".to_owned(),
            quorum: Quorum::Dynamic,
            initial_controllers: None,
            dirs: 1,
            release: Release::Judge,
            program: None,
            is_measured: false,
            plug_ins: None,
            users: Vec::new(),
            listeners: Vec::new(),
            environment: Vec::new(),
            extra: Vec::new(),
            only: None,
        }
    }
}

impl Layout {
    /// Adds a property to `server.properties`.
    #[must_use]
    pub fn with(mut self, key: &str, value: &str) -> Self {
        self.extra.push((key.to_owned(), value.to_owned()));
        self
    }

    /// Adds a listener on `localhost` with this security protocol.
    #[must_use]
    pub fn with_listener(mut self, name: &'static str, protocol: &'static str, port: u16) -> Self {
        self.listeners.push(ExtraListener { name, protocol, port });
        self
    }

    /// Returns the text of `server.properties` for these ports, with the log directories in `dir`.
    pub fn text(&self, dir: &Path, port: u16, controller_port: u16) -> String {
        let (id, controller_address) = (self.node_id, format!("127.0.0.1:{controller_port}"));
        let dirs: Vec<String> = (0..self.dirs).map(|n| dir.join(format!("data-{n}")).display().to_string()).collect();
        let (mut listeners, mut protocols) = (
            format!("PLAINTEXT://127.0.0.1:{port},CONTROLLER://{controller_address}"),
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned(),
        );
        for ExtraListener { name, protocol, port } in &self.listeners {
            listeners += &format!(",{name}://localhost:{port}");
            protocols += &format!(",{name}:{protocol}");
        }
        let mut properties = vec![
            ("process.roles", "broker,controller".to_owned()),
            ("node.id", id.to_string()),
            ("listeners", listeners.clone()),
            ("advertised.listeners", listeners),
            ("controller.listener.names", "CONTROLLER".to_owned()),
            ("listener.security.protocol.map", protocols),
            match self.quorum {
                Quorum::Dynamic | Quorum::Joining => ("controller.quorum.bootstrap.servers", controller_address),
                Quorum::Static => ("controller.quorum.voters", format!("{id}@{controller_address}")),
            },
            ("log.dirs", dirs.join(",")),
            ("num.partitions", "4".to_owned()),
            ("offsets.topic.replication.factor", "1".to_owned()),
            ("transaction.state.log.replication.factor", "1".to_owned()),
            ("transaction.state.log.min.isr", "1".to_owned()),
            ("share.coordinator.state.topic.replication.factor", "1".to_owned()),
            ("share.coordinator.state.topic.min.isr", "1".to_owned()),
            ("group.initial.rebalance.delay.ms", "0".to_owned()),
        ];
        properties.retain(|(key, _)| !self.extra.iter().any(|(other, _)| other == key));
        let extra = self.extra.iter().map(|(key, value)| (key.as_str(), value.clone()));
        properties.into_iter().chain(extra).filter(|(key, _)| self.has_key(key)).fold(
            String::new(),
            |mut text, (key, value)| {
                // Writing to a String never fails, so ignore the result.
                let _ = writeln!(text, "{key}={value}");
                text
            },
        )
    }

    fn has_key(&self, key: &str) -> bool {
        let Some(only) = &self.only else { return true };
        let is_needed = ["process.roles", "node.id", "log.dirs"].contains(&key)
            || key.contains("listener")
            || key.starts_with("controller.quorum.");
        is_needed || only.iter().any(|other| other == key)
    }
}
