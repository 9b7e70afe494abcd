//! Records of `__remote_log_metadata` and their encoding (`RemoteLogMetadataSerde`). They have no keys.

use bytes::{Buf, Bytes, BytesMut};
use model::{LeaderEpoch, NodeId, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition, own_tags};
use sorting::{Collect as _, Order as _};
use wire::schema::{DecodeError, EncodeError, Message, read_varint, write_varint};

use crate::records::{
    RemoteLogSegmentIdEntry, RemoteLogSegmentMetadataRecord, RemoteLogSegmentMetadataUpdateRecord,
    SegmentLeaderEpochEntry, TopicIdPartitionEntry,
};
use crate::segment::{SegmentId, SegmentMetadata, SegmentState};

/// The topic that holds the records.
pub const METADATA_TOPIC: &str = "__remote_log_metadata";

pub(crate) const FRAME_VERSION: u32 = 1;
const SEGMENT: u32 = <RemoteLogSegmentMetadataRecord as Message>::LAYOUT.key as u32;
const UPDATE: u32 = <RemoteLogSegmentMetadataUpdateRecord as Message>::LAYOUT.key as u32;
/// Kafka defines a record for the deletion of a partition, but never writes it. See [`crate::StoreClaim`].
pub(crate) const PARTITION_DELETE: u32 = 2;
/// The tag of [`SegmentMetadata::later_epoch`]. Kafka's own tags count up from 0, and it ignores others.
const LATER_EPOCH_TAG: u32 = own_tags::LATER_EPOCH.cast_unsigned();

/// A change of a remote segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// An upload begins.
    Segment(SegmentMetadata),
    /// A segment enters another state.
    Update(SegmentUpdate),
}

/// A new state of a segment (`RemoteLogSegmentMetadataUpdate`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentUpdate {
    /// The segment.
    pub id: SegmentId,
    /// The broker that writes the record.
    pub broker: NodeId,
    /// When it does so.
    pub event_timestamp: Timestamp,
    /// Replaces the segment's custom metadata.
    pub custom_metadata: Option<Bytes>,
    /// The new state.
    pub state: SegmentState,
}

/// A record that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record's type or version is unknown, perhaps because a later release wrote it. Skipping the record is not
    /// safe, because it may change a segment.
    #[error("the record type {key} in version {version} is unknown")]
    Unknown {
        /// The record type.
        key: u32,
        /// Its version.
        version: u32,
    },
    /// The bytes cannot be decoded. No broker writes such a record.
    #[error("the record is malformed: {0}")]
    Malformed(#[from] DecodeError),
    /// A field has a value that no broker writes.
    #[error("the record has an invalid {0}")]
    Invalid(&'static str),
}

impl Record {
    /// Returns the record by which `broker` moves `segment` to `state`.
    pub fn update(segment: &SegmentMetadata, state: SegmentState, broker: NodeId, now: Timestamp) -> Self {
        let (id, custom_metadata) = (segment.id.clone(), segment.custom_metadata.clone());
        Self::Update(SegmentUpdate { id, broker, event_timestamp: now, custom_metadata, state })
    }

    /// Returns the segment that the record is about.
    pub fn segment_id(&self) -> &SegmentId {
        match self {
            Self::Segment(segment) => &segment.id,
            Self::Update(update) => &update.id,
        }
    }

    /// Encodes the record's value.
    ///
    /// # Errors
    /// A field is too long.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut out = BytesMut::new();
        let key = if matches!(self, Self::Segment(_)) { SEGMENT } else { UPDATE };
        for number in [FRAME_VERSION, key, 0] {
            write_varint(&mut out, number);
        }
        match self {
            Self::Segment(segment) => encode_segment(segment).encode_body(&mut out, 0)?,
            Self::Update(update) => RemoteLogSegmentMetadataUpdateRecord {
                remote_log_segment_id: encode_id(&update.id),
                broker_id: update.broker.0,
                event_timestamp_ms: update.event_timestamp,
                custom_metadata: update.custom_metadata.clone(),
                remote_log_segment_state: update.state as i8,
                ..Default::default()
            }
            .encode_body(&mut out, 0)?,
        }
        Ok(out.freeze())
    }

    /// Decodes a record's value. Returns `None` for a record that changes no segment.
    ///
    /// # Errors
    /// See [`RecordError`].
    pub fn decode(value: &[u8]) -> Result<Option<Self>, RecordError> {
        let input = &mut Bytes::copy_from_slice(value);
        if read_varint(input)? != FRAME_VERSION {
            return Err(RecordError::Invalid("frame version"));
        }
        Ok(match (read_varint(input)?, read_varint(input)?) {
            (SEGMENT, 0) => Some(Self::Segment(decode_segment(Message::decode_body(input, 0)?)?)),
            (UPDATE, 0) => {
                let record = RemoteLogSegmentMetadataUpdateRecord::decode_body(input, 0)?;
                Some(Self::Update(SegmentUpdate {
                    id: decode_id(record.remote_log_segment_id)?,
                    broker: NodeId(record.broker_id),
                    event_timestamp: record.event_timestamp_ms,
                    custom_metadata: record.custom_metadata,
                    state: decode_state(record.remote_log_segment_state)?,
                }))
            }
            (PARTITION_DELETE, 0) => None,
            (key, version) => return Err(RecordError::Unknown { key, version }),
        })
    }
}

