//! OffsetCommit and TxnOffsetCommit: validates the committing client and writes the offset records.

use std::sync::Arc;

use model::{ErrorCode, Timestamp};
use wire::schema::Tags;

use super::{COPY_TAG, LASTING_USE_TAG};
use crate::classic::{ClassicGroup, GroupState};
use crate::consumer;
use crate::modern::Committer;
use crate::records::{OffsetCommitKey, OffsetCommitValue};
use crate::streams::TaskFence;
use crate::{
    CommitPartition, CommitTopic, Decision, Group, Groups, OffsetCommit, Record, RejectedOffset, State, TxnOffsetCommit,
};

/// The maximum length of a string in a record, in bytes.
const MAX_STRING_LEN: usize = i16::MAX as usize;

/// An upper bound on the size of an offset's record, excluding its strings and Ottla's tagged fields.
const RECORD_BYTES: usize = 64;
/// An upper bound on what an unsynced epoch and the topic id that it needs add to a record.
const UNSYNCED_EPOCH_BYTES: usize = 32;

/// The partitions for which a client may commit offsets (`CommitPartitionValidator`).
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum CommitValidator {
    /// All partitions.
    All,
    /// The request's epoch, which this variant holds, is older than the member's current epoch. The member may commit
    /// only for partitions that were assigned to it in that epoch or earlier (KIP-1251).
    AssignedUpTo(Arc<consumer::Member>, i32),
    /// Like `AssignedUpTo`, but for a streams group. The member may commit only for the partitions of tasks that it has
    /// held since the request's epoch.
    Tasks(TaskFence),
}

impl Groups {
    pub(crate) fn offset_commit(
        &mut self,
        state: &State,
        now: Timestamp,
        request: OffsetCommit,
        out: &mut Decision,
    ) -> Result<Vec<RejectedOffset>, ErrorCode> {
        let committer = Committer {
            member: &request.member,
            instance: request.instance.as_deref(),
            generation: request.generation,
            transactional: false,
            knows_epochs: request.knows_epochs,
        };
        let unknown_group_error =
            if request.knows_epochs { ErrorCode::GroupIdNotFound } else { ErrorCode::IllegalGeneration };
        let validator = self.validate_commit(state, &request.group, &committer, unknown_group_error)?;
        self.check_partitions(&validator, &request.topics)?;
        self.on_member_commit(now, &request.group, &request.member, out);
        let expires_at = request.retention_ms.map(|retention| Timestamp(out.wall.0.saturating_add(retention)));
        let timestamps = (out.wall, expires_at);
        self.write_offsets(state, &request.group, request.topics, timestamps, out, |key, mut value| {
            if request.is_copy {
                value.unknown_tags.insert(COPY_TAG, Default::default());
            }
            Record::OffsetCommit(key, Some(value))
        })
    }

    pub(crate) fn txn_offset_commit(
        &mut self,
        state: &State,
        request: TxnOffsetCommit,
        out: &mut Decision,
    ) -> Result<Vec<RejectedOffset>, ErrorCode> {
        if request.group.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let committer = Committer {
            member: &request.member,
            instance: request.instance.as_deref(),
            generation: request.generation,
            transactional: true,
            knows_epochs: true,
        };
        let for_client = |error| if request.knows_epochs { error } else { ErrorCode::IllegalGeneration };
        let map_stale = |error| if error == ErrorCode::StaleMemberEpoch { for_client(error) } else { error };
        let unknown_group_error = for_client(ErrorCode::GroupIdNotFound);
        let validator =
            self.validate_commit(state, &request.group, &committer, unknown_group_error).map_err(map_stale)?;
        self.check_partitions(&validator, &request.topics).map_err(map_stale)?;
        let producer = request.producer;
        let timestamps = (out.wall, None);
        self.write_offsets(state, &request.group, request.topics, timestamps, out, |key, value| {
            Record::TxnOffsetCommit(producer, key, value)
        })
    }

    /// Validates the committer. If the group does not exist, the result depends on the committer's generation. With a
    /// generation of 0 or more, the commit fails with `unknown_group_error`. With a negative one, the commit creates a
    /// simple group: a group that only stores offsets.
    fn validate_commit(
        &self,
        state: &State,
        group: &str,
        committer: &Committer<'_>,
        unknown_group_error: ErrorCode,
    ) -> Result<CommitValidator, ErrorCode> {
        match state.group(group) {
            None if committer.generation < 0 => check_classic(None, committer).map(|()| CommitValidator::All),
            None => Err(unknown_group_error),
            Some(Group::Share(_)) => Err(ErrorCode::GroupIdNotFound),
            Some(Group::Classic(_)) => {
                check_classic(self.classic_group(group), committer).map(|()| CommitValidator::All)
            }
            Some(Group::Consumer(group)) => group.check_offset_commit(committer),
            Some(Group::Streams(group)) => group.check_offset_commit(committer),
        }
    }

    /// Validates the commit for each partition. This is needed only if a member commits with an epoch older than
    /// its current one (KIP-1251).
    fn check_partitions(&self, validator: &CommitValidator, topics: &[CommitTopic]) -> Result<(), ErrorCode> {
        if *validator == CommitValidator::All {
            return Ok(());
        }
        for topic in topics {
            let id_by_name = || self.cluster.topic(&topic.name).map(|topic| topic.id).unwrap_or_default();
            let id = if topic.id.is_zero() { id_by_name() } else { topic.id };
            for partition in &topic.partitions {
                if !partition.metadata.as_ref().is_some_and(|text| self.is_too_long(text)) {
                    match validator {
                        CommitValidator::All => {}
                        CommitValidator::AssignedUpTo(member, epoch) => {
                            member.check_assigned_by(*epoch, id, partition.index)?
                        }
                        CommitValidator::Tasks(fence) => fence.check(&topic.name, partition.index)?,
                    }
                }
            }
        }
        Ok(())
    }

