//! Small data directories that each release wrote, in `released/format-N`. They never change. Beside each lies what the
//! release itself served from it, and every later build must serve the same.

use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::{Release, Size, contents, queues_and_tiers};
use crate::differential::difference;
use crate::kit::broker::Node;
use crate::kit::{Cluster, Kind, Layout, Stopwatch, cluster, paths, port, programs};
use crate::pause;
use crate::raw::leader::eventually;

/// How long the nodes may take until all partitions and coordinators are loaded.
const TIMEOUT: Duration = Duration::from_secs(60);
const CONTENTS: &str = "contents.txt";
/// The folder that the nodes tier to.
const STORE: &str = "store";

/// Runs the release and stores its directories, unless they exist. One node is shut down; three nodes are killed.
///
/// # Errors
/// The release cannot be built, or rejects a request.
pub fn write_if_missing(release: &Release, size: Size, dir: &Path) -> Result<()> {
    let stored = stored(release, size)?;
    if stored.exists() {
        return Ok(());
    }
    let _ports = reserve_ports(release, size)?;
    let cluster = Cluster::start_on(Kind::Ottla, nodes(release, size, Some(release.program()?), dir)?)?;
    contents::fill(&cluster, release)?;
    let lines = contents::describe(&cluster, release)?;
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
    Ok(std::fs::write(stored.join(CONTENTS), lines.join("\n") + "\n")?)
}

/// Starts the build under test on a copy of the release's directories. It must serve their contents, take new records,
/// and leave files that `ottla log verify` accepts.
///
/// # Errors
/// One of these fails.
pub fn open(release: &Release, size: Size, dir: &Path) -> Result<String> {
    let (stored, nodes) = (stored(release, size)?, nodes(release, size, None, dir)?);
    for node in &nodes {
        copy(&stored.join(folder_name(node)), &log_dir(node)?)?;
    }
    if release.has_queues_and_tiers() {
        copy(&stored.join(STORE), &dir.join(STORE))?;
    }
    let _ports = reserve_ports(release, size)?;
    let expected: Vec<String> = std::fs::read_to_string(stored.join(CONTENTS))?.lines().map(str::to_owned).collect();
    let (cluster, since) = (Cluster::start_on(Kind::Ottla, nodes)?, Stopwatch::start());
    loop {
        match contents::describe(&cluster, release).map(|lines| difference(&expected, &lines)) {
            Ok(lines) if lines.is_empty() => break,
            _ if since.left_of(TIMEOUT).is_some() => pause::short(),
            Ok(lines) => bail!("the contents differ (-: the release, +: under test)\n{}", lines.join("\n")),
            Err(error) => return Err(error),
        }
    }
    contents::add_more(&cluster)?;
    for node in cluster.end(true)? {
        programs::ottla(&["log", "verify", &log_dir(&node)?.to_string_lossy()], &[])?.ok()?;
    }
    Ok(format!("{} lines compared", expected.len()))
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
    if size == Size::One {
        return Ok(vec![Node::new(dir, layout)?]);
    }
    let nodes = Cluster::prepare(dir, &layout)?;
    if !release.has_dynamic_quorum() {
        return Ok(nodes);
    }
    let voters: Vec<(i32, u16)> = cluster::IDS.into_iter().zip(port::FIXED..).collect();
    nodes.iter().map(|node| node.founding(&voters)).collect()
}

/// The voters of a dynamic quorum find each other at the addresses in their logs, so their ports are always the same.
fn reserve_ports(release: &Release, size: Size) -> Result<Option<UdpSocket>> {
    if size == Size::One || !release.has_dynamic_quorum() {
        return Ok(None);
    }
    eventually("no other check uses the ports of the voters", port::reserve_fixed).map(Some)
}

fn stored(release: &Release, size: Size) -> Result<PathBuf> {
    let name = if size == Size::One { "one-node" } else { "three-nodes" };
    Ok(paths::checkout()?.join(format!("compat-tests/released/format-{}/{name}", release.format)))
}

fn folder_name(node: &Node) -> String {
    format!("node-{}", node.layout().node_id)
}

fn log_dir(node: &Node) -> Result<PathBuf> {
    node.log_dirs().pop().context("the node has no log directory")
}

fn copy(from: &Path, to: &Path) -> Result<()> {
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
