//! Validates the member epoch when offsets of a streams group are committed or fetched
//! (`StreamsGroup.validateOffsetCommit`, `validateOffsetFetch`).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{ErrorCode, PartitionIndex, TopicName};

use super::group::StreamsGroup;
use super::member::Member;
use super::tasks::{Role, SubtopologyId, TaskId};
use crate::modern::Committer;
use crate::offsets::CommitValidator;

/// Checks the partitions of a commit whose member epoch is older than the member's current epoch. The member may commit
/// only for the active tasks that it has held since the commit's epoch. Such commits are common, because the epoch
/// often rises while a commit is in flight.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TaskFence {
    readers: Arc<BTreeMap<TopicName, SubtopologyId>>,
    member: Arc<Member>,
    epoch: i32,
}

impl StreamsGroup {
    /// Returns a validator for the individual partitions of a commit, or an error for the whole request.
    pub(crate) fn check_offset_commit(&self, committer: &Committer<'_>) -> Result<CommitValidator, ErrorCode> {
        let Some(member) = self.committing_member(committer)? else { return Ok(CommitValidator::All) };
        match committer.generation {
            _ if !committer.transactional && !committer.knows_epochs => Err(ErrorCode::UnsupportedVersion),
            epoch if epoch == member.epoch => Ok(CommitValidator::All),
            epoch if epoch > member.epoch => Err(ErrorCode::StaleMemberEpoch),
            epoch => {
                Ok(CommitValidator::Tasks(TaskFence { readers: self.readers.clone(), member: member.clone(), epoch }))
            }
        }
    }

    pub(crate) fn check_offset_fetch(&self, member: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        let is_stale = self.fetching_member(member, epoch)?.is_some_and(|member| member.epoch != epoch);
        if is_stale { Err(ErrorCode::StaleMemberEpoch) } else { Ok(()) }
    }
}

impl TaskFence {
    pub(crate) fn check(&self, topic: &str, partition: PartitionIndex) -> Result<(), ErrorCode> {
        let since = self.readers.get(topic).cloned().and_then(|subtopology| {
            let task = (Role::Active, TaskId { subtopology, partition });
            self.member.assigned.get(&task).or_else(|| self.member.revoking.get(&task))
        });
        if since.is_some_and(|since| self.epoch >= *since) { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }
}
