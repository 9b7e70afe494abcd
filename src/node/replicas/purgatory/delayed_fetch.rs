//! A purgatory for fetches that wait for `fetch.min.bytes` (`DelayedFetch`). A fetch is parked (registered as a waiter)
//! once on each of its partitions. It does not poll the partitions while it waits.
//!
//! An append to a partition counts the new bytes towards each fetch that is parked there. It wakes only the fetches
//! that now have enough bytes, or that have no room left for the new bytes. The cost of an append therefore does not
//! depend on the number of partitions in a fetch.

#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering, fence};
use std::sync::{Arc, Weak};

use host::clock::Instant;
use host::sync::Mutex;
use model::Offset;
use storage::log::Log;
use tokio::sync::Notify;

/// Size of the smallest record batch: its header.
const SMALLEST_BATCH: i64 = 61;

/// The offset up to which a fetch may read (`FetchIsolation`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchIsolation {
    /// The log end offset, for followers.
    LogEnd,
    /// The high watermark, for consumers.
    HighWatermark,
    /// The last stable offset, for `read_committed` consumers (KIP-98).
    TxnCommitted,
}

impl FetchIsolation {
    /// Returns the end offset of the records in `log` that a fetch may see.
    pub fn end_offset(self, log: &Log) -> Offset {
        match self {
            Self::LogEnd => log.end_offset(),
            Self::HighWatermark => log.high_watermark(),
            Self::TxnCommitted => log.last_stable_offset(),
        }
    }
}

/// A parked fetch.
///
/// To read its partitions, first call [`DelayedFetch::begin`], then [`DelayedFetch::record_read`] for each partition,
/// and finally [`DelayedFetch::set_missing`] if fewer than `min_bytes` were read. [`DelayedFetch::wait_for`] repeats
/// the read whenever there may be enough bytes.
#[derive(Debug)]
pub struct DelayedFetch {
    isolation: FetchIsolation,
    /// Bytes still needed to reach `min_bytes`. It is 0 during a read, so that any new records wake the fetch.
    missing: AtomicI64,
    /// Per-partition state, in request order.
    partitions: Box<[DelayedPartition]>,
    woken: Notify,
}

/// A fetch's state for one partition. It is updated when the fetch reads the partition, and when new records are
/// counted.
#[derive(Debug, Default)]
struct DelayedPartition {
    /// Records below this offset have already been counted towards `min_bytes`.
    counted: AtomicI64,
    /// True if the fetch has read this partition up to its end, so that new records can add to the response. If the
    /// read has stopped earlier, for example because of a throttle, new records add nothing.
    awaits_records: AtomicBool,
    /// Number of bytes that the partition may still add to the response.
    room: AtomicU32,
    /// True if the partition has added records to the response.
    has_records: AtomicBool,
}

/// The size of new records in a partition.
#[derive(Clone, Copy)]
struct NewRecords {
    bytes: u32,
    /// True if the new records start a segment. A response holds records from only one segment per partition. If a
    /// fetch already has records from the previous segment, it cannot add the new ones, so it is woken at once.
    begins_segment: bool,
}

impl DelayedFetch {
    /// Creates a fetch with the given number of partitions. Until [`DelayedFetch::set_missing`] is called, any new
    /// records wake the fetch.
    pub fn new(isolation: FetchIsolation, partitions: usize) -> Arc<Self> {
        let partitions = (0..partitions).map(|_| DelayedPartition::default()).collect();
        Arc::new(Self { isolation, missing: AtomicI64::new(0), partitions, woken: Notify::new() })
    }

    /// Marks the start of a read. Any records that are appended during the read wake the fetch.
    pub fn begin(&self) {
        self.missing.store(0, Ordering::Relaxed);
        // This fence pairs with the fence in `DelayedFetches::each`. Either a concurrent append sees that `missing` is
        // 0 and wakes the fetch, or the read of the partitions sees the new records.
        fence(Ordering::SeqCst);
    }

    /// Stores the result of reading the partition at index `at`: the read ended at offset `end`, and `room` more bytes
    /// of the partition fit into the response. `room` is `None` if the read has not reached the partition's end.
    pub fn record_read(&self, at: usize, end: Offset, has_records: bool, room: Option<usize>) {
        if let Some(partition) = self.partitions.get(at) {
            partition.has_records.store(has_records, Ordering::Relaxed);
            partition.counted.store(end.0, Ordering::Relaxed);
            partition.awaits_records.store(room.is_some(), Ordering::Relaxed);
            partition.room.store(u32::try_from(room.unwrap_or(0)).unwrap_or(u32::MAX), Ordering::Relaxed);
        }
    }

    /// Marks the end of a read that was `bytes` short of `min_bytes`. The fetch is woken once its partitions have
    /// received that many more bytes.
    pub fn set_missing(&self, bytes: usize) {
        self.missing.store(i64::try_from(bytes).unwrap_or(i64::MAX), Ordering::Release);
    }

