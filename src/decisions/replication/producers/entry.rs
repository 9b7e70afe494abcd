//! The state of one producer on one partition (`ProducerStateEntry`, `ProducerAppendInfo`): its epoch and its last five
//! batches.

use model::batch::EndTransactionMarker;
use model::{Offset, ProducerEpoch, Sequence, Timestamp};

use super::ProducerError;
use crate::AppendOrigin;
use crate::validate::BatchInfo;

/// How many batches are remembered to detect retries. An idempotent producer has at most this many in flight.
pub(super) const RETAINED_BATCHES: usize = 5;

/// An appended batch (`BatchMetadata`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchMetadata {
    /// The sequence number of the last record.
    pub last_sequence: Sequence,
    /// The offset of the last record.
    pub last_offset: Offset,
    /// The difference between the first and the last offset.
    pub offset_delta: i32,
    /// The largest timestamp of the batch.
    pub timestamp: Timestamp,
}

impl BatchMetadata {
    /// Returns the offset of the first record.
    pub fn first_offset(&self) -> Offset {
        Offset(self.last_offset.0 - i64::from(self.offset_delta))
    }

    /// Returns the sequence number of the first record. Sequence numbers wrap after 2^31-1.
    pub fn first_sequence(&self) -> Sequence {
        Sequence((self.last_sequence.0.wrapping_sub(self.offset_delta)) & i32::MAX)
    }
}

/// The state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProducerStateEntry {
    pub(super) epoch: ProducerEpoch,
    /// The coordinator epoch of the latest transaction marker, or -1 if there is none.
    pub(super) coordinator_epoch: i32,
    /// The timestamp of the last batch or marker.
    pub(super) last_timestamp: Timestamp,
    /// The first offset of the open transaction.
    pub(super) transaction: Option<Offset>,
    /// The last batches of the current epoch, oldest first.
    pub(super) batches: Vec<BatchMetadata>,
}

impl Default for ProducerStateEntry {
    fn default() -> Self {
        Self {
            epoch: ProducerEpoch::NONE,
            coordinator_epoch: -1,
            last_timestamp: Timestamp::NONE,
            transaction: None,
            batches: Vec::new(),
        }
    }
}

impl ProducerStateEntry {
    pub(super) fn last(&self) -> Option<&BatchMetadata> {
        self.batches.last()
    }

    pub(super) fn last_sequence(&self) -> Sequence {
        self.last().map_or(Sequence::NONE, |last| last.last_sequence)
    }

    /// Returns the lowest offset that the original of `batch` can have, or `None` if `batch` cannot be a retry.
    ///
    /// A transactional batch is a retry only if its original lies in the open transaction. After an abort, librdkafka
    /// can give the sequence numbers of an aborted batch to new records. Apache Kafka takes those records for a retry,
    /// so their transaction commits without them. Ottla refuses them as out of order, which makes the commit fail.
    ///
    /// The state does not tell an abort from a commit, and need not: a producer commits only after it has the responses
    /// to all its batches, so nobody waits for a retry that arrives after the commit marker.
    pub(super) fn lowest_original_offset(&self, batch: &BatchInfo) -> Option<Offset> {
        if batch.producer_epoch != self.epoch {
            return None;
        }
        if batch.is_transactional { self.transaction } else { Some(Offset(0)) }
    }

    /// Returns the retained batch of which `batch` is a retry.
    pub(super) fn find_duplicate(&self, batch: &BatchInfo) -> Option<BatchMetadata> {
        let lowest = self.lowest_original_offset(batch)?;
        let is_original = |retained: &&BatchMetadata| {
            retained.first_offset() >= lowest
                && retained.first_sequence() == batch.base_sequence
                && retained.last_sequence == batch.last_sequence
        };
        self.batches.iter().find(is_original).copied()
    }

