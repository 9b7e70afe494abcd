//! A leader that has lost the controllers, and then a follower.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::accidents::{batch_of, count_lost};
use super::counts::{Count, Counts};
use super::producer::error_of;
use super::stage::{LEADER, Stage, TOPIC};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::leader::Leader;
use crate::raw::{Connection, frames, reader};

const DEGRADED: &str = "degraded";
const LOST_FOLLOWER: i32 = 3;
const BROKERS: [i32; 3] = [LEADER, 2, LOST_FOLLOWER];
const CONTROLLERS: [i32; 3] = [4, 5, 6];
/// Longer than it takes Ottla to notice a cut.
const NOTICE: Duration = Duration::from_secs(6);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Longer than a session.
const OUTAGE: Duration = Duration::from_secs(15);
/// A write that takes this long counts as a wait that ran out.
const LONG_WAIT: Duration = Duration::from_secs(6);

/// Of two partitions, one has lost a follower. Only the other one is counted.
pub fn beside_a_degraded_partition(stage: &mut Stage<'_>) -> Result<Counts> {
    let address = [stage.address()?];
    let healthy = &mut Leader::create(&address, TOPIC, &[LEADER, 2], &[])?;
    Leader::create(&address, DEGRADED, &[LEADER, LOST_FOLLOWER], &[])?;
    let mut producers = [(0, stage.connect()?), (1, stage.connect()?)];
    for (acks, connection) in &mut producers {
        write(connection, DEGRADED, *acks, 0)?;
    }
    cut(stage, &BROKERS, &CONTROLLERS)?;
    stage.nodes.kill(LOST_FOLLOWER)?;

    let mut written = Vec::new();
    let mut refused = 0;
    let mut expired_waits = 0;
    let since = Stopwatch::start();
    while since.left_of(OUTAGE).is_some() {
        for (acks, connection) in &mut producers {
            let sent = Stopwatch::start();
            let number = written.len();
            match write(connection, DEGRADED, *acks, number).and_then(|_| write(connection, TOPIC, *acks, number)) {
                Ok(0) => written.push(number),
                Ok(_) => refused += 1,
                Err(_) => {
                    refused += 1;
                    *connection = stage.connect()?;
                }
            }
            expired_waits += u64::from(sent.elapsed() >= LONG_WAIT);
        }
        pause::until(Stopwatch::start(), Duration::from_millis(100));
    }
    // The response to this one follows the earlier writes with acks=0.
    let [(_, without_acks), _] = &mut producers;
    refused += u64::from(!matches!(write(without_acks, TOPIC, 1, usize::MAX), Ok(0)));
    let counts = Counts::default().with(Count::Lost, count_lost(healthy, &written)?);
    Ok(counts.with(Count::Refused, refused).with(Count::ExpiredWaits, expired_waits))
}

/// Counts a wait that ran out if the producer keeps its connection. As Java's does, this producer asks another broker only
/// when its connection is closed, or a request has timed out.
pub fn cut_off_together(stage: &mut Stage<'_>) -> Result<Counts> {
    let connection = &mut Connection::open_with_timeout(&stage.address()?, LONG_WAIT)?;
    ensure!(write(&mut stage.connect()?, TOPIC, -1, 0)? == 0, "the first write has failed");
    cut(stage, &[LEADER, 2], &[LOST_FOLLOWER, 4, 5, 6])?;
    pause::until(Stopwatch::start(), NOTICE);
    let since = Stopwatch::start();
    let mut has_left = false;
    while !has_left && since.left_of(OUTAGE).is_some() {
        match write(connection, TOPIC, -1, 1) {
            Ok(code) => ensure!(code != 0, "the leader is not cut off"),
            Err(_) => has_left = true,
        }
        pause::until(Stopwatch::start(), RETRY_BACKOFF);
    }
    Ok(Counts::default().with(Count::ExpiredWaits, u64::from(!has_left)))
}

pub fn with_a_paused_follower(stage: &mut Stage<'_>) -> Result<Counts> {
    let connection = &mut stage.connect()?;
    ensure!(write(connection, TOPIC, -1, 0)? == 0, "the first write has failed");
    cut(stage, &BROKERS, &CONTROLLERS)?;
    pause::until(Stopwatch::start(), NOTICE);
    let follower = stage.nodes.process(LOST_FOLLOWER)?;
    follower.pause();
    let since = Stopwatch::start();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            pause::until(since, NOTICE);
            follower.resume();
        });
        while write(connection, TOPIC, -1, 1)? != 0 {
            ensure!(since.left_of(OUTAGE).is_some(), "the write keeps failing");
            pause::until(Stopwatch::start(), RETRY_BACKOFF);
        }
        Ok(())
    })?;
    let batches = reader::fetch_all(connection, TOPIC, 0, 0, 1 << 20)?;
    let doubled = batches.len().checked_sub(2).context("a record is missing")?;
    Ok(Counts::default().with(Count::Doubled, doubled as u64))
}

pub fn with_a_stopping_follower(stage: &mut Stage<'_>) -> Result<Counts> {
    let connection = &mut Connection::open_with_timeout(&stage.address()?, LONG_WAIT)?;
    ensure!(write(&mut stage.connect()?, TOPIC, -1, 0)? == 0, "the first write has failed");
    cut(stage, &BROKERS, &CONTROLLERS)?;
    stage.nodes.process(LOST_FOLLOWER)?.request_shutdown();
    let since = Stopwatch::start();
    let mut is_served = true;
    while is_served && since.left_of(OUTAGE).is_some() {
        is_served = matches!(write(connection, TOPIC, -1, 1), Ok(0));
        pause::until(Stopwatch::start(), RETRY_BACKOFF);
    }
    stage.nodes.kill(LOST_FOLLOWER)?;
    Ok(Counts::default().with(Count::ExpiredWaits, u64::from(!is_served)))
}

fn cut(stage: &Stage<'_>, some: &[i32], others: &[i32]) -> Result<()> {
    let network = stage.nodes.network().context("the nodes have no network to cut")?;
    for one in some {
        others.iter().for_each(|other| network.cut(*one, *other));
    }
    Ok(())
}

/// Returns the error code, which is 0 with acks=0.
fn write(connection: &mut Connection, topic: &str, acks: i16, number: usize) -> Result<i16> {
    let mut frame = frames::produce(topic, acks, &[(0, &batch_of(number)?)])?;
    if acks == 0 {
        return connection.send(&mut frame).map(|_| 0);
    }
    error_of(connection.exchange(frame)?)
}
