//! Fences the offset commits of a member whose epoch is old (`StreamsGroup.createAssignmentEpochValidator`).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{PartitionIndex, TopicName};

use super::group::StreamsGroup;
use super::member::Member;
use super::tasks::{Role, SubtopologyId, TaskId};

/// The partitions for which a member may commit with an earlier epoch: those of the active tasks that it has held since
/// that epoch. A commit is often under way while the epoch rises.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TaskFence {
    readers: Arc<BTreeMap<TopicName, SubtopologyId>>,
    member: Arc<Member>,
    epoch: i32,
}

impl TaskFence {
    pub(crate) fn new(group: &StreamsGroup, member: Arc<Member>, epoch: i32) -> Self {
        Self { readers: group.readers.clone(), member, epoch }
    }

    pub(crate) fn allows(&self, topic: &str, partition: PartitionIndex) -> bool {
        let Some(subtopology) = self.readers.get(topic).cloned() else { return false };
        let task = (Role::Active, TaskId { subtopology, partition });
        self.member.assigned.get(&task).or_else(|| self.member.revoking.get(&task)).is_some_and(|since| self.epoch >= *since)
    }
}
