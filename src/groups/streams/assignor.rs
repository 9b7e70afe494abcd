//! The sticky assignor (`StickyTaskAssignor`).
//!
//! It balances the number of tasks of the members. Within that balance, it prefers the member that runs a task, then
//! members that have a copy of the task's state. A process gets each task at most once, because its members share one
//! state directory.

mod loads;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::PartitionIndex;

use self::loads::{Loads, Quota};
use super::tasks::{HeldTasks, Role, SubtopologyId, TaskId, TaskOffsets, Tasks};

/// The name of the assignor in `group.streams.assignors`.
pub const STICKY: &str = "sticky";

/// What the assignor knows of a member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate<'a> {
    pub process: &'a str,
    pub current: &'a HeldTasks,
    /// How far the state on the member's disk has got. A restarted process has such state, but no tasks.
    pub offsets: Option<&'a TaskOffsets>,
}

/// The tasks of a subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Workload {
    pub tasks: i32,
    /// True if the tasks have state. Only those get standbys.
    pub is_stateful: bool,
}

/// Returns the tasks of each member, in the order of `members`. A task gets fewer than `standbys` standbys if there are
/// too few processes.
pub(super) fn assign(
    members: &[Candidate<'_>],
    workloads: &BTreeMap<SubtopologyId, Workload>,
    standbys: usize,
) -> Vec<Tasks> {
    let mut loads = Loads::new(members.iter().map(|member| member.process));
    let standbys = standbys.min(loads.processes().saturating_sub(1));
    let past = Past::of(members);
    let (all, stateful) = (tasks(workloads, |_| true), tasks(workloads, |it| it.is_stateful));
    let total = all.len() + stateful.len() * standbys;
    assign_active(&mut loads, &past, all);
    assign_standbys(&mut loads, &past, stateful, standbys, total);
    loads.into_tasks()
}

/// Returns the tasks of the chosen subtopologies by partition, so that a member that must give up tasks gives up some
/// of each subtopology.
fn tasks(workloads: &BTreeMap<SubtopologyId, Workload>, is_chosen: impl Fn(&Workload) -> bool) -> Vec<TaskId> {
    let mut tasks = Vec::new();
    for (id, workload) in workloads.iter().filter(|(_, workload)| is_chosen(workload)) {
        tasks.extend((0..workload.tasks).map(|it| TaskId { subtopology: id.clone(), partition: PartitionIndex(it) }));
    }
    tasks.sort_by_key(|task| task.partition);
    tasks
}

fn assign_active(loads: &mut Loads, past: &Past<'_>, mut tasks: Vec<TaskId>) {
    let mut quota = Quota::new(tasks.len(), loads);
    tasks.retain(|task| !loads.give_to_first(past.owner(task), (Role::Active, task), &mut quota));
    tasks.retain(|task| !loads.give_to_first(past.copies(task), (Role::Active, task), &mut quota));
    // Dealing out one subtopology after the other spreads each of them over the members.
    tasks.sort_unstable();
    tasks.iter().for_each(|task| loads.give_to_least_loaded((Role::Active, task)));
}

/// `total` is the number of tasks in all roles.
fn assign_standbys(loads: &mut Loads, past: &Past<'_>, tasks: Vec<TaskId>, standbys: usize, total: usize) {
    let mut quota = Quota::new(total, loads);
    let mut left = Vec::new();
    for task in tasks.iter().rev().flat_map(|task| std::iter::repeat_n(task, standbys)) {
        if !loads.give_to_first(past.owner(task).chain(past.copies(task)), (Role::Standby, task), &mut quota) {
            left.push(task);
        }
    }
    left.sort_unstable();
    left.into_iter().rev().for_each(|task| loads.give_to_least_loaded((Role::Standby, task)));
}

/// The members that have the state of each task, by their positions.
struct Past<'a> {
    owners: BTreeMap<&'a TaskId, usize>,
    copies: BTreeMap<&'a TaskId, Vec<(Rank, usize)>>,
}

/// Puts the best copy first: those that their members keep current, then those with the highest offsets.
type Rank = Reverse<(bool, i64)>;

impl<'a> Past<'a> {
    fn of(members: &[Candidate<'a>]) -> Self {
        let mut past = Self { owners: BTreeMap::new(), copies: BTreeMap::new() };
        for (position, member) in members.iter().enumerate() {
            let offsets = member.offsets.into_iter().flatten();
            let mut copies: BTreeMap<_, _> = offsets.map(|(task, offset)| (task, (false, *offset))).collect();
            for (role, task) in member.current.keys() {
                match role {
                    Role::Active => drop(past.owners.insert(task, position)),
                    Role::Standby | Role::Warmup => copies.entry(task).or_default().0 = true,
                }
            }
            for (task, rank) in copies {
                past.copies.entry(task).or_default().push((Reverse(rank), position));
            }
        }
        past.copies.values_mut().for_each(|copies| copies.sort_unstable());
        past
    }

    fn owner(&self, task: &TaskId) -> impl Iterator<Item = usize> {
        self.owners.get(task).copied().into_iter()
    }

    fn copies(&self, task: &TaskId) -> impl Iterator<Item = usize> {
        self.copies.get(task).into_iter().flatten().map(|(_, position)| *position)
    }
}
