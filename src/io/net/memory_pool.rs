//! Memory for requests: a pool that all connections allocate from, like Kafka's `MemoryPool`
//! (`queued.max.request.bytes`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// A memory budget that all connections share.
///
/// Memory for a request frame is allocated as its bytes arrive, so partly read frames could fill the pool and deadlock.
/// To prevent that, one frame at a time gets the overdraft: the right to exceed the limit. That frame can always be
/// completed. It keeps the overdraft until its request is handled.
#[derive(Debug)]
pub(crate) struct MemoryPool {
    limit: u64,
    used: AtomicU64,
    waiting: AtomicUsize,
    freed: Notify,
    /// Held by the one frame that may exceed the limit.
    overdraft: Arc<Semaphore>,
}

impl MemoryPool {
    pub(crate) fn new(limit: u64) -> Arc<Self> {
        Arc::new(Self {
            limit,
            used: AtomicU64::new(0),
            waiting: AtomicUsize::new(0),
            freed: Notify::new(),
            overdraft: Arc::new(Semaphore::new(1)),
        })
    }

    /// Returns the number of allocated bytes.
    pub(crate) fn used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns whether any allocation is waiting for memory.
    pub(crate) fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    fn try_allocate(&self, bytes: u64, limit: u64) -> bool {
        let allocated = |used: u64| used.checked_add(bytes).filter(|sum| *sum <= limit);
        self.used.try_update(Ordering::AcqRel, Ordering::Relaxed, allocated).is_ok()
    }

    fn release(&self, bytes: u64) {
        self.used.fetch_sub(bytes, Ordering::AcqRel);
        // The fence keeps the subtraction before the check for waiters, so that no waiter misses the notification.
        std::sync::atomic::fence(Ordering::SeqCst);
        if self.waiting.load(Ordering::Relaxed) > 0 {
            self.freed.notify_waiters();
        }
    }
}

/// Bytes allocated from a `MemoryPool`. Dropping the permit releases them.
#[derive(Debug, Default)]
pub struct Permit {
    pool: Option<Arc<MemoryPool>>,
    bytes: u64,
    overdraft: Option<OwnedSemaphorePermit>,
}

impl Permit {
    pub(crate) fn empty(pool: &Arc<MemoryPool>) -> Self {
        Self { pool: Some(Arc::clone(pool)), bytes: 0, overdraft: None }
    }

    /// Allocates `bytes`, unless more than half of the pool would then be in use.
    pub(crate) fn within_half_of(pool: &Arc<MemoryPool>, bytes: u64) -> Option<Self> {
        if !pool.try_allocate(bytes, pool.limit / 2) {
            return None;
        }
        Some(Self { pool: Some(Arc::clone(pool)), bytes, overdraft: None })
    }

    /// Allocates more bytes. Returns false if the pool has too few, unless this permit holds the overdraft.
    pub(crate) fn try_grow(&mut self, bytes: u64) -> bool {
        let Some(pool) = &self.pool else { return true };
        if self.overdraft.is_some() {
            pool.used.fetch_add(bytes, Ordering::AcqRel);
        } else if !pool.try_allocate(bytes, pool.limit) {
            return false;
        }
        self.bytes += bytes;
        true
    }

    /// Allocates more bytes. Waits until the pool has enough free memory, or until this permit gets the overdraft.
    pub(crate) async fn grow(&mut self, bytes: u64) {
        while !self.try_grow(bytes) {
            let Some(pool) = self.pool.clone() else { return };
            let _waiting = Waiting::new(&pool);
            let mut freed = std::pin::pin!(pool.freed.notified());
            freed.as_mut().enable();
            if self.try_grow(bytes) {
                return;
            }
            tokio::select! {
                biased;
                () = freed => {}
                permit = Arc::clone(&pool.overdraft).acquire_owned() => self.overdraft = permit.ok(),
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.overdraft = None;
        if let Some(pool) = &self.pool
            && self.bytes > 0
        {
            pool.release(self.bytes);
        }
    }
}

struct Waiting<'a>(&'a MemoryPool);

impl<'a> Waiting<'a> {
    fn new(pool: &'a MemoryPool) -> Self {
        pool.waiting.fetch_add(1, Ordering::SeqCst);
        std::sync::atomic::fence(Ordering::SeqCst);
        Self(pool)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_allocation_exceeds_the_limit_and_the_next_one_waits() {
        let pool = MemoryPool::new(100);
        let mut held = Permit::empty(&pool);
        assert!(held.try_grow(60) && !held.try_grow(60));
        let mut first = Permit::empty(&pool);
        first.grow(1_000).await;
        first.grow(1_000).await;
        assert_eq!(pool.used(), 2_060);
        let mut second = Permit::empty(&pool);
        let waiting = host::task::spawn(async move {
            second.grow(70).await;
            second
        });
        while !pool.has_waiters() {
            host::task::yield_now().await;
        }
        drop(held);
        drop(first);
        let second = waiting.await.unwrap();
        assert_eq!((pool.used(), pool.has_waiters()), (70, false));
        drop(second);
        assert_eq!(pool.used(), 0);
    }
}
