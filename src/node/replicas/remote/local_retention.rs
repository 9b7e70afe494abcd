//! Deletes the local segments that exceed `local.retention.*`, after asking the store whether it still has them.
//!
//! A segment can stay on the disk for days after its upload. If the store was put back to an older copy meanwhile, the
//! local segment is the only one left. It then stays, and the leader uploads it again.
//!
//! If the store does not answer, the segment is deleted all the same, because this broker has seen it in the store
//! before. Otherwise an outage of the store would fill the disks with segments that are already uploaded.

use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use model::Offset;
use remote_storage::{ErrorKind, StoreError};

use super::error::TierError;
use super::tier::Tier;
use super::trim;
use crate::partition::Partition;
use crate::slots::Slots;

/// The number of lookups in the store that may run at once.
const AT_ONCE: i32 = 8;
/// The time after which a lookup counts as unanswered.
const PATIENCE: Duration = Duration::from_secs(10);
/// After this many unanswered lookups in a row, the store counts as down.
const FAILURES_OF_OUTAGE: u32 = 3;
/// The time for which a store that is down is not asked.
const OUTAGE_PAUSE: Duration = Duration::from_secs(30);

/// Applies the local retention of one replica up to `expired`, which is from [`storage::log::Log::take_local_expiry`].
pub(super) async fn run(tier: Arc<Tier>, partition: Arc<Partition>, expired: Offset) {
    let confirmed = confirm(&tier, &partition, expired).await;
    let log = partition.log();
    let deleted = host::task::blocking(move || log.delete_locally_expired(confirmed, host::clock::now())).await;
    if let Ok(Err(error)) = deleted {
        tier.partitions.storage_failed(&partition.id, &error);
    }
}

/// Returns the offset below which the expired segments may be deleted.
async fn confirm(tier: &Tier, partition: &Partition, expired: Offset) -> Offset {
    let mut confirmed = partition.log().local_start_offset();
    while confirmed < expired {
        match tier.last_looks.ask(trim::look_again(tier, partition, confirmed)).await {
            Some(Ok(Some(end))) => confirmed = end,
            Some(Ok(None)) => break,
            // The tasks that watch the store and its metadata report such an error.
            Some(Err(error)) => {
                tracing::debug!(partition = %partition.id, %error, "expired segments stay on the disk");
                break;
            }
            None => return expired,
        }
    }
    confirmed.min(expired)
}

/// Runs the lookups that precede deletions, and skips them while the store is down. Without that, ten thousand
/// partitions would each wait for a timeout, eight at a time, and the last deletion would be hours late.
#[derive(Default)]
pub(super) struct LastLooks {
    slots: Slots,
    /// The number of unanswered lookups in a row, and the time of the last one.
    failures: Mutex<Option<(u32, Instant)>>,
}

impl LastLooks {
    /// Returns the result of a lookup, or `None` if the store does not answer.
    async fn ask<T>(&self, lookup: impl Future<Output = Result<T, TierError>>) -> Option<Result<T, TierError>> {
        let _slot = self.slots.take(|| AT_ONCE).await;
        if self.is_store_down() {
            return None;
        }
        let result = host::task::timeout(PATIENCE, lookup).await;
        let mut failures = self.failures.lock();
        match result {
            Err(_)
            | Ok(Err(TierError::Store(StoreError { kind: ErrorKind::Timeout | ErrorKind::Unavailable, .. }))) => {
                let before = failures.map_or(0, |(count, _)| count);
                *failures = Some((before.saturating_add(1), monotonic()));
                None
            }
            Ok(answer) => {
                *failures = None;
                Some(answer)
            }
        }
    }

    fn is_store_down(&self) -> bool {
        let Some((count, last)) = *self.failures.lock() else { return false };
        count >= FAILURES_OF_OUTAGE && monotonic() < last.plus(OUTAGE_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_store_that_hangs_delays_a_thousand_partitions_by_two_timeouts_at_most() {
        let looks = Arc::new(LastLooks::default());
        let start = monotonic();
        let mut tasks = host::task::JoinSet::new();
        for _ in 0..1_000 {
            let looks = looks.clone();
            tasks.spawn(async move { looks.ask::<()>(std::future::pending()).await.is_none() });
        }
        while let Some(is_unanswered) = tasks.join_next().await {
            assert!(is_unanswered.unwrap());
        }
        assert!(monotonic().duration_since(start) <= 2 * PATIENCE);

        host::task::sleep(OUTAGE_PAUSE).await;
        assert!(matches!(looks.ask(async { Ok(7) }).await, Some(Ok(7))), "the store should be asked again");
    }

    #[tokio::test(start_paused = true)]
    async fn a_denial_is_an_answer_and_one_failure_is_no_outage() {
        let looks = LastLooks::default();
        let failure = |kind| async move { Err::<(), _>(StoreError { kind, message: String::new() }.into()) };
        assert!(looks.ask(failure(ErrorKind::Unavailable)).await.is_none());
        assert!(looks.ask(failure(ErrorKind::Denied)).await.is_some());
    }
}
