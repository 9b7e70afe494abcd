//! Producer ids for idempotent producers, allocated from the controller in blocks (KIP-730, `ProducerIdManager`).

use model::{ErrorCode, ProducerId};
use tokio::sync::Mutex;

use crate::node::Node;

/// The ids that remain in this broker's current block.
#[derive(Default)]
pub struct ProducerIds {
    unused: Mutex<std::ops::Range<i64>>,
}

impl Node {
    /// Returns an unused producer id; allocates a new block if the current one is used up.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS if no block can be allocated; clients retry.
    pub async fn next_producer_id(&self) -> Result<ProducerId, ErrorCode> {
        let mut unused = self.producer_ids.unused.lock().await;
        if unused.is_empty() {
            *unused = self.allocate_producer_ids().await?;
        }
        unused.next().map(ProducerId).ok_or(ErrorCode::CoordinatorLoadInProgress)
    }
}
