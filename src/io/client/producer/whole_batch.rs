//! Sends a batch that another producer has built, without decompressing its records.

use bytes::Bytes;
use model::batch::{Batch, BatchError, BatchSettings, TimestampType, patch_base_offset_and_epoch, patch_max_timestamp};

/// The position of the low byte of the attributes in a batch header.
const ATTRIBUTES_LOW_AT: usize = 22;
/// The position of the producer id, which is followed by the producer epoch and the base sequence.
const PRODUCER_AT: usize = 43;

/// A finished batch for a partition. Its header gets the identity of the producer that sends it.
#[derive(Debug)]
pub struct WholeBatch {
    /// The partition's index.
    pub partition: i32,
    /// One batch, which [`WholeBatch::can_be`] accepts.
    pub bytes: Bytes,
}

impl WholeBatch {
    /// Returns true if a leader accepts the records of `batch` as they are encoded, and keeps their timestamps. A
    /// leader refuses the gaps that compaction leaves, and a LogAppendTime is stored only in the header.
    pub fn can_be(batch: &Batch<'_>) -> bool {
        let has_no_gaps = batch.count() > 0 && batch.count() - 1 == batch.last_offset_delta();
        let has_own_timestamps = batch.timestamp_type() == TimestampType::CreateTime;
        has_no_gaps && has_own_timestamps && !batch.has_delete_horizon() && !batch.is_control()
    }
}

/// Returns a copy of `batch` that belongs to no transaction, with the producer and the sequence number in `settings`.
pub(super) fn adopted(batch: &Batch<'_>, settings: BatchSettings) -> Result<Bytes, BatchError> {
    let mut bytes = batch.bytes().to_vec();
    patch_base_offset_and_epoch(&mut bytes, settings.base_offset, settings.leader_epoch);
    bytes[ATTRIBUTES_LOW_AT] = batch.compression()? as u8;
    let producer = [
        &settings.producer_id.0.to_be_bytes()[..],
        &settings.producer_epoch.0.to_be_bytes(),
        &settings.base_sequence.0.to_be_bytes(),
    ]
    .concat();
    bytes[PRODUCER_AT..][..producer.len()].copy_from_slice(&producer);
    // This call changes no field, but it renews the checksum.
    patch_max_timestamp(&mut bytes, TimestampType::CreateTime, batch.max_timestamp());
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use model::batch::{BatchBuilder, Compression};
    use model::{Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

    use super::*;

    fn batch(producer: i16, settings: BatchSettings) -> Bytes {
        let mut builder = BatchBuilder::new(BatchSettings {
            compression: Compression::Lz4,
            producer_id: ProducerId(producer.into()),
            producer_epoch: ProducerEpoch(producer + 1),
            base_sequence: Sequence(i32::from(producer) + 2),
            ..settings
        });
        builder.append(Some(b"k"), Some(b"v"), &[], Timestamp(9));
        builder.append(None, None, &[], Timestamp(4));
        builder.build().unwrap()
    }

    #[test]
    fn an_adopted_batch_equals_one_that_the_producer_has_built() {
        let plain = BatchSettings::default();
        let foreign = batch(3, BatchSettings { base_offset: Offset(70), is_transactional: true, ..plain });
        let own = BatchSettings {
            producer_id: ProducerId(20),
            producer_epoch: ProducerEpoch(21),
            base_sequence: Sequence(22),
            ..plain
        };
        assert!(WholeBatch::can_be(&Batch::first(&foreign).unwrap()));
        assert_eq!(adopted(&Batch::first(&foreign).unwrap(), own).unwrap(), batch(20, plain));
    }

    #[test]
    fn a_batch_that_a_broker_has_changed_is_not_sent_whole() {
        let plain = BatchSettings::default();
        for settings in [
            BatchSettings { last_offset_delta: Some(2), ..plain },
            BatchSettings { append_time: Some(Timestamp(50)), ..plain },
            BatchSettings { delete_horizon: Some(Timestamp(50)), ..plain },
        ] {
            assert!(!WholeBatch::can_be(&Batch::first(&batch(3, settings)).unwrap()));
        }
    }
}
