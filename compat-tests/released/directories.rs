//! Small data directories that each release wrote, in its [`archive`]. They never change. Beside each lies what the
//! release itself served from it, and every later build must serve the same.

use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::incidents::Incident;
use super::schemas_and_mirrors::{self, SchemasAndMirrors};
use super::{Release, Size, archive, automatic_minimum, contents, epoch_headers, hole, kept_offsets, queues_and_tiers};
use crate::differential::difference;
use crate::kit::broker::{Broker, Node};
use crate::kit::{Cluster, Kind, Layout, Stopwatch, cluster, port, programs, topology};
use crate::pause;
use crate::wait::{self, eventually, ready_if};

/// How long the nodes may take until all partitions and coordinators are loaded.
const TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const CONTENTS: &str = "contents.txt";
/// The folder that the nodes tier to.
const STORE: &str = "store";
/// The folder of the cluster that is mirrored, and its port, which follows those of the voters.
const SOURCE: &str = "source";
pub(super) const SOURCE_PORT: u16 = port::FIXED + cluster::IDS.len() as u16;

/// Runs the release and stores its directories, unless they exist. One node is shut down; three nodes are killed.
///
/// # Errors
/// The release cannot be built, or rejects a request.
pub fn write_if_missing(release: &Release, dir: &Path) -> Result<()> {
    static ONE_WRITER: Mutex<()> = Mutex::new(());
    let _writing = ONE_WRITER.lock().unwrap_or_else(PoisonError::into_inner);
    if archive::path(release)?.exists() {
        return Ok(());
    }
    let sizes = [Size::One, Size::Three];
    let stored = dir.join("stored");
    for size in sizes {
        write(release, size, &dir.join(size_name(size)), &stored.join(size_name(size)))?;
    }
    let mut folders = Vec::from(sizes.map(size_name));
    if release.has_incidents() {
        for incident in Incident::ALL {
            incident.write(release, &dir.join(incident.name()), &stored.join(incident.name()))?;
            folders.push(incident.name());
        }
    }
    if release.has_safe_defaults() {
        automatic_minimum::write(
            release,
            &dir.join(automatic_minimum::FOLDER),
            &stored.join(automatic_minimum::FOLDER),
        )?;
        kept_offsets::write(release, &dir.join(kept_offsets::FOLDER), &stored.join(kept_offsets::FOLDER))?;
        folders.extend([automatic_minimum::FOLDER, kept_offsets::FOLDER]);
    }
    archive::pack(release, &stored, &folders)
}

fn write(release: &Release, size: Size, dir: &Path, stored: &Path) -> Result<()> {
    let program = Some(release.program()?);
    let _ports = reserve_ports(release, size)?;
    let cluster = Cluster::start_on(Kind::Ottla, nodes(release, size, program.clone(), dir)?)?;
    contents::fill(&cluster, release)?;
    if release.has_epoch_headers(size) {
        epoch_headers::fill(&cluster)?;
    }
    let mut source = None;
    if release.has_schemas_and_mirrors() {
        let started = schemas_and_mirrors::source(&dir.join(SOURCE), SOURCE_PORT, program)?.start(Kind::Ottla)?;
        mirrors(&cluster, &started).fill()?;
        source = Some(started);
    }
    if release.has_holes() {
        hole::fill(cluster.nodes()[0], &log_dir(cluster.nodes()[0])?)?;
    }
    let lines = eventually("the release serves its contents", || describe(&cluster, release, size, source.as_ref()))?;
    // The log start offset survives a kill only once it is in its checkpoint.
    let since = Stopwatch::start();
    for node in cluster.nodes() {
        let checkpoint = log_dir(node)?.join("log-start-offset-checkpoint");
        while !std::fs::read_to_string(&checkpoint).is_ok_and(|text| text.contains(contents::TRIMMED)) {
            ensure!(since.left_of(TIMEOUT).is_some(), "{} lacks the log start offset", checkpoint.display());
            pause::short();
        }
    }
    for node in cluster.end(size == Size::One)? {
        copy(&log_dir(&node)?, &stored.join(folder_name(&node)))?;
    }
    if release.has_queues_and_tiers() {
        copy(&dir.join(STORE), &stored.join(STORE))?;
    }
    if let Some(source) = source {
        copy(&log_dir(&source.stop()?)?, &stored.join(SOURCE))?;
    }
    Ok(std::fs::write(stored.join(CONTENTS), lines.join("\n") + "\n")?)
}

