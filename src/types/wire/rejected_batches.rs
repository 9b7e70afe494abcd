//! Keeps the pipelined batches of an idempotent producer in order after one of them was rejected (KAFKA-15591).
//!
//! A partition accepts any sequence number from a producer that it does not know. Suppose that a new producer's first
//! batch fails with a retriable error, for example because the broker does not lead the partition yet. The second batch
//! is already in flight and may be appended, and then every retry of the first is out of order. To prevent that, the
//! batches that follow a rejected one on its connection get the same error, until the client starts to retry.

use std::collections::BTreeMap;

use model::batch::Batch;
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};
use parking_lot::Mutex;

/// The maximum number of partitions for which a rejected batch is remembered. If the client retries on another
/// connection, the entry is never removed, so we drop the older half of the entries at this limit. Those are rarely
/// needed: an entry matters only while the batches that followed the rejected one are still in flight.
const MAX_PARTITIONS: usize = 16_384;

/// Remembers the partitions whose last batch on a connection was rejected. For each, it stores the error, and the
/// sequence number with which the producer's next batch would start. The caller identifies a partition by any number,
/// such as a hash.
#[derive(Debug, Default)]
pub struct RejectedBatches(Mutex<Rejections>);

#[derive(Debug, Default)]
struct Rejections {
    /// The `usize` in an entry is the value that `count` had when the entry was added, so it shows the entry's age.
    by_partition: BTreeMap<u64, (Position, ErrorCode, usize)>,
    count: usize,
}

/// A place in the sequence of a producer.
type Position = (ProducerId, ProducerEpoch, Sequence);

/// The sequence numbers of a batch from an idempotent producer.
#[derive(Clone, Copy, Debug)]
pub struct SequenceRange {
    first: Position,
    next: Position,
}

impl SequenceRange {
    /// Returns the range of the first batch in `records`, if it is well-formed and has a producer id.
    pub fn of(records: &[u8]) -> Option<Self> {
        let batch = Batch::first(records).ok().filter(|batch| batch.producer_id().0 >= 0)?;
        let at = |sequence| (batch.producer_id(), batch.producer_epoch(), sequence);
        Some(Self { first: at(batch.base_sequence()), next: at(batch.last_sequence().plus(1)) })
    }
}

impl RejectedBatches {
    /// Forgets the partition's rejected batch. Returns its error if `batch` directly follows it.
    pub fn take(&self, partition: impl FnOnce() -> u64, batch: SequenceRange) -> Option<ErrorCode> {
        let rejected = &mut self.0.lock().by_partition;
        if rejected.is_empty() {
            return None;
        }
        let (next, error, _) = rejected.remove(&partition())?;
        (next == batch.first).then_some(error)
    }

    /// Remembers that `batch` was not appended, if clients retry after this `error`.
    pub fn add(&self, partition: u64, batch: SequenceRange, error: ErrorCode) {
        use ErrorCode as E;
        let retried = [
            E::UnknownTopicId,
            E::UnknownTopicOrPartition,
            E::NotLeaderOrFollower,
            E::NotEnoughReplicas,
            E::KafkaStorageError,
        ];
        if retried.contains(&error) {
            let Rejections { by_partition, count } = &mut *self.0.lock();
            if by_partition.len() >= MAX_PARTITIONS {
                by_partition.retain(|_, (.., number)| *count - *number <= MAX_PARTITIONS / 2);
            }
            by_partition.insert(partition, (batch.next, error, *count));
            *count += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_keeps_the_latest_rejections() {
        let at = |sequence| (ProducerId(1), ProducerEpoch(0), Sequence(sequence));
        let rejected = RejectedBatches::default();
        for partition in 0..=MAX_PARTITIONS as u64 {
            rejected.add(partition, SequenceRange { first: at(0), next: at(1) }, ErrorCode::NotEnoughReplicas);
        }
        let error_of = |partition| rejected.take(|| partition, SequenceRange { first: at(1), next: at(2) });
        assert_eq!(error_of(MAX_PARTITIONS as u64 - 1), Some(ErrorCode::NotEnoughReplicas));
        assert_eq!(error_of(0), None);
    }
}
