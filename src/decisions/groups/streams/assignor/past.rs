//! Computes the cost of placing a task on a process, from where the task runs now and where its state is stored.

use std::collections::{BTreeMap, BTreeSet};

use sorting::Collect as _;

use super::flow::Cost;
use super::{Candidate, Workload};
use crate::streams::tasks::{Role, SubtopologyId, TaskId};

/// The cost of leaving an active task where it runs. The cost depends on how many tasks of the subtopology its member
/// has. For example, if a member's fair share is 2.5 tasks, its first two tasks cost 0, the third costs 1, and any
/// further task costs 2.
///
/// So if a process must give up tasks, it gives up those of its overloaded members. That causes no extra move, because
/// those tasks would have had to go to another member anyway.
const RUNNING: [Cost; 3] = [0, 1, 2];
pub(super) const STATELESS_MOVE: Cost = 3;
const STANDBY: Cost = 6;
/// The cost of placing a task on a process that does not run it, but has its state on disk. The three values are for
/// the process with the most recent state, for the process with the second most recent, and for any other.
const ON_DISK: [Cost; 3] = [9, 12, 15];
/// The cost of placing a task on a process that has none of its state. That process must read the whole changelog,
/// which is worse than moving several tasks to processes that have their standbys.
pub(super) const RESTORE: Cost = 30;

/// The current placement of one task and of its state. Processes and members are identified by their positions.
#[derive(Default)]
pub(super) struct Past {
    /// For each process that has the task: the member that holds it, and the cost of leaving the task in that process.
    holders: BTreeMap<usize, (usize, Cost)>,
    /// For each process, the offset that its copy of the task's state has reached. All members of a process can use
    /// that copy.
    offsets: BTreeMap<usize, i64>,
}

impl Past {
    /// Returns the current placement of each task. `processes` lists the members of each process, as positions in
    /// `members`.
    pub(super) fn of_tasks<'a>(
        members: &[Candidate<'a>],
        processes: &[Vec<usize>],
        workloads: &BTreeMap<SubtopologyId, Workload>,
    ) -> BTreeMap<&'a TaskId, Self> {
        let mut tasks = BTreeMap::<_, Self>::new();
        for (process, positions) in processes.iter().enumerate() {
            for (thread, position) in positions.iter().enumerate() {
                let Candidate { current, offsets, .. } = members[*position];
                let mut counts = BTreeMap::<&SubtopologyId, usize>::new();
                for (role, task) in current.keys() {
                    let Some(workload) = workloads.get(&task.subtopology) else { continue };
                    let (count, all) = (counts.entry(&task.subtopology).or_default(), workload.tasks as usize);
                    *count += 1;
                    let cost = match role {
                        Role::Active if *count <= all / members.len() => RUNNING[0],
                        Role::Active if *count <= all.div_ceil(members.len()) => RUNNING[1],
                        Role::Active => RUNNING[2],
                        Role::Standby | Role::Warmup => STANDBY,
                    };
                    tasks.entry(task).or_default().holders.insert(process, (thread, cost));
                }
                for (task, offset) in offsets.into_iter().flatten() {
                    let highest = tasks.entry(task).or_default().offsets.entry(process).or_insert(*offset);
                    *highest = (*highest).max(*offset);
                }
            }
        }
        tasks
    }

    /// Returns the cost for each process that has the task or its state.
    pub(super) fn costs(&self) -> BTreeMap<usize, Cost> {
        let idle = self.offsets.iter().filter(|(process, _)| !self.holders.contains_key(process));
        let offsets: BTreeSet<i64> = idle.clone().map(|(_, offset)| *offset).collect_set();
        let mut costs = BTreeMap::new();
        for (process, offset) in idle {
            let ahead = offsets.range(offset..).take(ON_DISK.len()).count() - 1;
            costs.insert(*process, ON_DISK[ahead]);
        }
        costs.extend(self.holders.iter().map(|(process, (_, cost))| (*process, *cost)));
        costs
    }

    /// Returns the member of a process that has the task, by its position within the process.
    pub(super) fn holder_in(&self, process: usize) -> Option<usize> {
        self.holders.get(&process).map(|(thread, _)| *thread)
    }
}
