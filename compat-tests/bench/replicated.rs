//! Benchmarks of a cluster of three nodes with replication factor 3: every acknowledged record is on all nodes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use hdrhistogram::Histogram;
use kafka_protocol::messages::AlterPartitionReassignmentsRequest;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};

use super::contender::Contender;
use super::latency::Pace;
use super::rows::{A_QUARTER, GIB, NOT_MORE, NOT_WORSE, Plan};
use super::sheet::{Sheet, Unit};
use super::three::{self, Three};
use super::{beside, java_tools, latency, throughput};
use crate::crash::node_failures::state;
use crate::kit::Stopwatch;
use crate::raw::{Connection, admin};

/// Records per second in the latency measurement, over all nodes.
const RATE: u64 = 20_000;
/// Default `linger.ms` of the Java producer (KIP-1030).
const LINGER_MS: u64 = 5;

/// Runs `plan.rounds` rounds. Each round runs all measurements on a new cluster of each contender.
///
/// # Errors
/// A node does not start, or a response has an error code.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    three::rounds(dir, plan.rounds, contenders, |cluster| cluster.measure(plan, sheet))
}

/// As [`rounds`], for the throughput of large batches.
///
/// # Errors
/// The same as for [`rounds`].
pub fn load_rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    three::rounds(dir, plan.rounds, contenders, |cluster| {
        cluster.load("warm", &Plan { mib: plan.mib.min(256), ..*plan }, &mut Sheet::default())?;
        cluster.load("load", plan, sheet)
    })
}

impl Three {
    fn measure(&self, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
        let warm_up = Plan { mib: plan.mib.min(256), seconds: plan.seconds.min(2), ..*plan };
        self.load("warm", &warm_up, &mut Sheet::default())?;
        self.latency("warm-latency", None, &warm_up, &mut Sheet::default())?;
        self.latency("latency", None, plan, sheet)?;
        self.fill_one_replica("copied", plan)?;
        self.latency("beside", Some("copied"), plan, sheet)?;
        self.tool("tool", plan, sheet)
    }

    /// Measures the throughput of producers and consumers. One client per node handles the partitions that the node
    /// leads.
    fn load(&self, topic: &str, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
        let by_leader = self.create(topic, 12)?;
        let bytes_per_node = (plan.mib << 20) / by_leader.len() as u64;
        rustix::fs::sync();
        let (before, watch) = (self.cpu()?, Stopwatch::start());
        let produced = self.each(&by_leader, |address, partitions| {
            Ok(throughput::produce_into(address, topic, partitions, bytes_per_node)?.1)
        })?;
        self.report("produce, 3 nodes, 3 replicas", (before, watch), produced.values().sum(), sheet)?;
        rustix::fs::sync();
        let (before, watch) = (self.cpu()?, Stopwatch::start());
        let consumed = self.each(&by_leader, |address, partitions| {
            Ok(throughput::consume_from(address, topic, partitions, bytes_per_node)?.1)
        })?;
        self.report("consume, 3 nodes", (before, watch), consumed.values().sum(), sheet)?;
        admin::delete(&mut self.any()?, topic)
    }

    /// Creates a topic with one replica, and fills it.
    fn fill_one_replica(&self, topic: &str, plan: &Plan) -> Result<()> {
        let mut connection = self.any()?;
        admin::request_topic(&mut connection, topic, 1, &[("min.insync.replicas", "1")])?;
        let watch = Stopwatch::start();
        let leader = loop {
            let placed = state::partitions(&mut connection)?.remove(&(topic.to_owned(), 0));
            if let Some((_, leader)) = self.running().find(|(id, _)| placed.as_ref().is_some_and(|it| it.leader == *id))
            {
                break leader.address();
            }
            anyhow::ensure!(watch.left_of(three::TIMEOUT).is_some(), "{topic} has no leader");
            crate::pause::short();
        };
        admin::wait_served(&mut Connection::open(&leader)?, topic, 1)?;
        throughput::produce(&leader, topic, 1, plan.mib << 20).map(drop)
    }

