//! Admission of expensive requests: limits the total size of the large requests in flight, and moves long-running
//! requests to separate threads.

use tokio::sync::Semaphore;
use wire::{ApiKey, EncodedResponse, ServeResult, Work};

use crate::FileSlice;

/// The maximum total number of entries (array elements, such as topics and partitions) in the large requests in flight,
/// across all connections. Equal to the limit for a single request.
const MAX_ENTRIES: u32 = wire::guard::MAX_ENTRIES as u32;
/// Requests with at most this many entries do not count as large, and are admitted at once.
const MAX_FREE_ENTRIES: usize = 1_000;
/// Requests with more entries than this run on a separate thread, so that they do not stall other tasks. At one
/// microsecond per entry, such a request takes at least 250 microseconds to handle.
pub const LONG_REQUEST_ENTRIES: usize = 250;

/// Permits for large requests, one for each entry.
pub struct Admission(Semaphore);

impl Default for Admission {
    fn default() -> Self {
        Self(Semaphore::new(MAX_ENTRIES as usize))
    }
}

impl Admission {
    /// Runs a request's handler once there are permits for its entries. Long-running requests get a separate thread.
    pub async fn run(&self, api: ApiKey, entries: usize, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        let _permit = match u32::try_from(entries) {
            Ok(permits) if entries > MAX_FREE_ENTRIES => self.0.acquire_many(permits.min(MAX_ENTRIES)).await.ok(),
            _ => None,
        };
        if !is_long(api, entries) {
            return work.await;
        }
        match host::task::cpu_bound(work).await {
            Ok(EncodedResponse::Later(later)) => Ok(EncodedResponse::Later(Box::pin(host::task::cpu_bound(later)))),
            outcome => outcome,
        }
    }
}

/// Returns true if a request may be slow: it has many entries, or its API can be expensive even with few entries.
fn is_long(api: ApiKey, entries: usize) -> bool {
    match api {
        ApiKey::DescribeConfigs
        | ApiKey::DescribeGroups
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::ListGroups
        | ApiKey::StreamsGroupDescribe
        | ApiKey::ShareGroupDescribe
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::DescribeLogDirs
        | ApiKey::DescribeProducers
        | ApiKey::DescribeTopicPartitions
        | ApiKey::DescribeTransactions
        // A change of broker configs may read key stores.
        | ApiKey::AlterConfigs
        | ApiKey::IncrementalAlterConfigs
        // ListTransactions may compile a regular expression.
        | ApiKey::ListTransactions
        // ListOffsets may decompress batches to search them for a timestamp.
        | ApiKey::ListOffsets => true,
        _ => entries > LONG_REQUEST_ENTRIES,
    }
}
