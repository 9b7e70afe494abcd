//! What this broker has read of one partition of `__remote_log_metadata` (`RemotePartitionMetadataStore`).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::batch::{Batch, Batches, payload};
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid};
use tiering::counter::{Counter, CounterRecord};
use tiering::{METADATA_TOPIC, Record, RecordError, RemoteSegments, StoreClaim};
use tracing::warn;

use super::error::PartitionError;

/// The limit on the decompressed size of a batch. A real batch of metadata is far smaller.
const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;

/// Where the next read of a metadata partition continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The next offset.
    pub offset: Offset,
    /// The leader epoch of the batch before `offset`. It shows whether an unclean election has replaced that batch.
    pub last_epoch: Option<LeaderEpoch>,
}

#[derive(Default)]
pub(super) struct MetadataPartition {
    pub position: Position,
    /// True once the partition has been read to its end.
    pub is_ready: bool,
    /// The remote segments of each tiered partition. An entry stays after its last segment is gone, because it still
    /// records the offset up to which segments were deleted. The empty entry is removed when its topic is deleted.
    pub segments: BTreeMap<(TopicId, PartitionIndex), Arc<RemoteSegments>>,
    /// The first claim of a store, which is the one that counts (`identity.rs`).
    pub claim: Option<StoreClaim>,
    /// The counter of each claim, by the claim's id (`counter.rs`).
    pub counters: BTreeMap<Uuid, Counter>,
}

/// A decoded record.
enum Entry {
    Segment(Record),
    Claim(StoreClaim),
    Counter(StoreClaim, CounterRecord),
}

impl MetadataPartition {
    /// Applies the metadata batches in `bytes`, from `self.position` on. Ignores an incomplete batch at the end.
    ///
    /// # Errors
    /// A batch is damaged, or has a record that only a later release can read. The position stays before that batch.
    pub fn replay(&mut self, bytes: &[u8]) -> Result<(), PartitionError> {
        for batch in Batches::new(bytes).map_while(Result::ok) {
            if batch.last_offset() < self.position.offset {
                continue;
            }
            let entries = decode(&batch).map_err(|error| PartitionError::At(batch.base_offset(), error.into()))?;
            entries.into_iter().for_each(|entry| self.apply(entry));
            self.position = Position { offset: batch.last_offset().plus(1), last_epoch: Some(batch.leader_epoch()) };
        }
        Ok(())
    }

    fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Segment(record) => {
                let key = (record.segment_id().topic_id, record.segment_id().partition.partition);
                Arc::make_mut(self.segments.entry(key).or_default()).apply(record);
            }
            Entry::Claim(claim) => self.claim = self.claim.or(Some(claim)),
            Entry::Counter(StoreClaim(id), record) => self.counters.entry(id).or_default().apply(record),
        }
    }
}

fn decode(batch: &Batch<'_>) -> Result<Vec<Entry>, PartitionError> {
    batch.check_crc()?;
    let mut entries = Vec::new();
    if batch.is_control() {
        return Ok(entries);
    }
    let payload = payload(batch, MAX_DECOMPRESSED_BYTES)?;
    for record in payload.records() {
        let record = record?;
        let value = record.value.unwrap_or_default();
        match Record::decode(value) {
            Ok(Some(decoded)) => entries.push(Entry::Segment(decoded)),
            Ok(None) => {
                if let Some(claim) = StoreClaim::decode(value) {
                    entries.push(Entry::Claim(claim));
                } else if let Some((claim, record)) = CounterRecord::decode(value) {
                    entries.push(Entry::Counter(claim, record));
                }
            }
            Err(error @ RecordError::Unknown { .. }) => return Err(error.into()),
            Err(error) => {
                let offset = batch.base_offset().plus(record.offset_delta.into());
                warn!(topic = METADATA_TOPIC, %offset, %error, "skipping a record that no broker wrote");
            }
        }
    }
    Ok(entries)
}
