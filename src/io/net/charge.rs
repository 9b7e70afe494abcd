//! Decides how much a request in flight counts against the limits of its connection and of the server.
//!
//! A request normally takes one of its connection's slots ([`crate::Limits::requests_in_flight`]). That is too strict
//! while responses wait for a sync. librdkafka sends one request for each partition, so with 64 slots and 100
//! partitions, each sync would cover a single request, and a disk with 100 syncs a second would take only 100 requests
//! a second. Such a request therefore takes its memory from the server's pool instead of taking a slot.
//!
//! Waiting requests never wait for that memory, and they leave half of the pool to frames that are being read. If a
//! request gets no memory, it takes slots after all. So a frozen disk cannot keep other connections from being served.

use std::sync::Arc;

use crate::memory_pool::{MemoryPool, Permit};

/// A waiting request that gets no memory from the pool takes one slot for every this many bytes that it holds.
const BYTES_PER_SLOT: u64 = 4 << 10;

/// What a request in flight counts for, until its response is sent.
#[derive(Debug)]
pub(crate) struct Charge {
    /// Counts against [`crate::Limits::requests_in_flight`].
    pub(crate) slots: usize,
    /// Counts against [`crate::Limits::request_bytes_in_flight`].
    pub(crate) bytes: u64,
    _memory: Option<Permit>,
}

impl Charge {
    pub(crate) fn ordinary(frame_bytes: u64) -> Self {
        Self { slots: 1, bytes: frame_bytes, _memory: None }
    }

    /// Returns the charge of a request that holds `memory_bytes` while its response waits for a sync. Its frame is
    /// freed, but still counts for the connection, which limits how many bytes a client can leave unsynced.
    pub(crate) fn awaiting_sync(frame_bytes: u64, memory_bytes: u64, pool: &Arc<MemoryPool>) -> Self {
        let memory = Permit::within_half_of(pool, memory_bytes);
        let slots = if memory.is_some() { 0 } else { memory_bytes.div_ceil(BYTES_PER_SLOT) as usize };
        Self { slots, bytes: frame_bytes + memory_bytes, _memory: memory }
    }
}
