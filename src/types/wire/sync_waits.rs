//! Tracks the Produce requests of a connection whose responses wait for a sync.
//!
//! Responses are sent in order. So once one request waits for a sync, the responses to all later requests wait for that
//! sync too, whatever their partitions and their `acks`. The handler notes how much memory each of them holds meanwhile,
//! and the connection limits them by that memory instead of by their number.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The requests of one connection that wait for a sync.
#[derive(Debug, Default)]
pub struct SyncWaits {
    waiting: AtomicUsize,
    /// The memory that the most recent request holds, in bytes; 0 if its response waits for no sync.
    latest_bytes: AtomicUsize,
}

/// A guard for a request whose own records wait for a sync.
#[derive(Debug)]
pub struct SyncWait(Arc<SyncWaits>);

impl SyncWaits {
    /// Counts a request as waiting until the result is dropped.
    pub fn begin(self: &Arc<Self>) -> SyncWait {
        self.waiting.fetch_add(1, Relaxed);
        SyncWait(self.clone())
    }

    /// Returns true if a request is waiting, so that no later response can be sent.
    pub fn has_any(&self) -> bool {
        self.waiting.load(Relaxed) > 0
    }

    /// Notes that the request which is being handled holds `bytes` of memory while its response waits for a sync.
    pub fn note_memory(&self, bytes: usize) {
        self.latest_bytes.store(bytes, Relaxed);
    }

    /// Returns the memory that was noted for the request that has just been handled, if any was.
    pub fn take_memory(&self) -> Option<usize> {
        let bytes = self.latest_bytes.load(Relaxed);
        if bytes == 0 {
            return None;
        }
        self.latest_bytes.store(0, Relaxed);
        Some(bytes)
    }
}

impl Drop for SyncWait {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Relaxed);
    }
}
