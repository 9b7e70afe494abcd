//! Reuses the buffers of large responses: fresh memory costs a page fault every 4 KiB.
//!
//! A connection takes a buffer when the first bytes of a response arrive, and the buffer is free again when that
//! response is dropped. So a fetch that is still waiting for its response holds no buffer. If no buffer is free, we
//! allocate a new one and do not wait: a fetcher that holds a buffer may be stuck on its disk, and must not hold up
//! other fetchers.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use host::clock::{Instant, monotonic};
use parking_lot::Mutex;

/// Responses of up to this size take one read into a buffer of their own.
const SMALL: usize = 32 << 10;
/// A buffer that has not been used for this long is idle.
const IDLE_MS: u64 = 2_000;

/// Free buffers that connections share, see [`Connection::reuse_buffers`](crate::Connection::reuse_buffers).
#[derive(Debug)]
pub struct ResponseBuffers {
    /// The free buffers, starting with the one that has been unused longest.
    free: Mutex<VecDeque<Free>>,
    max_bytes: usize,
}

#[derive(Debug)]
struct Free {
    buffer: BytesMut,
    since: Instant,
}

/// A response whose buffer is free again when it is dropped.
struct InUse {
    buffer: BytesMut,
    buffers: Arc<ResponseBuffers>,
}

impl ResponseBuffers {
    /// Keeps up to `max_bytes` of free buffers.
    pub fn new(max_bytes: usize) -> Self {
        Self { free: Mutex::default(), max_bytes }
    }

    /// Returns the idle buffers to the allocator. Call it regularly.
    pub fn drop_idle(&self) {
        self.free.lock().retain(|free| free.since.elapsed_ms() < IDLE_MS);
    }

    /// Returns the capacity of all free buffers.
    pub fn free_bytes(&self) -> usize {
        capacity(&self.free.lock())
    }

    /// Returns true if the buffer for `size` bytes is reused.
    pub(crate) fn is_reused(&self, size: usize) -> bool {
        size > SMALL && size.checked_next_power_of_two().is_some_and(|capacity| capacity <= self.max_bytes)
    }

    /// Returns an empty buffer for `size` bytes, for which [`Self::is_reused`] must be true. Picks the most recently
    /// used buffer of that size class, so that surplus buffers stay unused and can be freed when the load falls.
    pub(crate) fn take(&self, size: usize) -> BytesMut {
        let capacity = size.next_power_of_two();
        let mut free = self.free.lock();
        let position = free.iter().rposition(|free| free.buffer.capacity() == capacity);
        match position.and_then(|position| free.remove(position)) {
            Some(free) => free.buffer,
            None => BytesMut::with_capacity(capacity),
        }
    }

    /// Returns the bytes of `buffer`, which is free again once the last slice of them is dropped.
    pub(crate) fn freeze(self: Arc<Self>, buffer: BytesMut) -> Bytes {
        Bytes::from_owner(InUse { buffer, buffers: self })
    }

    fn release(&self, mut buffer: BytesMut) {
        buffer.clear();
        let mut free = self.free.lock();
        free.push_back(Free { buffer, since: monotonic() });
        while capacity(&free) > self.max_bytes {
            free.pop_front();
        }
    }
}

fn capacity(free: &VecDeque<Free>) -> usize {
    free.iter().map(|free| free.buffer.capacity()).sum()
}

impl AsRef<[u8]> for InUse {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        self.buffers.release(std::mem::take(&mut self.buffer));
    }
}
