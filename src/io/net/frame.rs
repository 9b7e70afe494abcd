//! A request as received from the socket (Kafka's `NetworkReceive`), and the buffer in which a large one is collected.
//! A frame is small if it has at most `limits::SMALL_FRAME` bytes, and large otherwise.

use std::sync::Arc;

use bytes::{BufMut, Bytes};

use crate::buffer_pool::BufferPool;
use crate::limits::{INITIAL_LARGE_BUFFER, ORDINARY_FRAME};
use crate::memory_pool::Permit;
use crate::registry::Registry;

/// A complete request without its length prefix.
#[derive(Debug)]
pub struct Frame {
    /// Header and body. A small frame shares its read buffer with the frames received just before and after it.
    pub bytes: Bytes,
    /// Accounts for these bytes in the `MemoryPool`. Drop the permit together with the bytes, not before. For a frame
    /// above `SMALL_FRAME` this permit is empty, because the buffer behind `bytes` holds its own permit.
    pub permit: Permit,
}

/// A large frame that is being read. Its buffer grows as bytes arrive. Each increase is first reserved in a
/// `MemoryPool`.
pub(crate) struct LargeFrame {
    bytes: Vec<u8>,
    len: usize,
    permit: Permit,
    /// The memory that this frame has taken from the separate pool for frames of up to `ORDINARY_FRAME` bytes. A frame
    /// uses that pool when the general pool for large frames is full.
    ordinary_permit: Permit,
    buffer_pool: Arc<BufferPool>,
}

impl LargeFrame {
    pub(crate) fn new(len: usize, registry: &Registry) -> Self {
        Self {
            bytes: Vec::new(),
            len,
            permit: Permit::empty(&registry.large),
            ordinary_permit: Permit::empty(&registry.ordinary),
            buffer_pool: Arc::clone(&registry.buffer_pool),
        }
    }

    /// Returns the number of bytes still to be received.
    pub(crate) fn missing(&self) -> usize {
        self.len - self.bytes.len()
    }

    pub(crate) fn received(&self) -> usize {
        self.bytes.len()
    }

    /// Appends bytes that have already been read from the socket. The buffer must have room for them.
    pub(crate) fn put(&mut self, bytes: &[u8]) {
        debug_assert!(bytes.len() <= self.missing() && bytes.len() <= self.bytes.capacity() - self.bytes.len());
        self.bytes.extend_from_slice(bytes);
    }

    /// Returns the free part of the buffer, limited to this frame; `None` if the buffer is full.
    pub(crate) fn room(&mut self) -> Option<bytes::buf::Limit<&mut Vec<u8>>> {
        let room = self.missing().min(self.bytes.capacity() - self.bytes.len());
        (room > 0).then(|| (&mut self.bytes).limit(room))
    }

    /// Grows the buffer, waiting for memory if necessary. The target size is the largest of `INITIAL_LARGE_BUFFER`,
    /// twice the current capacity, and `largest_received` (the connection's largest frame so far). It is capped at the
    /// frame's length, and then rounded up by `BufferPool::size_for`.
    pub(crate) async fn grow(&mut self, largest_received: usize) {
        let capacity = self.bytes.capacity();
        let target = self.len.min(largest_received.max(INITIAL_LARGE_BUFFER).max(capacity * 2));
        let size = BufferPool::size_for(target);
        let more = (size - capacity.min(size)) as u64;
        tokio::select! {
            biased;
            () = self.permit.grow(more) => {}
            () = self.ordinary_permit.grow(more), if self.len <= ORDINARY_FRAME => {}
        }
        self.buffer_pool.resize(&mut self.bytes, size);
    }

    pub(crate) fn finish(self) -> Frame {
        let permit = Permit::default();
        Frame { bytes: Bytes::from_owner(self), permit }
    }
}

impl AsRef<[u8]> for LargeFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for LargeFrame {
    fn drop(&mut self) {
        self.buffer_pool.release(std::mem::take(&mut self.bytes));
    }
}
