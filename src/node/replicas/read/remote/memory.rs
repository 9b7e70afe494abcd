//! The memory for remote reads. It is reserved before a read begins, and stays reserved until the records are sent.
//!
//! A fetch of 50 partitions could take 50 MiB, and a slow consumer would hold them for a minute. So only the first
//! remote partition of a fetch waits for memory, in the order of arrival. The reads of its other partitions are
//! *optional*: they begin only while half of the memory stays free. When many consumers replay at once, each of them
//! therefore gets small responses, and none has to wait for the large response of another.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use host::memory::{Budget, Reservation};
use host::sync::Mutex;

use super::outcomes::Outcomes;

/// The most bytes of one read. Its first batch may be larger.
const MAX_READ_BYTES: usize = 4 << 20;
/// Even the smallest read downloads a block of this size.
const BLOCK_BYTES: usize = 1 << 20;
/// What an outcome costs besides its records. It keeps the number of small outcomes bounded too.
const OUTCOME_BYTES: usize = 1024;
/// How often the first read in the line drops the records that no fetch needs any more.
const RECLAIM_INTERVAL: Duration = Duration::from_millis(50);

/// The memory of all remote reads of a broker.
pub struct ReadMemory {
    budget: Budget,
    /// Held by the first read in the line for memory. Only that read needs a timer.
    line: tokio::sync::Mutex<()>,
    waiting: AtomicUsize,
}

/// The memory of one running read.
pub struct Room<'a> {
    memory: &'a ReadMemory,
    outcomes: &'a Mutex<Outcomes>,
    reserved: Option<Reservation>,
}

impl ReadMemory {
    pub fn new(bytes: usize) -> Self {
        Self { budget: Budget::new(bytes), line: Default::default(), waiting: AtomicUsize::new(0) }
    }

    pub fn reserved_bytes(&self) -> usize {
        self.budget.capacity() - self.budget.free_bytes()
    }

    /// Returns the number of reads that wait for memory.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Relaxed)
    }

    /// Returns the most bytes of one read. Its first batch may be larger.
    pub fn max_read_bytes(&self) -> usize {
        MAX_READ_BYTES.min(self.budget.capacity() / 8)
    }

    /// Reserves the memory for an optional read, unless memory is scarce.
    pub fn reserve_if_plenty(&self, read_bytes: usize, outcomes: &mut Outcomes) -> Option<Reservation> {
        let needed = self.needed_for(read_bytes);
        let is_scarce = || self.budget.free_bytes() < needed + self.budget.capacity() / 2;
        if is_scarce() {
            outcomes.drop_unneeded();
        }
        if is_scarce() {
            return None;
        }
        self.budget.try_reserve(needed)
    }

    /// Returns the room of a read that has `reserved` so far.
    pub fn room<'a>(&'a self, outcomes: &'a Mutex<Outcomes>, reserved: Option<Reservation>) -> Room<'a> {
        Room { memory: self, outcomes, reserved }
    }

    async fn wait_in_line(&self, bytes: usize, outcomes: &Mutex<Outcomes>) -> Reservation {
        let _first = self.line.lock().await;
        let mut reserving = pin!(self.budget.reserve(bytes));
        loop {
            if self.budget.free_bytes() < bytes {
                outcomes.lock().drop_unneeded();
            }
            if let Ok(reserved) = host::task::timeout(RECLAIM_INTERVAL, &mut reserving).await {
                return reserved;
            }
        }
    }

    /// Returns the memory that a running read reserves: for the downloaded blocks, and for its own copy of them.
    fn needed_for(&self, read_bytes: usize) -> usize {
        // Clients that have stopped reading may hold half of the memory for long. A huge batch must not wait for that
        // half, because all later reads would wait behind it.
        (2 * read_bytes.max(BLOCK_BYTES)).min(self.budget.capacity() / 3)
    }
}

