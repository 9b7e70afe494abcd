//! Validation of the member id and member epoch when offsets of a consumer group are committed or fetched
//! (`ConsumerGroup.validateOffsetCommit`, `validateOffsetFetch`).

use std::sync::Arc;

use model::{ErrorCode, PartitionIndex, TopicId};

use super::group::ConsumerGroup;
use super::member::Member;

/// The client that commits offsets.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerCommitter<'a> {
    /// The member id; empty for a client that is not a member.
    pub member: &'a str,
    /// The `group.instance.id` of a static member.
    pub instance: Option<&'a str>,
    /// The member epoch; negative for a client that is not a member.
    pub epoch: i32,
    /// True if the offsets are part of a transaction.
    pub in_transaction: bool,
    /// True if the client supports member epochs (OffsetCommit v9 and later).
    pub knows_epochs: bool,
}

/// The partitions for which a client may commit offsets (`CommitPartitionValidator`).
#[derive(Clone, Debug, PartialEq)]
pub enum CommitValidator {
    /// All partitions.
    All,
    /// Only partitions that were assigned to the member in or before the given epoch, which comes from the request.
    /// Used when that epoch is older than the member's current epoch (KIP-1251).
    AssignedUpTo(Arc<Member>, i32),
}

impl ConsumerGroup {
    /// Validates the member id and epoch of an offset commit. Returns a validator for the individual partitions, or an
    /// error for the whole request.
    pub fn check_offset_commit(&self, committer: ConsumerCommitter<'_>) -> Result<CommitValidator, ErrorCode> {
        if committer.epoch < 0 && self.is_empty() {
            return Ok(CommitValidator::All); // An admin client, or a consumer with manual assignment.
        }
        if committer.in_transaction
            && committer.epoch == -1
            && committer.member.is_empty()
            && committer.instance.is_none()
        {
            return Ok(CommitValidator::All);
        }
        let Some(member) = self.member(committer.member) else { return Err(ErrorCode::UnknownMemberId) };
        if !committer.in_transaction && member.classic.is_none() && !committer.knows_epochs {
            return Err(ErrorCode::UnsupportedVersion);
        }
        match committer.epoch {
            epoch if epoch == member.epoch => Ok(CommitValidator::All),
            epoch if epoch > member.epoch => Err(stale_epoch_error(member)),
            epoch => Ok(CommitValidator::AssignedUpTo(member.clone(), epoch)),
        }
    }

    /// Returns an error unless the member may fetch offsets. A request with neither a member id nor an epoch, such as
    /// an admin client's, is always allowed.
    pub fn check_offset_fetch(&self, member: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        let id = match member {
            None if epoch < 0 => return Ok(()),
            other => other.unwrap_or_default(),
        };
        let Some(member) = self.member(id) else { return Err(ErrorCode::UnknownMemberId) };
        if member.epoch == epoch { Ok(()) } else { Err(stale_epoch_error(member)) }
    }
}

impl CommitValidator {
    /// Validates one partition. An error fails the whole request.
    pub fn check(&self, topic: TopicId, partition: PartitionIndex) -> Result<(), ErrorCode> {
        let Self::AssignedUpTo(member, epoch) = self else { return Ok(()) };
        let assignment_epoch_in = |held| super::partitions::epoch_of(held, topic, partition);
        match assignment_epoch_in(&member.assigned).or_else(|| assignment_epoch_in(&member.revoking)) {
            Some(assignment_epoch) if *epoch >= assignment_epoch => Ok(()),
            _ => Err(stale_epoch_error(member)),
        }
    }
}

/// Returns the error code for a wrong member epoch. The code depends on the member's protocol.
fn stale_epoch_error(member: &Member) -> ErrorCode {
    if member.classic.is_some() { ErrorCode::IllegalGeneration } else { ErrorCode::StaleMemberEpoch }
}
