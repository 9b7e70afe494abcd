//! A rolling upgrade: three nodes of an earlier release are replaced one by one, under load.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::nodes::Nodes;
use super::{Act, Cluster, TIMEOUT, TOPIC, state, transactions, under_load};
use crate::kit::{Kind, Stopwatch};
use crate::pause;
use crate::raw::{Connection, admin};

/// Topic configurations that may have long values, and have no effect while no throttle rate is set.
const LONG_CONFIGS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Upgrades a cluster that runs the program `old`. The active controller comes last, and restarts once before its
/// upgrade. So new nodes work under an old controller, and then an old node under a new one.
///
/// # Errors
/// A node does not come back, a change does not reach every node, or something is lost, duplicated or moved.
pub fn run(old: &Path, with_transactions: bool, dir: &Path) -> Result<String> {
    let mut nodes = Nodes::new(Kind::Ottla, dir, transactions::KEYS)?;
    let ids = nodes.ids();
    ids.iter().for_each(|id| nodes.set_program(*id, Some(old)));
    nodes.start(&ids)?;
    under_load(nodes, (None, BTreeMap::new()), &mut Dice::seeded(), |cluster| match with_transactions {
        true => transactions::run(cluster, upgrade).map(drop),
        false => upgrade(cluster),
    })
}

fn upgrade(cluster: &mut Cluster<'_>) -> Result<()> {
    let mut old = cluster.nodes.ids();
    while !old.is_empty() {
        let controller = active_controller(cluster)?;
        let id = old.remove(old.iter().position(|id| *id != controller).unwrap_or_default());
        cluster.nodes.set_program(id, None);
        cluster.kill_node(id, Act::Term).with_context(|| format!("while node {id} is upgraded"))?;
        if let [last] = old[..] {
            cluster.kill_node(last, Act::Term).with_context(|| format!("while the old node {last} restarts"))?;
        }
        make_large_change(cluster, id).with_context(|| format!("after the upgrade of node {id}"))?;
    }
    Ok(())
}

fn active_controller(cluster: &Cluster<'_>) -> Result<i32> {
    cluster.wait_in_sync()?;
    state::active_controller(&mut cluster.connect_except(0)?)
}

/// Makes a change that is larger than one message between voters, and waits until all nodes have it.
fn make_large_change(cluster: &Cluster<'_>, number: i32) -> Result<()> {
    let value = vec![format!("{number}:1"); 8_000].join(",");
    let configs = LONG_CONFIGS.map(|key| (key, value.as_str()));
    admin::alter_all(&mut cluster.connect_except(0)?, &[TOPIC, super::OFFSETS.0], &configs)?;
    let since = Stopwatch::start();
    for address in cluster.nodes.addresses() {
        while admin::config(&mut Connection::open(&address)?, TOPIC, LONG_CONFIGS[0])? != value {
            ensure!(since.left_of(TIMEOUT).is_some(), "a large change does not reach the node at {address}");
            pause::short();
        }
    }
    Ok(())
}
