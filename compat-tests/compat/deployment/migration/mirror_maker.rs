//! Copies a Kafka cluster to Ottla with MirrorMaker 2, configured as in `docs/mirrormaker.md`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::compat::harness::Harness;
use crate::kit::jars::Release;
use crate::kit::process::Process;
use crate::kit::secure::{Login, SecureNode};
use crate::kit::{Cluster, Kind, Layout, paths, programs};
use crate::wait::{self, not_yet};

const TIMEOUT: Duration = Duration::from_secs(400);
const PARTITIONS: [&str; 2] = ["0", "1"];
/// The old cluster has deleted this many records of each partition, so that the offsets of the copies differ.
const DELETED: u32 = 100;
const CONFIGS: [&str; 2] = ["retention.ms=123456789", "max.message.bytes=2000000"];

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let hosted = SecureNode::new(&dir.join("old"), Layout::default(), Login::Password)?;
    let kafka = hosted.node.start(Kind::Kafka)?;
    let cluster = Cluster::start(Kind::Ottla, &dir.join("new"), &Layout::default())?;
    let (old, new) = (kafka.address(), cluster.addresses());
    let configs = CONFIGS.map(|config| format!("--config {config}")).join(" ");
    ottla(&old, &format!("topic create orders --partitions 2 {configs}"), "")?;
    produce(&old, 0..1_000)?;
    ottla(&old, &format!("topic trim orders --to-offset {DELETED}"), "")?;
    ottla(&old, "group seek behind orders --to-offset 700", "")?;
    ottla(&old, "group seek billing orders --to-offset 900", "")?;

    let mirror = start_mirror_maker(&dir, &hosted, &new)?;
    let wait = |attempt: &dyn Fn() -> Result<()>| retry(&mirror, attempt);
    wait(&|| same_records(&old, &new))?;
    produce(&old, 1_000..1_500)?;
    wait(&|| same_records(&old, &new))?;
    ottla(&old, "group seek billing orders --to-latest", "")?;
    wait(&|| {
        let offsets = committed(&new, "billing")?;
        ensure!(offsets.values().eq(&[1_500 - DELETED; 2]), "the group billing is at {offsets:?}");
        ensure!(committed(&new, "behind")?.len() == PARTITIONS.len(), "the group behind has no offsets");
        let topic = ottla(&new, "topic describe orders", "")?;
        ensure!(
            CONFIGS.iter().flat_map(|config| config.split('=')).all(|part| topic.contains(part)),
            "a config is missing: {topic}"
        );
        Ok(())
    })?;
    mirror.terminate(TIMEOUT)?;

    produce(&new, 1_500..1_510)?;
    let resumed = [resumes_at(&new, "billing", 1_510)?, resumes_at(&new, "behind", 1_510)?];
    let [billing, behind] = &resumed;
    ensure!(billing == &[1_500; 2], "a group without lag resumes at the records {billing:?}");
    ensure!(behind.iter().all(|first| *first <= 700), "a group that was at record 700 resumes at {behind:?}");
    let topics = ottla(&old, "topic list", "")?;
    ensure!(!topics.contains("mm2") && !topics.contains("heartbeats"), "the old cluster has new topics: {topics}");
    Ok(format!(
        "records and configs are equal; a group without lag resumes exactly, and one at record 700 at {behind:?}"
    ))
}

fn ottla(address: &str, command: &str, input: &str) -> Result<String> {
    let args: Vec<&str> = command.split(' ').chain(["-b", address]).collect();
    programs::ottla(&args, input.as_bytes())?.ok().with_context(|| format!("ottla {command}"))
}

/// Writes records with these numbers as values to each partition.
fn produce(address: &str, numbers: Range<u32>) -> Result<()> {
    let lines = numbers.map(|n| format!("key-{n}:{n}\n")).collect::<Vec<_>>().concat();
    let command = |partition| format!("produce orders -p {partition} -k : --header from=shop");
    PARTITIONS.iter().try_for_each(|partition| ottla(address, &command(partition), &lines).map(drop))
}

/// Starts MirrorMaker with the manual's file, in which only the addresses and the path of the CA are replaced.
fn start_mirror_maker(dir: &Path, old: &SecureNode, new: &str) -> Result<Process> {
    let page = std::fs::read_to_string(paths::checkout()?.join("docs/mirrormaker.md"))?;
    let block = page.split("title=\"mirror.properties\"\n").nth(1).and_then(|rest| rest.split("```").next());
    let text = block
        .context("the manual has no mirror.properties")?
        .replace("kafka.example.com:9093", &old.address)
        .replace("ottla.example.com:9092", new)
        .replace("ca.pem", &old.certificates.join("ca.pem").display().to_string());
    let file = dir.join("mirror.properties");
    std::fs::write(&file, text)?;
    let mut java = Release::AllTools.jars()?.java(384, "INFO");
    java.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(file).args(["--clusters", "new"]);
    Process::start(java, &dir.join("mirror.log"))
}

/// Compares everything but the offsets.
fn same_records(old: &str, new: &str) -> Result<()> {
    for partition in PARTITIONS {
        let command = format!("consume orders:{partition} --from-beginning --until latest -f %T,%k,%h,%v\\n");
        let (originals, copies) = (ottla(old, &command, "")?, ottla(new, &command, "")?);
        let counts = (originals.lines().count(), copies.lines().count());
        ensure!(counts.0 > 0 && originals == copies, "the records of orders-{partition} differ: {counts:?}");
    }
    Ok(())
}

/// Returns a group's offsets by partition.
fn committed(address: &str, group: &str) -> Result<BTreeMap<u32, u32>> {
    let json: serde_json::Value =
        serde_json::from_str(&ottla(address, &format!("group describe {group} --json"), "")?)?;
    let partitions = json.pointer("/groups/0/offsets").and_then(|it| it.as_array()).context("no partitions")?;
    let number = |of: &serde_json::Value, field: &str| u32::try_from(of.get(field)?.as_u64()?).ok();
    Ok(partitions.iter().filter_map(|it| number(it, "partition").zip(number(it, "committed_offset"))).collect())
}

/// Lets a group read on, and checks that it gets consecutive numbers up to `end`. Returns the first of each partition.
fn resumes_at(address: &str, group: &str, end: u32) -> Result<Vec<u32>> {
    let args = ["-G", group, "-X", "auto.offset.reset=error", "-e", "-f", "%p:%s\\n", "orders"];
    let text = programs::kcat(address, &args, b"")?.ok()?;
    let first = |partition: &&str| {
        let values = text.lines().filter_map(|line| line.strip_prefix(partition)?.strip_prefix(':'));
        let numbers = values.map(str::parse).collect::<Result<Vec<u32>, _>>()?;
        let first = *numbers.first().with_context(|| format!("{group} reads nothing of orders-{partition}"))?;
        ensure!(numbers.iter().copied().eq(first..end), "{group} reads {numbers:?}");
        Ok(first)
    };
    PARTITIONS.iter().map(first).collect()
}

fn retry(mirror: &Process, attempt: &dyn Fn() -> Result<()>) -> Result<()> {
    wait::until_every(TIMEOUT, Duration::from_secs(1), || {
        mirror.ensure_running()?;
        attempt().map_err(not_yet)
    })
}
