//! Deletes the local segments that exceed `local.retention.*`, after asking the store whether it still has them.
//!
//! A segment can stay on the disk for days after its upload. If the store was restored from an older backup meanwhile,
//! it may lack the segment. The local segment is then kept, and the leader uploads it again.
//!
//! If the store is down, the segment is deleted all the same, because this broker has seen it in the store before.
//! Otherwise an outage of the store would fill the disks with segments that are already uploaded. The store counts as
//! down only if two lookups get no answer: one for the segment, and one for the object that identifies the store
//! (`identity.rs`). If only the first fails, it is repeated until it succeeds, and health reports it.

use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use model::Offset;
use remote_storage::{ErrorKind, StoreError};
use replication::follower::TopicIdPartition;

use super::error::TierError;
use super::tier::Tier;
use super::{identity, trim};
use crate::partition::Partition;
use crate::slots::Slots;

/// The number of lookups in the store that may run at once.
const AT_ONCE: i32 = 8;
/// The time after which a read counts as unanswered. The lookup of a segment takes three reads.
const PATIENCE: Duration = Duration::from_secs(10);

/// Applies the local retention of one replica up to `expired`, which is from [`storage::log::Log::take_local_expiry`].
pub(super) async fn run(tier: Arc<Tier>, (topic, index): TopicIdPartition, expired: Offset) {
    let mut failures = trim::Failures::default();
    let mut confirmed = Offset(0);
    while let Some(partition) = tier.partitions.get(topic, index) {
        confirmed = confirmed.max(partition.log().local_start_offset());
        if confirmed >= expired {
            return;
        }
        let segment = trim::look_again(&tier, &partition, confirmed, Some(PATIENCE));
        confirmed = match tier.last_looks.ask(segment, identity::check(&tier)).await {
            Look::Found(end) => end.min(expired),
            Look::Absent => return,
            Look::StoreDown if failures.count == 0 => expired,
            // The store was up when it failed to show this segment, so an outage is no reason to trust it.
            Look::StoreDown => {
                drop(partition);
                host::task::sleep(tier.interval()).await;
                continue;
            }
            Look::Failed(error) => {
                failures.add(&partition, error);
                drop(partition);
                host::task::sleep(tier.pause(failures.count)).await;
                continue;
            }
        };
        failures = trim::Failures::default();
        // Delete after each lookup. With a slow store, the lookups of a long backlog may take hours.
        delete_below(&tier, &partition, confirmed).await;
    }
}

async fn delete_below(tier: &Tier, partition: &Partition, confirmed: Offset) {
    let log = partition.log();
    let deleted = host::task::blocking(move || log.delete_locally_expired(confirmed, host::clock::now())).await;
    if let Ok(Err(error)) = deleted {
        tier.partitions.storage_failed(&partition.id, &error);
    }
}

/// The outcome of the lookup that precedes a deletion.
#[derive(Debug)]
enum Look {
    /// The store has the records up to this offset.
    Found(Offset),
    Absent,
    /// The store is up, but has not said whether it has the segment.
    Failed(TierError),
    StoreDown,
}

/// What the lookups have last learned about the store, and when.
#[derive(Clone, Copy, Default)]
enum Contact {
    #[default]
    Unknown,
    Answered(Instant),
    Down(Instant),
}

/// Looks for each segment in the store just before it is deleted from the disk.
///
/// When a lookup finds the store down, that outcome also counts for all lookups that are waiting for their turn. If
/// each waited for its own timeouts, the last of ten thousand partitions would be hours late. A lookup that is
/// requested later asks the store again, so no segment goes unchecked once the store is back.
#[derive(Default)]
pub(super) struct LastLooks {
    slots: Slots,
    contact: Mutex<Contact>,
}

