//! The producers in a DescribeProducers response (KIP-664).

use super::Producers;
use model::{Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// The state of a producer on this partition (`DescribeProducersResponse.ProducerState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer id.
    pub producer_id: ProducerId,
    /// The latest producer epoch.
    pub producer_epoch: ProducerEpoch,
    /// The last appended sequence number, or -1.
    pub last_sequence: Sequence,
    /// The largest timestamp of the last batch, or the marker's timestamp if a marker came last.
    pub last_timestamp: Timestamp,
    /// The coordinator epoch of the latest transaction marker, or -1.
    pub coordinator_epoch: i32,
    /// The first offset of the open transaction, or -1.
    pub transaction_start: Offset,
    /// The offset of the producer's last data record in its current epoch, or -1. Compaction keeps the batch at this
    /// offset (`lastRecordsOfActiveProducers`).
    pub last_data_offset: Offset,
}

impl Producers {
    /// Returns all producers that have not expired, ordered by id.
    pub fn active(&self) -> impl Iterator<Item = ActiveProducer> + '_ {
        self.producers.iter().map(|(id, entry)| ActiveProducer {
            producer_id: *id,
            producer_epoch: entry.epoch,
            last_sequence: entry.last_sequence(),
            last_timestamp: entry.last_timestamp,
            coordinator_epoch: entry.coordinator_epoch,
            transaction_start: entry.transaction.unwrap_or(Offset::NONE),
            last_data_offset: entry.last().map_or(Offset::NONE, |last| last.last_offset),
        })
    }
}
