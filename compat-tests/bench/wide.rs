//! Clusters of three nodes with many partitions and replication factor 3: how long it takes to fail over, and to get
//! a restarted node back in sync.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use kafka_protocol::messages::ElectLeadersRequest;

use super::contender::Contender;
use super::plan::Plan;
use super::sheet::{Aim, NOT_MORE, Sheet, Unit};
use super::three::{self, TIMEOUT, Three};
use crate::crash::node_failures::state::{self, Partitions};
use crate::kit::{Broker, Stopwatch};
use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet, ready_if};

const PREFIX: &str = "wide-";
const PARTITIONS: i32 = 600;
/// Number of partitions of each topic.
const EACH: i32 = 100;
const LED_AGAIN: Aim = Aim::NoMoreAndUnder(5000.0);
const DECIDES_AGAIN: Aim = Aim::NoMoreAndUnder(2000.0);
const IN_SYNC_AGAIN: Aim = Aim::NoMoreAndUnder(3000.0);

/// Measures a new cluster of each contender, and repeats this `plan.rounds` times.
///
/// # Errors
/// A node does not start, or a partition stays without a leader.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    three::rounds(dir, plan.rounds, contenders, |cluster| measure(cluster, sheet))
}

fn measure(cluster: &mut Three, sheet: &mut Sheet) -> Result<()> {
    let contender = cluster.name;
    let title_prefix = format!("3 nodes, {PARTITIONS} partitions");
    let mut add = |title: &str, aim: Aim, took: Duration| {
        sheet.add(&format!("{title_prefix}: {title}"), Unit::Milliseconds, aim, contender, took.as_secs_f64() * 1000.0);
    };
    let watch = Stopwatch::start();
    for topic in 0..PARTITIONS / EACH {
        cluster.make(&format!("{PREFIX}{topic}"), EACH)?;
    }
    wait_led(cluster)?;
    add("create topics, until all partitions have leaders", NOT_MORE, watch.elapsed());
    wait_in_sync(cluster)?;

    lead_evenly(cluster)?;
    let active = state::active_controller(&mut cluster.nodes.any()?)?;
    cluster.nodes.kill(active).context("cannot kill the active controller")?;
    let watch = Stopwatch::start();
    let (made, led) = std::thread::scope(|scope| {
        let making = scope.spawn(|| cluster.make("after", 1).map(|()| watch.elapsed()));
        let led = wait_led(cluster).map(|()| watch.elapsed());
        (making.join().unwrap_or_else(|_| anyhow::bail!("a thread panicked")), led)
    });
    add("active controller killed, until all partitions have leaders", LED_AGAIN, led?);
    add("active controller killed, until a topic is created", DECIDES_AGAIN, made?);

    let watch = Stopwatch::start();
    cluster.restart(active)?;
    wait_in_sync(cluster)?;
    add("restart one node, until it is in every ISR", IN_SYNC_AGAIN, watch.elapsed());
    Ok(())
}

/// Waits until every partition has a running leader that responds.
fn wait_led(cluster: &Three) -> Result<()> {
    wait_until(cluster, |found| {
        let running_ids: Vec<i32> = cluster.nodes.running().map(Broker::id).collect();
        Ok(found.values().all(|it| running_ids.contains(&it.leader)) && all_respond(cluster, found)?)
    })
}

/// Triggers preferred leader elections until every node leads at least half its fair share of the partitions. A node
/// that was late to register does not get its partitions without such an election.
fn lead_evenly(cluster: &Three) -> Result<()> {
    let preferred = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(30_000);
    wait_until(cluster, |found| {
        let led_by = |id: i32| found.values().filter(|it| it.leader == id).count();
        let even = cluster.nodes.running().all(|node| led_by(node.id()) * cluster.nodes.ids().len() >= found.len() / 2);
        if !even {
            cluster.nodes.any()?.call(2, &preferred)?;
        }
        Ok(even)
    })?;
    wait_led(cluster)
}

/// Waits until all replicas of every partition are in sync.
fn wait_in_sync(cluster: &Three) -> Result<()> {
    wait_until(cluster, |found| Ok(found.values().all(|it| it.in_sync.len() == cluster.nodes.ids().len())))
}

fn wait_until(cluster: &Three, is_ready: impl Fn(&Partitions) -> Result<bool>) -> Result<()> {
    wait::until(TIMEOUT, || {
        let mut found = cluster.nodes.any().and_then(|mut it| state::partitions(&mut it)).map_err(not_yet)?;
        found.retain(|(topic, _), _| topic.starts_with(PREFIX));
        ready_if!(found.len() == PARTITIONS as usize, "the metadata lists {} of them", found.len())?;
        ready_if!(is_ready(&found)?, "the metadata lists all of them")
    })
    .with_context(|| format!("waiting for {PARTITIONS} partitions to be ready"))
}

/// Returns true if every leader answers ListOffsets for all the partitions that it leads.
fn all_respond(cluster: &Three, found: &Partitions) -> Result<bool> {
    let mut led: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for ((topic, partition), placed) in found {
        led.entry(placed.leader).or_default().entry(topic).or_default().push(*partition);
    }
    let answers = cluster.each(&led, |address, topics| {
        let mut connection = Connection::open(address)?;
        for (topic, partitions) in topics {
            let ends = admin::end_offsets(&mut connection, topic, EACH)?;
            if !partitions.iter().all(|it| ends.get(*it as usize).is_some_and(Option::is_some)) {
                return Ok(false);
            }
        }
        Ok(true)
    })?;
    Ok(answers.into_values().all(|it| it))
}
