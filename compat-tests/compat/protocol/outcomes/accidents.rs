//! A load of single records, during which the leader is paused, cut off or killed, or all nodes are killed.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use super::counts::{Count, Counts};
use super::producer::{acks, error_of, record};
use super::row::Accident;
use super::stage::{LEADER, Stage, TOPIC};
use crate::kit::Stopwatch;
use crate::kit::proxy::Proxy;
use crate::pause;
use crate::raw::leader::{Leader, produce};
use crate::raw::record::{BatchOptions, Codec, encode_batch};
use crate::raw::{frames, reader};

const BLIP: Duration = Duration::from_secs(3);
/// Longer than it takes to notice a broken link, and shorter than `replica.lag.time.max.ms`.
const FIRST_STAGE: Duration = Duration::from_secs(8);
/// Too short for a follower to leave the ISR.
const LAG: Duration = Duration::from_millis(500);
/// The writes go on for this long before and after it.
const CALM: Duration = Duration::from_secs(2);
/// Several times a session and `ottla.leader.recovery.wait.ms`.
const ELECTION_WAIT: Duration = Duration::from_secs(40);
/// The number of the records that are not counted.
const PROBE: usize = usize::MAX;

pub fn during_writes(stage: &mut Stage<'_>, accident: Accident) -> Result<Counts> {
    let replicas = Vec::from_iter(LEADER..=stage.row.replicas);
    let leader = &mut Leader::create(&stage.nodes.address_list(), TOPIC, &replicas, &[])?;
    let acks = acks(stage)?;
    let is_over = AtomicBool::new(false);
    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_until(&is_over, leader, acks));
        let struck = strike(stage, accident);
        is_over.store(true, SeqCst);
        struck?;
        writer.join().map_err(|_| anyhow!("the producer panicked"))?
    })?;
    ensure!(!written.is_empty(), "nothing was written");
    let is_served = match accident {
        Accident::Outage => is_served_without(stage, leader, stage.row.replicas)?,
        Accident::CutThenKill => is_served_without(stage, leader, LEADER)?,
        Accident::Pause | Accident::Cut | Accident::ProxyRestart | Accident::Election => true,
    };
    leader.wait_for_isr(&replicas)?;
    let lost = count_lost(leader, &written)?;
    Ok(Counts::default().with(Count::Lost, lost).with(Count::ExpiredWaits, u64::from(!is_served)))
}

/// Returns how many of the records with these numbers cannot be read.
pub fn count_lost(leader: &mut Leader, written: &[usize]) -> Result<u64> {
    let batches = leader.call("the records are read", |connection, topic| {
        // All before this one are committed then.
        produce(connection, topic, &batch_of(PROBE)?)?;
        reader::fetch_all(connection, topic, 0, 0, 1 << 20)
    })?;
    let keys = Vec::from_iter(batches.into_iter().flat_map(|batch| batch.records).filter_map(|record| record.key));
    Ok(written.iter().filter(|number| !keys.contains(&number.to_string().into_bytes())).count() as u64)
}

fn strike(stage: &mut Stage<'_>, accident: Accident) -> Result<()> {
    pause::until(Stopwatch::start(), CALM);
    let since = Stopwatch::start();
    match accident {
        Accident::Pause => {
            stage.nodes.process(LEADER)?.pause();
            pause::until(since, BLIP);
            stage.nodes.process(LEADER)?.resume();
        }
        Accident::Cut => {
            let network = stage.nodes.network().context("the nodes have no network to cut")?;
            (LEADER + 1..=6).for_each(|other| network.cut(LEADER, other));
            pause::until(since, BLIP);
            network.heal();
        }
        Accident::Outage => stage.nodes.kill_all(),
        Accident::CutThenKill => {
            let network = stage.nodes.network().context("the nodes have no network to cut")?;
            network.cut(LEADER, LEADER + 1);
            pause::until(since, FIRST_STAGE);
            stage.nodes.kill(LEADER)?;
            network.heal();
        }
        Accident::Election => {
            let network = stage.nodes.network().context("the nodes have no network to cut")?;
            let mut operator = Leader::create(&stage.nodes.address_list(), TOPIC, &[LEADER], &[])?;
            let since = Stopwatch::start();
            (LEADER + 1..=stage.row.replicas).for_each(|follower| network.cut(LEADER, follower));
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    pause::until(since, LAG);
                    network.heal();
                });
                pause::until(since, LAG / 5);
                operator.move_to(LEADER + 1)
            })?;
        }
        Accident::ProxyRestart => {
            let ports = Vec::from_iter(stage.proxies.iter().map(|proxy| (proxy.port, proxy.target)));
            // The followers' proxy goes first, so that they lack the last records.
            stage.proxies.remove(0);
            pause::until(since, Duration::from_millis(200));
            stage.proxies.clear();
            pause::until(since, Duration::from_millis(1_200));
            for (port, target) in ports {
                stage.proxies.push(Proxy::start(port, target)?);
            }
        }
    }
    pause::until(Stopwatch::start(), CALM);
    Ok(())
}

/// Starts the stopped nodes. The node `last` comes when the partition has taken a write, or has had its time.
pub fn is_served_without(stage: &mut Stage<'_>, leader: &mut Leader, last: i32) -> Result<bool> {
    let mut stopped = stage.nodes.ids();
    stopped.retain(|id| *id != last && stage.nodes.broker(*id).is_err());
    stage.nodes.start_nodes(&stopped)?;
    let since = Stopwatch::start();
    let mut is_served = false;
    while !is_served && since.left_of(ELECTION_WAIT).is_some() {
        is_served = write(leader, 1, &batch_of(PROBE)?);
        pause::until(Stopwatch::start(), Duration::from_millis(100));
    }
    stage.nodes.start_nodes(&[last])?;
    Ok(is_served)
}

/// Returns the numbers of the acknowledged records.
fn write_until(is_over: &AtomicBool, leader: &mut Leader, acks: i16) -> Result<Vec<usize>> {
    let mut written = Vec::new();
    for number in (0..PROBE).take_while(|_| !is_over.load(SeqCst)) {
        if write(leader, acks, &batch_of(number)?) {
            written.push(number);
        }
        pause::short();
    }
    Ok(written)
}

/// Returns true if the batch is acknowledged.
fn write(leader: &mut Leader, acks: i16, batch: &[u8]) -> bool {
    let written = leader.attempt(|connection, topic| {
        let code = error_of(connection.exchange(frames::produce(topic, acks, &[(0, batch)])?)?)?;
        ensure!(code == 0, "error {code}");
        Ok(())
    });
    written.is_ok()
}

pub fn batch_of(number: usize) -> Result<Vec<u8>> {
    encode_batch(&[record(number, 100)], BatchOptions { codec: Codec::None, producer: None, is_transactional: false })
}
