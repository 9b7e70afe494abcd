//! Where each task and its state are, and so what it costs to put the task on a process.

use std::collections::{BTreeMap, BTreeSet};

use sorting::Collect as _;

use super::flow::Cost;
use super::{Candidate, Workload};
use crate::streams::tasks::{Role, SubtopologyId, TaskId};

/// A running task within its member's share, one that rounds the share up, and one beyond it. So a process gives up the
/// tasks that would otherwise move between its members.
const RUNNING: [Cost; 3] = [0, 1, 2];
pub(super) const STATELESS_MOVE: Cost = 3;
const STANDBY: Cost = 6;
/// The most advanced copy on a disk, the second, and any other.
const ON_DISK: [Cost; 3] = [9, 12, 15];
/// Reading the whole changelog is worse than several moves to standbys.
pub(super) const RESTORE: Cost = 30;

/// The past of one task. Processes and members are known by their positions.
#[derive(Default)]
pub(super) struct Past {
    /// For each process that has the task: the member within the process, and the cost of staying.
    holders: BTreeMap<usize, (usize, Cost)>,
    /// How far the state of each process has got. All members of a process can use it.
    offsets: BTreeMap<usize, i64>,
}

impl Past {
    /// `processes` has the positions of each process's members.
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
