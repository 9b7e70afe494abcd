//! Deletes the local segments that exceed `local.retention.*`, after asking the store whether it still has them.
//!
//! A segment can stay on the disk for days after its upload. If the store was restored from an older backup meanwhile,
//! it may lack the segment. The local segment is then kept, and the leader uploads it again.
//!
//! If the store is down, the segment is deleted all the same, because this broker has seen it in the store before.
//! Otherwise an outage of the store would fill the disks with segments that are already uploaded. The store counts as
//! down only if two lookups get no answer: one for the segment, and one for the object that identifies the store
//! (`identity.rs`).

use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use model::Offset;
use remote_storage::{ErrorKind, StoreError};

use super::error::TierError;
use super::tier::Tier;
use super::{identity, trim};
use crate::partition::Partition;
use crate::slots::Slots;

/// The number of lookups in the store that may run at once.
const AT_ONCE: i32 = 8;
/// The time after which a lookup counts as unanswered.
const PATIENCE: Duration = Duration::from_secs(10);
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
        let segment = trim::look_again(tier, partition, confirmed);
        match tier.last_looks.ask(segment, identity::check(tier)).await {
            Look::Found(end) => confirmed = end,
            Look::Absent => break,
            Look::Failed => {
                // `trim::run` then repeats the lookup until it succeeds, and reports a lasting failure to health.
                tier.topic.forget_found(partition.topic_id, partition.id.partition);
                break;
            }
            Look::StoreDown => return expired,
        }
    }
    confirmed.min(expired)
}

/// The outcome of the lookup that precedes a deletion.
#[derive(Debug, PartialEq, Eq)]
enum Look {
    /// The store has the records up to this offset.
    Found(Offset),
    Absent,
    /// The store is up, but has not said whether it has the segment.
    Failed,
    StoreDown,
}

/// Looks for each segment in the store just before it is deleted from the disk. The lookups are skipped while the store
/// is down, because each would wait for its timeout. With ten thousand partitions and eight lookups at a time, the last
/// deletion would then be hours late.
#[derive(Default)]
pub(super) struct LastLooks {
    slots: Slots,
    /// The time until which the store counts as down.
    down_until: Mutex<Option<Instant>>,
}

impl LastLooks {
    /// Looks for a segment. Looks for the mark only if the store does not answer for the segment.
    async fn ask(
        &self,
        segment: impl Future<Output = Result<Option<Offset>, TierError>>,
        mark: impl Future<Output = Result<(), TierError>>,
    ) -> Look {
        let _slot = self.slots.take(|| AT_ONCE).await;
        if self.down_until.lock().is_some_and(|until| monotonic() < until) {
            return Look::StoreDown;
        }
        match answer_to(segment).await {
            Some(Ok(Some(end))) => return Look::Found(end),
            Some(Ok(None)) => return Look::Absent,
            Some(Err(_)) => return Look::Failed,
            None => {}
        }
        if answer_to(mark).await.is_some() {
            return Look::Failed;
        }
        let now = monotonic();
        let before = self.down_until.lock().replace(now.plus(OUTAGE_PAUSE));
        if before.is_none_or(|until| until <= now) {
            tracing::info!(
                "the remote store does not answer; local retention deletes the segments that were seen there"
            );
        }
        Look::StoreDown
    }
}

/// Returns the result of a lookup, or `None` if the store does not answer. A denial is an answer.
async fn answer_to<T>(lookup: impl Future<Output = Result<T, TierError>>) -> Option<Result<T, TierError>> {
    match host::task::timeout(PATIENCE, lookup).await.ok()? {
        Err(TierError::Store(StoreError { kind: ErrorKind::Timeout | ErrorKind::Unavailable, .. })) => None,
        answer => Some(answer),
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    fn failure<T>(kind: ErrorKind) -> impl Future<Output = Result<T, TierError>> {
        ready(Err(StoreError { kind, message: String::new() }.into()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_hangs_delays_a_thousand_partitions_by_two_timeouts() {
        let looks = Arc::new(LastLooks::default());
        let start = monotonic();
        let mut tasks = host::task::JoinSet::new();
        for _ in 0..1_000 {
            let looks = looks.clone();
            tasks.spawn(async move { looks.ask(pending(), pending()).await });
        }
        while let Some(look) = tasks.join_next().await {
            assert_eq!(look.unwrap(), Look::StoreDown);
        }
        assert!(monotonic().duration_since(start) < 3 * PATIENCE);

        host::task::sleep(OUTAGE_PAUSE).await;
        assert_eq!(looks.ask(ready(Ok(Some(Offset(7)))), pending()).await, Look::Found(Offset(7)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_lookup_is_no_outage_while_the_store_answers() {
        let looks = LastLooks::default();
        assert_eq!(looks.ask(failure(ErrorKind::Unavailable), ready(Ok(()))).await, Look::Failed);
        assert_eq!(looks.ask(failure(ErrorKind::Denied), pending()).await, Look::Failed);
        assert_eq!(looks.ask(failure(ErrorKind::Unavailable), failure(ErrorKind::Timeout)).await, Look::StoreDown);
    }
}
