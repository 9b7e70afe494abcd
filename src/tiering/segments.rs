//! The remote segments of one partition (`RemoteLogMetadataCache`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{LeaderEpoch, Offset, Timestamp, Uuid};

use crate::lineage::{Lineage, LiveSegment};
use crate::record::Record;
use crate::segment::{SegmentMetadata, SegmentState};

/// All segments of a partition that may have objects in the store. They can overlap, because each replica rolls its
/// segments at its own offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteSegments {
    by_end: BTreeMap<(Offset, Uuid), Arc<SegmentMetadata>>,
    ends: BTreeMap<Uuid, Offset>,
    /// No segment has more offsets than this, which bounds a search.
    longest: i64,
    /// The offset after the highest finished segment whose deletion has begun.
    deleted_end: Offset,
    /// The segments whose deletion has begun although their upload never finished.
    abandoned: BTreeSet<Uuid>,
}

impl RemoteSegments {
    /// Replays a record. As in Kafka, one that does not fit the segment's state has no effect.
    pub fn apply(&mut self, record: Record) {
        match record {
            Record::Segment(segment) => {
                if segment.state == SegmentState::CopyStarted && !self.ends.contains_key(&segment.id.id) {
                    self.longest = self.longest.max(segment.end_offset.0 - segment.start_offset.0 + 1);
                    self.ends.insert(segment.id.id, segment.end_offset);
                    self.by_end.insert((segment.end_offset, segment.id.id), Arc::new(segment));
                }
            }
            Record::Update(update) => {
                let Some(key) = self.ends.get(&update.id.id).map(|end| (*end, update.id.id)) else { return };
                let Some(segment) = self.by_end.get_mut(&key).filter(|it| it.state.may_become(update.state)) else {
                    return;
                };
                if (segment.state, update.state) == (SegmentState::CopyFinished, SegmentState::DeleteStarted) {
                    self.deleted_end = self.deleted_end.max(segment.end_offset.plus(1));
                }
                if (segment.state, update.state) == (SegmentState::CopyStarted, SegmentState::DeleteStarted) {
                    self.abandoned.insert(update.id.id);
                }
                if update.state == SegmentState::DeleteFinished {
                    self.abandoned.remove(&update.id.id);
                    self.by_end.remove(&key);
                    self.ends.remove(&update.id.id);
                } else {
                    let segment = Arc::make_mut(segment);
                    (segment.state, segment.custom_metadata) = (update.state, update.custom_metadata);
                    (segment.broker, segment.event_timestamp) = (update.broker, update.event_timestamp);
                }
            }
        }
        debug_assert_eq!(self.by_end.len(), self.ends.len(), "each segment should be found by its end and by its id");
        debug_assert!(self.abandoned.len() <= self.ends.len(), "a deleted segment should be forgotten");
    }

    /// Returns true if an unfinished upload was given up less than `wait_ms` ago. The store may still carry out one of
    /// its requests, so it is too early for the last deletion.
    pub fn is_settling(&self, segment: &SegmentMetadata, wait_ms: u64, now: Timestamp) -> bool {
        self.abandoned.contains(&segment.id.id) && now.ms_since(segment.event_timestamp).unsigned_abs() < wait_ms
    }

    /// Returns true if there is no segment in any state.
    pub fn is_empty(&self) -> bool {
        self.by_end.is_empty()
    }

    /// Returns the offset below which a leader may have deleted records on purpose.
    pub(crate) fn deleted_end(&self) -> Offset {
        self.deleted_end
    }

