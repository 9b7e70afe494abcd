//! Reuses the buffers of large requests: fresh memory costs a page fault every 4 KiB.

use host::sync::Sharded;
use parking_lot::Mutex;

/// Size classes of pooled buffers: 128 KiB, doubling up to 4 MiB. Larger buffers come from the allocator each time.
const SMALLEST: usize = 128 << 10;
const CLASSES: usize = 6;
const LARGEST: usize = SMALLEST << (CLASSES - 1);
const PROCESSORS_PER_SHARD: usize = 8;

/// A pool of free buffers.
pub(crate) struct BufferPool {
    free: Sharded<Mutex<Free>>,
    /// The limit for the free buffers of each shard.
    max_bytes: usize,
}

#[derive(Default)]
struct Free {
    classes: [Vec<Vec<u8>>; CLASSES],
    bytes: usize,
}

impl BufferPool {
    /// Returns a pool that keeps up to `max_bytes` of free buffers.
    pub(crate) fn new(max_bytes: usize) -> Self {
        // Each shard must have room for a buffer of any class.
        let shards = host::task::processors().div_ceil(PROCESSORS_PER_SHARD).min(max_bytes / LARGEST).max(1);
        Self { free: Sharded::new(shards, Mutex::default), max_bytes: max_bytes / shards }
    }

    /// Returns the capacity to allocate for `len` bytes.
    pub(crate) fn size_for(len: usize) -> usize {
        if len <= LARGEST { len.next_power_of_two().max(SMALLEST) } else { len }
    }

    /// Reallocates the buffer to a capacity of `size`; its contents are preserved.
    pub(crate) fn resize(&self, buffer: &mut Vec<u8>, size: usize) {
        if size > LARGEST && buffer.capacity() > LARGEST {
            // Neither size is pooled, so let the allocator grow the buffer: it remaps pages instead of copying bytes.
            buffer.reserve_exact(size.saturating_sub(buffer.len()));
            return;
        }
        let mut new = self.take(size);
        new.extend_from_slice(buffer);
        self.release(std::mem::replace(buffer, new));
    }

    fn take(&self, size: usize) -> Vec<u8> {
        let pooled = class_of(size).and_then(|class| {
            let mut free = self.free.local().lock();
            let buffer = free.classes.get_mut(class).and_then(Vec::pop)?;
            free.bytes -= buffer.capacity();
            Some(buffer)
        });
        pooled.unwrap_or_else(|| Vec::with_capacity(size))
    }

    /// Puts a buffer back into the pool. Frees it instead if the pool is full or its capacity is not a size class.
    pub(crate) fn release(&self, mut buffer: Vec<u8>) {
        let Some(class) = class_of(buffer.capacity()) else { return };
        buffer.clear();
        let mut free = self.free.local().lock();
        let bytes = free.bytes + buffer.capacity();
        if bytes <= self.max_bytes
            && let Some(class) = free.classes.get_mut(class)
        {
            class.push(buffer);
            free.bytes = bytes;
        }
    }
}

fn class_of(capacity: usize) -> Option<usize> {
    (0..CLASSES).find(|class| SMALLEST << class == capacity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_reused_up_to_the_limit() {
        let buffer_pool = BufferPool::new(300 << 10);
        let mut first = Vec::new();
        buffer_pool.resize(&mut first, BufferPool::size_for(70_000));
        first.extend_from_slice(b"abc");
        let old = first.as_ptr();
        buffer_pool.resize(&mut first, BufferPool::size_for(200_000));
        assert_eq!((&first[..], first.capacity()), (&b"abc"[..], 256 << 10));
        let mut second = Vec::new();
        buffer_pool.resize(&mut second, BufferPool::size_for(1));
        assert_eq!((second.as_ptr(), second.len()), (old, 0), "the first buffer should be reused");
        buffer_pool.release(first);
        buffer_pool.release(second);
        assert_eq!(buffer_pool.free.local().lock().bytes, 256 << 10, "the pool should drop a buffer beyond its limit");
        assert_eq!(BufferPool::size_for(5_000_000), 5_000_000);
    }
}
