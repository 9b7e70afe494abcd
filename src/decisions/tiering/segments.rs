//! The remote segments of one partition (`RemoteLogMetadataCache`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{LeaderEpoch, Offset, Timestamp, Uuid};

use crate::finished::Finished;
use crate::lineage::{Lineage, LiveSegment};
use crate::record::Record;
use crate::segment::{SegmentMetadata, SegmentState};

/// Whether this broker found a remote segment in the store. The metadata alone does not prove that the segment is
/// there: the broker that uploaded it may have been configured with a different store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sighting {
    /// The store has the segment.
    Present,
    /// The store did not have the segment at this time.
    Absent(Timestamp),
}

/// All segments of a partition that may have objects in the store. Segments that different leaders have uploaded can
/// overlap, because each replica rolls its segments at its own offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemoteSegments {
    by_end: BTreeMap<(Offset, Uuid), Arc<SegmentMetadata>>,
    ends: BTreeMap<Uuid, Offset>,
    pub(crate) finished: Finished,
    /// The results of this broker's own lookups in the store. They are not written to `__remote_log_metadata`.
    sightings: BTreeMap<Uuid, Sighting>,
    /// The offset after the highest finished segment whose deletion has begun.
    deleted_end: Offset,
    /// The segments whose deletion has begun although their upload never finished.
    abandoned: BTreeSet<Uuid>,
}

impl RemoteSegments {
    /// Replays a record. As in Kafka, a record with an invalid state transition is ignored.
    pub fn apply(&mut self, record: Record) {
        match record {
            Record::Segment(segment) => {
                if segment.state == SegmentState::CopyStarted && !self.ends.contains_key(&segment.id.id) {
                    self.ends.insert(segment.id.id, segment.end_offset);
                    self.by_end.insert((segment.end_offset, segment.id.id), Arc::new(segment));
                }
            }
            Record::Update(update) => {
                let Some(key) = self.ends.get(&update.id.id).map(|end| (*end, update.id.id)) else { return };
                let Some(segment) = self.by_end.get_mut(&key).filter(|it| it.state.may_become(update.state)) else {
                    return;
                };
                if update.state == SegmentState::CopyFinished {
                    self.finished.insert(segment);
                }
                if (segment.state, update.state) == (SegmentState::CopyFinished, SegmentState::DeleteStarted) {
                    self.finished.remove(segment);
                    self.deleted_end = self.deleted_end.max(segment.end_offset.plus(1));
                }
                if (segment.state, update.state) == (SegmentState::CopyStarted, SegmentState::DeleteStarted) {
                    self.abandoned.insert(update.id.id);
                }
                if update.state == SegmentState::DeleteFinished {
                    self.abandoned.remove(&update.id.id);
                    self.sightings.remove(&update.id.id);
                    self.by_end.remove(&key);
                    self.ends.remove(&update.id.id);
                } else {
                    let segment = Arc::make_mut(segment);
                    (segment.state, segment.custom_metadata) = (update.state, update.custom_metadata);
                    (segment.broker, segment.event_timestamp) = (update.broker, update.event_timestamp);
                }
            }
        }
        if self.is_empty() {
            // An emptied B-tree keeps its last node, which adds up to 2 kB for each partition.
            *self = Self { deleted_end: self.deleted_end, ..Self::default() };
        }
        debug_assert_eq!(self.by_end.len(), self.ends.len(), "each segment should be found by its end and by its id");
        debug_assert!(self.abandoned.len() <= self.ends.len(), "a deleted segment should be forgotten");
    }

    /// Notes whether this broker's store has a segment.
    pub fn set_sighting(&mut self, id: Uuid, sighting: Sighting) {
        if self.ends.contains_key(&id) {
            self.sightings.insert(id, sighting);
        }
    }

    /// Forgets what was found in the store.
    pub fn forget_sightings(&mut self) {
        self.sightings.clear();
    }

    /// Forgets which segments were found in the store, but not which were absent.
    pub fn forget_found(&mut self) {
        self.sightings.retain(|_, sighting| *sighting != Sighting::Present);
    }

    /// If this broker's latest lookup did not find the segment in the store, returns the time of that lookup.
    pub fn absent_at(&self, segment: &SegmentMetadata) -> Option<Timestamp> {
        match self.sightings.get(&segment.id.id)? {
            Sighting::Present => None,
            Sighting::Absent(time) => Some(*time),
        }
    }

    fn is_seen(&self, segment: &SegmentMetadata) -> bool {
        self.sightings.get(&segment.id.id) == Some(&Sighting::Present)
    }

    /// Returns true if an unfinished upload was abandoned less than `wait_ms` ago. The store may still carry out a
    /// request of that upload and create an object, so it is too early for the final deletion.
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

    /// Returns the finished segments that have a record of `epoch` at `offset`. A follower that knows no leader epochs
    /// yet uses this to find a segment of its leader's log. After `offset`, these segments may diverge from that log.
    pub fn holding(&self, epoch: LeaderEpoch, offset: Offset) -> impl Iterator<Item = &Arc<SegmentMetadata>> {
        self.finished_around(offset).filter(move |it| it.epoch_at(offset) == Some(epoch))
    }

