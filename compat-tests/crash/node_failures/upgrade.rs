//! A rolling upgrade: three nodes of the latest release are replaced one by one, under load.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use super::{Act, TIMEOUT, TOPIC, UnderLoad, state, transactions, under_load};
use crate::differential::difference;
use crate::kit::broker::Broker;
use crate::kit::{Kind, Stopwatch, port, programs, topology};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::released::Release;
use crate::released::queues_and_tiers::{self, QueuesAndTiers};
use crate::released::schemas_and_mirrors::{self, SchemasAndMirrors};
use crate::wait::eventually;

/// Topic configurations that may have long values, and have no effect while no throttle rate is set.
const LONG_CONFIGS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Upgrades a cluster that runs a release. The active controller comes last, and restarts once before its
/// upgrade. So new nodes work under an old controller, and then an old node under a new one. All nodes
/// then go back to the release.
///
/// # Errors
/// A node does not come back, a change does not reach every node, or something is lost, duplicated or moved.
pub fn run(release: &Release, dir: &Path) -> Result<String> {
    let (old, mut nodes) = (release.program()?, topology::combined(Kind::Ottla, dir, topology::TRANSACTION_KEYS)?);
    let ids = nodes.ids();
    ids.iter().for_each(|id| nodes.set_program(*id, Some(&old)));
    nodes.configure(&ids, &queues_and_tiers::keys(&dir.join("store")))?;
    nodes.configure(&ids, &[("share.coordinator.state.topic.replication.factor", "3".to_owned())])?;
    nodes.make_quorum_dynamic()?;
    nodes.configure(&ids, &schemas_and_mirrors::keys())?;
    let source = schemas_and_mirrors::source(&dir.join("source"), port::free()?, Some(old))?.start(Kind::Ottla)?;
    nodes.start_nodes(&ids)?;
    under_load(nodes, (None, BTreeMap::new()), &mut Dice::seeded(), |cluster| {
        transactions::run(cluster, |cluster| upgrade(cluster, release, &source)).map(drop)
    })
}

fn upgrade(cluster: &mut UnderLoad<'_>, release: &Release, source: &Broker) -> Result<()> {
    let mut stored = Vec::new();
    check_and_add_state(cluster, &mut stored).context("before the upgrade")?;
    let mirrors = SchemasAndMirrors { addresses: cluster.nodes.addresses(), source: source.node() };
    mirrors.fill().context("before the upgrade")?;
    let mut mirrored = eventually("the schemas and mirrors are served", || mirrors.describe())?;
    let mut old = cluster.nodes.ids();
    while !old.is_empty() {
        let controller = active_controller(cluster)?;
        let id = old.remove(old.iter().position(|id| *id != controller).unwrap_or_default());
        cluster.nodes.set_program(id, None);
        cluster.kill_node(id, Act::Term).with_context(|| format!("while node {id} is upgraded"))?;
        if let [last] = old[..] {
            cluster.kill_node(last, Act::Term).with_context(|| format!("while the old node {last} restarts"))?;
        }
        let when = || format!("after the upgrade of node {id}");
        if !old.is_empty() {
            cluster.pause_round().with_context(when)?;
        }
        make_large_change(cluster, id).with_context(when)?;
        remove_and_add_voter(cluster, id).with_context(when)?;
        check_and_add_state(cluster, &mut stored).with_context(when)?;
        let round = cluster.nodes.ids().len() - old.len();
        mirrored = check_and_add_to_mirrors(&mirrors, &mirrored, round).with_context(when)?;
    }
    go_back(cluster, release, &mut stored)?;
    let round = cluster.nodes.ids().len() + 1;
    check_and_add_to_mirrors(&mirrors, &mirrored, round).context("after the way back")?;
    Ok(())
}