    /// Returns the segments in all states and of all lineages, by their end offsets.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &Arc<SegmentMetadata>> + ExactSizeIterator {
        self.by_end.values()
    }

    /// Returns the segment with this id, in any state.
    pub fn get(&self, id: Uuid) -> Option<&Arc<SegmentMetadata>> {
        self.by_end.get(&(*self.ends.get(&id)?, id))
    }

    /// Returns the size of the segments that were copied and are not yet deleted (`RemoteLogSizeBytes`).
    pub fn size(&self) -> u64 {
        self.all().filter(|it| it.state != SegmentState::CopyStarted).map(|it| it.size).sum()
    }

    /// Returns the finished segments that have the record of `epoch` at `offset`, by their end offsets. This serves a
    /// follower that has no lineage yet. The records after `offset` may be of another lineage.
    pub fn holding(&self, epoch: LeaderEpoch, offset: Offset) -> impl Iterator<Item = &Arc<SegmentMetadata>> {
        self.finished_around(offset).filter(move |it| it.epoch_at(offset) == Some(epoch))
    }

    /// Returns the segment from which to read the log's record at `offset`. Of several, it is the one that reaches
    /// furthest.
    pub fn find(&self, lineage: &Lineage, offset: Offset) -> Option<LiveSegment> {
        self.live_around(lineage, offset).max_by_key(|it| it.last_offset)
    }

    /// Returns the segments in which a reader finds the log from `offset` on, in order. The `first_offset` of each is
    /// where the reader enters it. That follows the `last_offset` of the one before, unless the store lacks the offsets
    /// between them.
    pub fn live_from<'a>(&'a self, lineage: &'a Lineage, offset: Offset) -> impl Iterator<Item = LiveSegment> + 'a {
        let mut next = offset;
        std::iter::from_fn(move || {
            let found = self.find(lineage, next).or_else(|| self.find(lineage, self.first_above(lineage, next)?))?;
            let first_offset = found.first_offset.max(next);
            next = found.last_offset.plus(1);
            Some(LiveSegment { first_offset, ..found })
        })
    }

    /// Returns the offset up to which local segments may be deleted (`highestOffsetInRemoteStorage`): the store has
    /// every record from `local_start` to there. If it lacks the first, this is the last copied offset below it.
    /// `local_start` must not be below the log start offset.
    ///
    /// Only segments that end in the log count. A follower can start only behind such a segment, so a replica must keep
    /// the records after the last one in case it becomes the leader.
    pub fn highest_offset(&self, lineage: &Lineage, local_start: Offset) -> Option<Offset> {
        let whole_end = |offset| {
            let whole = self.live_around(lineage, offset).filter(|it| it.last_offset == it.metadata.end_offset);
            whole.map(|it| it.last_offset.plus(1)).max()
        };
        let mut first_missing = local_start;
        while let Some(end) = whole_end(first_missing) {
            first_missing = end;
        }
        if first_missing > local_start || self.find(lineage, local_start.plus(-1)).is_some() {
            return Some(first_missing.plus(-1));
        }
        // The epochs below the log start offset are forgotten.
        let below = self.by_end.range(..(local_start, Uuid::ZERO)).rev();
        below.map(|(_, it)| it).find(|it| it.state == SegmentState::CopyFinished).map(|it| it.end_offset)
    }

    /// Returns the first offset of the log, from `offset` on, that no finished segment has.
    pub fn first_missing(&self, lineage: &Lineage, mut offset: Offset) -> Offset {
        while let Some(found) = self.find(lineage, offset) {
            offset = found.last_offset.plus(1);
        }
        offset
    }

    /// Returns the first offset of the log above `offset` that a finished segment has.
    fn first_above(&self, lineage: &Lineage, offset: Offset) -> Option<Offset> {
        let live = self.finished_from(offset).filter_map(|segment| live(lineage, segment));
        live.map(|it| it.first_offset).filter(|first| *first > offset).min()
    }

    /// Returns the finished segments that have the log's record at `offset`.
    fn live_around(&self, lineage: &Lineage, offset: Offset) -> impl Iterator<Item = LiveSegment> {
        let live = self.finished_around(offset).filter_map(move |segment| live(lineage, segment));
        live.filter(move |it| (it.first_offset..=it.last_offset).contains(&offset))
    }

    fn finished_from(&self, offset: Offset) -> impl Iterator<Item = &Arc<SegmentMetadata>> {
        let segments = self.by_end.range((offset, Uuid::ZERO)..).map(|(_, segment)| segment);
        segments.filter(|segment| segment.state == SegmentState::CopyFinished)
    }

    fn finished_around(&self, offset: Offset) -> impl Iterator<Item = &Arc<SegmentMetadata>> {
        let limit = offset.0.saturating_add(self.longest);
        self.finished_from(offset).take_while(move |it| it.end_offset.0 <= limit)
    }
}

fn live(lineage: &Lineage, segment: &Arc<SegmentMetadata>) -> Option<LiveSegment> {
    let (first_offset, last_offset) = lineage.shared_with(segment)?;
    Some(LiveSegment { metadata: segment.clone(), first_offset, last_offset })
}
