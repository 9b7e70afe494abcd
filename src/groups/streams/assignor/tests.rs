//! Tests of the sticky assignor.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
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

proptest! {
    #![proptest_config(seed::cases(200))]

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
            for id in tasks(&workloads(&subtopologies), |_| true) {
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
            let counts: Vec<_> = after.iter().map(|tasks| active(tasks).len()).collect();
            let (least, most) = (*counts.iter().min().unwrap(), *counts.iter().max().unwrap());
            prop_assert!(most - least <= 1, "{counts:?}");
            for (before, after) in before.iter().zip(&after) {
                let kept = active(before).intersection(&active(after)).count();
                prop_assert!(kept >= active(before).len().min(least), "{} became {}", show(before), show(after));
            }
            let again = next(&processes, &after, &subtopologies, standbys);
            prop_assert!(after.iter().map(active).eq(again.iter().map(active)), "no active task should move");
            before = after;
        }
    }
}
