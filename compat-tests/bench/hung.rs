//! A machine that hangs (SIGSTOP) in a cluster of three with default time-outs: for how long writes stop.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::contender::Contender;
use super::plan::Plan;
use super::sheet::{Aim, Sheet, Unit};
use super::three::{self, TIMEOUT, Three};
use super::throughput;
use crate::crash::node_failures::state;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, frames};

const TOPIC: &str = "hung";
const PARTITIONS: i32 = 30;
/// A write that takes longer is sent again, to the leader that the metadata then names.
const PATIENCE: Duration = Duration::from_millis(100);
/// The nodes run for this long before one hangs.
const CALM: Duration = Duration::from_secs(5);

/// Measures a new cluster for each hang.
///
/// # Errors
/// A node does not start, or writes do not go on.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    for (victim, is_controller) in [("broker", false), ("active controller", true)] {
        let title = format!("{victim} hangs, until each of {PARTITIONS} partitions has taken a write");
        three::rounds(dir, plan.rounds, contenders, |cluster| {
            let millis = outage(cluster, is_controller)?.as_secs_f64() * 1000.0;
            sheet.add(&title, Unit::Milliseconds, Aim::NoMoreAndUnder(2000.0), cluster.name, millis);
            Ok(())
        })?;
    }
    Ok(())
}

fn outage(cluster: &Three, is_controller: bool) -> Result<Duration> {
    cluster.create(TOPIC, PARTITIONS)?;
    let mut addresses: BTreeMap<i32, String> =
        cluster.nodes.running().map(|node| (node.id(), node.address())).collect();
    write_each(&addresses)?;
    pause::until(Stopwatch::start(), CALM);
    let active = state::active_controller(&mut cluster.nodes.any()?)?;
    let victim = cluster.nodes.running().find(|node| (node.id() == active) == is_controller);
    let victim = victim.context("there is no active controller")?;
    addresses.remove(&victim.id());
    let watch = Stopwatch::start();
    victim.process().pause();
    write_each(&addresses)?;
    Ok(watch.elapsed())
}

/// Writes a record with acks=all to each partition. Talks only to these nodes.
fn write_each(addresses: &BTreeMap<i32, String>) -> Result<()> {
    let mut left: BTreeSet<i32> = (0..PARTITIONS).collect();
    let watch = Stopwatch::start();
    while !left.is_empty() {
        ensure!(watch.left_of(TIMEOUT).is_some(), "partitions {left:?} take no write");
        for (id, address) in addresses {
            // An error is a time-out, as long as the hung node is in the ISR.
            for partition in write_led(*id, address, &left).unwrap_or_default() {
                left.remove(&partition);
            }
        }
        pause::short();
    }
    Ok(())
}

/// Writes to those of these partitions that a node leads. Returns the ones that have taken the write.
fn write_led(id: i32, address: &str, partitions: &BTreeSet<i32>) -> Result<Vec<i32>> {
    let mut connection = Connection::open_with_timeout(address, PATIENCE)?;
    let placed = state::partitions(&mut connection)?;
    let is_led = |index: &i32| placed.get(&(TOPIC.to_owned(), *index)).is_some_and(|it| it.leader == id);
    let batch = throughput::filled(1)?;
    let batches: Vec<(i32, &[u8])> =
        partitions.iter().copied().filter(is_led).map(|index| (index, &batch[..])).collect();
    if batches.is_empty() {
        return Ok(Vec::new());
    }
    let (_, results) = frames::decode_produce(connection.exchange(frames::produce(TOPIC, -1, &batches)?)?)?;
    Ok(results.into_iter().filter(|(_, code, _)| *code == 0).map(|(index, ..)| index).collect())
}
