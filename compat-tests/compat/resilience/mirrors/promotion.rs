//! The planned move: brokers die on both sides under load, the applications move over, and Kafka takes the directories.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Lines, PipeReader, PipeWriter, Write};
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::logs::{END_OF_MIRROR, Log, check_gaps};
use super::source::Source;
use super::{ottla, start_destination};
use crate::compat::harness::Harness;
use crate::kit::broker::Node;
use crate::kit::cluster::IDS;
use crate::kit::jars::{self, Release};
use crate::kit::process::Process;
use crate::kit::{Cluster, Kind, paths, programs, stopwatch};
use crate::raw::leader;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin};
use crate::wait::eventually;

const PARTITIONS: usize = 2;
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");

pub fn run(harness: &Harness, name: &str, release: Release) -> Result<String> {
    let dir = harness.folder(name)?;
    let (mut source, mut cluster) = (Source::start(release, &dir)?, start_destination(&dir)?);
    let (old, new) = (source.broker.address(), cluster.addresses());
    let (mut java, mut kcat) = (Applications::start(&dir)?, KcatGroup::default());
    create_topics(source.broker.node())?;
    java.call("start", &old)?;
    java.call("read", &old)?;
    kcat.read(&old, 11)?;

    source.mirror_to(&cluster)?;
    wait_for_copy(&source, &cluster)?;
    source.kill_and_restart()?;
    for id in IDS {
        cluster.kill(id)?;
        java.call("advance", &old)?;
        wait_for_copy(&source, &cluster)?;
        cluster.start_again(id)?;
        eventually("all replicas are in sync", || check_in_sync(&cluster))?;
    }
    for node in cluster.nodes().into_iter().chain([source.broker.node()]) {
        eventually("the cleaner has run", || check_gaps(node, "latest-0"))?;
    }
    java.call("leave", &old)?;
    java.call("read", &old)?;
    kcat.read(&old, 31)?;
    ottla(&new, "mirror promote old --max-wait 45s")?;
    let batches = compare(source.broker.node(), &cluster)?;
    drop(source);

    java.call("start", &new)?;
    let orders = PARTITIONS * java.call("finish", &new)?;
    java.call("verify", &new)?;
    kcat.read(&new, orders)?;

    let _kafka = Cluster::start_on(Kind::Kafka, cluster.end(true)?)?;
    java.call("resume", &new)?;
    java.call("verify", &new)?;
    Ok(format!("{batches} batches are equal on each replica; {orders} orders were read and counted once"))
}

/// The topic `settled` is compacted only before it is copied, so that batches with gaps can be compared byte for byte.
fn create_topics(source: &Node) -> Result<()> {
    let connection = &mut Connection::open(&source.address())?;
    for topic in ["orders", "payments", "counts"] {
        admin::create(connection, topic, PARTITIONS as i32)?;
    }
    admin::create_with(connection, "latest", PARTITIONS as i32, &[COMPACT])?;
    admin::create_with(connection, "settled", 1, &[COMPACT])?;
    let now = i64::try_from(stopwatch::now_ms())?;
    for (n, codec) in (0..=10).zip(Codec::ALL.into_iter().cycle()) {
        // The last batch rolls the segment. Every other batch loses all its records.
        let timestamp = if n == 10 { now } else { now - 60_000 };
        let records = [100, n / 2, 101].map(|key| NewRecord { timestamp, key: vec![key], value: Some(vec![n]) });
        let options = BatchOptions { codec, producer: None, is_transactional: false };
        leader::produce(connection, "settled", &encode_batch(&records, options)?)?;
    }
    eventually("the cleaner has run", || check_gaps(source, "settled-0"))?;
    admin::alter(connection, "settled", &[("min.compaction.lag.ms", "86400000")])
}

/// Waits until the running brokers have the orders and payments that the source has now.
fn wait_for_copy(source: &Source, cluster: &Cluster) -> Result<()> {
    for partition in ["orders-0", "orders-1", "payments-0", "payments-1"] {
        let goal = Log::read(source.broker.node(), partition)?.end();
        for broker in cluster.running() {
            eventually(&format!("{partition} is copied up to {goal}"), || {
                let end = Log::read(broker.node(), partition)?.end();
                ensure!(end >= goal, "it ends at {end}");
                Ok(())
            })
            .with_context(|| format!("{:?}", ottla(&broker.address(), "mirror describe old")))?;
        }
    }
    Ok(())
}

