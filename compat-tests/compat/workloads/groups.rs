//! Consumer groups of real clients: members join, share partitions, crash and leave while records are produced.

mod kcat;
mod member;
mod mixed;
mod offset_monitor;
mod random;
mod verifiable;

use std::time::Duration;

use anyhow::{Result, anyhow};

use super::Entry;
use crate::kit::Layout;
use crate::kit::stopwatch::now_ms;
use crate::raw::batch::batch;
use crate::raw::{Connection, frames};
use crate::wait::{self, ready_if};

/// Session timeout for the consumer protocol (KIP-848), where it is a broker setting rather than a client setting.
const SESSION: Duration = Duration::from_secs(12);
/// Time limit that covers the start of a JVM, a session timeout and a rebalance on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(180);

pub fn entries() -> Vec<Entry> {
    [verifiable::entries(), mixed::entries(), kcat::entries(), random::entries()].into_iter().flatten().collect()
}

/// Returns a broker setup with short session timeouts, because the checks wait for sessions to expire.
fn layout() -> Layout {
    Layout::default()
        .with("group.consumer.min.session.timeout.ms", "3000")
        .with("group.consumer.session.timeout.ms", &SESSION.as_millis().to_string())
        .with("group.consumer.min.heartbeat.interval.ms", "500")
        .with("group.consumer.heartbeat.interval.ms", "500")
}

/// Writes one record to each of the first `partitions`. Its timestamp is the present, or retention would delete it.
fn write_one_more(connection: &mut Connection, topic: &str, partitions: i32) -> Result<()> {
    let one = batch([&b"one more"[..]], None, i64::try_from(now_ms())?)?;
    let batches: Vec<(i32, &[u8])> = (0..partitions).map(|part| (part, one.as_slice())).collect();
    connection.exchange(frames::produce(topic, -1, &batches)?).map(drop)
}

/// Waits until `holds` returns true. On a timeout, the error message includes the current state, which `seen` returns.
///
/// # Errors
/// Returns an error on a timeout, or if `holds` fails.
fn until(what: &str, mut holds: impl FnMut() -> Result<bool>, seen: impl Fn() -> String) -> Result<()> {
    wait::until(TIMEOUT, || ready_if!(holds()?, "waiting until {what}"))
        .map_err(|error| anyhow!("{error:#}; found {}", seen()))
}
