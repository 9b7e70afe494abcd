//! Tests of the sticky assignor.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::streams::tasks::Task;
use crate::streams::tests::kit::{self, show, task};

fn workloads(subtopologies: &[(i32, bool)]) -> BTreeMap<SubtopologyId, Workload> {
    let workload = |(id, &(tasks, is_stateful)): (usize, _)| (id.to_string().into(), Workload { tasks, is_stateful });
    subtopologies.iter().enumerate().map(workload).collect()
}

/// Assigns to members of these processes. The first members have the tasks in `before`.
fn next(processes: &[u8], before: &[Tasks], subtopologies: &[(i32, bool)], standbys: usize) -> Vec<Tasks> {
    let held = |at: usize| before.get(at).into_iter().flatten().map(|task| (task.clone(), 0)).collect();
    let members: Vec<(String, HeldTasks)> =
        processes.iter().enumerate().map(|(at, process)| (process.to_string(), held(at))).collect();
    let members: Vec<_> =
        members.iter().map(|(process, current)| Candidate { process, current, offsets: None }).collect();
    assign(&members, &workloads(subtopologies), standbys)
}

fn shown(assignment: &[Tasks]) -> Vec<String> {
    assignment.iter().map(show).collect()
}

fn active(tasks: &Tasks) -> BTreeSet<&TaskId> {
    tasks.iter().filter(|(role, _)| *role == Role::Active).map(|(_, id)| id).collect()
}

#[test]
fn each_subtopology_is_spread_and_only_stateful_tasks_get_standbys() {
    let assignment = next(&[1, 2], &[], &[(2, false), (2, true)], 1);
    assert_eq!(shown(&assignment), ["A0_0 A1_0 S1_1", "A0_1 A1_1 S1_0"]);
}

#[test]
fn few_tasks_go_to_different_processes() {
    assert_eq!(shown(&next(&[1, 1, 2, 2], &[], &[(2, false)], 0)), ["A0_0", "", "A0_1", ""]);
}

#[test]
fn the_standby_takes_over_from_a_member_that_left() {
    let before = [kit::tasks("A0_0"), kit::tasks("A0_1 S0_2")];
    assert_eq!(shown(&next(&[1, 2], &before, &[(3, true)], 0)), ["A0_0", "A0_1 A0_2"]);
}

#[test]
fn a_restarted_process_gets_the_tasks_whose_state_it_has() {
    let offsets = |offsets: [i64; 2]| TaskOffsets::from([(task("A0_0").1, offsets[0]), (task("A0_1").1, offsets[1])]);
    let (first, second, current) = (offsets([5, 90]), offsets([70, 3]), HeldTasks::new());
    let members = [("p", &first), ("q", &second)].map(|(process, it)| Candidate {
        process,
        current: &current,
        offsets: Some(it),
    });
    assert_eq!(shown(&assign(&members, &workloads(&[(2, true)]), 0)), ["A0_1", "A0_0"]);
}

/// Asserts that each member and each process has its share of the chosen tasks, rounded up or down.
#[track_caller]
fn assert_shares(processes: &[u8], assignment: &[Tasks], is_chosen: impl Fn(&Task) -> bool) {
    let counts = Vec::from_iter(assignment.iter().map(|tasks| tasks.iter().filter(|task| is_chosen(task)).count()));
    assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
    let total: usize = counts.iter().sum();
    for process in processes {
        let own = Vec::from_iter(counts.iter().zip(processes).filter(|it| it.1 == process).map(|it| *it.0));
        let error = (own.iter().sum::<usize>() * counts.len()).abs_diff(total * own.len());
        assert!(error < counts.len(), "{counts:?} on the processes {processes:?}");
    }
}

#[test]
fn after_a_full_restart_stateful_tasks_are_even_and_where_their_state_is() {
    let subtopologies = [(12, false), (12, true)];
    for processes in [&[0, 1, 2, 3][..], &[0, 1, 2, 3, 0, 1, 2, 3]] {
        let mut disks = vec![TaskOffsets::new(); 4];
        for (process, tasks) in processes.iter().zip(next(processes, &[], &subtopologies, 1)) {
            let stateful = tasks.into_iter().filter(|(_, id)| &*id.subtopology == "1");
            disks[usize::from(*process)].extend(stateful.map(|(_, id)| (id, 1_000)));
        }
        // Only the first member of each process reports what is on the disk.
        let current = &HeldTasks::new();
        let member = |at: usize| Candidate { process: ["d", "a", "c", "b"][at % 4], current, offsets: disks.get(at) };
        let after = assign(&Vec::from_iter((0..processes.len()).map(member)), &workloads(&subtopologies), 1);
        assert_shares(processes, &after, |(role, id)| *role == Role::Active && &*id.subtopology == "1");
        for (at, tasks) in after.iter().enumerate() {
            assert!(tasks.iter().all(|(_, id)| &*id.subtopology == "0" || disks[at % 4].contains_key(id)));
        }
    }
}