/// Returns the key that decides which partition of [`METADATA_TOPIC`] holds the metadata of a tiered partition
/// (`RemoteLogMetadataTopicPartitioner`). The key is Java's `Objects.hash` of the two halves of the topic id and the
/// partition index. It is hashed like a record key.
pub fn partitioning_key(topic: TopicId, partition: PartitionIndex) -> [u8; 4] {
    let (high, low) = topic.0.as_u64_pair();
    let fold = |half: u64| (half ^ (half >> 32)) as u32;
    let parts = [fold(low), fold(high), partition.0 as u32];
    parts.into_iter().fold(1u32, |hash, part| hash.wrapping_mul(31).wrapping_add(part)).to_be_bytes()
}

fn encode_id(id: &SegmentId) -> RemoteLogSegmentIdEntry {
    let (name, partition) = (id.partition.topic.to_string(), id.partition.partition);
    let topic_id_partition = TopicIdPartitionEntry { name, id: id.topic_id, partition, ..Default::default() };
    RemoteLogSegmentIdEntry { topic_id_partition, id: id.id, ..Default::default() }
}

fn decode_id(entry: RemoteLogSegmentIdEntry) -> Result<SegmentId, RecordError> {
    let TopicIdPartitionEntry { name, id: topic_id, partition, .. } = entry.topic_id_partition;
    // Validate the name, because it becomes a part of the objects' paths in the store.
    TopicName::check(&name).map_err(|_| RecordError::Invalid("topic name"))?;
    Ok(SegmentId { partition: TopicPartition::new(name, partition), topic_id, id: entry.id })
}

fn decode_state(code: i8) -> Result<SegmentState, RecordError> {
    SegmentState::from_code(code).ok_or(RecordError::Invalid("state"))
}

fn encode_segment(segment: &SegmentMetadata) -> RemoteLogSegmentMetadataRecord {
    let epochs = segment.leader_epochs.iter();
    let later_epoch = segment.later_epoch.map(|epoch| (LATER_EPOCH_TAG, Bytes::from_iter(epoch.0.to_be_bytes())));
    RemoteLogSegmentMetadataRecord {
        remote_log_segment_id: encode_id(&segment.id),
        start_offset: segment.start_offset,
        end_offset: segment.end_offset,
        broker_id: segment.broker.0,
        max_timestamp_ms: segment.max_timestamp,
        event_timestamp_ms: segment.event_timestamp,
        segment_leader_epochs: epochs
            .map(|&(leader_epoch, offset)| SegmentLeaderEpochEntry { leader_epoch, offset, ..Default::default() })
            .collect(),
        // `segment.bytes` is an int, so every segment fits.
        segment_size_in_bytes: i32::try_from(segment.size).unwrap_or(i32::MAX),
        custom_metadata: segment.custom_metadata.clone(),
        remote_log_segment_state: segment.state as i8,
        txn_index_empty: segment.txn_index_empty,
        unknown_tags: later_epoch.collect_map(),
    }
}

fn decode_segment(record: RemoteLogSegmentMetadataRecord) -> Result<SegmentMetadata, RecordError> {
    if record.start_offset.0 < 0 || record.end_offset < record.start_offset || record.end_offset.0 == i64::MAX {
        return Err(RecordError::Invalid("range of offsets"));
    }
    let mut leader_epochs: Vec<_> =
        record.segment_leader_epochs.iter().map(|it| (it.leader_epoch, it.offset)).collect();
    leader_epochs.order();
    if leader_epochs.is_empty() || leader_epochs.iter().any(|(_, offset)| offset.0 < 0) {
        return Err(RecordError::Invalid("list of leader epochs"));
    }
    let later_epoch = record.unknown_tags.get(&LATER_EPOCH_TAG).and_then(|value| value.clone().try_get_i32().ok());
    Ok(SegmentMetadata {
        id: decode_id(record.remote_log_segment_id)?,
        start_offset: record.start_offset,
        end_offset: record.end_offset,
        max_timestamp: record.max_timestamp_ms,
        broker: NodeId(record.broker_id),
        event_timestamp: record.event_timestamp_ms,
        leader_epochs,
        later_epoch: later_epoch.map(LeaderEpoch),
        size: u64::try_from(record.segment_size_in_bytes).map_err(|_| RecordError::Invalid("size"))?,
        custom_metadata: record.custom_metadata,
        state: decode_state(record.remote_log_segment_state)?,
        txn_index_empty: record.txn_index_empty,
    })
}
