//! Tasks, and the roles in which members run them (`TaskId`, `TasksTuple`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::PartitionIndex;
use sorting::Order as _;

/// The id of a subtopology, unique within its topology.
pub type SubtopologyId = Arc<str>;

/// A unit of work: one partition of each source topic of a subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    /// The subtopology.
    pub subtopology: SubtopologyId,
    /// The partition.
    pub partition: PartitionIndex,
}

/// What a member does with a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The member processes the task's records.
    Active,
    /// The member keeps a copy of the task's state, to take over quickly.
    Standby,
    /// The member builds a copy of the task's state, because the task is going to move to it.
    Warmup,
}

impl Role {
    /// All roles, in the order in which messages and records list their tasks.
    pub const ALL: [Self; 3] = [Self::Active, Self::Standby, Self::Warmup];
}

/// A task in a role.
pub type Task = (Role, TaskId);

/// Tasks in any roles.
pub type Tasks = BTreeSet<Task>;

/// The tasks of a member. Each active task maps to the member epoch in which the member got it. An offset commit for
/// the task is rejected if it carries an older epoch. Standby and warm-up tasks map to 0.
pub type HeldTasks = BTreeMap<Task, i32>;

/// For each task, the sum of the offsets in its changelog partitions.
pub type TaskOffsets = BTreeMap<TaskId, i64>;

/// Returns the tasks of a subtopology's partitions, in a role.
pub fn tasks_of(role: Role, subtopology: &str, partitions: &[PartitionIndex]) -> impl Iterator<Item = Task> {
    let subtopology = SubtopologyId::from(subtopology);
    partitions.iter().map(move |&partition| (role, TaskId { subtopology: subtopology.clone(), partition }))
}

/// Returns the partitions of the tasks that have one of the `roles`, by subtopology.
pub fn by_subtopology<'a>(
    tasks: impl IntoIterator<Item = &'a Task>,
    roles: &[Role],
) -> BTreeMap<&'a SubtopologyId, Vec<PartitionIndex>> {
    let mut lists = BTreeMap::<_, Vec<_>>::new();
    for (_, id) in tasks.into_iter().filter(|(role, _)| roles.contains(role)) {
        lists.entry(&id.subtopology).or_default().push(id.partition);
    }
    lists.values_mut().for_each(|partitions| partitions.order());
    lists
}