impl Room<'_> {
    /// Waits until there is room to read this many bytes. Do not cancel this: the read would still count as waiting.
    pub async fn make(&mut self, read_bytes: usize) {
        let needed = self.memory.needed_for(read_bytes);
        if self.reserved.as_mut().is_some_and(|reserved| reserved.try_grow_to(needed)) {
            return;
        }
        // Release the smaller reservation first. Otherwise reads could wait for ever for each other's memory.
        self.reserved = None;
        self.memory.waiting.fetch_add(1, Relaxed);
        self.reserved = Some(self.memory.wait_in_line(needed, self.outcomes).await);
        self.memory.waiting.fetch_sub(1, Relaxed);
    }

    /// Ends the read. The memory for its records stays reserved until the last slice of the result is dropped.
    pub fn keep(self, records: Bytes) -> Bytes {
        // The read may have ended with a part of a batch, which still takes space in the buffer.
        let mut exact = Vec::from(records);
        exact.shrink_to_fit();
        let Some(mut reserved) = self.reserved else { return exact.into() };
        reserved.shrink_to(OUTCOME_BYTES + exact.len());
        reserved.attach(exact.into())
    }
}

#[cfg(test)]
mod tests {
    use host::task::timeout;

    use super::super::outcomes::tests::{finish, key};
    use super::*;

    const MIB: usize = 1 << 20;
    const SECOND: Duration = Duration::from_secs(1);

    /// Reads as the first remote partition of a fetch does.
    async fn read(memory: &ReadMemory, outcomes: &Mutex<Outcomes>, bytes: usize) -> Bytes {
        let mut room = memory.room(outcomes, None);
        room.make(bytes).await;
        room.keep(vec![0; bytes].into())
    }

    #[tokio::test(start_paused = true)]
    async fn optional_reads_leave_half_of_the_memory_to_the_first_reads_of_other_fetches() {
        let (memory, outcomes) = (ReadMemory::new(24 * MIB), Mutex::<Outcomes>::default());
        let optional = Vec::from_iter(std::iter::from_fn(|| memory.reserve_if_plenty(MIB, &mut outcomes.lock())));
        assert_eq!(optional.len(), 6);
        let mut unsent = Vec::new();
        while let Ok(records) = timeout(SECOND, read(&memory, &outcomes, MIB)).await {
            unsent.push(records);
        }
        assert_eq!(unsent.len(), 10);
        assert_eq!(memory.reserved_bytes(), 22 * MIB + 10 * OUTCOME_BYTES);
        unsent.pop();
        assert!(timeout(SECOND, read(&memory, &outcomes, MIB)).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_that_exceeds_the_memory_is_read_beside_a_client_that_has_stopped_reading() {
        let (memory, outcomes) = (ReadMemory::new(6 * MIB), Mutex::<Outcomes>::default());
        let _unsent = [read(&memory, &outcomes, MIB).await, read(&memory, &outcomes, 2 * MIB).await];
        assert_eq!(timeout(SECOND, read(&memory, &outcomes, 7 * MIB)).await.unwrap().len(), 7 * MIB);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_read_displaces_records_only_after_their_fetch_has_had_time_to_take_them() {
        let (memory, outcomes) = (ReadMemory::new(6 * MIB), Mutex::<Outcomes>::default());
        for from in [0, 100, 200, 300] {
            let records = read(&memory, &outcomes, MIB).await;
            finish(&mut outcomes.lock(), from, records);
        }
        assert!(timeout(SECOND, read(&memory, &outcomes, MIB)).await.is_err());
        assert!(outcomes.lock().take(key(100), false).is_some());
        let _unsent = timeout(SECOND, read(&memory, &outcomes, MIB)).await.unwrap();
        assert!(timeout(SECOND, read(&memory, &outcomes, MIB)).await.is_err());
        assert!(timeout(3 * SECOND, read(&memory, &outcomes, MIB)).await.is_ok());
    }
}
