//! A cluster whose nodes change their roles, addresses and settings, as an operator changes them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::PartitionData as Described;
use kafka_protocol::messages::{DescribeQuorumRequest, SaslAuthenticateRequest, SaslHandshakeRequest};

use crate::kit::broker::{Kind, Layout, Node, Quorum};
use crate::kit::process::Process;
use crate::kit::tools::Output;
use crate::kit::{port, programs};
use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet};

/// The nodes that begin as controllers.
pub const CONTROLLERS: [i32; 3] = [1, 2, 3];
/// The broker through which the cluster is watched and changed. No election restarts it.
pub const ENTRY_BROKER: i32 = 4;
/// The broker that is killed after each procedure.
pub const VICTIM: i32 = 5;
/// The third broker of a cluster with separate controllers.
pub const SPARE: i32 = 6;

const TIMEOUT: Duration = Duration::from_secs(90);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the controllers are brokers too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Roles {
    Combined,
    Separate,
}

/// The ports of a node's two roles.
#[derive(Clone, Copy)]
pub struct Ports {
    pub broker: u16,
    pub controller: u16,
}

impl Ports {
    pub fn free() -> Result<Self> {
        Ok(Self { broker: port::free()?, controller: port::free()? })
    }
}

/// A node, with the settings of its next start.
pub struct Member {
    pub is_broker: bool,
    pub is_controller: bool,
    /// The listeners PLAINTEXT and CONTROLLER.
    pub open: Option<Ports>,
    /// The listeners CLIENTS and SECURE, which need a login.
    pub secure: Option<Ports>,
    /// How the node is formatted, and which setting names the controllers.
    pub quorum: Quorum,
    pub settings: BTreeMap<&'static str, String>,
    dir: PathBuf,
    process: Option<Process>,
}

/// The nodes 1 to 5, and [`SPARE`] if the controllers are separate.
pub struct Stage {
    members: BTreeMap<i32, Member>,
}

impl Stage {
    /// Configures the nodes, and starts none. [`Quorum::Dynamic`] makes node 1 the founder.
    pub fn new(dir: &Path, roles: Roles, quorum: Quorum) -> Result<Self> {
        let last = if roles == Roles::Separate { SPARE } else { VICTIM };
        let mut members = BTreeMap::new();
        for id in 1..=last {
            let is_controller = CONTROLLERS.contains(&id);
            let settings = [
                ("min.insync.replicas", "2"),
                ("log.retention.ms", "-1"),
                ("auto.leader.rebalance.enable", "false"),
                // So that every node has a recent snapshot whenever it restarts.
                ("metadata.log.max.snapshot.interval.ms", "500"),
            ];
            let member = Member {
                is_broker: !is_controller || roles == Roles::Combined,
                is_controller,
                open: Some(Ports::free()?),
                secure: None,
                quorum: if quorum == Quorum::Dynamic && id > 1 { Quorum::Joining } else { quorum },
                settings: settings.into_iter().map(|(key, value)| (key, value.to_owned())).collect(),
                dir: dir.join(format!("node-{id}")),
                process: None,
            };
            members.insert(id, member);
        }
        let mut stage = Self { members };
        for id in stage.ids() {
            stage.name_controllers(id, |member| member.open)?;
        }
        Ok(stage)
    }

    pub fn ids(&self) -> Vec<i32> {
        self.members.keys().copied().collect()
    }

    /// Returns the brokers that run.
    pub fn brokers(&self) -> Vec<i32> {
        self.members.iter().filter(|(_, it)| it.is_broker && it.process.is_some()).map(|(id, _)| *id).collect()
    }

    fn get(&self, id: i32) -> Result<&Member> {
        self.members.get(&id).with_context(|| format!("there is no node {id}"))
    }

    pub fn member(&mut self, id: i32) -> Result<&mut Member> {
        self.members.get_mut(&id).with_context(|| format!("there is no node {id}"))
    }

    /// Writes the controllers' present addresses on one kind of listener into a node's settings.
    pub fn name_controllers(&mut self, id: i32, ports_of: fn(&Member) -> Option<Ports>) -> Result<()> {
        let is_static = self.get(id)?.quorum == Quorum::Static;
        let mut addresses = Vec::new();
        for controller in CONTROLLERS {
            let port = ports_of(self.get(controller)?).context("the controller has no such listener")?.controller;
            let prefix = if is_static { format!("{controller}@") } else { String::new() };
            addresses.push(format!("{prefix}127.0.0.1:{port}"));
        }
        let settings = &mut self.member(id)?.settings;
        settings.remove("controller.quorum.voters");
        let key = if is_static { "controller.quorum.voters" } else { "controller.quorum.bootstrap.servers" };
        settings.insert(key, addresses.join(","));
        Ok(())
    }

    /// Starts a node without waiting for it. Formats its directory if that is new.
    pub fn start(&mut self, id: i32) -> Result<()> {
        let member = self.member(id)?;
        let node = member.write_settings(id)?;
        node.format(Kind::Ottla)?;
        member.process = Some(node.spawn(Kind::Ottla)?);
        Ok(())
    }