#[test]
fn a_new_process_takes_its_share_of_each_subtopology_and_nothing_else_moves() {
    let (subtopologies, processes) = ([(24, false), (8, true), (16, true)], [1, 1, 2, 2, 3, 3, 4, 4]);
    let before = next(&processes[..6], &[], &subtopologies, 1);
    let after = next(&processes, &before, &subtopologies, 1);
    for subtopology in ["0", "1", "2"] {
        for role in [Role::Active, Role::Standby] {
            assert_shares(&processes, &after, |task| task.0 == role && &*task.1.subtopology == subtopology);
        }
    }
    assert!(before.iter().zip(&after).all(|(before, after)| active(after).is_subset(&active(before))));
}

#[test]
fn two_moves_to_standbys_are_preferred_to_a_restore() {
    let before = ["A0_0 A0_1 S0_3", "A0_2 S0_1"].map(kit::tasks);
    assert_eq!(shown(&next(&[1, 2], &before, &[(4, true)], 0)), ["A0_0 A0_3", "A0_1 A0_2"]);
}

#[test]
fn small_processes_share_the_standbys_of_a_large_one() {
    let after = next(&[1, 2, 3, 3, 3, 3, 3, 3, 3, 3], &[], &[(20, true)], 1);
    assert_eq!([after[0].len(), after[1].len()], [10, 10]);
}

#[test]
fn a_group_beyond_the_bound_on_pairs_is_balanced() {
    let processes = Vec::from_iter((0..600).map(|member| (member / 4) as u8));
    let after = next(&processes, &[], &[(12, true); 100], 1);
    assert!(after.iter().all(|tasks| (active(tasks).len(), tasks.len()) == (2, 4)));
}

proptest! {
    #![proptest_config(seed::cases(200))]

    #[test]
    fn a_member_keeps_its_share_of_the_tasks_that_it_runs(
        sizes in (1..8_u8, 1..8_u8),
        subtopologies in prop::collection::vec((1..20_i32, any::<bool>()), 1..4),
    ) {
        let before = next(&Vec::from_iter(0..sizes.0), &[], &subtopologies, 0);
        let after = next(&Vec::from_iter(0..sizes.1), &before, &subtopologies, 0);
        for (before, after) in before.iter().zip(&after) {
            for (_, lost) in before.difference(after) {
                let is_exchanged = after.difference(before).any(|(_, new)| new.subtopology == lost.subtopology);
                prop_assert!(!is_exchanged, "{} became {}", show(before), show(after));
            }
        }
    }

    #[test]
    fn assignments_are_complete_balanced_and_sticky(
        rounds in prop::collection::vec(prop::collection::vec(0..4_u8, 1..8), 1..4),
        subtopologies in prop::collection::vec((1..9_i32, any::<bool>()), 1..4),
        standbys in 0..3_usize,
    ) {
        let mut before: Vec<Tasks> = vec![];
        for processes in rounds {
            let after = next(&processes, &before, &subtopologies, standbys);
            let distinct = processes.iter().collect::<BTreeSet<_>>().len();
            for Job { id, .. } in jobs(&workloads(&subtopologies), BTreeMap::new(), 1) {
                let holders = |role| {
                    let task = (role, id.clone());
                    after.iter().zip(&processes).filter(move |(tasks, _)| tasks.contains(&task)).map(|(_, it)| it)
                };
                let is_stateful = subtopologies[id.subtopology.parse::<usize>().unwrap()].1;
                let copies = if is_stateful { standbys.min(distinct - 1) } else { 0 };
                prop_assert_eq!((holders(Role::Active).count(), holders(Role::Standby).count()), (1, copies));
                let hosts: BTreeSet<_> = holders(Role::Active).chain(holders(Role::Standby)).collect();
                prop_assert_eq!(hosts.len(), 1 + copies, "a process should have a task once");
            }
            let number = |id: &TaskId| id.subtopology.parse::<usize>().unwrap();
            assert_shares(&processes, &after, |(role, _)| *role == Role::Active);
            assert_shares(&processes, &after, |(role, id)| *role == Role::Active && subtopologies[number(id)].1);
            for at in 0..subtopologies.len() {
                assert_shares(&processes, &after, |(role, id)| *role == Role::Active && number(id) == at);
            }
            prop_assert_eq!(&next(&processes, &after, &subtopologies, standbys), &after, "no task should move");
            before = after;
        }
    }
}
