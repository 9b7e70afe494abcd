//! Measures how long a handshake has waited for its peer. Time spent waiting for this node's processors does not count.

use host::clock::{Instant, monotonic};
use parking_lot::Mutex;

/// The time that one handshake has spent waiting on its socket. Another task may read this time while the handshake
/// runs.
#[derive(Debug, Default)]
pub struct PeerWait(Mutex<Waits>);

#[derive(Debug, Default)]
struct Waits {
    ended_ms: u64,
    current_since: Option<Instant>,
}

impl PeerWait {
    /// Awaits a read from the peer, or a write to it, and counts the time.
    pub async fn measure<F: Future>(&self, transfer: F) -> F::Output {
        let since = monotonic();
        self.0.lock().current_since = Some(since);
        let output = transfer.await;
        let mut waits = self.0.lock();
        waits.ended_ms += since.elapsed_ms();
        waits.current_since = None;
        output
    }

    /// Returns the sum of all waits up to `now`, or `None` if the handshake is not waiting for its peer at the moment.
    /// The waits are summed so that a peer gains nothing by sending a byte now and then.
    pub fn total_ms(&self, now: Instant) -> Option<u64> {
        let waits = self.0.lock();
        let since = waits.current_since?;
        Some(waits.ended_ms + now.ms_since(since))
    }
}
