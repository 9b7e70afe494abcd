//! A topic with one partition, the operations that age it, and the records that a consumer must get from it.
//!
//! The expected records follow from what was written. No response of the broker adds a record to them or removes one.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};

use super::shape::Shape;
use crate::kit::dump_log::cleaner_offsets;
use crate::kit::segments::{active_base, segments};
use crate::kit::{Cluster, Kind, programs, stopwatch};
use crate::raw::leader::{self, EARLIEST_LOCAL, Leader};
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::transaction::{Transactional, added, produced};
use crate::raw::{Connection, Producer, admin, split_batches};
use crate::wait::eventually;

const PLAIN: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };

/// Each segment begins with a large record of this key. Two of them do not fit into a segment of 1 MiB. So the second
/// one rolls the segment on each replica, and the first compaction merges no segments.
const PADDING: &str = "padding";
const PADDING_BYTES: usize = 530_000;

/// A key, and its value or a tombstone.
type Pair = (String, Option<String>);

pub struct Topic {
    pub leader: Leader,
    addresses: Vec<String>,
    /// The log directory of each broker of the cluster.
    log_dirs: BTreeMap<i32, PathBuf>,
    /// The brokers with a replica. The leader is the first.
    replicas: Vec<i32>,
    /// False on Apache Kafka, whose logs have other shapes.
    checks_shape: bool,
    /// The records that a consumer must get, by offset.
    expected: BTreeMap<i64, Pair>,
    end: i64,
    /// Offsets at which consumers start, besides the start and the middle of the log.
    marks: BTreeSet<i64>,
}

impl Topic {
    /// Creates a topic. If `configs` make it a compacted one, the cleaner leaves it alone until [`Topic::compact`].
    pub fn create(cluster: &Cluster, name: &str, replicas: &[i32], configs: &[(&str, &str)]) -> Result<Self> {
        let min_isr = replicas.len().min(2).to_string();
        let common =
            [("segment.bytes", "1048576"), ("min.cleanable.dirty.ratio", "1"), ("min.insync.replicas", &min_isr)];
        let mut topic = Self {
            leader: Leader::create(&cluster.address_list(), name, replicas, &[&common, configs].concat())?,
            addresses: cluster.address_list(),
            log_dirs: log_dirs(cluster)?,
            replicas: replicas.to_vec(),
            checks_shape: !cluster.has(Kind::Kafka),
            expected: BTreeMap::new(),
            end: 0,
            marks: BTreeSet::new(),
        };
        topic.wait_until_in_sync()?;
        topic.next_segment()?;
        Ok(topic)
    }

    pub fn name(&self) -> &str {
        &self.leader.topic
    }

    /// Returns the offset of the next record.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// Makes consumers also start at this offset.
    pub fn mark(&mut self, offset: i64) {
        self.marks.insert(offset);
    }

    /// Returns the offsets at which consumers start. `None` is the earliest offset, which the client looks up.
    pub fn starts(&self) -> Vec<Option<i64>> {
        let first = self.expected.keys().next().copied().unwrap_or_default();
        let mut offsets = self.marks.clone();
        offsets.insert(first.midpoint(self.end));
        [None].into_iter().chain(offsets.into_iter().map(Some)).collect()
    }

    /// Returns the lines that a client's program must print if it reads from `start`.
    pub fn lines_from(&self, start: i64) -> Vec<String> {
        let mut lines = Vec::new();
        for (offset, (key, value)) in self.expected.range(start..) {
            lines.push(format!("{offset} {key} {}", value.as_deref().unwrap_or("null")));
        }
        lines
    }

    /// Writes one batch with a record for each key.
    pub fn write(&mut self, keys: &[&str]) -> Result<()> {
        self.append(self.values_for(keys), PLAIN)
    }

    /// Writes a tombstone.
    pub fn delete(&mut self, key: &str) -> Result<()> {
        self.append(vec![(key.to_owned(), None)], PLAIN)
    }

