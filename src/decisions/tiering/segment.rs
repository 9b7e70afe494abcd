//! What is known about one remote segment (`RemoteLogSegmentMetadata`).

use std::fmt;

use bytes::Bytes;
use model::{LeaderEpoch, NodeId, Offset, Timestamp, TopicId, TopicPartition, Uuid};

/// The name of one upload of a segment (`RemoteLogSegmentId`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentId {
    /// The topic's name and the partition's index.
    pub partition: TopicPartition,
    /// The topic's id.
    pub topic_id: TopicId,
    /// A random id. Two uploads of the same offsets have different ids.
    pub id: Uuid,
}

impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.id, self.partition)
    }
}

/// The state of a remote segment (`RemoteLogSegmentState`). A segment goes through the states in this order, except
/// that an abandoned upload skips `CopyFinished`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentState {
    /// Some of its objects may exist.
    CopyStarted = 0,
    /// All of its objects exist. It is read only in this state.
    CopyFinished = 1,
    /// Some of its objects may be gone.
    DeleteStarted = 2,
    /// All of its objects are gone.
    DeleteFinished = 3,
}

impl SegmentState {
    pub(crate) fn from_code(code: i8) -> Option<Self> {
        let all = [Self::CopyStarted, Self::CopyFinished, Self::DeleteStarted, Self::DeleteFinished];
        all.into_iter().find(|state| *state as i8 == code)
    }

    /// Returns true if a segment may go from this state to `next`. A retry repeats a state.
    pub(crate) fn may_become(self, next: Self) -> bool {
        self == next
            || matches!(
                (self, next),
                (Self::CopyStarted, Self::CopyFinished | Self::DeleteStarted)
                    | (Self::CopyFinished, Self::DeleteStarted)
                    | (Self::DeleteStarted, Self::DeleteFinished)
            )
    }
}

/// A segment in the remote store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentMetadata {
    /// Its name.
    pub id: SegmentId,
    /// The segment's base offset.
    pub start_offset: Offset,
    /// The last offset, inclusive: the base offset of the next segment, less one.
    pub end_offset: Offset,
    /// The largest timestamp of its records.
    pub max_timestamp: Timestamp,
    /// The broker that changed its state last.
    pub broker: NodeId,
    /// When its state changed last.
    pub event_timestamp: Timestamp,
    /// Its leader epochs in rising order, each with its first offset in this segment.
    pub leader_epochs: Vec<(LeaderEpoch, Offset)>,
    /// The leader epoch of the uploading broker's last committed record, if it is later than all epochs of this
    /// segment. The records of that epoch were written after this segment's, so a log that has the epoch also shares
    /// all records of this segment. Apache Kafka does not write this field.
    pub later_epoch: Option<LeaderEpoch>,
    /// The size of its `.log` file in bytes, before any compression by the store.
    pub size: u64,
    /// What the store returned for the upload.
    pub custom_metadata: Option<Bytes>,
    /// Its state.
    pub state: SegmentState,
    /// True if no transaction was aborted in it. Kafka before 4.0 always wrote false.
    pub txn_index_empty: bool,
}

impl SegmentMetadata {
    /// Returns the leader epoch of the record at `offset`, if the segment has that offset.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epoch_ranges().find(|(_, first, last)| (*first..=*last).contains(&offset)).map(|(epoch, ..)| epoch)
    }

    /// Returns each epoch that has records in the segment, with its first and last offset.
    pub(crate) fn epoch_ranges(&self) -> impl Iterator<Item = (LeaderEpoch, Offset, Offset)> + '_ {
        let ends = self.leader_epochs.iter().skip(1).map(|(_, next)| next.plus(-1)).chain([self.end_offset]);
        let ranges = self.leader_epochs.iter().zip(ends);
        ranges
            .map(|((epoch, first), last)| (*epoch, self.start_offset.max(*first), self.end_offset.min(last)))
            .filter(|(_, first, last)| first <= last)
    }
}