    /// Returns the segment from which to read the log's record at `offset`. If several segments have the record,
    /// returns the one that reaches furthest. A segment that this broker failed to find in the store is chosen only as
    /// a last resort.
    pub fn find(&self, lineage: &Lineage, offset: Offset) -> Option<LiveSegment> {
        self.live_around(lineage, offset).max_by_key(|it| (Reverse(self.absent_at(&it.metadata)), it.last_offset))
    }

    /// Returns the segments that a reader goes through to read the log from `offset` on, in order. The `first_offset`
    /// of each is where the reader enters it. That offset directly follows the previous segment's `last_offset`, unless
    /// the store lacks the offsets in between.
    pub fn live_from<'a>(&'a self, lineage: &'a Lineage, offset: Offset) -> impl Iterator<Item = LiveSegment> + 'a {
        let mut next = offset;
        std::iter::from_fn(move || {
            let after_gap = || self.find(lineage, self.next_start(lineage, next)?);
            let found = self.find(lineage, next).or_else(after_gap)?;
            let first_offset = found.first_offset.max(next);
            next = found.last_offset.plus(1);
            Some(LiveSegment { first_offset, ..found })
        })
    }

    /// Returns the offset up to which the log needs no more uploads (`highestOffsetInRemoteStorage`). The store has
    /// every record from `local_start` to that offset. If the store lacks the record at `local_start`, the result is
    /// the last uploaded offset below `local_start`. `local_start` must not be below the log start offset.
    ///
    /// A remote segment counts only if its last record belongs to the log. A new follower starts its log at the end of
    /// a remote segment, so it cannot use a segment that ends in diverged records. It would have to fetch that
    /// segment's offsets from the leader's disk. Any replica may become the leader, so each must keep those offsets.
    pub fn highest_offset(&self, lineage: &Lineage, local_start: Offset) -> Option<Offset> {
        let first_missing = self.whole_end(lineage, local_start, |segment| self.absent_at(segment).is_none());
        if first_missing > local_start || self.find(lineage, local_start.plus(-1)).is_some() {
            return Some(first_missing.plus(-1));
        }
        // The log has forgotten the epochs below its start offset, so take the last finished segment without comparing
        // epochs.
        let below = self.by_end.range(..(local_start, Uuid::ZERO)).rev();
        below.map(|(_, it)| it).find(|it| it.state == SegmentState::CopyFinished).map(|it| it.end_offset)
    }

    /// Returns the offset below which local segments may be deleted. Unlike [`Self::highest_offset`], this counts only
    /// the remote segments that this broker has seen in its own store.
    pub fn seen_end(&self, lineage: &Lineage, local_start: Offset) -> Offset {
        self.whole_end(lineage, local_start, |segment| self.is_seen(segment))
    }

    /// Returns the remote segments that this broker has yet to find in the store. Considers only segments whose last
    /// record belongs to the log, and is at or after `offset`.
    pub fn unseen(&self, lineage: &Lineage, offset: Offset) -> impl Iterator<Item = Arc<SegmentMetadata>> {
        let live = self.live_around(lineage, offset).chain(self.live_above(lineage, offset));
        live.filter(is_whole).map(|it| it.metadata).filter(|segment| !self.is_seen(segment))
    }

    /// Returns the start of the first segment that has records of the log, but only above `offset`.
    pub fn next_start(&self, lineage: &Lineage, offset: Offset) -> Option<Offset> {
        Some(self.live_above(lineage, offset).next()?.first_offset)
    }

    /// Returns the first offset of the log, from `offset` on, that no finished segment has.
    pub fn first_missing(&self, lineage: &Lineage, mut offset: Offset) -> Offset {
        while let Some(found) = self.find(lineage, offset) {
            offset = found.last_offset.plus(1);
        }
        offset
    }

    /// Follows contiguous segments from `offset` on, and returns the first offset after them. Uses only segments whose
    /// last record belongs to the log, and for which `counts` returns true.
    fn whole_end(&self, lineage: &Lineage, mut offset: Offset, counts: impl Fn(&SegmentMetadata) -> bool) -> Offset {
        loop {
            let whole = self.live_around(lineage, offset).filter(|it| is_whole(it) && counts(&it.metadata));
            let Some(last) = whole.map(|it| it.last_offset).max() else { return offset };
            offset = last.plus(1);
        }
    }

    /// Returns the finished segments of the log that start above `offset`, in order.
    fn live_above(&self, lineage: &Lineage, offset: Offset) -> impl Iterator<Item = LiveSegment> {
        self.finished.between(offset, lineage.end()).filter_map(move |id| live(lineage, self.get(id)?))
    }

    /// Returns the finished segments that have the log's record at `offset`.
    fn live_around(&self, lineage: &Lineage, offset: Offset) -> impl Iterator<Item = LiveSegment> {
        let live = self.finished_around(offset).filter_map(move |segment| live(lineage, segment));
        live.filter(move |it| (it.first_offset..=it.last_offset).contains(&offset))
    }

    fn finished_around(&self, offset: Offset) -> impl Iterator<Item = &Arc<SegmentMetadata>> {
        self.finished.around(offset).filter_map(|id| self.get(id))
    }
}

fn live(lineage: &Lineage, segment: &Arc<SegmentMetadata>) -> Option<LiveSegment> {
    let last_offset = lineage.last_shared(segment)?;
    Some(LiveSegment { metadata: segment.clone(), first_offset: segment.start_offset, last_offset })
}

fn is_whole(segment: &LiveSegment) -> bool {
    segment.last_offset == segment.metadata.end_offset
}
