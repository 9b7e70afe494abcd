//! The brokers and the topic of a row, and the meters on them.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use checks::Skipped;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest, DescribeClusterRequest, DescribeConfigsRequest};
use seed::Dice;

use super::row::{Accident, Controllers, Load, Row, Settings};
use crate::crash::node_failures::state;
use crate::crash::power::disk::{Disk, FileSystem};
use crate::kit::proxy::Proxy;
use crate::kit::{Cluster, Kind, Layout, port, segments, topology};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

pub const TOPIC: &str = "outcome";
pub const LEADER: i32 = 1;

/// Values of `ConfigResource.Type`.
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
/// Apache Kafka needs its default heap for the uploads, and the proxies know a caller by its IPv4 socket.
const JAVA_OPTIONS: &str = "-Xmx1g -Djava.net.preferIPv4Stack=true";
const SYNC_COUNT: &str = "syncs";
/// A busy machine must not move a leader.
const PATIENT: (&str, &str) = ("broker.session.timeout.ms", "60000");

pub struct Stage<'a> {
    pub row: &'a Row,
    pub nodes: Cluster,
    /// Those in front of the leader: for the other brokers, and for clients.
    pub proxies: Vec<Proxy>,
    dir: PathBuf,
    disk: Option<Disk>,
}

impl<'a> Stage<'a> {
    pub fn start(row: &'a Row, kind: Kind, dir: &Path) -> Result<Self> {
        let mut stage =
            Self { row, nodes: nodes_of(row, kind, dir)?, proxies: Vec::new(), dir: dir.to_owned(), disk: None };
        if row.has_no_settings {
            stage.nodes.keep_only(row.broker.all())?;
        }
        let file_system = match row.load {
            Load::NearlyFull { disk, .. } => Some(disk),
            Load::PowerCut => Some(FileSystem::Ext4),
            _ => None,
        };
        if let Some(disk) = file_system {
            let disk =
                Disk::sized(disk, &stage.nodes.log_dir(LEADER)?, super::full_disks::DISK_BYTES, &mut Dice::new(0));
            stage.disk = Some(disk.map_err(|why| Skipped(format!("a disk cannot be mounted here: {why:#}")))?);
        }
        if matches!(row.load, Load::Producers | Load::Commits | Load::TransactionalIds) {
            stage.slow_down_syncs()?;
        }
        if matches!(row.load, Load::Stream(Accident::ProxyRestart, _)) {
            stage.put_leader_behind_proxies()?;
        }
        stage.nodes.set_variable("_JAVA_OPTIONS", Path::new(JAVA_OPTIONS));
        stage.nodes.start_nodes(&stage.nodes.ids())?;
        stage.create_topic()?;
        stage.check_in_effect(BROKER_RESOURCE, "1", &row.broker)?;
        stage.check_in_effect(TOPIC_RESOURCE, TOPIC, &row.topic)?;
        Ok(stage)
    }

    pub fn address(&self) -> Result<String> {
        Ok(self.nodes.server(LEADER)?.node.address())
    }

    pub fn connect(&self) -> Result<Connection> {
        Connection::open(&self.address()?)
    }

    /// Returns the number of syncs so far.
    pub fn syncs(&self) -> Result<u64> {
        Ok(std::fs::metadata(self.dir.join(SYNC_COUNT))?.len())
    }

    /// Returns what the leader's process has read so far.
    pub fn kib_read(&self) -> Result<u64> {
        let text = std::fs::read_to_string(format!("/proc/{}/io", self.nodes.process(LEADER)?.pid()))?;
        let bytes = text.lines().find_map(|line| line.strip_prefix("rchar: ")).context("the kernel counts no reads")?;
        Ok(bytes.parse::<u64>()? >> 10)
    }

    pub fn partition_dir(&self, node: i32, partition: i32) -> Result<PathBuf> {
        Ok(self.nodes.log_dir(node)?.join(format!("{TOPIC}-{partition}")))
    }

    /// Returns the size of the topic's segments on a node.
    pub fn kib_kept(&self, node: i32) -> Result<u64> {
        let mut bytes = 0;
        for partition in 0..self.row.partitions {
            for path in segments::segments(&self.partition_dir(node, partition)?)?.values() {
                bytes += std::fs::metadata(path)?.len();
            }
        }
        Ok(bytes >> 10)
    }

    /// Returns the number of committed records.
    pub fn committed(&self) -> Result<u64> {
        let ends = admin::end_offsets(&mut self.connect()?, TOPIC, self.row.partitions)?;
        Ok(ends.into_iter().sum::<Option<i64>>().context("a partition has no end offset")?.unsigned_abs())
    }

