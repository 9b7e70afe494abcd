//! The budgets for the memory that requests to the registry take.

use host::memory::{self, Pool, Reservation};

/// A number of bytes that requests share. Small amounts come from a separate pool, so that large requests cannot starve
/// small ones. A request that needs more than its pool has takes the whole pool.
#[derive(Clone)]
pub struct Budget {
    max_small_need: usize,
    small: memory::Budget,
    large: memory::Budget,
}

/// The part of a budget that one request holds. It is given back on drop.
pub struct Share {
    budget: Budget,
    /// What the request may use. It exceeds the reservation if it exceeds the pool.
    bytes: usize,
    reserved: Option<Reservation>,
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
        // Without a memory limit, each of these parts has 8 MiB.
        let transfer_part = Pool::RegistryTransfers.bytes() / 15;
        let work_part = Pool::RegistryParsing.bytes() / 34;
        Self {
            bodies: Budget::new(64 << 10, 2 * transfer_part, 3 * transfer_part),
            work: Budget::new(work_part, 6 * work_part, 28 * work_part),
            answers: Budget::new(64 << 10, 2 * transfer_part, 8 * transfer_part),
        }
    }
}

impl Budget {
    fn new(max_small_need: usize, small_bytes: usize, large_bytes: usize) -> Self {
        Self { max_small_need, small: memory::Budget::new(small_bytes), large: memory::Budget::new(large_bytes) }
    }

    /// Returns a share of no bytes.
    pub fn share(&self) -> Share {
        Share { budget: self.clone(), bytes: 0, reserved: None }
    }

    /// Waits until `bytes` of the budget are free, and reserves them. The caller must not already hold a reservation,
    /// or two callers could wait for ever for each other's memory.
    pub async fn wait_for(&self, bytes: usize) -> Share {
        let reserved = self.pool(bytes).reserve(bytes).await;
        Share { budget: self.clone(), bytes, reserved: Some(reserved) }
    }

    fn is_small(&self, bytes: usize) -> bool {
        bytes <= self.max_small_need
    }

    fn pool(&self, bytes: usize) -> &memory::Budget {
        if self.is_small(bytes) { &self.small } else { &self.large }
    }
}

impl Share {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn give_up(&mut self) {
        self.bytes = 0;
        self.reserved = None;
    }

    /// Grows this reservation to at least `bytes`. If too little of the budget is free, releases the whole reservation
    /// and returns false.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        if bytes <= self.bytes {
            return true;
        }
        let stays_in_pool = self.budget.is_small(bytes) == self.budget.is_small(self.bytes);
        let has_grown = match &mut self.reserved {
            Some(reserved) if stays_in_pool => reserved.try_grow_to(bytes),
            _ => {
                self.reserved = self.budget.pool(bytes).try_reserve(bytes);
                self.reserved.is_some()
            }
        };
        if has_grown {
            self.bytes = bytes;
        } else {
            self.give_up();
        }
        has_grown
    }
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

    #[test]
    fn a_request_that_exceeds_its_pool_is_served_alone() {
        let budget = Budget::new(10, 10, 100);
        let [mut huge, mut large, mut small] = [(); 3].map(|()| budget.share());
        assert!(huge.grow_to(500) && huge.grow_to(900) && small.grow_to(10));
        assert_eq!(huge.bytes(), 900);
        assert!(!large.grow_to(11));
    }
}
