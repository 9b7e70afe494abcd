//! Tracks a connection's requests to a leader that is cut off from its cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering::Relaxed};

use model::Timestamp;

const NEVER: i64 = i64::MIN;

/// Tracks a connection's futile requests while this broker is cut off from its cluster, so that the broker can close
/// the connection and make the client ask another broker. A request is futile (*in vain*) if the lost contact makes the
/// broker refuse a write, or leaves it with no new records to return.
#[derive(Debug)]
pub struct StaleLeader {
    /// True once a write was refused while the broker was alone, that is, cut off and without any follower that fetches
    /// from it.
    pub was_refused: AtomicBool,
    /// The uptime of the first request that was in vain since the connection was last served.
    in_vain_since: AtomicI64,
    waiting_writes: AtomicUsize,
}

/// A guard for a write that has been appended to the log, and has no response yet. Dropping the guard records that the
/// connection has been served ([`StaleLeader::note_served`]).
#[derive(Debug)]
pub struct WaitingWrite(Arc<StaleLeader>);

impl Default for StaleLeader {
    fn default() -> Self {
        Self { was_refused: false.into(), in_vain_since: NEVER.into(), waiting_writes: 0.into() }
    }
}

impl StaleLeader {
    /// Records a request that was refused, or found nothing to read, because this broker is cut off from its cluster.
    /// Such requests from before `cut_off_since` belong to an earlier loss of contact, and are forgotten.
    pub fn note_in_vain(&self, cut_off_since: Timestamp, now: Timestamp) {
        if self.in_vain_since.load(Relaxed) < cut_off_since.0 {
            self.in_vain_since.store(now.0, Relaxed);
        }
    }

    /// Notes that the connection has written or read records.
    pub fn note_served(&self) {
        self.in_vain_since.store(NEVER, Relaxed);
    }

    /// Returns the time of the first request that was in vain since the connection was last served.
    pub fn in_vain_since(&self) -> Option<Timestamp> {
        let since = self.in_vain_since.load(Relaxed);
        (since != NEVER).then_some(Timestamp(since))
    }

    /// Counts a write as waiting until the result is dropped.
    pub fn begin_waiting_write(self: &Arc<Self>) -> WaitingWrite {
        self.waiting_writes.fetch_add(1, Relaxed);
        WaitingWrite(self.clone())
    }

    /// Returns true if a write is in the log, and has no response yet.
    pub fn has_waiting_write(&self) -> bool {
        self.waiting_writes.load(Relaxed) > 0
    }
}

impl Drop for WaitingWrite {
    fn drop(&mut self) {
        self.0.note_served();
        self.0.waiting_writes.fetch_sub(1, Relaxed);
    }
}
