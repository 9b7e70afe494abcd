//! The pauses between attempts to add a partition while the producer's previous transaction is completing.

use std::time::Duration;

use config::NodeConfig;
use host::clock::{Instant, monotonic};

/// The first pause is short, because the coordinator often finishes within a millisecond. The pause doubles with each
/// attempt, up to `add.partitions.to.txn.retry.backoff.ms`.
const FIRST_BACKOFF: Duration = Duration::from_millis(1);

pub struct Retries {
    deadline: Instant,
    backoff: Duration,
    max_backoff: Duration,
}

impl Retries {
    pub fn new(config: &NodeConfig) -> Self {
        let ms = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
        Self {
            deadline: monotonic().plus(ms(config.transactions.verification_retry_backoff_max_ms)),
            backoff: FIRST_BACKOFF,
            max_backoff: ms(config.transactions.verification_retry_backoff_ms),
        }
    }

    pub fn are_over(&self) -> bool {
        monotonic() >= self.deadline
    }

    pub async fn pause(&mut self) {
        host::task::sleep(self.backoff.min(self.max_backoff)).await;
        self.backoff = self.backoff.saturating_mul(2);
    }
}
