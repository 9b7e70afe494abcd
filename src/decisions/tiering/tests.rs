//! Tests of the records, the lookups and the decisions.

mod counter;
mod decisions;
mod random;
mod records;

use model::{LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition, Uuid};
use replication::epochs::EpochCache;

use crate::expiry::LeaderLog;
use crate::{Lineage, Record, RemoteSegments, SegmentId, SegmentMetadata, SegmentState};

/// A started upload with ten bytes for each record, whose timestamps are their offsets.
fn segment(id: u64, first: i64, last: i64, epochs: &[(i32, i64)]) -> SegmentMetadata {
    let id = Uuid::from_bytes(u128::from(id).to_be_bytes());
    SegmentMetadata {
        id: SegmentId { partition: TopicPartition::new("t", 0), topic_id: Uuid::from_bytes([7; 16]), id },
        start_offset: Offset(first),
        end_offset: Offset(last),
        max_timestamp: Timestamp(last),
        broker: NodeId(1),
        event_timestamp: Timestamp(0),
        leader_epochs: epochs.iter().map(|(epoch, offset)| (LeaderEpoch(*epoch), Offset(*offset))).collect(),
        later_epoch: None,
        size: 10 * (last - first + 1) as u64,
        custom_metadata: None,
        state: SegmentState::CopyStarted,
        txn_index_empty: true,
    }
}

fn set_state(segments: &mut RemoteSegments, segment: &SegmentMetadata, state: SegmentState) {
    segments.apply(Record::update(segment, state, NodeId(1), Timestamp(0)));
}

fn finished(all: impl IntoIterator<Item = SegmentMetadata>) -> RemoteSegments {
    let mut segments = RemoteSegments::default();
    for segment in all {
        segments.apply(Record::Segment(segment.clone()));
        set_state(&mut segments, &segment, SegmentState::CopyFinished);
    }
    segments
}

/// A fully replicated log whose leader has the last of `epochs`.
fn leader_log(epochs: &[(i32, i64)], start: i64, local_start: i64, end: i64) -> LeaderLog {
    let mut cache = EpochCache::default();
    for (epoch, offset) in epochs {
        cache.assign(LeaderEpoch(*epoch), Offset(*offset));
    }
    cache.truncate_from_start(Offset(start));
    LeaderLog {
        lineage: Lineage::new(&cache, Offset(end)),
        leader_epoch: cache.latest_epoch().unwrap(),
        start: Offset(start),
        local_start: Offset(local_start),
        is_fully_replicated: true,
    }
}
