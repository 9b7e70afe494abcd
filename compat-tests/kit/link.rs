//! High-latency, low-bandwidth links between nodes. Bytes are delayed, queue up, and share the bandwidth with other
//! connections on the same link.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc::sync_channel;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use crate::kit::Stopwatch;
use crate::pause;

/// Number of bytes that are forwarded at a time.
const CHUNK: usize = 2_000;
/// Maximum number of chunks in flight on one connection.
const MAX_IN_FLIGHT: usize = 1_000;

/// Delay and bandwidth of a network's links. Each pair of nodes has one link in each direction.
#[derive(Debug)]
pub struct Links {
    delay: Duration,
    bytes_per_second: u64,
    since: Stopwatch,
    /// For each link, the time at which it will have sent all its queued bytes.
    busy: Mutex<BTreeMap<(i32, i32), Duration>>,
}

impl Links {
    /// Creates links with this round trip time and bandwidth.
    pub fn new(round_trip: Duration, bytes_per_second: u64) -> Self {
        Self { delay: round_trip / 2, bytes_per_second, since: Stopwatch::start(), busy: Mutex::default() }
    }

    /// Waits for the time that a TCP handshake takes.
    pub fn delay_handshake(&self) {
        pause::until(Stopwatch::start(), self.delay * 2);
    }

    /// Forwards one direction of a connection until either side closes it. If the sender closes it, the bytes in flight
    /// are still delivered.
    pub fn forward(&self, direction: (i32, i32), mut from: &TcpStream, mut to: &TcpStream) {
        let (sender, receiver) = sync_channel::<(Duration, Vec<u8>)>(MAX_IN_FLIGHT);
        thread::scope(|scope| {
            scope.spawn(move || {
                for (arrives_at, bytes) in receiver {
                    pause::until(self.since, arrives_at);
                    if to.write_all(&bytes).is_err() {
                        break;
                    }
                }
                // Ignore errors: the connections may be closed already.
                let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
            });
            let mut buffer = [0; CHUNK];
            while let Ok(read @ 1..) = from.read(&mut buffer) {
                let sent_at = self.send(direction, read);
                pause::until(self.since, sent_at);
                let Some(chunk) = buffer.get(..read) else { break };
                if sender.send((sent_at + self.delay, chunk.to_vec())).is_err() {
                    break;
                }
            }
            drop(sender);
        });
    }

    /// Reserves a link for this many bytes. Returns the time at which the last of them will have been sent.
    fn send(&self, direction: (i32, i32), bytes: usize) -> Duration {
        let mut busy = self.busy.lock().unwrap_or_else(PoisonError::into_inner);
        let until = busy.entry(direction).or_default();
        let transmission_time = Duration::from_secs(1).mul_f64(bytes as f64 / self.bytes_per_second as f64);
        *until = (*until).max(self.since.elapsed()) + transmission_time;
        *until
    }
}
