//! The dedicated controllers of a dynamic quorum, as processes.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::{PartitionData as Described, ReplicaState};
use kafka_protocol::messages::{DescribeClusterRequest, DescribeQuorumRequest};

use crate::kit::broker::{Kind, Layout, Node, Quorum};
use crate::kit::port;
use crate::kit::process::Process;
use crate::kit::tools::Tools;
use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet};

const TIMEOUT: Duration = Duration::from_secs(180);

/// Controllers of which the first founds the quorum. Each lists all of them as bootstrap servers.
pub struct Controllers {
    nodes: BTreeMap<i32, Node>,
    running: BTreeMap<i32, Process>,
    tools: Tools,
}

impl Controllers {
    /// Writes the configurations. The controller `auto_join` has `controller.quorum.auto.join.enable`.
    pub fn new(dir: &Path, ids: RangeInclusive<i32>, auto_join: i32) -> Result<Self> {
        let ports = ids.clone().map(|id| Ok((id, port::free()?))).collect::<Result<Vec<_>>>()?;
        let bootstrap: Vec<String> = ports.iter().map(|(_, port)| format!("127.0.0.1:{port}")).collect();
        let nodes = ports.into_iter().map(|(node_id, port)| {
            let quorum = if node_id == *ids.start() { Quorum::Dynamic } else { Quorum::Joining };
            let listener = format!("CONTROLLER://127.0.0.1:{port}");
            let layout = Layout { node_id, quorum, ..Layout::default() }
                .with("process.roles", "controller")
                .with("listeners", &listener)
                .with("advertised.listeners", &listener)
                .with("controller.quorum.bootstrap.servers", &bootstrap.join(","))
                .with("controller.quorum.auto.join.enable", &(node_id == auto_join).to_string())
                .with("default.replication.factor", "3")
                .with("min.insync.replicas", "2");
            Ok((node_id, Node::at(&dir.join(format!("node-{node_id}")), layout, port, port)?))
        });
        Ok(Self { nodes: nodes.collect::<Result<_>>()?, running: BTreeMap::new(), tools: Tools::default() })
    }

    fn node(&self, id: i32) -> Result<&Node> {
        self.nodes.get(&id).with_context(|| format!("there is no controller {id}"))
    }

    pub fn address(&self, id: i32) -> Result<String> {
        Ok(self.node(id)?.address())
    }

    /// Returns the value of `controller.quorum.bootstrap.servers`.
    pub fn addresses(&self) -> String {
        self.nodes.values().map(Node::address).collect::<Vec<_>>().join(",")
    }

    /// Starts a controller without waiting for it. Formats its directory if that is new.
    pub fn start(&mut self, id: i32, kind: Kind) -> Result<()> {
        let node = self.node(id)?;
        node.format(kind)?;
        self.running.insert(id, node.spawn(kind)?);
        Ok(())
    }

    pub fn kill(&mut self, id: i32) -> Result<()> {
        let process = self.running.remove(&id).with_context(|| format!("controller {id} is not running"))?;
        process.ensure_running()?;
        process.kill();
        Ok(())
    }

    /// Kills a controller and deletes its directory.
    pub fn wipe(&mut self, id: i32) -> Result<()> {
        self.kill(id)?;
        Ok(self.node(id)?.log_dirs().iter().try_for_each(std::fs::remove_dir_all)?)
    }

    /// Fails if a controller has exited.
    pub fn check_health(&self) -> Result<()> {
        self.running.values().try_for_each(Process::ensure_running)
    }

    pub fn add_with_kafkas_tool(&self, id: i32, (option, address): (&str, &str)) -> Result<()> {
        self.wait_for_observer(id)?;
        let config = self.node(id)?.properties().display().to_string();
        self.run_tool(&[option, address, "--command-config", &config, "add-controller"])
    }

