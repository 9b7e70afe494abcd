//! Fills the fetch purgatory with requests that never complete, and runs an idle consumer alongside them. That
//! consumer's fetches must still wait for data instead of returning at once.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::client;
use super::fill::TOPIC;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, frames};

/// Number of fetches to send on each connection. A broker may stop reading from the connection until it has responded
/// to some of them.
const EACH: usize = 64;
const CONNECTIONS: usize = 8;
/// Maximum number of responses per second that an idle consumer may get. Each of its fetches should wait for half a
/// second.
const MOST_FETCHES: f64 = 20.0;

/// Fills each broker's fetch purgatory, and meanwhile runs consumers of idle partitions. Returns the highest number of
/// responses per second that any of these consumers got.
///
/// # Errors
/// A consumer got too many responses, or none.
pub fn run(addresses: &[String], frames: &[Vec<u8>], idle_partitions: &[i32]) -> Result<f64> {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for (address, frame) in addresses.iter().zip(frames) {
            let stop = &stop;
            scope.spawn(move || wait(address, frame, stop));
        }
        pause::until(Stopwatch::start(), Duration::from_millis(500));
        let consumers = addresses.iter().zip(idle_partitions);
        let consumers: Vec<_> =
            consumers.map(|(address, it)| scope.spawn(|| idle(address, *it, Duration::from_secs(2)))).collect();
        let rates: Vec<_> = consumers.into_iter().map(std::thread::ScopedJoinHandle::join).collect();
        stop.store(true, Ordering::Relaxed);
        rates.into_iter().try_fold(0.0, |most: f64, one| Ok(most.max(one.unwrap_or_else(|_| bail!("client panic"))?)))
    })
}

/// Sends 512 copies of the frame, and keeps the connections open until `stop` is set.
///
/// # Errors
/// A connection to the broker cannot be opened.
fn wait(address: &str, frame: &[u8], stop: &AtomicBool) -> Result<()> {
    let mut held = Vec::new();
    for _ in 0..CONNECTIONS {
        let mut stream = client::open(address)?;
        for _ in 0..EACH {
            // A broker stops reading from a connection once too many fetches are pending on it. The write then times
            // out, so go on to the next connection.
            if stream.write_all(frame).is_err() {
                break;
            }
        }
        held.push(stream);
    }
    while !stop.load(Ordering::Relaxed) {
        pause::short();
    }
    Ok(())
}

/// Polls an empty partition, like an idle consumer. Returns the number of responses per second.
///
/// # Errors
/// The consumer got too many responses, or none.
fn idle(address: &str, partition: i32, duration: Duration) -> Result<f64> {
    let mut connection = Connection::open(address)?;
    let frame = frames::fetch(TOPIC, &[(partition, 0)], 1 << 20, 500)?;
    let (since, mut count) = (Stopwatch::start(), 0);
    while since.left_of(duration).is_some() {
        frames::decode_fetch(connection.exchange(frame.clone())?)?;
        count += 1;
    }
    let per_second = f64::from(count) / since.elapsed().as_secs_f64();
    ensure!(per_second <= MOST_FETCHES, "an idle consumer gets {per_second:.0} responses a second");
    Ok(per_second)
}