    pub fn new_producer(&mut self) -> Result<Producer> {
        let (id, epoch) = self.leader.call("a producer has an id", |connection, _| admin::producer_id(connection))?;
        Ok(Producer { id, epoch, sequence: 0 })
    }

    /// Writes one compressed batch as an idempotent producer.
    pub fn write_as(&mut self, producer: &mut Producer, keys: &[&str]) -> Result<()> {
        self.append(self.values_for(keys), BatchOptions { codec: Codec::Gzip, producer: Some(*producer), ..PLAIN })?;
        producer.sequence += i32::try_from(keys.len())?;
        Ok(())
    }

    /// Writes one batch in the transaction of a new producer, and commits or aborts it.
    pub fn transact(&mut self, keys: &[&str], commits: bool) -> Result<()> {
        let id = format!("{}-{}", self.name(), self.end);
        let (mut coordinator, producer) = eventually("a coordinator knows the producer", || self.init_producer(&id))?;
        let add = producer.add(self.name(), vec![0]);
        eventually("the partition is in the transaction", || succeeded(added(&coordinator.call(3, &add)?)))?;
        let pairs = self.values_for(keys);
        let request = producer.produce(self.name(), 0, &new_records(&pairs)?, PLAIN)?;
        self.leader
            .call("the batch is written", |connection, _| succeeded(produced(&connection.call(9, &request)?).0))?;
        eventually("the transaction ends", || succeeded(coordinator.call(3, &producer.end(commits))?.error_code))?;

        let marker = self.end + i64::try_from(pairs.len())?;
        if commits {
            self.expected.extend((self.end..).zip(pairs));
        }
        self.end = marker + 1;
        self.wait_for_end()
    }

    /// Asks each broker for a producer id, and returns the connection to the one that is the coordinator.
    fn init_producer(&self, id: &str) -> Result<(Connection, Transactional)> {
        for address in &self.addresses {
            let mut connection = Connection::open(address)?;
            admin::wait_for_transaction_coordinator(&mut connection, id)?;
            let response = connection.call(4, &Transactional::init(id, 900_000))?;
            if response.error_code == 0 {
                return Ok((connection, Transactional::new(id, response.producer_id.0, response.producer_epoch)));
            }
        }
        anyhow::bail!("no broker is the coordinator")
    }

    pub fn next_segment(&mut self) -> Result<()> {
        self.append(vec![(PADDING.to_owned(), Some("x".repeat(PADDING_BYTES)))], PLAIN)
    }

    /// Makes the next replica the leader, which begins a leader epoch.
    pub fn change_leader(&mut self) -> Result<()> {
        self.replicas.rotate_left(1);
        self.restore_leader()
    }

    /// Elects the broker that this value takes for the leader. A restart may have moved the leadership.
    pub fn restore_leader(&mut self) -> Result<()> {
        self.leader.move_to(self.replicas[0])
    }

    /// Adds a replica, which copies the log as it is now, and makes that replica the leader.
    pub fn move_to_new_replica(&mut self, id: i32) -> Result<()> {
        self.replicas.insert(0, id);
        let replicas = self.replicas.iter().copied().map(BrokerId).collect();
        let partition = ReassignablePartition::default().with_replicas(Some(replicas));
        let topic = ReassignableTopic::default().with_name(admin::name(self.name())).with_partitions(vec![partition]);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        self.leader.call("a replica is added", |connection, _| succeeded(connection.call(0, &request)?.error_code))?;
        self.wait_until_in_sync()?;
        self.restore_leader()
    }

    pub fn wait_until_in_sync(&mut self) -> Result<()> {
        self.leader.wait_for_isr(&self.replicas)
    }

    /// Begins a segment, and waits until each replica has compacted all earlier ones.
    pub fn compact(&mut self) -> Result<()> {
        self.write(&[PADDING])?;
        self.next_segment()?;
        self.leader.alter(&[("min.cleanable.dirty.ratio", "0.5")])?;
        self.wait_until_compacted()
    }

