//! Decides which remote segments the leader deletes (`RLMExpirationTask`).
//!
//! Deletion takes two steps, so that no reader is sent to a segment that is gone. The leader first raises the log start
//! offset to [`retained_start`]. It then looks at the log again, and deletes the segments that are [`deletable`].
//!
//! After an unclean election, the store may have segments whose records are not in the log (see [`lost_history`]). They
//! may be the only copy of acknowledged records, so they are also kept until their retention ends.
//!
//! An unfinished upload that its own broker has not deleted also stays until its retention ends, as in Kafka, because
//! it may only *look* abandoned. This cluster may be a clone, started from a disk snapshot, that shares the store with
//! the original cluster. The original may have finished the upload since the snapshot, and need its objects.

use std::sync::Arc;

use model::{LeaderEpoch, Offset, Timestamp};
use sorting::Collect as _;

use crate::lineage::{Lineage, LiveSegment};
use crate::segment::{SegmentMetadata, SegmentState};
use crate::segments::RemoteSegments;

/// The state of the leader's log. Read it first, and the [`RemoteSegments`] second. In the opposite order, a segment
/// could be uploaded and deleted from the disk between the two reads, and would seem to be in neither tier.
#[derive(Clone, Debug)]
pub struct LeaderLog {
    /// Its leader epochs.
    pub lineage: Lineage,
    /// The epoch in which this broker leads.
    pub leader_epoch: LeaderEpoch,
    /// The log start offset.
    pub start: Offset,
    /// The first offset on the disk; not below `start`.
    pub local_start: Offset,
    /// True if all replicas are in the ISR. They then agree with the leader's log, so no election can bring back a
    /// diverged log that needs other remote segments.
    pub is_fully_replicated: bool,
}

/// The retention limits for both tiers together. A negative value means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// `retention.ms`.
    pub ms: i64,
    /// `retention.bytes`.
    pub bytes: i64,
}

impl Retention {
    /// Returns true if retention has ended for a segment: either it is older than `retention.ms`, or the data after it
    /// (`newer_bytes`) amounts to at least `retention.bytes`.
    fn is_due(self, segment: &SegmentMetadata, newer_bytes: u64, now: Timestamp) -> bool {
        let by_time = self.ms >= 0 && now.ms_since(segment.max_timestamp) > self.ms;
        by_time || u64::try_from(self.bytes).is_ok_and(|limit| newer_bytes >= limit)
    }
}

/// Returns the offset to which retention raises the log start offset. An earlier leader may have deleted remote
/// segments that this replica still counts as part of its log, so the result also lies past such segments.
/// `only_local_size` is the size of the segments that have not been uploaded.
pub fn retained_start(
    segments: &RemoteSegments,
    log: &LeaderLog,
    retention: Retention,
    only_local_size: u64,
    now: Timestamp,
) -> Offset {
    if segments.all().any(|it| it.state == SegmentState::CopyFinished && is_of_unknown_lineage(it, log)) {
        return log.start;
    }
    let live: Vec<LiveSegment> = segments.live_from(&log.lineage, log.start).collect();
    let first_stored = live.first().map_or(log.local_start, |first| first.first_offset.min(log.local_start));
    // The first offsets of the log may be in neither tier. Move the start past them only if the metadata shows that
    // they were deleted. Otherwise their metadata may have been lost, and may yet be restored.
    let mut start = first_stored.min(segments.deleted_end()).max(log.start);
    let mut remaining = only_local_size + live.iter().map(used_size).sum::<u64>();
    for segment in &live {
        if segment.first_offset > start.max(log.local_start) {
            // The records before this segment are only on the disk. Their age is not known here, so do not expire them.
            break;
        }
        remaining -= used_size(segment);
        if !retention.is_due(&segment.metadata, remaining, now) {
            break;
        }
        start = segment.last_offset.plus(1);
    }
    debug_assert!(start >= log.start, "retention should not lower the log start offset");
    start
}

/// Returns the first offset of the log that is in neither tier, if there is one.
pub fn first_lost(segments: &RemoteSegments, log: &LeaderLog) -> Option<Offset> {
    Some(segments.first_missing(&log.lineage, log.start)).filter(|offset| *offset < log.local_start)
}