    /// Gives the only partition of a topic a replica on every node.
    fn replicate(&self, topic: &str) -> Result<()> {
        let replicas = self.running().map(|(id, _)| id.into()).collect();
        let partition = ReassignablePartition::default().with_replicas(Some(replicas));
        let topic = ReassignableTopic::default().with_name(admin::name(topic)).with_partitions(vec![partition]);
        let response = self.any()?.call(0, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]))?;
        let errors = response.responses.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code);
        anyhow::ensure!(errors.eq([0]), "the reassignment failed: {response:?}");
        Ok(())
    }

    /// Measures latency, while two new followers of the topic `copied` catch up if there is one.
    fn latency(&self, topic: &str, copied: Option<&str>, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
        let by_leader = self.create(topic, self.count() as i32)?;
        let rate = RATE / by_leader.len() as u64;
        rustix::fs::sync();
        let before = self.cpu()?;
        let histograms = beside::during(&|_| copied.map_or(Ok(()), |topic| self.replicate(topic)), || {
            self.each(&by_leader, |address, partitions| {
                let partition = *partitions.first().context("the node leads no partition")?;
                latency::measure(address, Pace { topic, partition, rate, linger_ms: LINGER_MS }, plan.seconds)
            })
        })?;
        let cpu = self.cpu()? - before;
        let mut all = Histogram::<u64>::new(3)?;
        histograms.into_values().try_for_each(|it| all.add(it))?;
        let beside = if copied.is_some() { ", beside followers that catch up" } else { "" };
        for (name, quantile, aim) in [("p50", 0.5, NOT_MORE), ("p99", 0.99, A_QUARTER), ("p99.9", 0.999, A_QUARTER)] {
            let millis = all.value_at_quantile(quantile) as f64 / 1000.0;
            sheet.add(&format!("{name} at {RATE} rec/s, 3 nodes{beside}"), Unit::Milliseconds, aim, self.name, millis);
        }
        if let Some(copied) = copied {
            return [topic, copied].into_iter().try_for_each(|topic| admin::delete(&mut self.any()?, topic));
        }
        let title = format!("CPU per record at {RATE} rec/s, 3 nodes");
        let micros_per_record = cpu.as_secs_f64() * 1e6 / all.len().max(1) as f64;
        sheet.add(&title, Unit::CpuMicroseconds, NOT_MORE, self.name, micros_per_record);
        admin::delete(&mut self.any()?, topic)
    }

    /// Runs Kafka's own load generator with compressed batches of 64 KiB.
    fn tool(&self, topic: &str, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
        const SETTINGS: [&str; 4] = ["acks=all", "batch.size=65536", "linger.ms=5", "compression.type=lz4"];
        self.create(topic, 12)?;
        for (size, records) in [(1024, plan.mib << 10), (100, plan.mib << 12)] {
            let before = self.cpu()?;
            let mb_per_second = java_tools::produce(&self.addresses(), topic, (records, size), &SETTINGS)?;
            let cpu = (self.cpu()? - before).as_secs_f64() / ((records * size) as f64 / GIB);
            let title = format!("kafka-producer-perf-test, 3 replicas, lz4, 64 KiB batches, records of {size} B");
            sheet.add(&title, Unit::MegabytesPerSecond, NOT_WORSE, self.name, mb_per_second);
            sheet.add(&format!("{title}, CPU"), Unit::CpuSecondsPerGib, A_QUARTER, self.name, cpu);
        }
        admin::delete(&mut self.any()?, topic)
    }

    fn report(
        &self,
        title: &str,
        (cpu_before, watch): (Duration, Stopwatch),
        bytes: u64,
        sheet: &mut Sheet,
    ) -> Result<()> {
        let (took, cpu) = (watch.elapsed(), self.cpu()? - cpu_before);
        let bytes = bytes as f64;
        sheet.add(title, Unit::MegabytesPerSecond, NOT_WORSE, self.name, bytes / 1e6 / took.as_secs_f64());
        let cpu = cpu.as_secs_f64() / (bytes / GIB);
        sheet.add(&format!("{title}, CPU"), Unit::CpuSecondsPerGib, A_QUARTER, self.name, cpu);
        Ok(())
    }
}
