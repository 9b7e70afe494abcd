//! Lowers the committed offsets whose records were lost. [`machine::own_logs`] explains the rule.
//!
//! Whatever finds such an offset only sets the group's [`Timer::Lowering`], which writes the records. If the log
//! rejects them, the timer fires again. Until they are committed, a fetch of the offset gets
//! COORDINATOR_LOAD_IN_PROGRESS. So no consumer starts from the old offset, and other groups are not held up.
//!
//! An offset in an open transaction is lowered when the transaction has committed.

use machine::own_logs::{UNSYNCED_EPOCH_TAG, encode_epoch};
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, ProducerId, Timestamp, TopicPartition};

use super::{COPY_TAG, CommittedOffset, LASTING_USE_TAG};
use crate::records::{OffsetCommitKey, OffsetCommitValue};
use crate::timers::Timer;
use crate::{Decision, Effect, FetchedTopic, GroupId, Groups, Map, OffsetFetch, Record, State};

/// A committed offset that was lowered.
#[derive(Debug, PartialEq)]
pub struct LoweredOffset {
    /// The partition.
    pub at: TopicPartition,
    /// The offset that the group had committed.
    pub from: Offset,
    /// The offset after the last of its records that the log still has.
    pub to: Offset,
}

impl Groups {
    /// Adds the unsynced epoch to a new commit, if a power cut could take the record before the committed offset.
    pub(super) fn add_unsynced_epoch(&self, key: &OffsetCommitKey, value: &mut OffsetCommitValue) {
        // The record of an offset with its own expiry time has no tagged fields.
        if value.expire_timestamp.0 != -1 {
            return;
        }
        let mut topic_id = value.topic_id;
        if topic_id.is_zero() {
            let Some(topic) = self.cluster.topic(&key.topic) else { return };
            topic_id = topic.id;
        }
        if let Some(epoch) = self.logs.unsynced_epoch(topic_id, key.partition, value.offset) {
            // The epoch says nothing about a later topic of the same name.
            value.topic_id = topic_id;
            value.unknown_tags.insert(UNSYNCED_EPOCH_TAG, encode_epoch(epoch).into());
        }
    }

    /// Schedules the lowering for each group that needs it.
    pub(crate) fn find_lost_offsets(&mut self, state: &State, now: Timestamp) {
        for (group, topics) in &state.offsets.committed {
            let mut offsets = topics.values().flat_map(Map::iter);
            if offsets.any(|(partition, committed)| self.lowered(*partition, committed).is_some()) {
                self.timers.set_if_absent(group, Timer::Lowering, now);
            }
        }
    }

    /// Schedules the lowering at the end of a producer's transaction. A commit may bring in a pending offset whose
    /// records were lost. An abort leaves the earlier offset, whose lowering may have waited for the transaction.
    pub(crate) fn find_lost_offsets_of_transaction(&mut self, state: &State, now: Timestamp, producer: ProducerId) {
        for (group, topics) in state.offsets.pending.get(&producer).into_iter().flatten() {
            for (topic, partitions) in topics {
                for (partition, pending) in partitions {
                    let is_lost = |offset| self.lowered(*partition, offset).is_some();
                    if is_lost(pending) || state.offsets.get(group, topic, *partition).is_some_and(is_lost) {
                        self.timers.set_if_absent(group, Timer::Lowering, now);
                    }
                }
            }
        }
    }

    /// Answers an OffsetFetch, unless one of the offsets has yet to be lowered. The logs are checked for each request,
    /// because this node may have begun to lead a partition at any time after the coordinator has loaded.
    pub(crate) fn checked_offset_fetch(
        &mut self,
        state: &State,
        now: Timestamp,
        request: &OffsetFetch,
    ) -> Result<Vec<FetchedTopic>, ErrorCode> {
        let topics = self.offset_fetch(state, request)?;
        for topic in &topics {
            for fetched in topic.partitions.iter().filter(|fetched| fetched.offset >= Offset(0)) {
                let Some(committed) = state.offsets.get(&request.group, &topic.name, fetched.index) else { continue };
                if self.lowered(fetched.index, committed).is_some() {
                    self.timers.set_if_absent(&request.group.as_str().into(), Timer::Lowering, now);
                    return Err(ErrorCode::CoordinatorLoadInProgress);
                }
            }
        }
        Ok(topics)
    }

    /// Lowers each offset of a group whose records were lost.
    pub(crate) fn lower_offsets(&self, state: &State, group: &GroupId, out: &mut Decision) {
        let mut lowered = Vec::new();
        for (topic, partitions) in state.offsets.of_group(group).into_iter().flatten() {
            for (partition, committed) in partitions {
                let Some(to) = self.lowered(*partition, committed) else { continue };
                let topic = topic.clone();
                let partition = *partition;
                let key = OffsetCommitKey { group: group.to_string(), topic, partition, ..Default::default() };
                if self.would_override_transaction(state, &key, to) {
                    continue;
                }
                let is_in_lasting_use = state.offsets.is_in_lasting_use(&key, committed.committed_at);
                let at = TopicPartition { topic: key.topic.clone(), partition };
                out.records.push(Record::OffsetCommit(key, Some(lowered_value(committed, to, is_in_lasting_use))));
                lowered.push(LoweredOffset { at, from: committed.offset, to });
            }
        }
        if !lowered.is_empty() {
            out.effects.push(Effect::ReportLowered(group.clone(), lowered));
        }
    }

    /// Returns the offset to which a commit must be lowered, or `None` if the log is not known to have lost its records.
    fn lowered(&self, partition: PartitionIndex, committed: &CommittedOffset) -> Option<Offset> {
        let end = self.logs.end_of_epoch(committed.topic_id, partition, committed.unsynced_epoch?)?;
        (end < committed.offset).then_some(end)
    }

    /// Returns true if a commit of `offset` must wait for the end of a transaction. A new commit wins over all pending
    /// ones, which is right only if they would be lowered to the same offset.
    fn would_override_transaction(&self, state: &State, key: &OffsetCommitKey, offset: Offset) -> bool {
        let mut pending = state.offsets.pending_offsets(key);
        pending.any(|pending| self.lowered(key.partition, pending) != Some(offset))
    }
}

/// Returns a commit with a lower offset. It keeps its time, because the group has done nothing. It loses the client's
/// leader epoch, which is that of a lost record.
fn lowered_value(committed: &CommittedOffset, offset: Offset, is_in_lasting_use: bool) -> OffsetCommitValue {
    let mut value = OffsetCommitValue {
        offset,
        leader_epoch: LeaderEpoch::NONE,
        metadata: committed.metadata.to_string(),
        commit_timestamp: committed.committed_at,
        topic_id: committed.topic_id,
        ..Default::default()
    };
    // The remaining records may not be synced either.
    if let Some(epoch) = committed.unsynced_epoch {
        value.unknown_tags.insert(UNSYNCED_EPOCH_TAG, encode_epoch(epoch).into());
    }
    if committed.is_copy {
        value.unknown_tags.insert(COPY_TAG, Default::default());
    }
    if is_in_lasting_use {
        value.unknown_tags.insert(LASTING_USE_TAG, Default::default());
    }
    value
}
