//! Measures the cost of appends while fetches wait on many partitions. The fetches ask for so many bytes (`min_bytes`)
//! that the appends do not complete them.

use std::time::Duration;

use anyhow::Result;

use super::commits::{self, Measurement, Operation};
use super::contender::Running;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, frames};

pub const PARTITIONS: i32 = 1000;
/// Number of connections with one waiting fetch each.
pub const FETCHES: usize = 100;
/// Number of producer connections. Each has one request in flight.
pub const PRODUCERS: usize = 8;

/// Measures small produce requests with acks=all, while each fetch waits on all partitions of the topic.
///
/// # Errors
/// A produce request fails.
pub fn measure(it: &Running, topic: &str, partitions: i32, rounds: u64) -> Result<Measurement> {
    let all: Vec<i32> = (0..partitions).collect();
    let mut frame = frames::fetch_endless(topic, &all)?;
    let waiting = (0..FETCHES).map(|_| {
        let mut connection = Connection::open(&it.address())?;
        connection.send(&mut frame)?;
        Ok(connection)
    });
    let waiting = waiting.collect::<Result<Vec<_>>>()?;
    pause::until(Stopwatch::start(), Duration::from_secs(1));
    let mut sum = Measurement::new()?;
    for _ in 0..rounds {
        sum.add(&commits::measure(it, topic, Operation::Produce(100), (PRODUCERS, 1))?)?;
    }
    drop(waiting);
    Ok(sum)
}