impl LastLooks {
    /// Looks for a segment. Looks for the mark only if the store does not answer for the segment. `segment` must limit
    /// the time of its reads.
    async fn ask(
        &self,
        segment: impl Future<Output = Result<Option<Offset>, TierError>>,
        mark: impl Future<Output = Result<(), TierError>>,
    ) -> Look {
        let requested = monotonic();
        let _slot = self.slots.take(|| AT_ONCE).await;
        if matches!(*self.contact.lock(), Contact::Down(time) if time > requested) {
            return Look::StoreDown;
        }
        let look = match segment.await {
            Ok(Some(end)) => Look::Found(end),
            Ok(None) => Look::Absent,
            // The store was not asked.
            Err(error @ TierError::Metadata(_)) => return Look::Failed(error),
            Err(error) if is_answer(&error) => Look::Failed(error),
            Err(error) => {
                if !self.is_up(mark).await {
                    self.note_outage();
                    return Look::StoreDown;
                }
                Look::Failed(error)
            }
        };
        *self.contact.lock() = Contact::Answered(monotonic());
        look
    }

    /// Returns true if the store answers for the mark, or meanwhile answers another lookup.
    async fn is_up(&self, mark: impl Future<Output = Result<(), TierError>>) -> bool {
        let asked = monotonic();
        match host::task::timeout(PATIENCE, mark).await {
            Ok(Ok(())) => true,
            Ok(Err(error)) if is_answer(&error) => true,
            _ => matches!(*self.contact.lock(), Contact::Answered(time) if time > asked),
        }
    }

    fn note_outage(&self) {
        let before = std::mem::replace(&mut *self.contact.lock(), Contact::Down(monotonic()));
        if !matches!(before, Contact::Down(_)) {
            tracing::info!(
                "the remote store does not answer; local retention deletes the segments that were seen there"
            );
        }
    }
}

/// Returns false if the error means that the store has not answered. A denial is an answer.
fn is_answer(error: &TierError) -> bool {
    !matches!(error, TierError::Store(StoreError { kind: ErrorKind::Timeout | ErrorKind::Unavailable, .. }))
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use host::task::sleep;

    use super::*;

    async fn failure<T>(kind: ErrorKind) -> Result<T, TierError> {
        if kind == ErrorKind::Timeout {
            sleep(PATIENCE).await;
        }
        Err(StoreError { kind, message: String::new() }.into())
    }

    async fn found_after(time: Duration) -> Result<Option<Offset>, TierError> {
        sleep(time).await;
        Ok(Some(Offset(7)))
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_hangs_delays_a_thousand_partitions_by_two_timeouts_and_is_asked_as_soon_as_it_is_back() {
        let looks = Arc::new(LastLooks::default());
        let start = monotonic();
        let mut tasks = host::task::JoinSet::new();
        for _ in 0..1_000 {
            let looks = looks.clone();
            tasks.spawn(async move { looks.ask(failure(ErrorKind::Timeout), pending()).await });
        }
        while let Some(look) = tasks.join_next().await {
            assert!(matches!(look.unwrap(), Look::StoreDown));
        }
        assert!(monotonic().duration_since(start) < 3 * PATIENCE);

        assert!(matches!(looks.ask(ready(Ok(None)), pending()).await, Look::Absent));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lookup_may_take_longer_than_one_read() {
        let look = LastLooks::default().ask(found_after(2 * PATIENCE), ready(Ok(()))).await;
        assert!(matches!(look, Look::Found(Offset(7))));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_lookup_is_no_outage_while_the_store_answers() {
        let looks = LastLooks::default();
        assert!(matches!(looks.ask(failure(ErrorKind::Unavailable), ready(Ok(()))).await, Look::Failed(_)));
        assert!(matches!(looks.ask(failure(ErrorKind::Denied), pending()).await, Look::Failed(_)));
        let unlucky = || looks.ask(failure(ErrorKind::Unavailable), failure(ErrorKind::Timeout));
        let (look, _) = tokio::join!(unlucky(), looks.ask(found_after(PATIENCE / 2), pending()));
        assert!(matches!(look, Look::Failed(_)), "the store has answered another lookup meanwhile");
        assert!(matches!(unlucky().await, Look::StoreDown));
    }
}