/// Starts the build under test on a copy of the release's directories. It must serve their contents, take new records,
/// and leave files that `ottla log verify` accepts.
///
/// # Errors
/// One of these fails.
pub fn open(release: &Release, size: Size, dir: &Path) -> Result<String> {
    let stored = archive::unpack(release, dir, size_name(size))?;
    let nodes = nodes(release, size, None, dir)?;
    for node in &nodes {
        copy(&stored.join(folder_name(node)), &log_dir(node)?)?;
    }
    if release.has_queues_and_tiers() {
        copy(&stored.join(STORE), &dir.join(STORE))?;
    }
    let _ports = reserve_ports(release, size)?;
    let mut source = None;
    if release.has_schemas_and_mirrors() {
        let node = schemas_and_mirrors::source(&dir.join(SOURCE), SOURCE_PORT, None)?;
        copy(&stored.join(SOURCE), &log_dir(&node)?)?;
        source = Some(node.start(Kind::Ottla)?);
    }
    let expected: Vec<String> = std::fs::read_to_string(stored.join(CONTENTS))?.lines().map(str::to_owned).collect();
    let cluster = Cluster::start_on(Kind::Ottla, nodes)?;
    wait::retry(TIMEOUT, || {
        let lines = difference(&expected, &describe(&cluster, release, size, source.as_ref())?);
        ready_if!(lines.is_empty(), "the contents differ (-: the release, +: under test)\n{}", lines.join("\n"))
    })?;
    if release.has_epoch_headers(size) {
        epoch_headers::check_hidden(&cluster)?;
    }
    contents::add_more(&cluster)?;
    if let Some(source) = &source {
        mirrors(&cluster, source).add_more(1)?;
    }
    if release.has_holes() {
        hole::skip(cluster.nodes()[0])?;
    }
    for node in cluster.end(true)? {
        programs::ottla(&["log", "verify", &log_dir(&node)?.to_string_lossy()], &[])?.ok()?;
    }
    Ok(format!("{} lines compared", expected.len()))
}

fn describe(cluster: &Cluster, release: &Release, size: Size, source: Option<&Broker>) -> Result<Vec<String>> {
    let mut lines = contents::describe(cluster, release)?;
    if release.has_holes() {
        lines.extend(hole::describe(cluster.nodes()[0])?);
    }
    if release.has_epoch_headers(size) {
        lines.extend(epoch_headers::describe(cluster)?);
    }
    if let Some(source) = source {
        lines.extend(mirrors(cluster, source).describe()?);
    }
    Ok(lines)
}

fn mirrors<'a>(cluster: &Cluster, source: &'a Broker) -> SchemasAndMirrors<'a> {
    SchemasAndMirrors { addresses: cluster.addresses(), source: source.node() }
}

fn nodes(release: &Release, size: Size, program: Option<PathBuf>, dir: &Path) -> Result<Vec<Node>> {
    let mut layout = Layout { program, ..Layout::default() }
        .with("offsets.topic.num.partitions", "1")
        .with("transaction.state.log.num.partitions", "1")
        .with("log.flush.start.offset.checkpoint.interval.ms", "100")
        .with("offsets.retention.minutes", &i32::MAX.to_string());
    if release.has_transactions_and_security() {
        layout = layout
            .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .with("super.users", "User:ANONYMOUS");
    }
    if release.has_queues_and_tiers() {
        layout = queues_and_tiers::keys(&dir.join(STORE)).iter().fold(layout, |it, (key, value)| it.with(key, value));
    }
    if release.has_schemas_and_mirrors() {
        layout = schemas_and_mirrors::keys().iter().fold(layout, |it, (key, value)| it.with(key, value));
    }
    if size == Size::One {
        return Ok(vec![Node::new(dir, layout)?]);
    }
    let nodes = topology::three(dir, &layout)?;
    if !release.has_dynamic_quorum() {
        return Ok(nodes);
    }
    let voters: Vec<(i32, u16)> = cluster::IDS.into_iter().zip(port::FIXED..).collect();
    nodes.iter().map(|node| node.founding(&voters)).collect()
}

/// The voters of a dynamic quorum find each other at the addresses in their logs, so their ports are always the same.
/// So is that of a mirror's source.
fn reserve_ports(release: &Release, size: Size) -> Result<Option<UdpSocket>> {
    let has_fixed_voters = size == Size::Three && release.has_dynamic_quorum();
    if !has_fixed_voters && !release.has_schemas_and_mirrors() {
        return Ok(None);
    }
    eventually("no other check uses the fixed ports", port::reserve_fixed).map(Some)
}

fn size_name(size: Size) -> &'static str {
    if size == Size::One { "one-node" } else { "three-nodes" }
}

pub(super) fn folder_name(node: &Node) -> String {
    format!("node-{}", node.layout().node_id)
}

pub(super) fn log_dir(node: &Node) -> Result<PathBuf> {
    node.log_dirs().pop().context("the node has no log directory")
}

pub(super) fn copy(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from).with_context(|| from.display().to_string())? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name()))?,
            false => drop(std::fs::copy(entry.path(), to.join(entry.file_name()))?),
        }
    }
    Ok(())
}
