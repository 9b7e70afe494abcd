//! The batch that ends a mirror's copy. The producer ids before it are another cluster's, and this one gives them too.
//!
//! It is a control batch without a producer id. Its base sequence is its distance from its leader's log start offset.

use bytes::Bytes;
use model::batch::{BatchBuilder, BatchError, BatchSettings, ControlRecordType};
use model::{Offset, Sequence, Timestamp};

use super::Producers;
use crate::validate::BatchInfo;

/// The type of its record. Clients and Apache Kafka skip it.
pub const END_OF_MIRROR: ControlRecordType = ControlRecordType::Unknown(0x4f6d);

/// Builds the batch for `offset`, in a log that begins at `start`.
///
/// # Errors
/// Those of [`BatchBuilder::build`].
pub fn end_of_mirror(start: Offset, offset: Offset, timestamp: Timestamp) -> Result<Bytes, BatchError> {
    let base_sequence = (offset.0 - start.0).try_into().map_or(Sequence::NONE, Sequence);
    let mut batch = BatchBuilder::new(BatchSettings { is_control: true, base_sequence, ..BatchSettings::default() });
    // As long as a marker's value, for readers that take each control record for one.
    batch.append(Some(&END_OF_MIRROR.key()), Some(&[0; 6]), &[], timestamp);
    batch.build()
}

impl Producers {
    /// The leader has aborted the transactions that it knew. It may not have known one whose records are all deleted.
    /// Any other stays open, or its records would pass for committed.
    pub(super) fn end_mirror(&mut self, batch: &BatchInfo, offset: Offset) {
        let start = if batch.base_sequence.0 < 0 { Offset(0) } else { offset.plus(-i64::from(batch.base_sequence.0)) };
        self.producers.retain(|_, entry| {
            entry.transaction.is_some() && entry.batches.last().is_none_or(|last| last.last_offset >= start)
        });
        self.ongoing.retain(|_, id| self.producers.contains_key(id));
    }
}
