//! A Java and a librdkafka producer fill the small ext4 disks of three nodes. Nothing but they stops.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{PipeWriter, Write};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use checks::{Need, Skipped};
use seed::Dice;
use serde_json::json;

use super::entry::Phase;
use super::{Entry, Harness, Tier};
use crate::crash::node_failures::{full, state};
use crate::crash::power::disk::{Disk, FileSystem};
use crate::kit::process::Process;
use crate::kit::programs::{kcat, ottla};
use crate::kit::{Cluster, Kind, Layout, jars, topology};
use crate::raw::Connection;
use crate::wait::{self, ready_if};

const TOPIC: &str = "traces";
const DISK_BYTES: u64 = 96 << 20;
/// For each producer. Together they write more than a disk holds, and less than twice as much.
const RECORDS: usize = 11_000;
const RECORD_BYTES: usize = 4_000;
const TIMEOUT: Duration = Duration::from_secs(180);

pub fn entries() -> Vec<Entry> {
    let entry = Entry::isolated("full disks on three nodes", run);
    vec![entry.needs(&[Need::FileSystems, Need::Java, Need::Kcat]).tier(Tier::All).in_phase(Phase::Alone)]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let nodes = topology::three(&folder, &Layout::default())?;
    let mut disks = Vec::new();
    for dir in nodes.iter().flat_map(|node| node.log_dirs()) {
        let disk = Disk::sized(FileSystem::Ext4, &dir, DISK_BYTES, &mut Dice::new(0));
        disks.push(disk.map_err(|why| Skipped(format!("a disk cannot be mounted here: {why:#}")))?);
    }
    let mut cluster = Cluster::start_on(Kind::Ottla, nodes)?;
    let brokers = cluster.addresses();
    state::create(&mut Connection::open(&cluster.nodes()[0].address())?, TOPIC, 3)?;
    let (java, to_java) = start_java(&brokers, &folder)?;
    let (librdkafka, to_librdkafka) = start_librdkafka(&brokers, &folder)?;
    let feeder = std::thread::spawn(move || feed(vec![("java", to_java), ("librdkafka", to_librdkafka)]));
    wait_until_refused(&cluster, &folder.join("java.log"), "NOT_ENOUGH_REPLICAS")?;
    wait_until_refused(&cluster, &folder.join("librdkafka.log"), "Not enough in-sync replicas")?;

    let mut group = Group::default();
    group.read(&brokers, &["-c", "1000"])?;
    cluster = restart(cluster, Kind::Ottla)?;
    group.read(&brokers, &["-c", "1000"])?;
    let nodes = cluster.end(false)?;
    disks.iter().try_for_each(|disk| full::fill(&disk.path().join("filler")))?;
    cluster = Cluster::start_on(Kind::Ottla, nodes)?;
    group.read(&brokers, &["-e"])?;
    let before_trim = group.keys.len();
    let health = ottla(&["cluster", "health", "-b", &brokers], b"")?.stdout;
    ensure!(health.contains("has a full disk") && health.contains("filled by traces"), "health says:\n{health}");

    group.trim_what_was_read(&brokers, &folder)?;
    for producer in [java, librdkafka] {
        let has_ended = producer.wait(TIMEOUT).is_some_and(|status| status.success());
        ensure!(has_ended, "a producer did not go on after the trim:\n{}", producer.log_tail());
    }
    feeder.join().map_err(|_| anyhow!("the feeder panicked"))??;
    group.read(&brokers, &["-e"])?;
    ensure!(group.keys.len() == 2 * RECORDS, "{} of {} records were read", group.keys.len(), 2 * RECORDS);

    let by_kafka = fill_again_for_kafka(cluster, &folder)?;
    Ok(format!("refused after {before_trim} of {} records; Apache Kafka read {by_kafka} from full disks", 2 * RECORDS))
}

/// Returns the number of records that Apache Kafka serves from the directories of nodes that refuse producers.
fn fill_again_for_kafka(cluster: Cluster, folder: &Path) -> Result<usize> {
    let brokers = cluster.addresses();
    let folder = folder.join("again");
    std::fs::create_dir(&folder)?;
    let (producer, input) = start_librdkafka(&brokers, &folder)?;
    let inputs = vec![("more", input.try_clone()?), ("most", input)];
    // It ends with an error when its producer is killed.
    std::thread::spawn(move || feed(inputs));
    wait_until_refused(&cluster, &folder.join("librdkafka.log"), "Not enough in-sync replicas")?;
    producer.kill();
    let count = || anyhow::Ok(kcat(&brokers, &["-C", "-t", TOPIC, "-e", "-f", "."], b"")?.ok()?.len());
    let by_ottla = count()?;
    let _kafka = restart(cluster, Kind::Kafka)?;
    let by_kafka = count()?;
    ensure!(by_kafka >= by_ottla, "Apache Kafka serves {by_kafka} of {by_ottla} records");
    Ok(by_kafka)
}

