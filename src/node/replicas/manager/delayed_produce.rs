//! Waits until appends can be acknowledged (`DelayedProduce`). An append may need a sync first, and with acks=all it
//! must also be replicated to the ISR.

use std::sync::Arc;
use std::time::Duration;

use model::{ErrorCode, Offset};
use tokio::sync::Notify;

use crate::partition::{Acks, LeaderAppend, Partition};

/// An append with acks=1 waits for the followers while this leader has no lease (the voters' promise not to replace it
/// early), or expects a successor. This is how often the append checks whether that is over. It has to poll, because
/// neither a renewed lease nor the end of a planned change wakes it.
const LEASE_CHECK: Duration = Duration::from_millis(20);
/// The minimum timeout of an acks=1 append that has to wait for the followers. Such an append waits while this leader
/// lacks the voters' promise not to replace it early (its lease). Kafka never times out an acks=1 append, so even with
/// a short timeout in the request, the append must not fail before this broker's session could have expired.
const MIN_LEASE_WAIT: Duration = Duration::from_secs(15);

/// An append that cannot be acknowledged yet.
pub struct DelayedProduce<P> {
    /// The position of the partition in the response.
    at: P,
    partition: Arc<Partition>,
    end_offset: Offset,
    leader_term: u64,
    acks: Acks,
    needs_sync: bool,
}

impl<P> DelayedProduce<P> {
    /// Tracks an append that the leader has written to `partition`, but has not acknowledged yet.
    pub fn new(at: P, partition: Arc<Partition>, append: &LeaderAppend) -> Self {
        let end_offset = append.appended.last_offset.plus(1);
        let LeaderAppend { leader_term, acks, needs_sync, .. } = *append;
        Self { at, partition, end_offset, leader_term, acks, needs_sync }
    }

    /// Returns true if the append is waiting for the leader's disk.
    fn awaits_sync(&self) -> bool {
        self.needs_sync || (self.acks == Acks::All && self.partition.awaits_lone_sync(self.end_offset))
    }

    /// Returns `None` while the append waits.
    fn outcome(&mut self) -> Option<Result<(), ErrorCode>> {
        if self.needs_sync {
            if let Err(error) = self.partition.synced(self.end_offset, self.leader_term)? {
                return Some(Err(error));
            }
            self.needs_sync = false;
        }
        if self.acks == Acks::All {
            self.partition.acknowledged(self.end_offset, self.leader_term)
        } else {
            self.partition.acknowledged_alone(self.end_offset, self.leader_term, self.acks)
        }
    }
}

/// Waits until all appends can be acknowledged. Calls `fail` for each append that fails or times out. As in Kafka, the
/// timeout starts only when the syncs have ended.
pub async fn wait_for_isr<P>(
    mut delayed: Vec<DelayedProduce<P>>,
    timeout: Duration,
    mut fail: impl FnMut(&P, ErrorCode),
) {
    let mut deadline = None;
    let watcher = Arc::new(Notify::new());
    delayed.iter().for_each(|delayed| delayed.partition.delayed_produces.park(&watcher));
    let mut in_time = true;
    loop {
        // Check the appends only after the watcher is registered, so that no wakeup is missed.
        delayed.retain_mut(|delayed| match delayed.outcome() {
            None => true,
            Some(Ok(())) => false,
            Some(Err(error)) => {
                fail(&delayed.at, error);
                false
            }
        });
        if !in_time {
            delayed.iter().for_each(|delayed| fail(&delayed.at, ErrorCode::RequestTimedOut));
        }
        if delayed.is_empty() || !in_time {
            return;
        }
        if delayed.iter().any(DelayedProduce::awaits_sync) {
            watcher.notified().await;
        } else if delayed.iter().any(|delayed| delayed.acks != Acks::All) {
            let _ = host::task::timeout(LEASE_CHECK, watcher.notified()).await;
            let now = host::clock::monotonic();
            in_time = now < *deadline.get_or_insert_with(|| now.plus(timeout.max(MIN_LEASE_WAIT)));
        } else {
            let deadline = *deadline.get_or_insert_with(|| host::clock::monotonic().plus(timeout));
            in_time = host::task::timeout_at(deadline, watcher.notified()).await.is_ok();
        }
    }
}
