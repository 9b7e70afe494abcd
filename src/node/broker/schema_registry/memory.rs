//! The budgets for the memory that requests to the registry take.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A number of bytes that requests share. Small amounts come from a separate pool, so that large requests cannot starve
/// small ones.
#[derive(Clone)]
pub struct Budget {
    max_small_need: usize,
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

/// The part of a budget that one request holds. It is given back on drop.
pub struct Share {
    budget: Budget,
    permit: Option<OwnedSemaphorePermit>,
}

pub struct Budgets {
    /// The bodies of requests. Each is in memory up to three times.
    pub bodies: Budget,
    /// Parsed bodies and schemas, and lists that are being built.
    pub work: Budget,
    /// The answers that clients have not read yet.
    pub answers: Budget,
}

impl Budgets {
    pub fn new() -> Self {
        Self {
            bodies: Budget::new(64 << 10, 16 << 20, 24 << 20),
            work: Budget::new(8 << 20, 48 << 20, registry::MAX_REQUEST_BYTES),
            answers: Budget::new(64 << 10, 16 << 20, 64 << 20),
        }
    }
}

impl Budget {
    fn new(max_small_need: usize, small_bytes: usize, large_bytes: usize) -> Self {
        Self {
            max_small_need,
            small: Arc::new(Semaphore::new(small_bytes)),
            large: Arc::new(Semaphore::new(large_bytes)),
        }
    }

    /// Returns a share of no bytes.
    pub fn share(&self) -> Share {
        Share { budget: self.clone(), permit: None }
    }

    /// Waits until `bytes` of the budget are free, and reserves them. The caller must not already hold a reservation,
    /// or two callers could wait for ever for each other's memory.
    pub async fn wait_for(&self, bytes: usize) -> Share {
        let permit = self.pool(bytes).clone().acquire_many_owned(permits(bytes)).await.ok();
        Share { budget: self.clone(), permit }
    }

    fn pool(&self, bytes: usize) -> &Arc<Semaphore> {
        if bytes <= self.max_small_need { &self.small } else { &self.large }
    }
}

impl Share {
    pub fn bytes(&self) -> usize {
        self.permit.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    pub fn give_up(&mut self) {
        self.permit = None;
    }

    /// Grows this reservation to at least `bytes`. If too little of the budget is free, releases the whole reservation
    /// and returns false.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let held = self.bytes();
        if bytes <= held {
            return true;
        }
        let pool = self.budget.pool(bytes);
        let kept = self.permit.take().filter(|permit| Arc::ptr_eq(permit.semaphore(), pool));
        let missing = if kept.is_some() { bytes - held } else { bytes };
        let Ok(mut permit) = pool.clone().try_acquire_many_owned(permits(missing)) else { return false };
        if let Some(kept) = kept {
            permit.merge(kept);
        }
        self.permit = Some(permit);
        true
    }
}

fn permits(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_shares_leave_room_for_small_ones() {
        let budget = Budget::new(10, 10, 100);
        let [mut first, mut second, mut third] = [(); 3].map(|()| budget.share());
        assert!(first.grow_to(10) && first.grow_to(50) && first.grow_to(80));
        assert!(second.grow_to(20) && third.grow_to(10));
        assert!(!second.grow_to(21));
        assert!(first.grow_to(100));
    }
}
