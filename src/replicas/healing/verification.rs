//! The checks that `ottla partition verify` orders. They also hash the batches, for a comparison of the replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::sync::Mutex;
use model::{ErrorCode, Offset};
use replication::follower::TopicIdPartition;
use storage::log::{CheckStep, CheckedBatch, CleanError};
use tokio::sync::Notify;
use wire::own_fields::{DIGESTS, ReplicaOrder, ReplicaOrders, Verification};

use super::{Healing, Pace};
use crate::partition::Partition;

/// The latest order for each replica that has not been begun, with its id.
#[derive(Default)]
pub(super) struct Queue {
    orders: Mutex<BTreeMap<TopicIdPartition, (i64, ReplicaOrder)>>,
    added: Notify,
}

impl Healing {
    /// Queues the verifications, carries out the skips, and returns the orders with their outcomes.
    pub async fn obey(&self, mut orders: ReplicaOrders) -> ReplicaOrders {
        let replica = |order: &ReplicaOrder| self.partitions.replica(order.id.topic, order.id.partition);
        for order in &mut orders.verify {
            let queued = replica(order).map(|partition| {
                let total_bytes = partition.log().size() as i64;
                partition.health.lock().verification =
                    Verification { id: orders.id, total_bytes, ..Default::default() };
                self.verifications.orders.lock().insert(partition.key(), (orders.id, order.clone()));
            });
            order.error_code = queued.err().unwrap_or(ErrorCode::None).code();
        }
        self.verifications.added.notify_one();
        for order in &mut orders.skip {
            let skipped = async { self.skip(&*replica(order)?, order.from..order.upto).await }.await;
            order.error_code = skipped.err().unwrap_or(ErrorCode::None).code();
        }
        orders
    }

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

    async fn verify(
        &self,
        partition: &Partition,
        id: i64,
        order: &ReplicaOrder,
        pace: &Pace,
    ) -> Result<[i64; DIGESTS], CleanError> {
        let (mut digests, mut offset, end) = ([0i64; DIGESTS], Offset(0), partition.log().end_offset());
        while offset < end.min(partition.log().end_offset()) && update(partition, id, |_| {}) {
            let mut with_segment = digests;
            let on_step = |bytes: u64, batches: Vec<CheckedBatch>| {
                update(partition, id, |verification| verification.checked_bytes += bytes as i64);
                for batch in batches.iter().filter(|batch| (order.from.max(offset)..order.upto).contains(&batch.base)) {
                    let part = batch.base.0.saturating_sub(order.from.0) / order.offsets_per_digest();
                    with_segment[part as usize] = with_segment[part as usize].wrapping_add(hash(batch));
                }
            };
            let checked = self.check_segment(partition.log(), offset, pace, on_step).await?;
            if checked.outcome != CheckStep::Changed {
                update(partition, id, |it| it.damaged_segments += i32::from(checked.outcome == CheckStep::Damaged));
                (digests, offset) = (with_segment, checked.end);
            }
        }
        Ok(digests)
    }
}

/// Changes the state of a verification; returns false if a later one has replaced it.
fn update(partition: &Partition, id: i64, change: impl FnOnce(&mut Verification)) -> bool {
    Some(&mut partition.health.lock().verification).filter(|it| it.id == id).map(change).is_some()
}

/// Brokers of different releases compare sums of these, so this must not change.
fn hash(batch: &CheckedBatch) -> i64 {
    (i64::from(batch.crc) << 32 | i64::from(batch.epoch.0 as u32)).wrapping_mul(batch.base.0 << 1 | 1)
}