fn check_in_sync(cluster: &Cluster) -> Result<()> {
    let request = kafka_protocol::messages::MetadataRequest::default().with_topics(None);
    for broker in cluster.running() {
        for topic in Connection::open(&broker.address())?.call(9, &request)?.topics {
            ensure!(topic.partitions.iter().all(|it| it.isr_nodes.len() == IDS.len()), "{topic:?}");
        }
    }
    Ok(())
}

/// Compares each replica of each topic with the source. Returns the number of batches that were compared as bytes.
fn compare(source: &Node, cluster: &Cluster) -> Result<usize> {
    let orders = Log::read(source, "orders-0")?.batches()?;
    let codecs = BTreeSet::from_iter(orders.iter().map(|batch| batch.attributes & 7));
    ensure!(codecs.len() == Codec::ALL.len(), "the load has only the codecs {codecs:?}");
    let mut batches = 0;
    for entry in std::fs::read_dir(source.log_dirs().pop().context("no log directory")?)? {
        let entry = entry?;
        let partition = entry.file_name().to_string_lossy().into_owned();
        // Streams purges its repartition topic, so only its counts show that nothing is missing there.
        if partition.starts_with("__") || partition.contains("repartition") || !entry.path().is_dir() {
            continue;
        }
        let is_cleaned = partition.starts_with("latest") || partition.contains("changelog");
        // A cleaner may replace a segment while it is read.
        batches += eventually(&format!("{partition} equals the source"), || {
            let original = Log::read(source, &partition)?;
            for node in cluster.nodes() {
                let mut copy = Log::read(node, &partition)?;
                let (end, added) = (copy.end(), copy.strip(END_OF_MIRROR)? as i64);
                ensure!(added > 0 && end - added == original.end(), "it ends at {end}, after {added} own batches");
                if is_cleaned { copy.check_common_records(&original) } else { copy.check_prefix_of(&original) }?;
                ensure!(is_cleaned || copy.count() == original.count(), "it lacks the last batches");
            }
            Ok(if is_cleaned { 0 } else { original.count() })
        })?;
    }
    Ok(batches)
}

/// Runs `Moving.java`, which bounds its own waits, and exits at the first fault.
struct Applications {
    process: Process,
    input: PipeWriter,
    output: Lines<BufReader<PipeReader>>,
}

impl Applications {
    fn start(dir: &Path) -> Result<Self> {
        let mut java = jars::ensure()?.java(256, "WARN");
        java.arg(paths::checkout()?.join("compat-tests/applications/kafka/Moving.java")).arg(dir);
        let (process, input, output) = Process::start_piped(java, &dir.join("applications.log"))?;
        Ok(Self { process, input, output: BufReader::new(output).lines() })
    }

    /// Returns the number of orders in each partition.
    fn call(&mut self, command: &str, address: &str) -> Result<usize> {
        // If the program has exited, the missing answer reports it with the log.
        let _ = writeln!(self.input, "{command} {address}");
        let failure = || format!("`{command}` has failed at {address}:\n{}", self.process.log_tail());
        Ok(self.output.next().with_context(failure)??.parse()?)
    }
}

/// A group of librdkafka, with the number of the next order of each partition.
#[derive(Default)]
struct KcatGroup([usize; PARTITIONS]);

impl KcatGroup {
    /// Has a new member go on until the group has read `total` orders.
    fn read(&mut self, address: &str, total: usize) -> Result<()> {
        let count = total - self.0.iter().sum::<usize>();
        let args = format!("-G librdkafka -X auto.offset.reset=earliest -c {count} -f %p:%s\\n orders");
        let text = programs::kcat(address, &Vec::from_iter(args.split(' ')), b"")?.ok()?;
        ensure!(text.lines().count() == count, "kcat should read {count} orders: {text}");
        for line in text.lines() {
            let (partition, number) = line.split_once(':').context("kcat prints no partition")?;
            let next = &mut self.0[partition.parse::<usize>()?];
            ensure!(number == next.to_string(), "kcat reads {line} at {address}, not order {next}");
            *next += 1;
        }
        Ok(())
    }
}