    fn write_offsets(
        &self,
        state: &State,
        group: &str,
        topics: Vec<CommitTopic>,
        (committed_at, expires_at): (Timestamp, Option<Timestamp>),
        out: &mut Decision,
        record: impl Fn(OffsetCommitKey, OffsetCommitValue) -> Record,
    ) -> Result<Vec<RejectedOffset>, ErrorCode> {
        // Check the size before building the records. Every record has its own copy of the group id, so a long id and
        // many partitions could use a lot of memory.
        let has_room_for_epochs = self.offsets_fit_in_batch(group, &topics, RECORD_BYTES + UNSYNCED_EPOCH_BYTES);
        if !has_room_for_epochs && !self.offsets_fit_in_batch(group, &topics, RECORD_BYTES) {
            out.effects.push(crate::Effect::ReportLargeCommit(group.into()));
            return Err(ErrorCode::UnknownServerError); // A commit is atomic, so it cannot be split across batches.
        }
        let mut rejected = Vec::new();
        out.records.reserve_exact(topics.iter().map(|topic| topic.partitions.len()).sum());
        for (topic_position, topic) in topics.into_iter().enumerate() {
            for (partition_position, CommitPartition { index, offset, leader_epoch, metadata }) in
                topic.partitions.into_iter().enumerate()
            {
                if metadata.as_ref().is_some_and(|text| self.is_too_long(text)) {
                    rejected.push(RejectedOffset {
                        topic: topic_position,
                        partition: partition_position,
                        error: ErrorCode::OffsetMetadataTooLarge,
                    });
                    continue;
                }
                // List all fields explicitly: `..Default::default()` would allocate a topic name only to drop it.
                let key = OffsetCommitKey {
                    group: group.to_owned(),
                    topic: topic.name.clone(),
                    partition: index,
                    unknown_tags: Tags::new(),
                };
                let mut value = OffsetCommitValue {
                    offset,
                    leader_epoch,
                    metadata: metadata.unwrap_or_default(),
                    commit_timestamp: committed_at,
                    expire_timestamp: expires_at.unwrap_or(Timestamp(-1)),
                    topic_id: topic.id,
                    unknown_tags: Tags::new(),
                };
                // An offset with its own expiry time is never kept for longer, and its record has no tagged fields.
                let may_be_kept = self.settings.keeps_overdue_offsets && expires_at.is_none();
                if may_be_kept && state.offsets.is_in_lasting_use(&key, committed_at) {
                    value.unknown_tags.insert(LASTING_USE_TAG, Default::default());
                }
                if has_room_for_epochs {
                    self.add_unsynced_epoch(&key, &mut value);
                }
                out.records.push(record(key, value));
            }
        }
        Ok(rejected)
    }

    /// Returns true if the records of a commit can be encoded and fit in one batch. Each record is taken to have
    /// `record_bytes` besides its strings.
    fn offsets_fit_in_batch(&self, group: &str, topics: &[CommitTopic], record_bytes: usize) -> bool {
        let (mut bytes, mut longest) = (0, group.len());
        for topic in topics {
            longest = longest.max(topic.name.len());
            for partition in &topic.partitions {
                let metadata = partition.metadata.as_deref().unwrap_or_default();
                if !self.is_too_long(metadata) {
                    bytes += group.len() + topic.name.len() + metadata.len() + record_bytes;
                }
            }
        }
        longest <= MAX_STRING_LEN && bytes <= self.settings.max_batch_bytes
    }

    /// Returns true if a metadata string does not fit in a record or exceeds `offset.metadata.max.bytes`. As in Kafka,
    /// that setting counts UTF-16 code units.
    fn is_too_long(&self, text: &str) -> bool {
        let limit = usize::try_from(self.settings.offset_metadata_max_bytes).unwrap_or_default();
        text.len() > MAX_STRING_LEN || (text.len() > limit && text.encode_utf16().count() > limit)
    }
}

/// Validates a commit to a classic group (`ClassicGroup.validateOffsetCommit`). If `classic` is `None`, the group is
/// treated as `Empty`.
fn check_classic(classic: Option<&ClassicGroup>, committer: &Committer<'_>) -> Result<(), ErrorCode> {
    let state = classic.map_or(GroupState::Empty, |classic| classic.state);
    if committer.generation < 0 && state == GroupState::Empty {
        return Ok(());
    }
    if committer.generation >= 0 || !committer.member.is_empty() || committer.instance.is_some() {
        let Some(classic) = classic else { return Err(ErrorCode::UnknownMemberId) };
        classic.check_member(committer.member, committer.instance)?;
        if committer.generation != classic.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
    } else if !committer.transactional && state != GroupState::Empty {
        return Err(ErrorCode::UnknownMemberId);
    }
    if !committer.transactional && state == GroupState::CompletingRebalance {
        return Err(ErrorCode::RebalanceInProgress); // The member must get its new assignment before it commits.
    }
    Ok(())
}