/// Returns the nodes to the release one by one, as docs/upgrading.md does.
fn go_back(
    cluster: &mut UnderLoad<'_>,
    release: &Release,
    stored: &mut Vec<(QueuesAndTiers, Vec<String>)>,
) -> Result<()> {
    let old = release.program()?;
    for id in cluster.nodes.ids() {
        cluster.nodes.set_program(id, Some(&old));
        cluster.kill_node(id, Act::Term).with_context(|| format!("while node {id} goes back"))?;
    }
    check_and_add_state(cluster, stored).context("after the way back")
}

/// Checks that the nodes serve what they have stored at each earlier stage, and has them store the same anew.
fn check_and_add_state(cluster: &UnderLoad<'_>, stored: &mut Vec<(QueuesAndTiers, Vec<String>)>) -> Result<()> {
    cluster.wait_in_sync()?;
    for (state, expected) in stored.iter() {
        eventually(&format!("{} and its groups are as they were", state.topic), || {
            let lines = difference(expected, &state.describe()?);
            ensure!(lines.is_empty(), "{}", lines.join("\n"));
            Ok(())
        })?;
    }
    // Each node gets to lead a topic.
    let mut replicas = cluster.nodes.ids();
    replicas.rotate_left(stored.len() % 3);
    let state = QueuesAndTiers { topic: format!("tiered-{}", stored.len()), addresses: cluster.nodes.address_list() };
    state.fill(&replicas)?;
    let lines = eventually("the new state is served", || state.describe())?;
    stored.push((state, lines));
    Ok(())
}

/// Checks that the schemas and mirrors are as expected and still work. Returns what to expect next.
fn check_and_add_to_mirrors(mirrors: &SchemasAndMirrors<'_>, expected: &[String], round: usize) -> Result<Vec<String>> {
    eventually("the schemas and mirrors are as they were", || {
        let lines = difference(expected, &mirrors.describe()?);
        ensure!(lines.is_empty(), "{}", lines.join("\n"));
        Ok(())
    })?;
    mirrors.add_more(round)?;
    eventually("the schemas and mirrors are served", || mirrors.describe())
}

fn remove_and_add_voter(cluster: &UnderLoad<'_>, id: i32) -> Result<()> {
    let voters = || state::voters(&mut cluster.connect_except(0)?);
    let (before, address) = (eventually("the voters are known", voters)?, cluster.nodes.server(id)?.node.address());
    for (command, is_voter) in [("remove-controller", false), ("add-controller", true)] {
        // The command is refused while the quorum elects a leader, or the node is not yet known as an observer.
        eventually(&format!("{command} {id} takes effect"), || {
            if voters()?.iter().any(|(voter, _)| *voter == id) != is_voter {
                programs::ottla(&["cluster", "quorum", command, &id.to_string(), "-b", &address], b"")?.ok()?;
            }
            let expected = Vec::from_iter(before.iter().copied().filter(|(voter, _)| is_voter || *voter != id));
            let found = voters()?;
            ensure!(found == expected, "the voters are {found:?}");
            Ok(())
        })?;
    }
    Ok(())
}

fn active_controller(cluster: &UnderLoad<'_>) -> Result<i32> {
    cluster.wait_in_sync()?;
    state::active_controller(&mut cluster.connect_except(0)?)
}

/// Makes a change that is larger than one message between voters, and waits until all nodes have it.
fn make_large_change(cluster: &UnderLoad<'_>, number: i32) -> Result<()> {
    let value = vec![format!("{number}:1"); 8_000].join(",");
    let configs = LONG_CONFIGS.map(|key| (key, value.as_str()));
    admin::alter_all(&mut cluster.connect_except(0)?, &[TOPIC, super::OFFSETS.0], &configs)?;
    let since = Stopwatch::start();
    for address in cluster.nodes.address_list() {
        while admin::config(&mut Connection::open(&address)?, TOPIC, LONG_CONFIGS[0])? != value {
            ensure!(since.left_of(TIMEOUT).is_some(), "a large change does not reach the node at {address}");
            pause::short();
        }
    }
    Ok(())
}
