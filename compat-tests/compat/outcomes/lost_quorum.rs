//! A leader without controllers, of whose two partitions one has lost a follower. Only the other one is counted.

use std::time::Duration;

use anyhow::{Context, Result};

use super::accidents::{batch_of, count_lost};
use super::counts::{Count, Counts};
use super::producer::error_of;
use super::stage::{LEADER, Stage, TOPIC};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::leader::Leader;
use crate::raw::{Connection, frames};

const DEGRADED: &str = "degraded";
const LOST_FOLLOWER: i32 = 3;
/// Longer than a session.
const OUTAGE: Duration = Duration::from_secs(15);
/// A write that takes this long counts as a wait that ran out.
const LONG_WAIT: Duration = Duration::from_secs(6);

pub fn beside_a_degraded_partition(stage: &mut Stage<'_>) -> Result<Counts> {
    let address = [stage.address()?];
    let healthy = &mut Leader::create(&address, TOPIC, &[LEADER, 2], &[])?;
    Leader::create(&address, DEGRADED, &[LEADER, LOST_FOLLOWER], &[])?;
    let mut producers = [(0, stage.connect()?), (1, stage.connect()?)];
    for (acks, connection) in &mut producers {
        write(connection, DEGRADED, *acks, 0)?;
    }
    let network = stage.nodes.network().context("the nodes have no network to cut")?;
    for controller in 4..=6 {
        (LEADER..=LOST_FOLLOWER).for_each(|broker| network.cut(broker, controller));
    }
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

/// Returns the error code, which is 0 with acks=0.
fn write(connection: &mut Connection, topic: &str, acks: i16, number: usize) -> Result<i16> {
    let mut frame = frames::produce(topic, acks, &[(0, &batch_of(number)?)])?;
    if acks == 0 {
        return connection.send(&mut frame).map(|_| 0);
    }
    error_of(connection.exchange(frame)?)
}
