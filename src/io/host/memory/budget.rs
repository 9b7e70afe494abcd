//! Memory that its users reserve, and wait for in the order of their arrival.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A number of bytes that can be reserved. Clones share them.
///
/// A reservation of more than the capacity takes the whole budget. So an item of any size is admitted, but only alone.
#[derive(Clone, Debug)]
pub struct Budget {
    free: Arc<Semaphore>,
    capacity: u32,
}

/// A part of a [`Budget`], which is free again when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: Budget,
    permit: OwnedSemaphorePermit,
}

impl Budget {
    /// Creates a budget. It has at most 4 GiB.
    pub fn new(bytes: usize) -> Self {
        let capacity = u32::try_from(bytes).unwrap_or(u32::MAX).max(1);
        Self { free: Arc::new(Semaphore::new(capacity as usize)), capacity }
    }

    /// Returns the size of the budget in bytes.
    pub fn capacity(&self) -> usize {
        self.capacity as usize
    }

    /// Returns the bytes that are not reserved. There are none while somebody waits.
    pub fn free_bytes(&self) -> usize {
        self.free.available_permits()
    }

    /// Waits until `bytes` are free, and reserves them. The caller must not hold another reservation of this budget,
    /// or two callers could wait for ever for each other's memory.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        match self.free.clone().acquire_many_owned(self.permits(bytes)).await {
            Ok(permit) => Reservation { budget: self.clone(), permit },
            Err(_) => unreachable!("the semaphore is never closed"),
        }
    }

    /// Reserves `bytes` if they are free.
    pub fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        let permit = self.free.clone().try_acquire_many_owned(self.permits(bytes)).ok()?;
        Some(Reservation { budget: self.clone(), permit })
    }

    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.capacity)
    }
}

impl Reservation {
    /// Returns the reserved bytes, which are at most the budget's capacity.
    pub fn bytes(&self) -> usize {
        self.permit.num_permits()
    }

    /// Releases what exceeds `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        drop(self.permit.split(self.bytes().saturating_sub(bytes)));
    }

    /// Grows to at least `bytes`. Returns false, and changes nothing, if too little is free.
    pub fn try_grow_to(&mut self, bytes: usize) -> bool {
        let missing = bytes.min(self.budget.capacity()).saturating_sub(self.bytes());
        let Some(more) = self.budget.try_reserve(missing) else { return false };
        self.permit.merge(more.permit);
        true
    }

    /// Returns `content`, and keeps the reservation until the last slice of the result is dropped.
    pub fn attach(self, content: Bytes) -> Bytes {
        Bytes::from_owner(Reserved { content, _reservation: self })
    }
}

struct Reserved {
    content: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.content
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_that_exceeds_the_budget_is_admitted_alone() {
        let budget = Budget::new(100);
        let mut small = budget.try_reserve(1).unwrap();
        assert!(budget.try_reserve(500).is_none());
        assert!(small.try_grow_to(500));
        assert!(budget.try_reserve(1).is_none());
        small.shrink_to(40);
        assert_eq!(budget.free_bytes(), 60);
    }

    #[test]
    fn attached_memory_is_free_once_its_last_slice_is_dropped() {
        let budget = Budget::new(100);
        let slice = budget.try_reserve(30).unwrap().attach(Bytes::from(vec![0; 30])).slice(..1);
        assert_eq!(budget.free_bytes(), 70);
        drop(slice);
        assert_eq!(budget.free_bytes(), 100);
    }
}