    /// Starts all nodes, makes the controllers of a dynamic quorum voters, and waits until the cluster has settled.
    pub fn found(&mut self) -> Result<()> {
        for id in self.ids() {
            self.start(id)?;
        }
        for id in CONTROLLERS {
            if self.get(id)?.quorum == Quorum::Joining {
                self.add_controller(id)?;
            }
        }
        self.settle()
    }

    pub fn process(&self, id: i32) -> Result<&Process> {
        self.get(id)?.process.as_ref().with_context(|| format!("node {id} is stopped"))
    }

    /// Takes a node's process, so that its exit is no failure.
    pub fn take_process(&mut self, id: i32) -> Result<Process> {
        self.member(id)?.process.take().with_context(|| format!("node {id} is stopped"))
    }

    pub fn stop(&mut self, id: i32) -> Result<()> {
        let process = self.take_process(id)?;
        let status = process.terminate(TIMEOUT)?;
        ensure!(status.success(), "node {id} exited with {status}:\n{}", process.log_tail());
        Ok(())
    }

    /// Restarts a node with its changed settings, and waits until the cluster has settled.
    pub fn restart(&mut self, id: i32) -> Result<()> {
        self.stop(id)?;
        self.start(id)?;
        self.settle().with_context(|| format!("after the restart of node {id}"))
    }

    /// Deletes the directory of a stopped node.
    pub fn wipe(&self, id: i32) -> Result<()> {
        Ok(std::fs::remove_dir_all(self.get(id)?.dir.join("data-0"))?)
    }

    /// Runs a command of `ottla` against the entry broker.
    pub fn ottla(&self, command: &str) -> Result<Output> {
        let port = self.get(ENTRY_BROKER)?.open.context("the entry broker needs a login")?.broker;
        let command = format!("{command} -b 127.0.0.1:{port}");
        programs::ottla(&Vec::from_iter(command.split(' ')), b"")
    }

    pub fn add_controller(&self, id: i32) -> Result<()> {
        self.eventually(&format!("controller {id} is added"), || {
            if !self.quorum()?.current_voters.iter().any(|voter| voter.replica_id.0 == id) {
                self.ottla(&format!("cluster quorum add-controller {id}"))?.ok()?;
            }
            Ok(())
        })
    }

    /// Connects to a broker, and logs in if it has an authorizer.
    pub fn connect(&self, id: i32) -> Result<Connection> {
        let member = self.get(id)?;
        let needs_login = member.settings.contains_key("authorizer.class.name");
        let ports = if needs_login { member.secure } else { member.open };
        let port = ports.context("the node has no such listener")?.broker;
        let mut connection = Connection::open_with_timeout(&format!("127.0.0.1:{port}"), RESPONSE_TIMEOUT)?;
        if needs_login {
            connection.call(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()))?;
            let login = SaslAuthenticateRequest::default().with_auth_bytes("\0admin\0admin-secret".into());
            let response = connection.call(1, &login)?;
            ensure!(response.error_code == 0, "the login failed: {response:?}");
        }
        Ok(connection)
    }

    /// Asks the active controller, through the entry broker, for the state of the quorum.
    pub fn quorum(&self) -> Result<Described> {
        let topic = TopicData::default()
            .with_topic_name(admin::name("__cluster_metadata"))
            .with_partitions(vec![PartitionData::default()]);
        let response =
            self.connect(ENTRY_BROKER)?.call(2, &DescribeQuorumRequest::default().with_topics(vec![topic]))?;
        let partition = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        partition
            .filter(|it| it.error_code == 0)
            .with_context(|| format!("broker {ENTRY_BROKER} reaches no active controller"))
    }

    /// Repeats an attempt until it succeeds. Fails at once if a node has exited.
    pub fn eventually<T>(&self, what: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        wait::until_every(TIMEOUT, Duration::from_millis(100), || {
            self.members.values().filter_map(|member| member.process.as_ref()).try_for_each(Process::ensure_running)?;
            attempt().map_err(|error| not_yet(format!("waiting until {what}: {error:#}")))
        })
    }
}

impl Member {
    fn write_settings(&self, id: i32) -> Result<Node> {
        let mut listeners = Vec::new();
        for (ports, broker, controller) in [(self.open, "PLAINTEXT", "CONTROLLER"), (self.secure, "CLIENTS", "SECURE")]
        {
            let Some(ports) = ports else { continue };
            if self.is_broker {
                listeners.push(format!("{broker}://127.0.0.1:{}", ports.broker));
            }
            if self.is_controller {
                listeners.push(format!("{controller}://127.0.0.1:{}", ports.controller));
            }
        }
        let roles = match (self.is_broker, self.is_controller) {
            (true, true) => "broker,controller",
            (true, false) => "broker",
            (false, _) => "controller",
        };
        let mut layout = Layout { node_id: id, quorum: self.quorum, ..Layout::default() }
            .with("process.roles", roles)
            .with("listeners", &listeners.join(","))
            .with("advertised.listeners", &listeners.join(","));
        for (key, value) in &self.settings {
            layout = layout.with(key, value);
        }
        let ports = self.open.or(self.secure).context("the node has no listener")?;
        Node::at(&self.dir, layout, ports.broker, ports.controller)
    }
}
