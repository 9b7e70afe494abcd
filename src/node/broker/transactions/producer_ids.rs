//! Producer ids for idempotent producers, allocated from the controller in blocks (KIP-730, `ProducerIdManager`).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use controller_server::Controllers;
use host::clock::Instant;
use host::troubles::Trouble;
use kafka_protocol::messages::{AllocateProducerIdsRequest, BrokerId};
use metadata::Image;
use model::{ErrorCode, ProducerId};
use parking_lot::Mutex;
use replicas::MetadataCache;
use tokio::sync::Notify;
use tracing::warn;

/// The next block is requested when only this many ids are left (a tenth of a block).
const PREFETCH_AT: i64 = 100;
/// The maximum wait for the controller to allocate a block of producer ids, measured from the start of the allocation.
/// All InitProducerId requests that wait for the same block share this deadline.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// The producer ids that this broker can hand out.
pub struct ProducerIds {
    metadata: Arc<MetadataCache>,
    controllers: Arc<Controllers>,
    blocks: Mutex<Blocks>,
    /// Notified when an allocation has succeeded or failed.
    allocation_ended: Notify,
}

#[derive(Default)]
struct Blocks {
    /// The unused ids of the current block.
    current: Range<i64>,
    /// The prefetched block; empty if there is none.
    next: Range<i64>,
    /// The start time of the allocation in flight, if there is one.
    allocating_since: Option<Instant>,
    /// Lower ids may occur in mirrored records. A block with such ids is used only until another one has arrived.
    lowest_safe_id: i64,
}

impl Blocks {
    fn take_id(&mut self) -> Option<ProducerId> {
        let can_replace_current = self.is_outdated(&self.current) && !self.next.is_empty();
        if self.current.is_empty() || can_replace_current {
            self.current = std::mem::take(&mut self.next);
        }
        self.current.next().map(ProducerId)
    }

    fn needs_allocation(&self) -> bool {
        let has_next = !self.next.is_empty() && !self.is_outdated(&self.next);
        let runs_low = self.current.end - self.current.start <= PREFETCH_AT;
        self.allocating_since.is_none() && !has_next && (runs_low || self.is_outdated(&self.current))
    }

    fn is_outdated(&self, block: &Range<i64>) -> bool {
        !block.is_empty() && block.start < self.lowest_safe_id
    }
}

impl ProducerIds {
    pub fn new(metadata: Arc<MetadataCache>, controllers: Arc<Controllers>) -> Self {
        Self { metadata, controllers, blocks: Mutex::default(), allocation_ended: Notify::new() }
    }

    /// Begins to replace this broker's blocks if a mirror has raised the cluster's next producer id.
    pub fn on_metadata(self: &Arc<Self>, image: &Image) {
        let Some(ProducerId(next_id)) = image.next_producer_id else { return };
        let mut blocks = self.blocks.lock();
        blocks.lowest_safe_id = mirroring::producer_ids::lowest_safe_id(next_id);
        let has_outdated_block = blocks.is_outdated(&blocks.current) || blocks.is_outdated(&blocks.next);
        drop(blocks);
        if has_outdated_block {
            self.prefetch();
        }
    }

    /// Returns an unused producer id. If none is available (after startup, for example), waits briefly for a new block.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS if the allocation fails or takes too long; clients retry.
    pub async fn next(self: &Arc<Self>) -> Result<ProducerId, ErrorCode> {
        let deadline = self.prefetch().unwrap_or_else(host::clock::monotonic).plus(MAX_WAIT);
        let id = host::task::wait_for_until(deadline, &self.allocation_ended, || {
            let mut blocks = self.blocks.lock();
            let id = blocks.take_id();
            // Stop waiting if there is an id, or if no allocation is in flight that could provide one.
            (id.is_some() || blocks.allocating_since.is_none()).then_some(id)
        });
        id.await.flatten().ok_or(ErrorCode::CoordinatorLoadInProgress)
    }

    /// Returns from one to `count` consecutive ids. Waits and fails as [`ProducerIds::next`] does.
    pub async fn take(self: &Arc<Self>, count: usize) -> Result<Range<i64>, ErrorCode> {
        let ProducerId(first) = self.next().await?;
        let current = &mut self.blocks.lock().current;
        let more = if current.start == first + 1 { count.saturating_sub(1) } else { 0 };
        let last = current.take(more).last().unwrap_or(first);
        Ok(first..last + 1)
    }

    /// Allocates the next block in the background if few ids are left, or they are outdated. Returns the start
    /// time of the allocation in flight, if there is one.
    fn prefetch(self: &Arc<Self>) -> Option<Instant> {
        let mut blocks = self.blocks.lock();
        if blocks.needs_allocation() {
            let ids = self.clone();
            blocks.allocating_since = Some(host::clock::monotonic());
            host::task::spawn(async move {
                // Treat a panic like any other failure: the next request starts a new allocation.
                let result = host::task::catch_future_panic(ids.allocate_block()).await;
                let mut blocks = ids.blocks.lock();
                if let Ok(Ok(block)) = result {
                    blocks.next = block;
                }
                blocks.allocating_since = None;
                ids.allocation_ended.notify_waiters();
            });
        }
        blocks.allocating_since
    }

    /// Allocates a block of producer ids that no other broker uses (AllocateProducerIds).
    async fn allocate_block(&self) -> Result<Range<i64>, ErrorCode> {
        let request = AllocateProducerIdsRequest::default()
            .with_broker_id(BrokerId(self.metadata.id().0))
            .with_broker_epoch(self.metadata.epoch().0);
        let Ok(block) = self.controllers.call(request).await else { return Err(ErrorCode::CoordinatorLoadInProgress) };
        match ErrorCode::from_code(block.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => {
                let first = block.producer_id_start.0;
                Ok(first..first.saturating_add(i64::from(block.producer_id_len)))
            }
            ErrorCode::NotController => Err(ErrorCode::CoordinatorLoadInProgress),
            // The producer would treat the controller's error as fatal, so return a retriable one instead.
            error => {
                Trouble::Producers.recurs("a producer id", error.name(), std::time::Duration::from_secs(1));
                warn!(error = error.name(), "the controller refused to allocate producer ids");
                Err(ErrorCode::CoordinatorLoadInProgress)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outdated_blocks_are_used_only_until_a_new_one_arrives() {
        let mut blocks = Blocks { current: 0..1_000, next: 3_000..4_000, ..Blocks::default() };
        assert!(!blocks.needs_allocation());
        blocks.lowest_safe_id = 5_000;
        for _ in 0..2 {
            assert!(blocks.needs_allocation());
            assert!(blocks.take_id().is_some_and(|id| id.0 < 4_000));
        }
        blocks.next = 9_000..10_000;
        assert!(!blocks.needs_allocation());
        assert_eq!(blocks.take_id(), Some(ProducerId(9_000)));
        assert!(!blocks.needs_allocation());
    }
}
