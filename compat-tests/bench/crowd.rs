//! Three nodes that each have a replica of very many partitions: what the idle ones cost, a failover, and restarts.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::contender::Contender;
use super::latency::{self, Pace};
use super::plan::Plan;
use super::sheet::{NOT_MORE, Sheet, Unit};
use super::three::{self, Three};
use super::throughput;
use crate::crash::node_failures::state::{self, Partitions};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, frames};

/// Number of partitions of each topic.
const EACH: i32 = 1000;
const TIMEOUT: Duration = Duration::from_secs(900);
const IDLE: Duration = Duration::from_secs(5);
/// The files are in memory, so that the figures show the processors and not the disk.
const MEMORY: &str = "/dev/shm";

/// # Errors
/// A node does not start, or a partition is not served in time.
pub fn ten_thousand(_: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    rounds(10_000, plan, contenders, sheet)
}

/// Takes one round, and none in a quick run.
///
/// # Errors
/// The same as for [`ten_thousand`].
pub fn hundred_thousand(_: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    if plan.is_quick {
        return Ok(());
    }
    rounds(100_000, &Plan { rounds: 1, ..*plan }, contenders, sheet)
}

/// Measures a new cluster of each build of Ottla in each round.
fn rounds(count: i32, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    let builds: Vec<Contender> = contenders.iter().copied().filter(|it| *it != Contender::Kafka).collect();
    let dir = tempfile::Builder::new().prefix("ottla-bench-").tempdir_in(MEMORY)?;
    three::rounds(dir.path(), plan.rounds, &builds, |cluster| measure(cluster, count, plan, sheet))
}

fn measure(cluster: &mut Three, count: i32, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let contender = cluster.name;
    let mut add = |what: &str, unit, sample| {
        sheet.add(&format!("{count} partitions on 3 nodes: {what}"), unit, NOT_MORE, contender, sample);
    };
    let millis = |watch: Stopwatch| watch.elapsed().as_secs_f64() * 1000.0;
    let watch = Stopwatch::start();
    (0..count / EACH).try_for_each(|topic| cluster.make(&format!("crowd-{topic}"), EACH))?;
    let placed = in_sync(cluster, count)?;
    write_each(cluster, placed.clone())?;
    add("create and write each", Unit::Milliseconds, millis(watch));

    rustix::fs::sync();
    pause::until(Stopwatch::start(), IDLE);
    let (before, watch) = (cluster.cpu()?, Stopwatch::start());
    pause::until(watch, IDLE);
    add("idle CPU per node", Unit::PercentOfCore, (cluster.cpu()? - before).div_duration_f64(3 * IDLE) * 100.0);
    add("memory per node", Unit::Mib, cluster.resident_mib()?);

    let ((topic, partition), first) = placed.first_key_value().context("there is no partition")?;
    let leader = cluster.nodes.broker(first.leader)?;
    let pace = Pace { topic, partition: *partition, rate: 100, linger_ms: 10 };
    let histogram = latency::measure(&leader.address(), pace, plan.short_seconds())?;
    for (name, quantile) in [("p50", 0.5), ("p99", 0.99)] {
        let sample = latency::millis(&histogram, quantile);
        add(&format!("{name} of writes to one"), Unit::Milliseconds, sample);
    }

    let active = state::active_controller(&mut cluster.nodes.any()?)?;
    let ids = cluster.nodes.ids();
    let victim = *ids.iter().find(|id| **id != active).context("there is only one node")?;
    let mut orphans = placed;
    orphans.retain(|_, it| it.leader == victim);
    let watch = Stopwatch::start();
    cluster.nodes.kill(victim)?;
    write_each(cluster, orphans)?;
    add("broker killed, until each that it led has taken a write", Unit::Milliseconds, millis(watch));
    let watch = Stopwatch::start();
    cluster.restart(victim)?;
    add("start after SIGKILL", Unit::Milliseconds, millis(watch));
    in_sync(cluster, count)?;
    add("start after SIGKILL, until in every ISR", Unit::Milliseconds, millis(watch));

    let watch = Stopwatch::start();
    for id in ids {
        cluster.nodes.stop(id)?;
        cluster.restart(id)?;
        in_sync(cluster, count)?;
    }
    add("rolling restart", Unit::Milliseconds, millis(watch));
    Ok(())
}

/// Waits until all `count` partitions have all their replicas in sync, and returns them.
fn in_sync(cluster: &Three, count: i32) -> Result<Partitions> {
    poll(|| {
        let found = state::partitions(&mut cluster.nodes.any().ok()?).ok()?;
        (found.len() == count as usize && found.values().all(|it| it.in_sync.len() == 3)).then_some(found)
    })
}

/// Writes a record with acks=all to each of these partitions, at whichever node leads it.
fn write_each(cluster: &Three, mut left: Partitions) -> Result<()> {
    let batch = throughput::filled(1)?;
    poll(|| {
        let found = state::partitions(&mut cluster.nodes.any().ok()?).ok()?;
        let mut led: BTreeMap<i32, BTreeMap<&str, Vec<_>>> = BTreeMap::new();
        for ((topic, index), placed) in found.iter().filter(|(key, _)| left.contains_key(key)) {
            led.entry(placed.leader).or_default().entry(topic).or_default().push((*index, batch.as_slice()));
        }
        led.retain(|leader, _| cluster.nodes.broker(*leader).is_ok());
        let written = cluster.each(&led, |address, topics| {
            let (mut connection, mut written) = (Connection::open(address)?, Vec::new());
            for (topic, batches) in topics {
                let (_, results) = frames::decode_produce(connection.exchange(frames::produce(topic, -1, batches)?)?)?;
                let taken = results.into_iter().filter(|(_, code, _)| *code == 0);
                written.extend(taken.map(|(index, ..)| (topic.to_string(), index)));
            }
            Ok(written)
        });
        for key in written.ok()?.values().flatten() {
            left.remove(key);
        }
        left.is_empty().then_some(())
    })
}

/// Repeats `attempt` until it succeeds. The pauses grow, so that listing all partitions leaves the nodes their cores.
fn poll<T>(mut attempt: impl FnMut() -> Option<T>) -> Result<T> {
    let watch = Stopwatch::start();
    loop {
        if let Some(result) = attempt() {
            return Ok(result);
        }
        ensure!(watch.left_of(TIMEOUT).is_some(), "the partitions are not ready after {TIMEOUT:?}");
        pause::until(watch, watch.elapsed().mul_f64(1.1));
    }
}
