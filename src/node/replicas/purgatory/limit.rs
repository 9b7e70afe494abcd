//! Limits the number of partitions in parked fetches (those waiting for data), in total and for each connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wire::Session;

/// Maximum number of partitions in parked fetches. Applies separately to consumers and to followers.
const PARTITIONS: usize = 500_000;
/// A consumer's connection may use `1 / SHARE` of the free capacity, so that a few greedy connections cannot exhaust
/// the capacity.
const SHARE: usize = 4;

/// The capacity for parked fetches. Followers have a separate budget, since acks=all producers depend on them.
#[derive(Debug)]
pub struct DelayedFetchLimit {
    consumers: Arc<Semaphore>,
    followers: Arc<Semaphore>,
}

/// The capacity reserved for one parked fetch, released on drop.
#[derive(Debug)]
pub struct DelayedFetchPermit {
    /// The connection's total number of partitions in parked fetches, including this fetch.
    of_connection: Arc<AtomicUsize>,
    partitions: OwnedSemaphorePermit,
}

impl Default for DelayedFetchLimit {
    fn default() -> Self {
        Self { consumers: Arc::new(Semaphore::new(PARTITIONS)), followers: Arc::new(Semaphore::new(PARTITIONS)) }
    }
}

impl DelayedFetchLimit {
    /// Reserves room for a fetch of `partitions` partitions. Returns `None` if the per-connection or the total limit
    /// would be exceeded.
    pub fn acquire(&self, session: &Session, partitions: usize, is_follower: bool) -> Option<DelayedFetchPermit> {
        let limit = if is_follower { &self.followers } else { &self.consumers };
        let connection_total = session.delayed_partitions.load(Ordering::Relaxed) + partitions;
        if !is_follower && connection_total > limit.available_permits() / SHARE {
            return None;
        }
        let partitions = limit.clone().try_acquire_many_owned(u32::try_from(partitions).ok()?).ok()?;
        session.delayed_partitions.fetch_add(partitions.num_permits(), Ordering::Relaxed);
        Some(DelayedFetchPermit { of_connection: session.delayed_partitions.clone(), partitions })
    }

    /// Returns true if no fetch of a consumer is parked.
    pub fn is_empty(&self) -> bool {
        self.consumers.available_permits() == PARTITIONS
    }
}

impl Drop for DelayedFetchPermit {
    fn drop(&mut self) {
        self.of_connection.fetch_sub(self.partitions.num_permits(), Ordering::Relaxed);
    }
}
