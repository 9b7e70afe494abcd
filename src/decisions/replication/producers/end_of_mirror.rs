//! The stop record: the batch that a mirror appends to a partition when it stops copying it from the source cluster.
//! The producer ids before this batch come from the source cluster. This cluster hands out the same ids to other
//! producers, so the stop record clears the producer state, to keep the two from being confused.
//!
//! The stop record is a control batch without a producer id. Its base sequence field holds the distance from the
//! leader's log start offset to the batch.

use bytes::Bytes;
use model::batch::{BatchBuilder, BatchError, BatchSettings, ControlRecordType};
use model::{Offset, Sequence, Timestamp};

use super::Producers;
use crate::validate::BatchInfo;

/// The control record type of a stop record. Clients and Apache Kafka skip records of this type.
pub const END_OF_MIRROR: ControlRecordType = ControlRecordType::Unknown(0x4f6d);

/// Builds the stop record to append at `offset`, in a log that starts at `start`.
///
/// # Errors
/// Those of [`BatchBuilder::build`].
pub fn end_of_mirror(start: Offset, offset: Offset, timestamp: Timestamp) -> Result<Bytes, BatchError> {
    let base_sequence = (offset.0 - start.0).try_into().map_or(Sequence::NONE, Sequence);
    let mut batch = BatchBuilder::new(BatchSettings { is_control: true, base_sequence, ..BatchSettings::default() });
    // Make the value as long as a transaction marker's, because some readers parse every control record as a marker.
    batch.append(Some(&END_OF_MIRROR.key()), Some(&[0; 6]), &[], timestamp);
    batch.build()
}

impl Producers {
    /// Applies the stop record that ends the mirroring of a partition. Forgets all producers, except those with an open
    /// transaction that still has records in the leader's log.
    ///
    /// The leader aborts the open transactions that it knows of before it appends the stop record. But if it has
    /// deleted all records of a transaction, it may not know that transaction, although this replica still does. Such a
    /// transaction is dropped here. One that still has records must stay open, or those records would appear committed.
    pub(super) fn end_mirror(&mut self, batch: &BatchInfo, offset: Offset) {
        let start = if batch.base_sequence.0 < 0 { Offset(0) } else { offset.plus(-i64::from(batch.base_sequence.0)) };
        self.producers.retain(|_, entry| {
            entry.transaction.is_some() && entry.batches.last().is_none_or(|last| last.last_offset >= start)
        });
        self.ongoing.retain(|_, id| self.producers.contains_key(id));
    }
}
