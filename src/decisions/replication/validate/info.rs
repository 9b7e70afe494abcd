//! The header fields of a validated batch, kept so that later steps need not parse the header again.

use model::batch::{Batch, BatchError, Compression, EndTransactionMarker, TimestampType};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// One batch: its position in a buffer, and its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchInfo {
    /// The position in the buffer, in bytes.
    pub at: usize,
    /// The length in bytes, including the header.
    pub len: usize,
    /// The base offset in the header. It is 0 in a client's batch.
    pub base_offset: Offset,
    /// The leader epoch in the header. It has no meaning in a client's batch.
    pub leader_epoch: LeaderEpoch,
    /// The number of records.
    pub records: i32,
    /// The offset of the last record, relative to the base offset. The batch spans `last_offset_delta + 1` offsets.
    pub last_offset_delta: i32,
    /// The base timestamp.
    pub base_timestamp: Timestamp,
    /// The largest timestamp of its records, or -1.
    pub max_timestamp: Timestamp,
    /// The offset of the first record with the largest timestamp, relative to the base offset. The value is exact only
    /// if [`super::validate()`] has read the records. Otherwise it equals `last_offset_delta`.
    pub offset_of_max_timestamp: i32,
    /// The timestamp type.
    pub timestamp_type: TimestampType,
    /// The producer id, or -1.
    pub producer_id: ProducerId,
    /// The producer epoch, or -1.
    pub producer_epoch: ProducerEpoch,
    /// The sequence number of the first record, or -1.
    pub base_sequence: Sequence,
    /// The sequence number of the last record, or -1.
    pub last_sequence: Sequence,
    /// True if the batch belongs to a transaction.
    pub is_transactional: bool,
    /// True for a control batch.
    pub is_control: bool,
    /// The codec.
    pub compression: Compression,
    /// The transaction marker in a control batch, if it has one.
    pub marker: Option<EndTransactionMarker>,
}

impl BatchInfo {
    /// Reads the header of `batch`, and its marker if it is a control batch. `at` is the batch's position in the
    /// buffer.
    pub fn of(batch: &Batch<'_>, at: usize) -> Result<Self, BatchError> {
        Ok(Self {
            at,
            len: batch.len(),
            base_offset: batch.base_offset(),
            leader_epoch: batch.leader_epoch(),
            records: batch.count(),
            last_offset_delta: batch.last_offset_delta(),
            base_timestamp: batch.base_timestamp(),
            max_timestamp: batch.max_timestamp(),
            offset_of_max_timestamp: batch.last_offset_delta(),
            timestamp_type: batch.timestamp_type(),
            producer_id: batch.producer_id(),
            producer_epoch: batch.producer_epoch(),
            base_sequence: batch.base_sequence(),
            last_sequence: batch.last_sequence(),
            is_transactional: batch.is_transactional(),
            is_control: batch.is_control(),
            compression: batch.compression()?,
            marker: if batch.is_control() { EndTransactionMarker::of(batch)? } else { None },
        })
    }

    /// Returns the number of offsets that the batch spans. Compaction may have left fewer records.
    pub fn offsets(&self) -> i64 {
        i64::from(self.last_offset_delta) + 1
    }

    /// Returns true if the batch is from an idempotent or transactional producer.
    pub fn has_producer(&self) -> bool {
        self.producer_id.is_some()
    }
}