    /// Checks that `batch` is valid as this producer's next batch.
    pub(super) fn check(&self, batch: &BatchInfo, origin: AppendOrigin) -> Result<(), ProducerError> {
        if matches!(origin, AppendOrigin::Replication | AppendOrigin::Raft) {
            return Ok(());
        }
        let id = batch.producer_id;
        if batch.producer_epoch < self.epoch {
            return Err(ProducerError::Epoch { id, epoch: batch.producer_epoch, current: self.epoch });
        }
        if let Some(marker) = batch.marker {
            return if marker.coordinator_epoch < self.coordinator_epoch {
                Err(ProducerError::Coordinator { id, epoch: marker.coordinator_epoch, current: self.coordinator_epoch })
            } else {
                Ok(())
            };
        }
        if origin == AppendOrigin::Client {
            self.check_sequence(batch)?;
        }
        if self.transaction.is_some() && !batch.is_transactional {
            return Err(ProducerError::OutsideTransaction { id });
        }
        Ok(())
    }

    /// Checks the batch's first sequence number. It must be 0 in a new epoch, and otherwise follow the last appended
    /// sequence number.
    ///
    /// Any sequence number is accepted if no epoch is stored for the producer: its state may have expired, or its
    /// records may have been deleted.
    fn check_sequence(&self, batch: &BatchInfo) -> Result<(), ProducerError> {
        let last = self.last_sequence();
        let in_order = if self.epoch == ProducerEpoch::NONE {
            true
        } else if batch.producer_epoch != self.epoch {
            batch.base_sequence == Sequence(0)
        } else {
            // This also works if `last` is -1 (no batch yet) or 2^31-1 (wraparound): `plus(1)` returns 0 for both.
            batch.base_sequence == last.plus(1)
        };
        let error = ProducerError::Sequence { id: batch.producer_id, sequence: batch.base_sequence, last };
        if in_order { Ok(()) } else { Err(error) }
    }

    /// Applies a data batch. Returns true if it starts a transaction.
    pub(super) fn append(&mut self, batch: &BatchInfo, first_offset: Offset, last_offset: Offset) -> bool {
        self.set_epoch(batch.producer_epoch);
        if self.batches.len() == RETAINED_BATCHES {
            self.batches.remove(0);
        }
        self.batches.push(BatchMetadata {
            last_sequence: batch.last_sequence,
            last_offset,
            offset_delta: batch.last_offset_delta,
            timestamp: batch.max_timestamp,
        });
        debug_assert!(self.batches.len() <= RETAINED_BATCHES, "only a producer's last five batches should be kept");
        self.last_timestamp = batch.max_timestamp;
        let begins = batch.is_transactional && self.transaction.is_none();
        if begins {
            self.transaction = Some(first_offset);
        }
        begins
    }

    /// Applies a marker. Returns the first offset of the transaction that it ends, if one was open.
    pub(super) fn end_transaction(&mut self, epoch: ProducerEpoch, marker: &EndTransactionMarker) -> Option<Offset> {
        self.set_epoch(epoch);
        self.coordinator_epoch = marker.coordinator_epoch;
        self.last_timestamp = marker.timestamp;
        self.transaction.take()
    }

    /// Merges `other` into this entry. Keeps the higher producer epoch, and the last five batches of that epoch.
    pub(super) fn unite(&mut self, other: Self) {
        if other.epoch < self.epoch {
            return;
        }
        self.set_epoch(other.epoch);
        self.last_timestamp = self.last_timestamp.max(other.last_timestamp);
        self.batches.extend(other.batches);
        self.batches.sort_by_key(|batch| batch.last_offset);
        self.batches.dedup_by_key(|batch| batch.last_offset);
        self.batches.drain(..self.batches.len().saturating_sub(RETAINED_BATCHES));
    }

    /// Sets the producer epoch. If it changes, the retained batches of the previous epoch are dropped.
    fn set_epoch(&mut self, epoch: ProducerEpoch) {
        if self.epoch != epoch {
            self.batches.clear();
            self.epoch = epoch;
        }
    }

    pub(super) fn is_expired(&self, now: Timestamp, expiration_ms: i64) -> bool {
        self.transaction.is_none() && now.ms_since(self.last_timestamp) >= expiration_ms
    }
}
