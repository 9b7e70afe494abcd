//! Producer ids for idempotent producers, allocated from the controller in blocks (KIP-730, `ProducerIdManager`).

use std::ops::Range;
use std::time::Duration;

use host::clock::Instant;
use model::{ErrorCode, ProducerId};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::node::Node;

/// The next block is requested when only this many ids are left (a tenth of a block).
const PREFETCH_AT: i64 = 100;
/// The maximum wait for a block, measured from the start of its allocation. All InitProducerId requests that
/// wait for the same block share this deadline.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// The producer ids that this broker can hand out.
#[derive(Default)]
pub struct ProducerIds {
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
}

impl Blocks {
    fn take_id(&mut self) -> Option<ProducerId> {
        if self.current.is_empty() {
            self.current = std::mem::take(&mut self.next);
        }
        self.current.next().map(ProducerId)
    }

    fn needs_allocation(&self) -> bool {
        self.allocating_since.is_none() && self.next.is_empty() && self.current.end - self.current.start <= PREFETCH_AT
    }
}

impl Node {
    /// Returns an unused producer id. If none is available (after startup, for example), waits briefly for a new block.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS if the allocation fails or takes too long; clients retry.
    pub async fn next_producer_id(&self) -> Result<ProducerId, ErrorCode> {
        let deadline = self.prefetch_producer_ids().unwrap_or_else(host::clock::monotonic).plus(MAX_WAIT);
        let id = host::task::wait_for_until(deadline, &self.producer_ids.allocation_ended, || {
            let mut blocks = self.producer_ids.blocks.lock();
            let id = blocks.take_id();
            // Stop waiting if there is an id, or if no allocation is in flight that could provide one.
            (id.is_some() || blocks.allocating_since.is_none()).then_some(id)
        });
        id.await.flatten().ok_or(ErrorCode::CoordinatorLoadInProgress)
    }

    /// Allocates the next block in the background if few ids are left. Returns the start time of the allocation in
    /// flight, if there is one.
    fn prefetch_producer_ids(&self) -> Option<Instant> {
        let mut blocks = self.producer_ids.blocks.lock();
        if blocks.needs_allocation() {
            let node = self.me()?;
            blocks.allocating_since = Some(host::clock::monotonic());
            host::task::spawn(async move {
                // Treat a panic like any other failure: the next request starts a new allocation.
                let result = host::task::catch_future_panic(node.allocate_producer_ids()).await;
                let mut blocks = node.producer_ids.blocks.lock();
                if let Ok(Ok(block)) = result {
                    blocks.next = block;
                }
                blocks.allocating_since = None;
                node.producer_ids.allocation_ended.notify_waiters();
            });
        }
        blocks.allocating_since
    }
}
