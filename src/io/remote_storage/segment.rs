//! What the store needs to know about a segment.

use std::sync::Arc;

use bytes::Bytes;
use host::fs::File;
use model::{LeaderEpoch, NodeId, Offset, Timestamp, TopicId, TopicPartition, Uuid};

/// Identifies one upload of a segment, and so its objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSegment {
    /// The topic's name and the partition's index.
    pub partition: TopicPartition,
    /// The topic's id.
    pub topic_id: TopicId,
    /// The id of this upload (`RemoteLogSegmentId`).
    pub id: Uuid,
    /// The segment's base offset.
    pub start_offset: Offset,
    /// The custom metadata that the upload returned. It may name a different prefix than the configured one.
    pub custom_metadata: Option<Bytes>,
}

/// The content of a sealed segment (`LogSegmentData`), and the facts that its manifest repeats.
#[derive(Clone, Debug)]
pub struct SegmentData {
    /// The `.log` file. It is read piece by piece.
    pub log: Arc<File>,
    /// The number of bytes of `log` that hold batches.
    pub size: u64,
    /// The `.index` file, without preallocated space.
    pub offset_index: Bytes,
    /// The `.timeindex` file, without preallocated space.
    pub time_index: Bytes,
    /// The `.snapshot` file at the next segment's base offset.
    pub producer_snapshot: Bytes,
    /// The leader epochs up to the segment's end, in the format of `leader-epoch-checkpoint`.
    pub leader_epoch_checkpoint: Bytes,
    /// The `.txnindex` file, if there is one.
    pub transaction_index: Option<Bytes>,
    /// The segment's last offset.
    pub end_offset: Offset,
    /// The largest timestamp in the segment.
    pub max_timestamp: Timestamp,
    /// The broker that copies the segment.
    pub broker_id: NodeId,
    /// When the copy started.
    pub event_timestamp: Timestamp,
    /// The segment's leader epochs, each with its first offset in the segment.
    pub leader_epochs: Vec<(LeaderEpoch, Offset)>,
}

/// The files that are stored beside a segment's batches (`RemoteStorageManager.IndexType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum IndexKind {
    /// [`SegmentData::offset_index`].
    Offset,
    /// [`SegmentData::time_index`].
    Time,
    /// [`SegmentData::producer_snapshot`].
    ProducerSnapshot,
    /// [`SegmentData::leader_epoch_checkpoint`].
    LeaderEpoch,
    /// [`SegmentData::transaction_index`].
    Transaction,
}