    /// Calls `read` until it returns a result: first at once, and then whenever there may be enough bytes. Returns
    /// `None` if the deadline passes first.
    pub async fn wait_for<T>(&self, deadline: Instant, read: impl FnMut() -> Option<T>) -> Option<T> {
        host::task::wait_for_until(deadline, &self.woken, read).await
    }

    /// Returns true if the fetch was woken since the last call.
    #[cfg(test)]
    pub fn is_woken(&self) -> bool {
        std::pin::pin!(self.woken.notified()).as_mut().enable()
    }

    /// Counts the new records of the partition at index `at`, and wakes the fetch if it may have enough. `between`
    /// returns the size of the records between two offsets.
    fn on_new_records(&self, at: u32, log: &Log, between: &mut impl FnMut(Offset, Offset) -> NewRecords) {
        let missing = self.missing.load(Ordering::Acquire);
        if missing <= 0 {
            return self.woken.notify_one();
        }
        let Some(partition) = self.partitions.get(at as usize) else { return };
        let (room, end) = (partition.room.load(Ordering::Relaxed), self.isolation.end_offset(log));
        let counted = Offset(partition.counted.load(Ordering::Relaxed));
        if !partition.awaits_records.load(Ordering::Relaxed) || end <= counted {
            return;
        }
        if missing <= SMALLEST_BATCH {
            return self.woken.notify_one();
        }
        let NewRecords { bytes, begins_segment } = between(counted, end);
        if partition.has_records.swap(true, Ordering::Relaxed) && begins_segment {
            return self.woken.notify_one();
        }
        if bytes > room {
            return self.woken.notify_one();
        }
        partition.counted.store(end.0, Ordering::Relaxed);
        partition.room.store(room - bytes, Ordering::Relaxed);
        if self.missing.fetch_sub(bytes.into(), Ordering::AcqRel) <= bytes.into() {
            self.woken.notify_one();
        }
    }
}

/// The fetches that are parked on one partition.
#[derive(Default)]
pub struct DelayedFetches {
    /// Each parked fetch, with the index of this partition in that fetch.
    parked: Mutex<Vec<(Weak<DelayedFetch>, u32)>>,
    /// True while `parked` has entries; changed under its lock.
    has_parked: AtomicBool,
}

impl DelayedFetches {
    /// Parks a fetch on this partition until the fetch is dropped; `at` is this partition's index in the fetch. The
    /// caller must read the partition after parking, so that no append is missed.
    pub fn park(&self, fetch: &Arc<DelayedFetch>, at: usize) {
        let mut parked = self.parked.lock();
        // Purge completed fetches only when the list is full, to amortize the cost.
        if parked.len() == parked.capacity() {
            parked.retain(|(fetch, _)| fetch.strong_count() > 0);
        }
        parked.push((Arc::downgrade(fetch), u32::try_from(at).unwrap_or(u32::MAX)));
        self.has_parked.store(true, Ordering::Relaxed);
        drop(parked);
        fence(Ordering::SeqCst);
    }

    /// Counts the log's new bytes towards the parked fetches, and wakes those that have enough. Every append calls
    /// this, so it must be cheap when no fetch is parked.
    pub fn on_new_records(&self, log: &Log) {
        // Cache the size of the last measured offset range. Most fetches have counted up to the same offset, so they
        // ask for the same range.
        let mut last = None;
        let mut between = |from: Offset, to: Offset| match last {
            Some((range, records)) if range == (from, to) => records,
            _ => {
                // If the records cannot be measured, assume the maximum size, so that the fetch is not woken too late.
                let records = match log.read(from, i32::MAX as usize, to, true) {
                    Ok(slice) if !slice.ends_at_roll => {
                        NewRecords { bytes: slice.len, begins_segment: slice.position == 0 }
                    }
                    _ => NewRecords { bytes: u32::MAX, begins_segment: false },
                };
                last = Some(((from, to), records));
                records
            }
        };
        self.each(|fetch, at| fetch.on_new_records(at, log, &mut between));
    }

    /// Wakes all fetches. Used for changes other than new records.
    pub fn wake(&self) {
        self.each(|fetch, _| fetch.woken.notify_one());
    }

    fn each(&self, mut call: impl FnMut(&DelayedFetch, u32)) {
        fence(Ordering::SeqCst);
        if !self.has_parked.load(Ordering::Relaxed) {
            return;
        }
        let mut parked = self.parked.lock();
        parked.retain(|(fetch, at)| {
            fetch.upgrade().is_some_and(|fetch| {
                call(&fetch, *at);
                true
            })
        });
        self.has_parked.store(!parked.is_empty(), Ordering::Relaxed);
    }
}