/// Returns the finished segments of earlier leaders that share no record with the log, ordered by end offset. Such
/// segments are left behind by an unclean election, or by the loss of the only replica's disk.
pub fn lost_history<'a>(
    segments: &'a RemoteSegments,
    log: &LeaderLog,
) -> impl DoubleEndedIterator<Item = &'a Arc<SegmentMetadata>> {
    segments.all().filter(|segment| segment.state == SegmentState::CopyFinished && is_outside_log(segment, log))
}

/// Returns true if an earlier leader wrote the segment, and the log has none of its records. A segment that lies wholly
/// below the log start offset does not count.
fn is_outside_log(segment: &SegmentMetadata, log: &LeaderLog) -> bool {
    segment.end_offset >= log.start
        && newest_epoch(segment) < Some(log.leader_epoch)
        && log.lineage.last_shared(segment) < Some(log.start)
        && !is_of_unknown_lineage(segment, log)
}

/// Returns the segments that no replica needs, and that retention does not keep.
pub fn deletable(
    segments: &RemoteSegments,
    log: &LeaderLog,
    retention: Retention,
    only_local_size: u64,
    now: Timestamp,
) -> Vec<Arc<SegmentMetadata>> {
    let mut deletable = Vec::from_iter(segments.all().filter(|segment| is_deletable(segment, log)).cloned());
    let undeleted = segments.all().filter(|segment| segment.state != SegmentState::DeleteStarted);
    let mut lost = undeleted.filter(|segment| is_outside_log(segment, log)).rev().peekable();
    if log.is_fully_replicated && lost.peek().is_some() {
        // For `retention.bytes`, treat the segments that share no record with the log as older than the whole log. They
        // then expire first, and their size never causes a record of the log to be deleted.
        let live = segments.live_from(&log.lineage, log.start);
        let mut newer_bytes = only_local_size + live.map(|segment| used_size(&segment)).sum::<u64>();
        for segment in lost {
            if retention.is_due(segment, newer_bytes, now) {
                deletable.push(segment.clone());
            }
            if segment.state == SegmentState::CopyFinished {
                newer_bytes += segment.size;
            }
        }
    }
    debug_assert!(
        deletable.is_empty() || {
            let ids = deletable.iter().map(|segment| segment.id.id).collect_set();
            segments.live_from(&log.lineage, log.start).all(|live| !ids.contains(&live.metadata.id.id))
        },
        "no segment should be deleted that readers are served from"
    );
    deletable
}

fn newest_epoch(segment: &SegmentMetadata) -> Option<LeaderEpoch> {
    segment.leader_epochs.last().map(|(epoch, _)| *epoch)
}

/// Returns true if the segment's deletion has begun. Also returns true if the log start offset has passed the segment,
/// unless a later leader wrote it.
fn is_deletable(segment: &SegmentMetadata, log: &LeaderLog) -> bool {
    if segment.state == SegmentState::DeleteStarted {
        return true;
    }
    let is_of_later_leader = newest_epoch(segment) > Some(log.leader_epoch);
    !is_of_later_leader && segment.end_offset < log.start
}

/// Returns true if we cannot tell whether the segment belongs to the log, because the log knows no leader epoch for
/// some of the segment's offsets. This happens, for example, after the log has lost its `leader-epoch-checkpoint`.
fn is_of_unknown_lineage(segment: &SegmentMetadata, log: &LeaderLog) -> bool {
    let first = segment.start_offset.max(log.start);
    first <= segment.end_offset
        && log.lineage.start().is_none_or(|known| first < known)
        && log.lineage.last_shared(segment).is_none()
}

/// Estimates the size of the part of a segment from `first_offset` to `last_offset`. Summing whole segments instead
/// would count records twice where segments overlap.
fn used_size(segment: &LiveSegment) -> u64 {
    let count = |first: Offset, last: Offset| (last.0 - first.0) as u128 + 1;
    let whole = count(segment.metadata.start_offset, segment.metadata.end_offset);
    (u128::from(segment.metadata.size) * count(segment.first_offset, segment.last_offset) / whole) as u64
}
