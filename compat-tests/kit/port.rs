//! Finds free ports. No port is handed out twice in a test run.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::Mutex;

use anyhow::{Result, bail};

/// The ports to choose from. They are below the ephemeral range, from which the kernel picks the ports of outgoing
/// connections. So no connection can take the port of a restarting broker.
const PORTS: Range<u16> = 10_000..32_000;

static USED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Returns a free port on the loopback interface, a different one on each call.
///
/// # Errors
/// None of 1000 randomly chosen ports is free.
pub fn free() -> Result<u16> {
    let random = RandomState::new();
    for attempt in 0..1000 {
        let port = PORTS.start + u16::try_from(random.hash_one(attempt) % PORTS.len() as u64)?;
        let is_free = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        let mut used = USED.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if is_free && used.insert(port) {
            return Ok(port);
        }
    }
    bail!("found no free port from {} to {}", PORTS.start, PORTS.end - 1)
}
