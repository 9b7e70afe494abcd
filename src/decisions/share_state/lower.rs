//! Drops the part of a share partition's state whose records were lost. [`machine::own_logs`] explains the rule.
//!
//! A leader reads the state before it delivers any record, and that read first lowers the state if necessary. Its
//! reply waits until the lowered state is committed.

use machine::own_logs::{UNSYNCED_EPOCH_TAG, decode_epoch, encode_epoch};
use model::{LeaderEpoch, Offset};
use wire::schema::Tags;

use crate::requests::Decision;
use crate::{Change, SharePartition, SharePartitionKey, StateBatch};

/// The delivery states of records that are finished.
const ACKNOWLEDGED: i8 = 2;
const ARCHIVED: i8 = 4;

/// A share partition whose state was lowered.
#[derive(Debug, PartialEq)]
pub struct Lowered {
    /// The share partition.
    pub key: SharePartitionKey,
    /// The offset up to which the state reached.
    pub from: Offset,
    /// The offset after the last of its records that the log still has.
    pub to: Offset,
}

impl Decision<'_> {
    /// Lowers the state of a share partition if its records were lost.
    pub(crate) fn lower(&mut self, key: &SharePartitionKey) {
        let Some(current) = self.state.partitions.get(key) else { return };
        let Some(epoch) = current.unsynced_epoch else { return };
        let Some(end) = self.logs.end_of_epoch(key.topic_id, key.partition, epoch) else { return };
        let reached = end_of(current.start_offset, &current.batches);
        if reached <= end {
            return;
        }
        // Only a snapshot can lower the start offset or take back an acknowledgement.
        let snapshot = below(current, end).next_snapshot(self.at.wall, self.at.wall);
        self.push(key, Change::Snapshot(snapshot));
        self.lowered.push(Lowered { key: key.clone(), from: reached, to: end });
    }

    /// Returns the tagged fields for a record after which the state reaches up to `end`.
    pub(crate) fn tags_for(&self, key: &SharePartitionKey, end: Offset) -> Tags {
        // The log may be offline, or on another node. If the state ends where it did, its stored epoch still holds.
        let unchanged = self.state.partitions.get(key).filter(|it| end_of(it.start_offset, &it.batches) == end);
        let stored = unchanged.and_then(|it| it.unsynced_epoch);
        tags_of(self.logs.unsynced_epoch(key.topic_id, key.partition, end).or(stored))
    }
}

/// Returns the offset after the last record that a start offset and its batches say anything about.
pub(crate) fn end_of(start_offset: Offset, batches: &[StateBatch]) -> Offset {
    let ends = batches.iter().map(|batch| Offset(batch.last_offset.0.saturating_add(1)));
    ends.fold(start_offset, Offset::max)
}

/// Returns the state of the offsets below `end`.
fn below(state: &SharePartition, end: Offset) -> SharePartition {
    let mut batches = Vec::new();
    let mut finished: i64 = 0;
    for batch in state.batches.iter().filter(|batch| batch.first_offset < end) {
        let last_offset = batch.last_offset.min(end.plus(-1));
        if matches!(batch.delivery_state, ACKNOWLEDGED | ARCHIVED) {
            finished += last_offset.0 - batch.first_offset.0 + 1;
        }
        batches.push(StateBatch { last_offset, ..*batch });
    }
    SharePartition {
        start_offset: state.start_offset.min(end),
        delivery_complete_count: i32::try_from(finished).unwrap_or(-1),
        batches: batches.into(),
        ..state.clone()
    }
}

pub(crate) fn tags_of(unsynced_epoch: Option<LeaderEpoch>) -> Tags {
    let mut tags = Tags::new();
    if let Some(epoch) = unsynced_epoch {
        tags.insert(UNSYNCED_EPOCH_TAG, encode_epoch(epoch).into());
    }
    tags
}

pub(crate) fn unsynced_epoch_in(tags: &Tags) -> Option<LeaderEpoch> {
    decode_epoch(tags.get(&UNSYNCED_EPOCH_TAG)?)
}
