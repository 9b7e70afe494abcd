//! The sticky assignor (`StickyTaskAssignor`).
//!
//! The assignor first divides the tasks among the processes, and then divides each process's tasks among its members.
//! Both steps spread the tasks of each subtopology evenly (`shares.rs`). Among the even divisions, they choose the one
//! that moves the least state (`past.rs`). A process gets each task at most once, because its members share one state
//! directory.

mod flow;
mod past;
mod shares;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use model::PartitionIndex;
use sorting::Order as _;

use self::past::{Past, RESTORE, STATELESS_MOVE};
use self::shares::{Kind, Wish, divide};
use super::tasks::{HeldTasks, Role, SubtopologyId, TaskId, TaskOffsets, Tasks};

/// The name of the assignor in `group.streams.assignors`.
pub const STICKY: &str = "sticky";

/// Limits the assignor's work for a very large group, in two ways. If the number of members times the number of
/// subtopologies exceeds this limit, several subtopologies are balanced as if they were one. If the number of processes
/// times the number of stateful tasks exceeds it, only some of the processes are considered for each new standby.
const MAX_PAIRS: usize = 50_000;
/// The minimum number of spare candidates for the standbys of a task. For example, if a task needs 2 standbys, at least
/// 2 + 3 processes are considered, provided that the group has that many other processes.
const SPARE_OFFERS: usize = 3;

/// What the assignor knows of a member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate<'a> {
    pub process: &'a str,
    pub current: &'a HeldTasks,
    /// The changelog offsets of the state on the member's disk. A restarted process has such state, but no tasks.
    pub offsets: Option<&'a TaskOffsets>,
}

/// The tasks of a subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Workload {
    pub tasks: i32,
    /// True if the tasks have state. Only stateful tasks get standbys.
    pub is_stateful: bool,
}

/// Returns the tasks of each member, in the order of `members`. A task gets fewer than `standbys` standbys if there are
/// too few processes.
pub(super) fn assign(
    members: &[Candidate<'_>],
    workloads: &BTreeMap<SubtopologyId, Workload>,
    standbys: usize,
) -> Vec<Tasks> {
    if members.is_empty() {
        return Vec::new();
    }
    let processes = by_process(members);
    let sizes: Vec<usize> = processes.iter().map(Vec::len).collect();
    let jobs = jobs(workloads, Past::of_tasks(members, &processes, workloads), MAX_PAIRS.div_ceil(members.len()));
    let wishes: Vec<Wish> = jobs.iter().map(|job| job.wish(job.past.costs())).collect();
    let owners = divide(&wishes, &sizes).concat();

    let mut active = vec![Vec::new(); processes.len()];
    for (job, owner) in jobs.iter().zip(owners) {
        active[owner].push(job);
    }
    let standby = place_standbys(&active, &sizes, standbys.min(processes.len() - 1));

    let mut assignment = vec![Tasks::new(); members.len()];
    for (process, positions) in processes.iter().enumerate() {
        let mut settled = Vec::new();
        for (role, jobs) in [(Role::Active, &active[process]), (Role::Standby, &standby[process])] {
            let stay = |job: &&Job| job.wish(job.past.holder_in(process).map(|thread| (thread, 0)));
            let wishes: Vec<Wish> = jobs.iter().map(stay).chain(settled.drain(..)).collect();
            for (job, thread) in jobs.iter().zip(divide(&wishes, &vec![1; positions.len()]).concat()) {
                assignment[positions[thread]].insert((role, job.id.clone()));
                settled.push(Wish::settled(job.kind, thread));
            }
        }
    }
    assignment
}

/// A task to assign.
struct Job {
    id: TaskId,
    kind: Kind,
    past: Past,
}

impl Job {
    /// Returns a request for one host for this task, preferably one of `choices`.
    fn wish(&self, choices: impl IntoIterator<Item = (usize, flow::Cost)>) -> Wish {
        let elsewhere = Some(if self.kind.is_stateful { RESTORE } else { STATELESS_MOVE });
        Wish { kind: self.kind, copies: 1, choices: choices.into_iter().collect(), elsewhere }
    }
}

/// Groups the members by process. Each member is given as its position in `members`.
fn by_process(members: &[Candidate<'_>]) -> Vec<Vec<usize>> {
    let mut processes = BTreeMap::<&str, Vec<usize>>::new();
    for (position, member) in members.iter().enumerate() {
        processes.entry(member.process).or_default().push(position);
    }
    processes.into_values().collect()
}

fn jobs(
    workloads: &BTreeMap<SubtopologyId, Workload>,
    mut pasts: BTreeMap<&TaskId, Past>,
    max_kinds: usize,
) -> Vec<Job> {
    let mut jobs = Vec::new();
    for (number, (subtopology, workload)) in workloads.iter().enumerate() {
        let kind = Kind { is_stateful: workload.is_stateful, number: number % max_kinds };
        for partition in (0..workload.tasks).map(PartitionIndex) {
            let id = TaskId { subtopology: subtopology.clone(), partition };
            jobs.push(Job { past: pasts.remove(&id).unwrap_or_default(), id, kind });
        }
    }
    jobs
}

/// Returns the standby tasks of each process. They are placed so that active and standby tasks together are balanced.
fn place_standbys<'a>(active: &[Vec<&'a Job>], sizes: &[usize], copies: usize) -> Vec<Vec<&'a Job>> {
    let mut standby = vec![Vec::new(); sizes.len()];
    let stateful: Vec<&Job> = active.iter().flatten().copied().filter(|job| job.kind.is_stateful).collect();
    if copies == 0 || stateful.is_empty() {
        return standby;
    }
    let others = sizes.len() - 1;
    let offers = (MAX_PAIRS / stateful.len()).max(copies + SPARE_OFFERS).min(others);
    let (mut wishes, mut settled) = (Vec::new(), Vec::new());
    for (owner, jobs) in active.iter().enumerate() {
        settled.extend(jobs.iter().map(|job| Wish::settled(job.kind, owner)));
        for job in jobs.iter().filter(|job| job.kind.is_stateful) {
            let mut costs = job.past.costs();
            costs.remove(&owner);
            // Start the list of candidate processes at a different process for each task. The standbys of one process's
            // tasks are then spread over many processes, which share its work if it fails.
            let first = wishes.len() * copies;
            let offered = (first..first + offers).map(|step| (owner + 1 + step % others) % sizes.len());
            let mut choices = Vec::from_iter(offered.map(|other| (other, costs.remove(&other).unwrap_or(RESTORE))));
            choices.extend(costs);
            wishes.push(Wish { kind: job.kind, copies, choices, elsewhere: None });
        }
    }
    wishes.append(&mut settled);
    for (job, processes) in stateful.into_iter().zip(divide(&wishes, &capped(sizes, copies + 1))) {
        processes.into_iter().for_each(|process| standby[process].push(job));
    }
    standby
}

/// Returns a weight for each process, in proportion to its number of members (`sizes`), but capped. Each task is placed
/// `copies` times, as active or standby, and a process can hold it only once. So no process's weight may exceed
/// `1 / copies` of the total.
fn capped(sizes: &[usize], mut copies: usize) -> Vec<usize> {
    let mut sorted = sizes.to_vec();
    sorted.order();
    let mut rest: usize = sizes.iter().sum();
    while let Some(largest) = sorted.pop()
        && largest * copies > rest
    {
        rest -= largest;
        copies -= 1;
    }
    sizes.iter().map(|size| (size * copies).min(rest)).collect()
}
