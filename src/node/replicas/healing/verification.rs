//! The checks that `ottla partition verify` orders. They also hash the batches, for a comparison of the replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::Mutex;
use host::task::compiled_once;
use model::{ErrorCode, Offset};
use replication::follower::TopicIdPartition;
use storage::log::{CheckStep, CheckedBatch, CleanError, StorageError};
use tokio::sync::Notify;
use wire::own_fields::{DIGESTS, ReplicaOrder, ReplicaOrders, Verification};

use super::{Healing, Pace};
use crate::partition::Partition;

/// The verifications that an operator has ordered and that have not started yet, each with its id. If a replica gets
/// several orders, only the latest is kept.
#[derive(Default)]
pub(super) struct Queue {
    orders: Mutex<BTreeMap<TopicIdPartition, (i64, ReplicaOrder)>>,
    added: Notify,
}

impl Healing {
    /// Queues the verifications, carries out the skips, and returns the orders with their outcomes.
    #[compiled_once]
    pub async fn obey(&self, mut orders: ReplicaOrders) -> ReplicaOrders {
        for order in &mut orders.verify {
            order.error_code = code_of(self.queue_verification(orders.id, order));
        }
        self.verifications.added.notify_one();
        for order in &mut orders.skip {
            order.error_code = match self.partitions.replica(order.id.topic, order.id.partition) {
                Ok(partition) => code_of(self.skip(&partition, order.from..order.upto).await),
                Err(error) => error.code(),
            };
        }
        orders
    }

    fn queue_verification(&self, id: i64, order: &ReplicaOrder) -> Result<(), ErrorCode> {
        let partition = self.partitions.replica(order.id.topic, order.id.partition)?;
        // Ordering a verification is how an operator resumes repairs that were given up.
        self.recurrences.lock().forget(partition.key());
        let total_bytes = partition.log().size() as i64;
        partition.health.lock().verification = Verification { id, total_bytes, ..Default::default() };
        self.verifications.orders.lock().insert(partition.key(), (id, order.clone()));
        Ok(())
    }

    /// Verifies the queued replicas, one at a time.
    pub(super) async fn verify_queued(self: Arc<Self>) {
        let pace = Pace::new(self.metadata.config().healing.repair_max_bytes_per_second);
        loop {
            let Some(((topic, index), (id, order))) = self.verifications.orders.lock().pop_first() else {
                self.verifications.added.notified().await;
                continue;
            };
            let Some(partition) = self.partitions.get(topic, index) else { continue };
            let outcome = self.verify(&partition, id, &order, &pace).await;
            update(&partition, id, |verification| {
                verification.is_done = true;
                match outcome {
                    Ok(digests) => verification.digests = digests.to_vec(),
                    Err(error) => verification.failure = error.to_string(),
                }
            });
        }
    }

    /// Checks the segments that the replica has now, and returns the digests of the order's offsets.
    async fn verify(
        &self,
        partition: &Partition,
        id: i64,
        order: &ReplicaOrder,
        pace: &Pace,
    ) -> Result<[i64; DIGESTS], CleanError> {
        let end = partition.log().end_offset();
        let mut digests = [0; DIGESTS];
        let mut offset = Offset(0);
        // The log may be truncated meanwhile.
        while offset < end.min(partition.log().end_offset()) {
            let is_replaced = partition.health.lock().verification.id != id;
            if is_replaced {
                break;
            }
            let mut with_segment = digests;
            let on_step = |bytes: u64, batches: Vec<CheckedBatch>| {
                update(partition, id, |verification| verification.checked_bytes += bytes as i64);
                // Skip the batches below `offset`: compaction may have merged this segment with one that is already
                // counted.
                for batch in batches.iter().filter(|batch| batch.base >= offset) {
                    add_to_digest(&mut with_segment, order, batch);
                }
            };
            let checked = self.check_segment(partition.log(), offset, pace, on_step).await?;
            if checked.outcome == CheckStep::Changed {
                // Read the segment that has taken its place.
                continue;
            }
            if checked.is_old_format && checked.end > partition.log().start_offset() {
                let reason = format!(
                    "the segment that ends before offset {} has messages of format 0 or 1: see \"Old message formats\" in \
                     docs/migrate.md",
                    checked.end
                );
                return Err(StorageError::Corrupt(reason).into());
            }
            if checked.outcome == CheckStep::Damaged {
                update(partition, id, |verification| verification.damaged_segments += 1);
            }
            digests = with_segment;
            offset = checked.end;
        }
        Ok(digests)
    }
}

fn code_of(result: Result<(), ErrorCode>) -> i16 {
    result.err().unwrap_or(ErrorCode::None).code()
}

/// Changes the state of a verification, unless a later one has replaced it.
fn update(partition: &Partition, id: i64, change: impl FnOnce(&mut Verification)) {
    let mut health = partition.health.lock();
    if health.verification.id == id {
        change(&mut health.verification);
    }
}

/// Adds a batch to the digest of its range of offsets. A digest is a sum of hashes, so it does not depend on where a
/// replica has rolled its segments.
fn add_to_digest(digests: &mut [i64; DIGESTS], order: &ReplicaOrder, batch: &CheckedBatch) {
    if (order.from..order.upto).contains(&batch.base) {
        let index = batch.base.0.saturating_sub(order.from.0) / order.offsets_per_digest();
        let digest = &mut digests[index as usize];
        *digest = digest.wrapping_add(hash(batch));
    }
}

/// Hashes a batch. This function must never change, because brokers of different releases compare sums of its results.
fn hash(batch: &CheckedBatch) -> i64 {
    (i64::from(batch.crc) << 32 | i64::from(batch.epoch.0 as u32)).wrapping_mul(batch.base.0 << 1 | 1)
}