    pub fn remove_with_kafkas_tool(&self, id: i32, (option, address): (&str, &str)) -> Result<()> {
        let (directory, id) = (self.directory_id(id)?, id.to_string());
        let directory = format!("--controller-directory-id={directory}");
        self.run_tool(&[option, address, "remove-controller", "--controller-id", &id, &directory])
    }

    fn run_tool(&self, args: &[&str]) -> Result<()> {
        let output = self.tools.run("org.apache.kafka.tools.MetadataQuorumCommand", args)?;
        output.ok().map(drop).with_context(|| args.join(" "))
    }

    fn directory_id(&self, id: i32) -> Result<String> {
        let dir = self.node(id)?.log_dirs().into_iter().next().context("there is no log directory")?;
        let text = std::fs::read_to_string(dir.join("meta.properties"))?;
        Ok(text.lines().find_map(|line| line.strip_prefix("directory.id=")).context("no directory.id")?.to_owned())
    }

    /// Returns true if a replica is a controller's present directory, and has all committed records.
    fn is_current(&self, replica: &ReplicaState, quorum: &Described) -> bool {
        let directory = model::DirectoryId::from(replica.replica_directory_id).to_string();
        self.directory_id(replica.replica_id.0).is_ok_and(|own| own == directory)
            && replica.log_end_offset >= quorum.high_watermark
    }

    /// Waits until there is an active controller, and returns its id.
    pub fn leader(&self) -> Result<i32> {
        Ok(self.wait_until("a controller is active", |_| true)?.leader_id.0)
    }

    pub fn wait_for_observer(&self, id: i32) -> Result<()> {
        let is_observer =
            |it: &Described| it.observers.iter().any(|one| one.replica_id.0 == id && self.is_current(one, it));
        self.wait_until(&format!("controller {id} is an observer"), is_observer).map(drop)
    }

    /// Waits until a controller has loaded the metadata. Before that, Apache Kafka refuses `--bootstrap-controller`.
    pub fn wait_until_loaded(&self, id: i32) -> Result<()> {
        let address = self.address(id)?;
        let request = DescribeClusterRequest::default().with_endpoint_type(2);
        let is_loaded = |_: &Described| {
            Connection::open(&address).and_then(|mut it| it.call(1, &request)).is_ok_and(|it| it.error_code == 0)
        };
        self.wait_until(&format!("controller {id} has loaded the metadata"), is_loaded).map(drop)
    }

    /// Waits until exactly these controllers are the voters, and all have caught up. `ids` must be sorted.
    pub fn wait_for_voters(&self, ids: &[i32]) -> Result<()> {
        let has_voters = |quorum: &Described| {
            let mut found: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id.0).collect();
            found.sort_unstable();
            found == ids && quorum.current_voters.iter().all(|voter| self.is_current(voter, quorum))
        };
        self.wait_until(&format!("the voters are {ids:?}"), has_voters).map(drop)
    }

    fn wait_until(&self, what: &str, holds: impl Fn(&Described) -> bool) -> Result<Described> {
        wait::until(TIMEOUT, || {
            self.check_health()?;
            let all = self.running.keys().filter_map(|id| describe(&self.address(*id).ok()?).ok());
            match all.max_by_key(|quorum| quorum.leader_epoch) {
                Some(quorum) if holds(&quorum) => Ok(quorum),
                last => Err(not_yet(format!("waiting until {what}: {last:?}"))),
            }
        })
    }
}

/// Returns the state of the quorum if the controller at `address` leads it, and has committed a record.
fn describe(address: &str) -> Result<Described> {
    let topic = TopicData::default()
        .with_topic_name(admin::name("__cluster_metadata"))
        .with_partitions(vec![PartitionData::default()]);
    let response = Connection::open(address)?.call(2, &DescribeQuorumRequest::default().with_topics(vec![topic]))?;
    let partition = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    partition.filter(|it| it.error_code == 0 && it.high_watermark > 0).context("it is not the leader")
}
