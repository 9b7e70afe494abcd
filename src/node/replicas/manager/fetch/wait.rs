//! Waits for `fetch.min.bytes` (`ReplicaManager.fetchMessages`, `DelayedFetch`).

use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};

use super::{FetchParams, FetchPartition, FetchResult, Reader};
use crate::manager::ReplicaManager;
use crate::purgatory::DelayedFetch;
use crate::read::{Pending, ReadFailure};

/// The time after which a read is retried if its disk was busy.
const DISK_RETRY: Duration = Duration::from_millis(10);
/// How long a fetch waits at most when its records are unavailable, for example because remote storage has failed. The
/// wait is short, because such a failure is cached for only a second, and the next fetch can then try again.
const UNAVAILABLE_WAIT_MS: u64 = 500;

/// A fetch that was registered for wakeups (parked) on its partitions before it read them. It therefore cannot miss an
/// append that follows the read.
pub struct Parked(Arc<DelayedFetch>);

impl ReplicaManager {
    /// Reads the partitions without waiting. If the fetch is at the end of all its partitions, it will probably have to
    /// wait, so it is registered for wakeups (parked) before the read. [`ReplicaManager::read_when_ready`] then need
    /// not read again to make sure that it has missed no append.
    pub fn read_or_park(&self, requested: &[FetchPartition], params: &FetchParams) -> (FetchResult, Option<Parked>) {
        let is_at_end = |requested: &FetchPartition| {
            let partition = self.partitions.get(requested.topic, requested.index);
            partition.is_some_and(|it| params.isolation().end_offset(&it.log()) == requested.fetch_offset)
        };
        if params.max_wait_ms == 0 || !requested.iter().all(is_at_end) {
            return (self.read_now(requested, params), None);
        }
        let delayed = self.park(requested, params);
        let result = self.read_all(requested, params, Some(&delayed));
        if !result.has_found_nothing() {
            return (result, None);
        }
        delayed.set_missing(params.min_bytes);
        (result, Some(Parked(delayed)))
    }

    fn park(&self, requested: &[FetchPartition], params: &FetchParams) -> Arc<DelayedFetch> {
        let delayed = DelayedFetch::new(params.isolation(), requested.len());
        for (at, requested) in requested.iter().enumerate() {
            let Some(partition) = self.partitions.get(requested.topic, requested.index) else { continue };
            match params.reader {
                Reader::Consumer { .. } => partition.consumer_fetches.park(&delayed, at),
                Reader::Follower(..) | Reader::Repairer => partition.follower_fetches.park(&delayed, at),
            }
        }
        delayed
    }

    /// Reads the partitions, waiting up to `max_wait_ms` for `min_bytes`. `is_replaced` returns true if the fetch is
    /// from a follower that has since opened a new fetch session. Such a follower will ignore this response, so the
    /// wait ends with an empty result.
    pub async fn read_when_ready(
        &self,
        requested: &[FetchPartition],
        params: &FetchParams,
        parked: Option<Parked>,
        is_replaced: impl Fn() -> bool + Sync,
    ) -> FetchResult {
        let started = monotonic();
        let mut deadline = started.plus_ms(params.max_wait_ms);
        let mut has_just_read = parked.is_some();
        let delayed = match parked {
            Some(Parked(delayed)) => delayed,
            None => self.park(requested, params),
        };
        loop {
            let read = || {
                if !std::mem::take(&mut has_just_read) {
                    // The fetch must already be parked on its partitions, so that appends wake it. Otherwise it could
                    // miss an append that happens during this read.
                    delayed.begin();
                    let result = self.read_all(requested, params, Some(&delayed));
                    let is_sooner = || self.deadline_after(&result, started, deadline) < deadline;
                    if result.is_enough(params) || result.waits_for(Pending::Disk) || is_sooner() {
                        return Some(result);
                    }
                    delayed.set_missing(params.min_bytes.saturating_sub(result.bytes));
                }
                is_replaced().then(FetchResult::default)
            };
            let result = delayed.wait_for(deadline, read).await.unwrap_or_else(|| self.read_now(requested, params));
            if result.is_enough(params) {
                return result;
            }
            deadline = self.deadline_after(&result, started, deadline);
            if monotonic() >= deadline {
                return result;
            }
            drop(result);
            host::task::sleep(DISK_RETRY).await;
        }
    }

    /// Returns the new deadline of a fetch whose read has returned `result`, which is not enough to respond yet.
    fn deadline_after(&self, result: &FetchResult, started: Instant, deadline: Instant) -> Instant {
        let now = monotonic();
        if now >= deadline && result.has_only_pending() {
            // `remote.fetch.max.wait.ms` applies even if the fetch has asked for less.
            started.plus_ms(self.metadata.config().remote.remote_fetch_max_wait_ms.unsigned_abs().into())
        } else if result.partitions.iter().any(|read| matches!(read, Err(ReadFailure::Unavailable))) {
            deadline.min(now.plus_ms(UNAVAILABLE_WAIT_MS))
        } else {
            deadline
        }
    }
}
