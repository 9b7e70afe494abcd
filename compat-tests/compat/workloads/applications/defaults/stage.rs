//! The cluster of docs/cluster.md, arranged so that every application depends on the node that will fail.
//!
//! That node is the active controller, every coordinator, the leader of `_schemas` and of partition 0 of each topic,
//! and the first of the registry's URLs. One Streams application has only its transaction coordinator there: nothing
//! delays its records, so it is its commit that waits until the transaction has timed out.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use checks::Skipped;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest};
use seed::Dice;

use super::failure::Failure;
use crate::crash::node_failures::state::{self, Partitions};
use crate::crash::power::disk::{Disk, FileSystem};
use crate::kit::{Cluster, Kind, port, topology};
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};

const TOPICS: [&str; 7] =
    ["orders", "exposed-lines", "exposed-counts", "spared-lines", "spared-counts", "payments", "events"];
const PARTITIONS: i32 = 3;
/// The id of the Streams application whose topics and group are on the other nodes. Its topics start with it.
const SPARED: &str = "spared";
const OFFSETS_PARTITIONS: i32 = 50;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// With these, a test cluster has the settings of docs/cluster.md, and otherwise the defaults.
const KEYS: &[(&str, &str)] = &[
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "2"),
    ("group.initial.rebalance.delay.ms", "3000"),
    ("auto.create.topics.enable", "true"),
    ("num.partitions", "1"),
];

pub struct Stage {
    pub cluster: Cluster,
    /// The node that fails.
    pub victim: i32,
    /// Each node's second disk, if one is to be lost.
    pub disks: BTreeMap<i32, Disk>,
    registry_ports: BTreeMap<i32, u16>,
}

impl Stage {
    /// Starts the nodes, and creates the applications' topics.
    pub fn start(dir: &Path, failure: Failure) -> Result<Self> {
        // A proxy accepts connections for a dead node, so only a cut has proxies.
        let mut cluster = match failure {
            Failure::Cut => topology::in_network(Kind::Ottla, dir, KEYS)?,
            _ => topology::combined(Kind::Ottla, dir, KEYS)?,
        };
        let (mut disks, mut registry_ports) = (BTreeMap::new(), BTreeMap::new());
        for id in cluster.ids() {
            let port = port::free()?;
            registry_ports.insert(id, port);
            let listener = format!("127.0.0.1:{port}");
            cluster.configure(
                &[id],
                &[("broker.rack", format!("rack-{id}")), ("ottla.schema.registry.listener", listener)],
            )?;
            if failure == Failure::LostDisk {
                disks.insert(id, add_disk(&mut cluster, id)?);
            }
        }
        cluster.start_nodes(&cluster.ids())?;
        cluster.wait_for_brokers()?;
        let mut connection = cluster.any()?;
        for topic in TOPICS {
            state::create(&mut connection, topic, PARTITIONS)?;
        }
        let victim = state::active_controller(&mut connection)?;
        Ok(Self { cluster, victim, disks, registry_ports })
    }

    /// Returns the nodes that do not fail.
    pub fn others(&self) -> Vec<i32> {
        self.cluster.ids().into_iter().filter(|id| *id != self.victim).collect()
    }

    /// Returns the registry's URLs, separated by commas. A client tries them in this order.
    pub fn registry_urls(&self) -> String {
        let mut ports = Vec::from_iter(&self.registry_ports);
        ports.sort_by_key(|(id, _)| **id != self.victim);
        Vec::from_iter(ports.iter().map(|(_, port)| format!("http://127.0.0.1:{port}"))).join(",")
    }

    /// Moves the leaders to their places, and waits until they are there and all replicas are in sync.
    pub fn place_leaders(&self) -> Result<()> {
        let mut connection = self.connect()?;
        wait::until_every(wait::TIMEOUT, POLL_INTERVAL, || {
            let mut pending = state::partitions(&mut connection)?;
            pending.retain(|(topic, index), it| it.in_sync.len() < 3 || it.leader != self.leader(topic, *index));
            if !pending.is_empty() {
                connection.call(0, &self.reorder(&pending))?;
                connection.call(2, &ElectLeadersRequest::default().with_topic_partitions(None))?;
            }
            ready_if!(pending.is_empty(), "these partitions lack their leader or a replica: {pending:?}")
        })
    }

    /// Waits until the failure has taken effect: the victim is in no ISR.
    pub fn wait_until_victim_is_out(&self) -> Result<()> {
        let mut connection = self.connect()?;
        wait::until_every(wait::TIMEOUT, POLL_INTERVAL, || {
            let mut kept = state::partitions(&mut connection)?;
            kept.retain(|_, it| it.in_sync.contains(&self.victim));
            ready_if!(kept.is_empty(), "node {} is still in these ISRs: {kept:?}", self.victim)
        })
    }

    fn connect(&self) -> Result<Connection> {
        let other = *self.others().first().context("there is no other node")?;
        Connection::open(&self.cluster.broker(other)?.address())
    }

    /// Returns the node that should lead a partition.
    fn leader(&self, topic: &str, index: i32) -> i32 {
        let is_spared = topic.starts_with(SPARED) || (topic == "__consumer_offsets" && index == partition_of(SPARED));
        let is_exposed = topic.starts_with('_') || index == 0;
        if is_exposed && !is_spared {
            return self.victim;
        }
        // The nodes are 1 to 3, so this is one of the two after the victim.
        (self.victim + index % 2) % 3 + 1
    }

    /// Returns the request that makes each partition prefer its [`Stage::leader`].
    fn reorder(&self, partitions: &Partitions) -> AlterPartitionReassignmentsRequest {
        let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
        for ((topic, index), partition) in partitions {
            let mut replicas = Vec::from_iter(partition.replicas.iter().copied().map(BrokerId));
            replicas.sort_by_key(|replica| replica.0 != self.leader(topic, *index));
            let order = ReassignablePartition::default().with_partition_index(*index).with_replicas(Some(replicas));
            topics.entry(topic).or_default().push(order);
        }
        let topics = topics
            .into_iter()
            .map(|(topic, orders)| ReassignableTopic::default().with_name(admin::name(topic)).with_partitions(orders));
        AlterPartitionReassignmentsRequest::default().with_topics(topics.collect())
    }
}

/// Gives a node a second log directory on a disk of its own. The first keeps the metadata log, and is cordoned, so
/// that the loss of the second hits every application.
fn add_disk(cluster: &mut Cluster, id: i32) -> Result<Disk> {
    let first = cluster.log_dir(id)?;
    let disk = Disk::new(FileSystem::Ext4, &first.with_file_name("data-1"), &mut Dice::seeded())
        .map_err(|why| Skipped(format!("a disk cannot be mounted here: {why:#}")))?;
    let both = format!("{},{}", first.display(), disk.path().display());
    cluster.configure(&[id], &[("log.dirs", both), ("cordoned.log.dirs", first.display().to_string())])?;
    Ok(disk)
}

/// Returns a group's partition of `__consumer_offsets`, from Java's `String.hashCode`.
fn partition_of(group: &str) -> i32 {
    let hash = group.bytes().fold(0_i32, |hash, byte| hash.wrapping_mul(31).wrapping_add(i32::from(byte)));
    hash.wrapping_abs() % OFFSETS_PARTITIONS
}