    /// Waits until each replica's cleaner checkpoint has reached its active segment. Of the records in the leader's
    /// sealed segments, only the last one of each key is expected from then on.
    pub fn wait_until_compacted(&mut self) -> Result<()> {
        let partition = format!("{}-0", self.name());
        for id in &self.replicas {
            eventually(&format!("broker {id} has compacted {partition}"), || {
                let checkpoint = cleaner_offsets(&self.log_dirs[id])?.remove(&partition);
                let goal = active_base(&self.directory(*id))?;
                ensure!(checkpoint >= Some(goal), "its checkpoint is {checkpoint:?}, not {goal}");
                Ok(())
            })?;
        }
        let end = active_base(&self.directory(self.replicas[0]))?;
        let mut latest = BTreeMap::new();
        for (offset, (key, _)) in self.expected.range(..end) {
            latest.insert(key.clone(), *offset);
        }
        self.expected.retain(|offset, (key, _)| *offset >= end || latest[key] == *offset);
        Ok(())
    }

    /// Compacts again and again, until no replica has a tombstone. Needs `delete.retention.ms=0`.
    pub fn expire_tombstones(&mut self) -> Result<()> {
        eventually("the tombstones have expired", || {
            self.compact()?;
            for shape in self.shapes()? {
                let mut records = shape.batches().flat_map(|batch| &batch.records);
                ensure!(records.all(|record| record.value.is_some()), "a replica has a tombstone");
            }
            Ok(())
        })?;
        self.expected.retain(|_, (_, value)| value.is_some());
        Ok(())
    }

    /// Deletes the records before an offset.
    pub fn trim(&mut self, start: i64) -> Result<()> {
        ottla(&self.addresses, &format!("topic trim {}:0 --to-offset {start}", self.name()))?;
        self.expected.retain(|offset, _| *offset >= start);
        self.marks.retain(|offset| *offset >= start);
        Ok(())
    }

    /// Damages the batch with this base offset on the only replica, and gives its records up with `partition skip`.
    pub fn lose_batch(&mut self, base: i64) -> Result<()> {
        let files = segments(&self.directory(self.replicas[0]))?;
        let (_, file) = files.range(..=base).next_back().context("no segment has the batch")?;
        let bytes = std::fs::read(file)?;
        let before: usize = split_batches(&bytes).take_while(|it| it.base < base).map(|it| it.bytes.len()).sum();
        let batch = split_batches(&bytes[before..]).next().context("the segment lacks the batch")?;
        let last_byte = before + batch.bytes.len() - 1;
        std::fs::File::options().write(true).open(file)?.write_all_at(&[!bytes[last_byte]], last_byte as u64)?;

        let lost = base..base + batch.offsets;
        eventually("an empty batch ends the hole", || {
            // `verify` finds the damage, and fails for that reason.
            let _ = ottla(&self.addresses, &format!("partition verify --topic {}", self.name()));
            ottla(&self.addresses, &format!("partition skip --topic {} --partition 0", self.name()))?;
            let shape = self.shape()?;
            ensure!(shape.batches().any(|it| it.base == lost.end - 1 && it.records.is_empty()), "the log is {shape}");
            Ok(())
        })?;
        self.expected.retain(|offset, _| !lost.contains(offset));
        Ok(())
    }

    /// Mirrors the topic to another cluster, and promotes the copy. From then on, this value stands for the copy.
    pub fn mirror_to(&mut self, cluster: &Cluster) -> Result<()> {
        let (name, addresses) = (self.name().to_owned(), cluster.address_list());
        ottla(&addresses, &format!("mirror create old --topics {name} --from {}", self.addresses.join(",")))?;
        eventually("the mirror has caught up", || ottla(&addresses, "mirror describe old --wait"))?;
        eventually("the mirror is promoted", || ottla(&addresses, "mirror promote old --max-wait 45s"))?;
        // The topic exists, so this only connects to its leader.
        self.leader = Leader::create(&addresses, &name, &cluster.ids(), &[])?;
        self.replicas = self.leader.describe()?.0.replica_nodes.iter().map(|id| id.0).collect();
        self.addresses = addresses;
        self.log_dirs = log_dirs(cluster)?;
        // The stop record takes an offset.
        self.end += 1;
        self.wait_for_end()
    }