    pub fn wait_until_in_sync(&self) -> Result<()> {
        eventually("all replicas are in sync", || {
            let partitions = state::partitions(&mut self.connect()?)?;
            ensure!(partitions.values().all(|it| it.in_sync.len() == it.replicas.len()), "{partitions:?}");
            Ok(())
        })
    }

    /// Cuts the leader's power, and mounts its disk again.
    pub fn cut_power(&mut self) -> Result<()> {
        let disk = self.disk.as_mut().context("the leader has no disk of its own")?;
        self.nodes.cut_power(LEADER, disk)?;
        disk.restore(&mut Dice::new(0))
    }

    /// Compiles a C file of this folder, which the nodes then load at each start.
    pub fn preload(&mut self, name: &str) -> Result<()> {
        self.nodes.preload(&self.dir, name)
    }

    /// The controllers must be separate.
    fn put_leader_behind_proxies(&mut self) -> Result<()> {
        let brokers = Proxy::start(port::free()?, port::free()?)?;
        let clients = Proxy::start(self.nodes.server(LEADER)?.node.port(), port::free()?)?;
        let list = |clients: u16, brokers: u16| format!("PLAINTEXT://127.0.0.1:{clients},BROKER://127.0.0.1:{brokers}");
        let listeners = ("listeners", list(clients.target, brokers.target));
        self.nodes.configure(&[LEADER], &[listeners, ("advertised.listeners", list(clients.port, brokers.port))])?;
        self.proxies = vec![brokers, clients];
        Ok(())
    }

    fn slow_down_syncs(&mut self) -> Result<()> {
        let count = self.dir.join(SYNC_COUNT);
        std::fs::write(&count, "")?;
        self.nodes.set_variable("SYNC_COUNT", &count);
        self.preload("slow_syncs")
    }

    fn create_topic(&self) -> Result<()> {
        eventually("all brokers are unfenced", || {
            let brokers = self.connect()?.call(0, &DescribeClusterRequest::default())?.brokers;
            ensure!(brokers.len() == self.nodes.ids().len(), "{brokers:?}");
            Ok(())
        })?;
        let mut topic =
            CreatableTopic::default().with_name(admin::name(TOPIC)).with_num_partitions(-1).with_replication_factor(-1);
        for index in 0..self.row.partitions {
            let replicas = (LEADER..=self.row.replicas).map(BrokerId).collect();
            topic
                .assignments
                .push(CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(replicas));
        }
        for &(key, value) in self.row.topic.all() {
            topic.configs.push(CreatableTopicConfig::default().with_name(key.into()).with_value(Some(value.into())));
        }
        let mut connection = self.connect()?;
        let created = connection.call(4, &CreateTopicsRequest::default().with_topics(vec![topic]))?.topics;
        ensure!(created.iter().all(|topic| topic.error_code == 0), "{created:?}");
        admin::wait_served(&mut connection, TOPIC, self.row.partitions)?;
        for follower in LEADER + 1..=self.row.replicas {
            eventually("a follower has its logs", || self.kib_kept(follower))?;
        }
        self.wait_until_in_sync()
    }

    /// Fails for a setting that the broker does not know, or has another value for.
    fn check_in_effect(&self, resource_type: i8, name: &'static str, settings: &Settings) -> Result<()> {
        for &(key, value) in settings.all() {
            let resource = DescribeConfigsResource::default()
                .with_resource_type(resource_type)
                .with_resource_name(name.into())
                .with_configuration_keys(Some(vec![key.into()]));
            let results =
                self.connect()?.call(4, &DescribeConfigsRequest::default().with_resources(vec![resource]))?.results;
            let found = results.iter().flat_map(|result| &result.configs).find_map(|config| config.value.as_deref());
            ensure!(found == Some(value), "{key} is {found:?}, not {value}");
        }
        Ok(())
    }
}

fn nodes_of(row: &Row, kind: Kind, dir: &Path) -> Result<Cluster> {
    match row.load {
        Load::Stream(_, Controllers::Combined) => return topology::in_network(kind, dir, row.broker.all()),
        Load::Stream(_, Controllers::Separate)
        | Load::LostQuorum
        | Load::CutOffTogether
        | Load::PauseWithoutQuorum
        | Load::StopWithoutQuorum => {
            return topology::with_separate_controllers(kind, dir, row.broker.all());
        }
        _ => {}
    }
    let keys = [row.broker.all(), &[PATIENT]].concat();
    if row.replicas > 1 {
        return topology::combined(kind, dir, &keys);
    }
    topology::alone(kind, dir, keys.iter().fold(Layout::default(), |layout, (key, value)| layout.with(key, value)))
}
