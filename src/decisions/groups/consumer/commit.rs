//! Validation of the member id and member epoch when offsets of a consumer group are committed or fetched
//! (`ConsumerGroup.validateOffsetCommit`, `validateOffsetFetch`).

use model::{ErrorCode, PartitionIndex, TopicId};

use super::group::ConsumerGroup;
use super::member::Member;
use crate::modern::Committer;
use crate::offsets::CommitValidator;

impl ConsumerGroup {
    /// Validates the member id and epoch of an offset commit. Returns a validator for the individual partitions, or an
    /// error for the whole request.
    pub(crate) fn check_offset_commit(&self, committer: &Committer<'_>) -> Result<CommitValidator, ErrorCode> {
        let Some(member) = self.committing_member(committer)? else { return Ok(CommitValidator::All) };
        if !committer.transactional && member.classic.is_none() && !committer.knows_epochs {
            return Err(ErrorCode::UnsupportedVersion);
        }
        match committer.generation {
            epoch if epoch == member.epoch => Ok(CommitValidator::All),
            epoch if epoch > member.epoch => Err(stale_epoch_error(member)),
            epoch => Ok(CommitValidator::AssignedUpTo(member.clone(), epoch)),
        }
    }

    /// Returns an error unless the client may fetch offsets.
    pub(crate) fn check_offset_fetch(&self, member: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        let stale = self.fetching_member(member, epoch)?.filter(|member| member.epoch != epoch);
        stale.map_or(Ok(()), |member| Err(stale_epoch_error(member)))
    }
}

impl Member {
    /// Returns an error unless the member got the partition in or before `epoch`.
    pub(crate) fn check_assigned_by(
        &self,
        epoch: i32,
        topic: TopicId,
        partition: PartitionIndex,
    ) -> Result<(), ErrorCode> {
        let assignment_epoch_in = |held| super::partitions::epoch_of(held, topic, partition);
        match assignment_epoch_in(&self.assigned).or_else(|| assignment_epoch_in(&self.revoking)) {
            Some(assignment_epoch) if epoch >= assignment_epoch => Ok(()),
            _ => Err(stale_epoch_error(self)),
        }
    }
}

/// Returns the error code for a wrong member epoch. The code depends on the member's protocol.
fn stale_epoch_error(member: &Member) -> ErrorCode {
    if member.classic.is_some() { ErrorCode::IllegalGeneration } else { ErrorCode::StaleMemberEpoch }
}
