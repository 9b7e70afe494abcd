//! Three nodes under kills, pauses, an unclean election and a store that fails at random. No acknowledged record may
//! be lost, except by that election; no object that is needed may be deleted, and none may outlive its topic.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use seed::Dice;

use super::accounts::{Segment, settled, settled_after_failures};
use super::history::{Fetched, History};
use super::{MIB, Shape, broker_keys};
use crate::compat::harness::Harness;
use crate::crash::node_failures::state;
use crate::kit::remote_store::SeaweedFs;
use crate::kit::remote_store::proxy::{Fault, Proxy};
use crate::kit::{Cluster, Kind, Stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::eventually;

const KEYS: [(&str, &str); 5] = [
    ("broker.session.timeout.ms", "3000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("unclean.leader.election.interval.ms", "500"),
    ("ottla.remote.storage.timeout.ms", "2000"),
    ("remote.log.manager.task.retry.backoff.max.ms", "1000"),
];
/// Longer than a broker's session, so that a paused leader is replaced while it believes that it leads.
const PAUSE: Duration = Duration::from_secs(5);
const WRITE_INTERVAL: Duration = Duration::from_millis(150);

pub fn run(harness: &Harness, name: &str) -> Result<String> {
    let dir = harness.folder(name)?;
    let store = SeaweedFs::start(&dir.join("store"))?;
    let proxy = Proxy::start(store.address())?;
    let mut nodes = topology::combined(Kind::Ottla, &dir, &KEYS)?;
    nodes.configure(&nodes.ids(), &broker_keys(SeaweedFs::keys(proxy.address())))?;
    nodes.start_nodes(&nodes.ids())?;
    let addresses = nodes.address_list();
    let replicas = [("a", [1, 2, 3]), ("b", [2, 3, 1]), ("c", [3, 1, 2])];
    let create = |(topic, replicas): &(&str, [i32; 3])| Shape::SMALL.create(&addresses, topic, replicas);
    let mut histories = replicas.iter().map(create).collect::<Result<Vec<_>>>()?;

    proxy.fail(&Fault::ALL, 15);
    let (is_over, rounds) = (&AtomicBool::new(false), if harness.options.all { 12 } else { 4 });
    let few = std::thread::scope(|scope| {
        let loads: Vec<_> = histories.iter_mut().map(|history| scope.spawn(move || load(history, is_over))).collect();
        let few = disturb(&mut nodes, rounds).and_then(|()| elect_uncleanly(&mut nodes).context("unclean election"));
        is_over.store(true, Relaxed);
        loads.into_iter().try_for_each(|it| it.join().map_err(|_| anyhow!("a client panicked"))?).and(few)
    })?;
    proxy.heal();
    histories.push(few);
    for history in &mut histories {
        Shape::SMALL.wait_until_tiered(history)?;
        history.verify(0)?;
    }
    let address = nodes.server(1)?.node.address();
    let segments = settled_after_failures(&address, &store)?.len();

    // The topics are deleted while the leader of one of them is down.
    proxy.fail(&Fault::ALL, 15);
    let leader = histories.first().and_then(|it| it.leader.id()).context("no leader")?;
    nodes.kill(leader)?;
    let survivor = nodes.server(leader % 3 + 1)?.node.address();
    for history in &histories {
        eventually("a topic is deleted", || {
            let (mut connection, topic) = (Connection::open(&survivor)?, history.leader.topic.as_str());
            if admin::existing_topics(&mut connection, &[topic])? == 0 {
                Ok(())
            } else {
                admin::delete(&mut connection, topic)
            }
        })?;
    }
    nodes.start_nodes(&[leader])?;
    settled(&address, &store, "nothing is left", <[Segment]>::is_empty)?;
    nodes.check_health()?;
    let records: usize = histories.iter().map(|it| it.records_from(0, false)).sum();
    let failed = proxy.injected();
    Ok(format!("{records} records in {segments} segments outlived {rounds} kills and pauses and {failed} store faults"))
}

/// Writes, and reads the partition from its start again and again.
fn load(history: &mut History, is_over: &AtomicBool) -> Result<()> {
    let mut offset = 0;
    while !is_over.load(Relaxed) {
        let since = Stopwatch::start();
        history.write_batch(None)?;
        match history.fetch(offset, false)? {
            Fetched::UpTo(next) => offset = if next < history.end() { next } else { 0 },
            Fetched::Nothing(_) => {}
        }
        pause::until(since, WRITE_INTERVAL);
    }
    Ok(())
}

fn disturb(nodes: &mut Cluster, rounds: u64) -> Result<()> {
    let mut dice = Dice::seeded();
    for round in 0..rounds {
        pause::until(Stopwatch::start(), Duration::from_millis(1_000 + dice.below(2_000)));
        let id = 1 + i32::try_from(dice.below(3))?;
        if round % 2 == 0 {
            nodes.kill(id)?;
            pause::until(Stopwatch::start(), Duration::from_millis(dice.below(4_000)));
            nodes.start_nodes(&[id])?;
        } else {
            nodes.process(id)?.pause();
            pause::until(Stopwatch::start(), PAUSE);
            nodes.process(id)?.resume();
        }
        wait_until_in_sync(nodes)?;
    }
    Ok(())
}

fn wait_until_in_sync(nodes: &Cluster) -> Result<()> {
    eventually("all replicas are in sync", || {
        for address in nodes.address_list() {
            let partitions = state::partitions(&mut Connection::open(&address)?)?;
            let behind = partitions.iter().find(|(_, it)| it.in_sync.len() < it.replicas.len());
            anyhow::ensure!(behind.is_none(), "{behind:?}");
        }
        Ok(())
    })
}

/// Node 1 tiers records that node 2 never gets. Node 2 then writes others at the same offsets, and tiers them too.
fn elect_uncleanly(nodes: &mut Cluster) -> Result<History> {
    let mut history = Shape::SMALL.create(&nodes.address_list(), "few", &[1, 2])?;
    history.leader.alter(&[("min.insync.replicas", "1")])?;
    history.write(5 * MIB / 2)?;
    Shape::SMALL.wait_until_tiered(&mut history)?;
    history.leader.wait_for_isr(&[1, 2])?;
    let kept = history.end();
    nodes.kill(2)?;
    history.leader.wait_for_isr(&[1])?;
    history.write(3 * MIB)?;
    Shape::SMALL.wait_until_tiered(&mut history)?;
    history.leader.alter(&[("unclean.leader.election.enable", "true")])?;
    nodes.kill(1)?;
    nodes.start_nodes(&[2])?;
    history.lose_from(kept);
    history.leader.wait_for_isr(&[2])?;
    history.write(5 * MIB)?;
    Shape::SMALL.wait_until_tiered(&mut history)?;
    history.verify(0)?;
    nodes.start_nodes(&[1])?;
    wait_until_in_sync(nodes)?;
    history.leader.move_to(1)?;
    history.verify(0).context("on the former leader")?;
    Ok(history)
}
