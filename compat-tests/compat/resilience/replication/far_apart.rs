//! Controllers in three regions: they create thousands of partitions over slow links, and elect a new active controller
//! when the current one is killed.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::crash::node_failures::state::{self, Partitions};
use crate::kit::broker::Kind;
use crate::kit::link::Links;
use crate::kit::{Cluster, Stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet};

const ROUND_TRIP: Duration = Duration::from_millis(150);
/// 4 Mbit/s.
const BYTES_PER_SECOND: u64 = 500_000;
const LARGE: &str = "large";
/// Pause between two Metadata requests: responses with ten thousand partitions are expensive to encode.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time limit of each wait, long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(240);

pub fn run(kind: Kind, dir: &Path, partitions: i32) -> Result<String> {
    let since = Stopwatch::start();
    let mut nodes = topology::far_apart(kind, dir, &[], Links::new(ROUND_TRIP, BYTES_PER_SECOND))?;
    nodes.start_nodes(&nodes.ids())?;
    let started = since.elapsed();

    let since = Stopwatch::start();
    let active = active(&nodes)?;
    // Carry on after an error, and check the metadata instead: on a slow machine, creating the logs may take longer
    // than the request timeout.
    let result = state::create(&mut open(&nodes, active)?, LARGE, partitions);
    let created = since.elapsed();
    until(&nodes, "every node has the topic's metadata", |all| of(all, LARGE).count() == partitions as usize)
        .with_context(|| format!("CreateTopics: {result:?}"))?;
    let visible = since.elapsed();
    // Look up the active controller again: another one may have been elected while the logs were being created.
    let (before, active) = (active, self::active(&nodes)?);
    let stayed_or_changed = if before == active { "stayed" } else { "changed" };

    let since = Stopwatch::start();
    nodes.kill(active)?;
    let survivor = nodes.ids().into_iter().find(|id| *id != active).context("the cluster has no other node")?;
    wait::retry(TIMEOUT.saturating_sub(since.elapsed()), || state::create(&mut open(&nodes, survivor)?, "after", 1))
        .context("no topic can be created after a kill")?;
    let controller_replaced = since.elapsed();
    until(&nodes, "all leaders are live nodes", |all| all.values().all(|it| it.leader != active && it.leader >= 0))?;
    let leaders_elected = since.elapsed();
    let all = state::partitions(&mut open(&nodes, survivor)?)?;
    let leader = of(&all, "after").next().context("the new topic has no metadata")?.leader;
    admin::wait_served(&mut open(&nodes, leader)?, "after", 1)?;
    admin::delete(&mut open(&nodes, survivor)?, "after")?;
    nodes.check_health()?;
    for id in nodes.ids().into_iter().filter(|id| *id != active) {
        nodes.kill(id)?;
    }
    Ok(format!(
        "the cluster started in {} ms; {partitions} partitions were created in {} ms and visible on all nodes in \
         {} ms; the active controller {stayed_or_changed}; after it was killed, \
         a topic could be created in {} ms, and all partitions had leaders in {} ms",
        started.as_millis(),
        created.as_millis(),
        visible.as_millis(),
        controller_replaced.as_millis(),
        leaders_elected.as_millis()
    ))
}

fn of<'a>(all: &'a Partitions, topic: &'a str) -> impl Iterator<Item = &'a state::PartitionState> {
    all.iter().filter(move |((name, _), _)| name == topic).map(|(_, it)| it)
}

fn open(nodes: &Cluster, id: i32) -> Result<Connection> {
    Connection::open(&nodes.server(id)?.node.address())
}

fn active(nodes: &Cluster) -> Result<i32> {
    wait::until(TIMEOUT, || match state::active_controller(&mut open(nodes, 1)?)? {
        ..0 => Err(not_yet("no controller is active")),
        id => Ok(id),
    })
}

/// Waits until `holds` is true for the metadata of every running node.
fn until(nodes: &Cluster, what: &str, holds: impl Fn(&Partitions) -> bool) -> Result<()> {
    let since = Stopwatch::start();
    for id in nodes.ids().into_iter().filter(|id| nodes.process(*id).is_ok()) {
        while !holds(&state::partitions(&mut open(nodes, id)?)?) {
            ensure!(since.left_of(TIMEOUT).is_some(), "node {id}: timed out waiting until {what}");
            pause::until(Stopwatch::start(), POLL_INTERVAL);
        }
    }
    Ok(())
}