fn restart(cluster: Cluster, kind: Kind) -> Result<Cluster> {
    cluster.running().try_for_each(|broker| broker.process().ensure_running())?;
    Cluster::start_on(kind, cluster.end(true)?)
}

fn start_java(brokers: &str, folder: &Path) -> Result<(Process, PipeWriter)> {
    let mut java = jars::ensure()?.java(128, "WARN");
    java.args(["org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", brokers, "--topic", TOPIC]);
    java.args(["--reader-property", "parse.key=true"]);
    let patience = ["retries=2147483647", "delivery.timeout.ms=900000", "max.block.ms=900000"];
    for setting in patience.into_iter().chain(["enable.idempotence=true", "buffer.memory=2000000", "linger.ms=5"]) {
        java.args(["--command-property", setting]);
    }
    let (process, input, _) = Process::start_piped(java, &folder.join("java.log"))?;
    Ok((process, input))
}

fn start_librdkafka(brokers: &str, folder: &Path) -> Result<(Process, PipeWriter)> {
    let mut kcat = Command::new("kcat");
    kcat.args(["-P", "-E", "-b", brokers, "-t", TOPIC, "-K", "\t", "-d", "msg"]);
    for setting in ["enable.idempotence=true", "message.timeout.ms=900000", "queue.buffering.max.kbytes=2000"] {
        kcat.args(["-X", setting]);
    }
    let (process, input, _) = Process::start_piped(kcat, &folder.join("librdkafka.log"))?;
    Ok((process, input))
}

/// Gives the producers their records in turn. Their buffers are small, so neither gets far ahead.
fn feed(mut inputs: Vec<(&str, PipeWriter)>) -> Result<()> {
    let value = "x".repeat(RECORD_BYTES);
    for number in 0..RECORDS {
        for (name, input) in &mut inputs {
            input.write_all(format!("{name}-{number}\t{value}\n").as_bytes())?;
        }
    }
    Ok(())
}

fn wait_until_refused(cluster: &Cluster, log: &Path, error: &str) -> Result<()> {
    wait::until_every(TIMEOUT, Duration::from_millis(200), || {
        cluster.running().try_for_each(|broker| broker.process().ensure_running())?;
        ready_if!(std::fs::read_to_string(log)?.contains(error), "{} does not say {error}", log.display())
    })
}

/// What one consumer group has read. Each read is a new member, so a lost commit shows as a record that comes twice.
#[derive(Default)]
struct Group {
    keys: BTreeSet<String>,
    /// The next offset of each partition.
    positions: BTreeMap<i32, i64>,
}

impl Group {
    fn read(&mut self, brokers: &str, until: &[&str]) -> Result<()> {
        let args = ["-X", "auto.offset.reset=earliest", "-f", "%p %o %k\n", "-G", "readers", TOPIC];
        let lines = kcat(brokers, &[until, &args].concat(), b"")?.ok()?;
        ensure!(!lines.is_empty(), "the group has read nothing");
        for line in lines.lines() {
            let (partition, rest) = line.split_once(' ').context("a line has no offset")?;
            let (offset, key) = rest.split_once(' ').context("a line has no key")?;
            ensure!(self.keys.insert(key.to_owned()), "{key} was read twice");
            self.positions.insert(partition.parse()?, offset.parse::<i64>()? + 1);
        }
        Ok(())
    }

    fn trim_what_was_read(&self, brokers: &str, folder: &Path) -> Result<()> {
        let entry = |(partition, offset)| json!({ "topic": TOPIC, "partition": partition, "offset": offset });
        let partitions = Vec::from_iter(self.positions.iter().map(entry));
        let file = folder.join("trim.json");
        std::fs::write(&file, json!({ "version": 1, "partitions": partitions }).to_string())?;
        ottla(&["topic", "trim", "--offset-json-file", &file.to_string_lossy(), "-b", brokers], b"")?.ok().map(drop)
    }
}
