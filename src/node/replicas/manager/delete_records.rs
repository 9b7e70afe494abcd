//! Deletes all records below an offset, and waits until all live replicas have stored that
//! (`ReplicaManager.deleteRecords`, `DelayedDeleteRecords`).

use std::sync::Arc;
use std::time::Duration;

use host::clock::monotonic;
use model::{ErrorCode, Offset, PartitionIndex, TopicName};
use tokio::sync::Notify;

use super::ReplicaManager;
use crate::partition::Partition;

/// The least time for which a request waits until this broker has stored its new log start offsets. The request's own
/// timeout is meant for the other replicas, and may be shorter.
const MIN_STORE_WAIT: Duration = Duration::from_secs(1);
const STORE_POLL: Duration = Duration::from_millis(100);

/// A deletion that is complete on this leader, but not yet on all live replicas.
pub struct DelayedDelete<P> {
    /// The position of the partition in the response.
    pub at: P,
    /// The partition, which this broker leads.
    pub partition: Arc<Partition>,
    /// The log start offset that all replicas must reach.
    pub target_offset: Offset,
}

impl ReplicaManager {
    /// Deletes the records on this leader; offset -1 means the high watermark. Returns the partition and the log start
    /// offset that all replicas must reach.
    ///
    /// # Errors
    /// The errors of a partition in a DeleteRecords response.
    pub async fn delete_before(
        &self,
        topic: &str,
        index: PartitionIndex,
        offset: i64,
    ) -> Result<(Arc<Partition>, Offset), ErrorCode> {
        if TopicName::from(topic).is_internal() {
            return Err(ErrorCode::InvalidTopicException);
        }
        let partition = self.partitions.led_by_name(topic, index)?;
        let config = partition.log().config();
        if config.compact && !config.delete {
            return Err(ErrorCode::PolicyViolation);
        }
        let high_watermark = partition.log().high_watermark();
        let delete_offset = if offset == -1 { high_watermark } else { Offset(offset) };
        if delete_offset.0 < 0 || delete_offset > high_watermark {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let _turn = partition.write_turn().await.ok_or(ErrorCode::NotLeaderOrFollower)?;
        partition.delete_records(delete_offset)?.map_err(|error| self.partitions.read_failed(&partition, &error))?;
        partition.consumer_fetches.wake();
        partition.end_rests();
        Ok((partition, delete_offset))
    }

    /// Calls `done` with the low watermark of each partition when it reaches its target, or with the partition's error.
    /// Returns the deletions that have timed out.
    pub async fn wait_for_deletions<P>(
        &self,
        mut delayed: Vec<DelayedDelete<P>>,
        timeout: Duration,
        mut done: impl FnMut(&P, Result<Offset, ErrorCode>),
    ) -> Vec<DelayedDelete<P>> {
        let deadline = monotonic().plus(timeout);
        let store_deadline = monotonic().plus(MIN_STORE_WAIT);
        let watcher = Arc::new(Notify::new());
        delayed.iter().for_each(|delayed| delayed.partition.delayed_deletes.park(&watcher));
        for dir in self
            .logs
            .dirs()
            .filter(|dir| delayed.iter().any(|it| Arc::ptr_eq(it.partition.log().disk(), dir.disk())))
            .cloned()
            .collect::<Vec<_>>()
        {
            let logs = self.logs.clone();
            let _ =
                host::task::timeout(timeout.max(MIN_STORE_WAIT), host::task::blocking(move || logs.store_starts(&dir)))
                    .await;
        }
        // If another task is already storing the offsets, the calls above have returned without waiting for it.
        let is_unstored = |it: &DelayedDelete<P>| it.partition.log().stored_start_offset() < it.target_offset;
        while delayed.iter().any(is_unstored) && monotonic() < store_deadline {
            host::task::sleep(STORE_POLL).await;
        }
        let mut check = || {
            // Keep only the deletions that must still wait. `watcher` was registered before the first check, so no
            // wakeup is lost.
            delayed.retain(|DelayedDelete { at, partition, target_offset }| {
                let led = self.partitions.led(partition.topic_id, partition.id.partition);
                let low_watermark = led.and_then(|partition| partition.low_watermark());
                let must_wait = low_watermark.is_ok_and(|low_watermark| low_watermark < *target_offset);
                if !must_wait {
                    done(at, low_watermark);
                }
                must_wait
            });
            delayed.is_empty().then_some(())
        };
        // Poll as well as wait, because nothing wakes this request when another task stores this broker's log start
        // offsets.
        while host::task::wait_for_until(deadline.min(monotonic().plus(STORE_POLL)), &watcher, &mut check)
            .await
            .is_none()
            && monotonic() < deadline
        {}
        delayed
    }
}
