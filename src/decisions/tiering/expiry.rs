//! Which remote segments the leader deletes (`RLMExpirationTask`).
//!
//! It takes two steps, so that no reader is sent to a segment that is gone: the leader first raises the log start
//! offset to [`retained_start`], and then deletes what is [`deletable`] in the log as it is then.
//!
//! The segments of a [`lost_history`] may be the only copy of acknowledged records, so they too stay until retention is
//! due for them.

use std::sync::Arc;

use model::{LeaderEpoch, Offset, Timestamp};
use sorting::Collect as _;

use crate::lineage::{Lineage, LiveSegment};
use crate::segment::{SegmentMetadata, SegmentState};
use crate::segments::RemoteSegments;

/// The leader's log. It must be read before the [`RemoteSegments`] that it is compared with, so that they include the
/// copy of every segment that has left the disk.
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
    /// True if all replicas are in the ISR, so that no election can bring back another lineage.
    pub is_fully_replicated: bool,
}

/// The limits for both tiers together. A negative limit is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// `retention.ms`.
    pub ms: i64,
    /// `retention.bytes`.
    pub bytes: i64,
}

impl Retention {
    /// Returns true if a segment is too old, or if the `newer_bytes` that would remain are enough.
    fn is_due(self, segment: &SegmentMetadata, newer_bytes: u64, now: Timestamp) -> bool {
        let by_time = self.ms >= 0 && now.ms_since(segment.max_timestamp) > self.ms;
        by_time || u64::try_from(self.bytes).is_ok_and(|limit| newer_bytes >= limit)
    }
}

/// Returns the log start offset after retention. It also passes segments that an earlier leader deleted without this
/// replica learning of it. `only_local_size` is the size of the segments that were not copied.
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
    // Offsets of which the metadata has never heard are not expired: the metadata may be restored.
    let mut start = first_stored.min(segments.deleted_end()).max(log.start);
    let mut remaining = only_local_size + live.iter().map(used_size).sum::<u64>();
    for segment in &live {
        if segment.first_offset > start.max(log.local_start) {
            // The records before it are only on the disk, and their age is not known here.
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

/// Returns the finished segments of earlier leaders of which the log has no record, by their end offsets. An unclean
/// election or the loss of the only disk leaves them behind.
pub fn lost_history<'a>(
    segments: &'a RemoteSegments,
    log: &LeaderLog,
) -> impl DoubleEndedIterator<Item = &'a Arc<SegmentMetadata>> {
    segments.all().filter(|segment| {
        segment.state == SegmentState::CopyFinished
            && segment.end_offset >= log.start
            && newest_epoch(segment) < Some(log.leader_epoch)
            && log.lineage.last_shared(segment) < Some(log.start)
            && !is_of_unknown_lineage(segment, log)
    })
}

/// Returns the segments that no replica needs, and that retention does not keep.
pub fn deletable(
    segments: &RemoteSegments,
    log: &LeaderLog,
    retention: Retention,
    only_local_size: u64,
    now: Timestamp,
) -> Vec<Arc<SegmentMetadata>> {
    let mut deletable = Vec::from_iter(segments.all().filter(|segment| is_deletable(segment, segments, log)).cloned());
    let mut lost = lost_history(segments, log).rev().peekable();
    if log.is_fully_replicated && lost.peek().is_some() {
        // A lost history counts as older than the log, so it never costs the log a record.
        let live = segments.live_from(&log.lineage, log.start);
        let mut newer_bytes = only_local_size + live.map(|segment| used_size(&segment)).sum::<u64>();
        for segment in lost {
            if retention.is_due(segment, newer_bytes, now) {
                deletable.push(segment.clone());
            }
            newer_bytes += segment.size;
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

fn is_deletable(segment: &SegmentMetadata, segments: &RemoteSegments, log: &LeaderLog) -> bool {
    let newest_epoch = newest_epoch(segment);
    if segment.state == SegmentState::DeleteStarted {
        return true;
    }
    if newest_epoch > Some(log.leader_epoch) {
        // A later leader wrote it.
        return false;
    }
    if segment.end_offset < log.start {
        return true;
    }
    if segment.state == SegmentState::CopyFinished || is_of_unknown_lineage(segment, log) {
        return false;
    }
    let last_shared = log.lineage.last_shared(segment);
    let has_other_records = last_shared < Some(segment.end_offset);
    if has_other_records && !(log.is_fully_replicated && newest_epoch < Some(log.leader_epoch)) {
        return false;
    }
    // Its uploader may finish it at any moment, and replicas would rely on it until they read of its deletion. So it
    // stays until other segments have its records.
    last_shared.is_none_or(|last| segments.covers(&log.lineage, segment.start_offset.max(log.start), last))
}

/// Returns true if the segment has offsets of the log whose epochs the log does not know, as after the loss of its
/// `leader-epoch-checkpoint`.
fn is_of_unknown_lineage(segment: &SegmentMetadata, log: &LeaderLog) -> bool {
    let first = segment.start_offset.max(log.start);
    first <= segment.end_offset
        && log.lineage.start().is_none_or(|known| first < known)
        && log.lineage.last_shared(segment).is_none()
}

/// Estimates the bytes between the first and the last offset, so that records in two segments count once.
fn used_size(segment: &LiveSegment) -> u64 {
    let count = |first: Offset, last: Offset| (last.0 - first.0) as u128 + 1;
    let whole = count(segment.metadata.start_offset, segment.metadata.end_offset);
    (u128::from(segment.metadata.size) * count(segment.first_offset, segment.last_offset) / whole) as u64
}