    /// Turns tiered storage on, and waits until the sealed segments are only in the tier.
    pub fn move_to_tier(&mut self) -> Result<()> {
        self.leader.alter(&[("cleanup.policy", "delete")])?;
        self.leader.alter(&[("remote.storage.enable", "true"), ("local.retention.bytes", "1")])?;
        let goal = active_base(&self.directory(self.replicas[0]))?;
        self.leader.call("the sealed segments are only in the tier", |connection, topic| {
            let start = leader::list_offset(connection, topic, EARLIEST_LOCAL)?;
            ensure!(start == goal, "the local log starts at {start}, not at {goal}");
            Ok(())
        })
    }

    /// Fails unless the leader's files have each of these patterns, in the letters of [`Shape`].
    pub fn must_have(&self, patterns: &[&str]) -> Result<()> {
        if !self.checks_shape {
            return Ok(());
        }
        let shape = self.shape()?.to_string();
        for pattern in patterns {
            ensure!(shape.contains(pattern), "the segments should have `{pattern}`, but are {shape}");
        }
        Ok(())
    }

    /// Returns the shape of the leader's log.
    pub fn shape(&self) -> Result<Shape> {
        Shape::read(&self.directory(self.replicas[0]))
    }

    /// Returns the shape of each replica.
    pub fn shapes(&self) -> Result<Vec<Shape>> {
        self.replicas.iter().map(|id| Shape::read(&self.directory(*id))).collect()
    }

    fn directory(&self, id: i32) -> PathBuf {
        self.log_dirs[&id].join(format!("{}-0", self.name()))
    }

    /// Gives each key a value that names the offset at which the next batch will have it.
    fn values_for(&self, keys: &[&str]) -> Vec<Pair> {
        (self.end..).zip(keys).map(|(offset, key)| ((*key).to_owned(), Some(format!("value-{offset}")))).collect()
    }

    fn append(&mut self, pairs: Vec<Pair>, options: BatchOptions) -> Result<()> {
        let batch = encode_batch(&new_records(&pairs)?, options)?;
        let base =
            self.leader.call("a batch is written", |connection, topic| leader::produce(connection, topic, &batch))?;
        ensure!(base == self.end, "a batch was written at offset {base}, not at {}", self.end);
        self.end += i64::try_from(pairs.len())?;
        self.expected.extend((base..).zip(pairs));
        Ok(())
    }

    fn wait_for_end(&mut self) -> Result<()> {
        let expected = self.end;
        self.leader.call(&format!("the log ends at {expected}"), |connection, topic| {
            let end = leader::list_offset(connection, topic, leader::LATEST)?;
            ensure!(end == expected, "it ends at {end}");
            Ok(())
        })
    }
}

/// Runs a command of `ottla` against a cluster.
pub fn ottla(addresses: &[String], command: &str) -> Result<String> {
    let addresses = addresses.join(",");
    let arguments = Vec::from_iter(command.split(' ').chain(["-b", &addresses]));
    programs::ottla(&arguments, b"")?.ok().with_context(|| format!("ottla {command}"))
}

fn log_dirs(cluster: &Cluster) -> Result<BTreeMap<i32, PathBuf>> {
    cluster.ids().into_iter().map(|id| Ok((id, cluster.log_dir(id)?))).collect()
}

fn new_records(pairs: &[Pair]) -> Result<Vec<NewRecord>> {
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    let record =
        |(key, value): &Pair| NewRecord { timestamp, key: key.clone().into(), value: value.clone().map(Vec::from) };
    Ok(pairs.iter().map(record).collect())
}

fn succeeded(error_code: i16) -> Result<()> {
    ensure!(error_code == 0, "the response has the error {error_code}");
    Ok(())
}
