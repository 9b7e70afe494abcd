//! Which remote segments the leader deletes (`RLMExpirationTask`).
//!
//! It takes two steps, so that no reader is sent to a segment that is gone: the leader first raises the log start
//! offset to [`retained_start`], and then deletes what is [`deletable`] in the log as it is then.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{LeaderEpoch, Offset, Timestamp};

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
        let by_time = retention.ms >= 0 && now.ms_since(segment.metadata.max_timestamp) > retention.ms;
        let by_size = u64::try_from(retention.bytes).is_ok_and(|limit| remaining >= limit);
        if !by_time && !by_size {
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

/// Returns the segments that no replica needs.
pub fn deletable(segments: &RemoteSegments, log: &LeaderLog) -> Vec<Arc<SegmentMetadata>> {
    let deletable = Vec::from_iter(segments.all().filter(|segment| is_deletable(segment, segments, log)).cloned());
    debug_assert!(
        deletable.is_empty() || {
            let ids = BTreeSet::from_iter(deletable.iter().map(|segment| segment.id.id));
            segments.live_from(&log.lineage, log.start).all(|live| !ids.contains(&live.metadata.id.id))
        },
        "no segment should be deleted that readers are served from"
    );
    deletable
}

fn is_deletable(segment: &SegmentMetadata, segments: &RemoteSegments, log: &LeaderLog) -> bool {
    let newest_epoch = segment.leader_epochs.last().map(|(epoch, _)| *epoch);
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
    if is_of_unknown_lineage(segment, log) {
        return false;
    }
    let shared = log.lineage.shared_with(segment);
    let has_other_records = shared.is_none_or(|(_, last)| last < segment.end_offset);
    if has_other_records && !(log.is_fully_replicated && newest_epoch < Some(log.leader_epoch)) {
        return false;
    }
    match shared.filter(|(_, last)| *last >= log.start) {
        None => true,
        // Its uploader may finish it at any moment, and replicas would rely on it until they read of its deletion. So
        // it stays until other segments have its records.
        Some((first, last)) => {
            segment.state == SegmentState::CopyStarted
                && segments.first_missing(&log.lineage, first.max(log.start)) > last
        }
    }
}

/// Returns true if the segment has offsets of the log whose epochs the log does not know, as after the loss of its
/// `leader-epoch-checkpoint`.
fn is_of_unknown_lineage(segment: &SegmentMetadata, log: &LeaderLog) -> bool {
    let first = segment.start_offset.max(log.start);
    first <= segment.end_offset && log.lineage.start().is_none_or(|known| first < known)
}

/// Estimates the bytes between the first and the last offset, so that records in two segments count once.
fn used_size(segment: &LiveSegment) -> u64 {
    let count = |first: Offset, last: Offset| (last.0 - first.0) as u128 + 1;
    let whole = count(segment.metadata.start_offset, segment.metadata.end_offset);
    (u128::from(segment.metadata.size) * count(segment.first_offset, segment.last_offset) / whole) as u64
}
