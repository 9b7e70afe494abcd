//! Waits for the ISR to replicate appends (`DelayedProduce`). Used for Produce requests with acks=all, and for
//! transaction markers.

use std::sync::Arc;
use std::time::Duration;

use model::{ErrorCode, Offset};
use tokio::sync::Notify;

use crate::partition::{LeaderAppend, Partition};

/// An append that has not yet reached all in-sync replicas.
pub struct DelayedProduce<P> {
    /// The position of the partition in the response.
    at: P,
    partition: Arc<Partition>,
    end_offset: Offset,
    leader_term: u64,
}

impl<P> DelayedProduce<P> {
    /// Tracks an append that the leader has written to `partition`, but has not acknowledged yet.
    pub fn new(at: P, partition: Arc<Partition>, append: &LeaderAppend) -> Self {
        let end_offset = append.appended.last_offset.plus(1);
        Self { at, partition, end_offset, leader_term: append.leader_term }
    }
}

/// Waits until the ISR has replicated all appends. Calls `fail` for each append that fails or times out.
pub async fn wait_for_isr<P>(
    mut delayed: Vec<DelayedProduce<P>>,
    timeout: Duration,
    mut fail: impl FnMut(&P, ErrorCode),
) {
    let deadline = host::clock::monotonic().plus(timeout);
    let watcher = Arc::new(Notify::new());
    delayed.iter().for_each(|delayed| delayed.partition.delayed_produces.park(&watcher));
    let mut in_time = true;
    loop {
        // Check the appends only after the watcher is registered, so that no wakeup is missed.
        delayed.retain(|delayed| match delayed.partition.acknowledged(delayed.end_offset, delayed.leader_term) {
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
        in_time = host::task::timeout_at(deadline, watcher.notified()).await.is_ok();
    }
}
