//! Admission of expensive requests: limits the total size of the large requests in flight, and moves long-running
//! requests to separate threads. Requests that may have long responses, called listings, also [wait in a
//! queue](crate::listings).

use std::sync::OnceLock;

use tokio::sync::Semaphore;
use wire::{ApiKey, EncodedResponse, ServeResult, Work};

use crate::FileSlice;
use crate::listings::Listings;

/// The maximum total number of entries (array elements, such as topics and partitions) in the large requests in flight,
/// across all connections. Equal to the limit for a single request.
const MAX_ENTRIES: u32 = wire::guard::MAX_ENTRIES as u32;
/// Requests with at most this many entries do not count as large, and are admitted at once.
const MAX_FREE_ENTRIES: usize = 1_000;
/// Requests with more entries than this run on a separate thread, so that they do not stall other tasks. At one
/// microsecond per entry, such a request takes at least 250 microseconds to handle.
pub const LONG_REQUEST_ENTRIES: usize = 250;

/// The queues of expensive requests.
pub struct Admission {
    /// Permits for large requests, one for each entry.
    entries: Semaphore,
    /// Metadata requests have a queue of their own. Clients cannot continue without metadata, so it must not wait
    /// behind the listings that tools ask for.
    metadata: Listings,
    other_listings: Listings,
    is_memory_exhausted: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            entries: Semaphore::new(MAX_ENTRIES as usize),
            metadata: Listings::default(),
            other_listings: Listings::default(),
            is_memory_exhausted: OnceLock::new(),
        }
    }
}

impl Admission {
    /// Makes listings wait while the memory for responses is exhausted. Later calls have no effect.
    pub fn watch(&self, is_memory_exhausted: impl Fn() -> bool + Send + Sync + 'static) {
        self.is_memory_exhausted.get_or_init(|| Box::new(is_memory_exhausted));
    }

    /// Waits for a turn in the queue of listings, and then builds a response that may be long.
    pub async fn run_listing(&self, api: ApiKey, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        let listings = if api == ApiKey::Metadata { &self.metadata } else { &self.other_listings };
        let is_memory_exhausted = || self.is_memory_exhausted.get().is_some_and(|is_exhausted| is_exhausted());
        Box::pin(listings.run(is_memory_exhausted, work)).await
    }

    /// Runs a request's handler once there are permits for its entries. Long-running requests get a separate thread.
    pub async fn run(&self, api: ApiKey, entries: usize, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        let _permit = match u32::try_from(entries) {
            Ok(permits) if entries > MAX_FREE_ENTRIES => self.entries.acquire_many(permits.min(MAX_ENTRIES)).await.ok(),
            _ => None,
        };
        if is_listing(api) {
            return self.run_listing(api, work).await;
        }
        if !is_long(api, entries) {
            return work.await;
        }
        match host::task::cpu_bound(work).await {
            Ok(EncodedResponse::Later(later)) => Ok(EncodedResponse::Later(Box::pin(host::task::cpu_bound(later)))),
            outcome => outcome,
        }
    }
}

/// Returns true if a request only lists things and may have a long response, so that the work may be abandoned once its
/// client has disconnected. `request` includes the header. Metadata is never abandoned, because it may create topics.
pub fn may_abandon(request: &[u8]) -> bool {
    let api = request.first_chunk().and_then(|key| ApiKey::try_from(i16::from_be_bytes(*key)).ok());
    api.is_some_and(|api| is_listing(api) || api == ApiKey::OffsetFetch)
}

/// Returns true if all requests of this API are treated as listings, that is, as requests that may have a long
/// response. For Metadata, OffsetFetch and DescribeCluster, the handler decides for each request instead
/// ([`wire::Handle::has_long_response`]).
fn is_listing(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::ConsumerGroupDescribe
            | ApiKey::DescribeAcls
            | ApiKey::DescribeClientQuotas
            | ApiKey::DescribeConfigs
            | ApiKey::DescribeDelegationToken
            | ApiKey::DescribeGroups
            | ApiKey::DescribeLogDirs
            | ApiKey::DescribeProducers
            | ApiKey::DescribeShareGroupOffsets
            | ApiKey::DescribeTopicPartitions
            | ApiKey::DescribeTransactions
            | ApiKey::DescribeUserScramCredentials
            | ApiKey::ListConfigResources
            | ApiKey::ListGroups
            | ApiKey::ListPartitionReassignments
            | ApiKey::ListTransactions
            | ApiKey::ShareGroupDescribe
            | ApiKey::StreamsGroupDescribe
    )
}

/// Returns true if a request may be slow: it has many entries, or its API can be expensive even with few entries.
fn is_long(api: ApiKey, entries: usize) -> bool {
    match api {
        // A change of broker configs may read key stores.
        ApiKey::AlterConfigs
        | ApiKey::IncrementalAlterConfigs
        // ListOffsets may decompress batches to search them for a timestamp.
        | ApiKey::ListOffsets => true,
        _ => entries > LONG_REQUEST_ENTRIES,
    }
}
