//! Finds free ports. No port is handed out twice in a test run.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

use anyhow::{Result, bail};

/// The ports to choose from. They are below the ephemeral range, from which the kernel picks the ports of outgoing
/// connections. So no connection can take the port of a restarting broker.
const PORTS: Range<u16> = 10_000..32_000;

/// The start of the ports that [`free`] never returns, for addresses that are stored in the repository.
pub const FIXED: u16 = PORTS.end;

/// The number of ports that stay reserved. Each takes a file descriptor.
const MAX_RESERVED: usize = 256;

/// All ports handed out, and the UDP sockets on the latest ones. These reserve the ports against other test processes.
static USED: Mutex<(BTreeSet<u16>, VecDeque<UdpSocket>)> = Mutex::new((BTreeSet::new(), VecDeque::new()));

/// Returns a free port on the loopback interface, a different one on each call.
///
/// # Errors
/// None of 1000 randomly chosen ports is free.
pub fn free() -> Result<u16> {
    let random = RandomState::new();
    for attempt in 0..1000 {
        let port = PORTS.start + u16::try_from(random.hash_one(attempt) % PORTS.len() as u64)?;
        let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)) else { continue };
        let (used, reservations) = &mut *USED.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if !used.contains(&port) && TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            used.insert(port);
            reservations.push_front(reservation);
            reservations.truncate(MAX_RESERVED);
            return Ok(port);
        }
    }
    bail!("found no free port from {} to {}", PORTS.start, PORTS.end - 1)
}

/// Reserves the ports from [`FIXED`] on against other checks and test processes, until the socket is dropped.
///
/// # Errors
/// They are reserved already.
pub fn reserve_fixed() -> Result<UdpSocket> {
    Ok(UdpSocket::bind((Ipv4Addr::LOCALHOST, FIXED))?)
}
