//! The tasks that the assignor has given to members and their processes so far (`ProcessState`). Members and processes
//! are known by their positions. Giving a task takes logarithmic time.

use std::collections::{BTreeMap, BTreeSet};

use crate::streams::tasks::{Role, TaskId, Tasks};

pub(super) struct Loads {
    /// The process and the tasks of each member.
    members: Vec<(usize, Tasks)>,
    processes: Vec<Process>,
    /// The processes, least loaded first.
    queue: BTreeSet<(Load, usize)>,
}

/// The tasks of a process's least loaded member, then the process's tasks per member, in fixed point.
type Load = (usize, usize);

#[derive(Default)]
struct Process {
    /// The number of tasks of each member, and the member.
    members: BTreeSet<(usize, usize)>,
    tasks: BTreeSet<TaskId>,
}

impl Process {
    fn load(&self) -> Load {
        let least = self.members.first().map_or(0, |(tasks, _)| *tasks);
        (least, (self.tasks.len() << 16) / self.members.len().max(1))
    }
}

/// How many tasks a member may keep: all may have the same number, and some may have one more.
pub(super) struct Quota {
    each: usize,
    spare: usize,
}

impl Quota {
    /// Divides `tasks`, which include those that are given already.
    pub(super) fn new(tasks: usize, loads: &Loads) -> Self {
        let members = loads.members.len().max(1);
        let each = tasks / members;
        let above = loads.members.iter().filter(|(_, tasks)| tasks.len() > each).count();
        Self { each, spare: (tasks % members).saturating_sub(above) }
    }

    /// Returns true, and counts the task, if a member that has `tasks` may get another.
    fn take(&mut self, tasks: usize) -> bool {
        let takes_spare = tasks == self.each && self.spare > 0;
        self.spare -= usize::from(takes_spare);
        tasks < self.each || takes_spare
    }
}

impl Loads {
    /// Starts without tasks, from the process id of each member.
    pub(super) fn new<'a>(process_ids: impl Iterator<Item = &'a str>) -> Self {
        let (mut positions, mut members, mut processes) = (BTreeMap::new(), Vec::new(), Vec::<Process>::new());
        for (member, id) in process_ids.enumerate() {
            let process = *positions.entry(id).or_insert_with(|| {
                processes.push(Process::default());
                processes.len() - 1
            });
            processes[process].members.insert((0, member));
            members.push((process, Tasks::new()));
        }
        let queue = processes.iter().map(Process::load).zip(0..).collect();
        Self { members, processes, queue }
    }

    pub(super) fn processes(&self) -> usize {
        self.processes.len()
    }

    /// Gives a task to the first of `members` that has room for it, and whose process does not have it. Returns false
    /// if there is none.
    pub(super) fn give_to_first(
        &mut self,
        mut members: impl Iterator<Item = usize>,
        task: (Role, &TaskId),
        quota: &mut Quota,
    ) -> bool {
        let found = members.find(|member| {
            let (process, tasks) = &self.members[*member];
            !self.processes[*process].tasks.contains(task.1) && quota.take(tasks.len())
        });
        found.map(|member| self.give(member, task)).is_some()
    }

    /// Gives a task to the least loaded member whose process does not have it, if there is one.
    pub(super) fn give_to_least_loaded(&mut self, task: (Role, &TaskId)) {
        let mut processes = self.queue.iter().map(|(_, process)| &self.processes[*process]);
        let process = processes.find(|process| !process.tasks.contains(task.1));
        if let Some(&(_, member)) = process.and_then(|process| process.members.first()) {
            self.give(member, task);
        }
    }

    fn give(&mut self, member: usize, (role, task): (Role, &TaskId)) {
        let (position, tasks) = &mut self.members[member];
        let process = &mut self.processes[*position];
        self.queue.remove(&(process.load(), *position));
        process.members.remove(&(tasks.len(), member));
        tasks.insert((role, task.clone()));
        process.tasks.insert(task.clone());
        process.members.insert((tasks.len(), member));
        self.queue.insert((process.load(), *position));
    }

    pub(super) fn into_tasks(self) -> Vec<Tasks> {
        self.members.into_iter().map(|(_, tasks)| tasks).collect()
    }
}
