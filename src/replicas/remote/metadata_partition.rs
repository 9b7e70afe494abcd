//! What this broker has read of one partition of `__remote_log_metadata` (`RemotePartitionMetadataStore`).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::batch::{Batch, Batches, payload};
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use tiering::{METADATA_TOPIC, Record, RecordError, RemoteSegments};
use tracing::warn;

/// A batch of metadata is far smaller.
const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;

/// Why the remote segments of a partition are not known, or a change of them was not recorded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MetadataError {
    /// Tiered storage is off on this broker.
    #[error("remote.log.storage.system.enable is false on this broker")]
    Off,
    /// The topic does not exist yet, or this broker is still reading it.
    #[error("the topic __remote_log_metadata has not been read yet")]
    NotReady,
    /// The topic cannot be created or used.
    #[error("the topic __remote_log_metadata cannot be used: {0}")]
    Topic(String),
    /// One of its partitions cannot be read or written.
    #[error("__remote_log_metadata-{0} is not available: {1}")]
    Partition(PartitionIndex, String),
}

/// Where a read of a metadata partition goes on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub offset: Offset,
    /// The leader epoch of the batch before `offset`. It shows whether an unclean election has replaced that batch.
    pub last_epoch: Option<LeaderEpoch>,
}

#[derive(Default)]
pub(super) struct MetadataPartition {
    pub position: Position,
    /// True once the partition has been read to its end.
    pub is_ready: bool,
    /// A partition stays when its last segment is gone, because it says how far segments were deleted.
    pub segments: BTreeMap<(TopicId, PartitionIndex), Arc<RemoteSegments>>,
}

impl MetadataPartition {
    /// Replays the batches from the position on. The last one may be incomplete.
    ///
    /// # Errors
    /// A batch is damaged, or has a record of a later release. The position stays before that batch.
    pub fn replay(&mut self, bytes: &[u8]) -> Result<(), String> {
        for batch in Batches::new(bytes).map_while(Result::ok) {
            if batch.last_offset() < self.position.offset {
                continue;
            }
            let records = decode(&batch).map_err(|error| format!("at offset {}, {error}", batch.base_offset()))?;
            records.into_iter().for_each(|record| self.apply(record));
            self.position = Position { offset: batch.last_offset().plus(1), last_epoch: Some(batch.leader_epoch()) };
        }
        Ok(())
    }

    fn apply(&mut self, record: Record) {
        let key = (record.segment_id().topic_id, record.segment_id().partition.partition);
        Arc::make_mut(self.segments.entry(key).or_default()).apply(record);
    }
}

fn decode(batch: &Batch<'_>) -> Result<Vec<Record>, String> {
    batch.check_crc().map_err(|error| error.to_string())?;
    let mut records = Vec::new();
    if batch.is_control() {
        return Ok(records);
    }
    let payload = payload(batch, MAX_DECOMPRESSED_BYTES).map_err(|error| error.to_string())?;
    for record in payload.records() {
        let record = record.map_err(|error| error.to_string())?;
        match Record::decode(record.value.unwrap_or_default()) {
            Ok(decoded) => records.extend(decoded),
            Err(error @ RecordError::Unknown { .. }) => return Err(error.to_string()),
            Err(error) => {
                let offset = batch.base_offset().plus(record.offset_delta.into());
                warn!(topic = METADATA_TOPIC, %offset, %error, "skipping a record that no broker wrote");
            }
        }
    }
    Ok(records)
}
