//! Visits every state within the bounds, breadth first, so that each counterexample is a shortest one.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::Bounds;
use super::cluster::Cluster;
use super::steps::Step;

/// A cluster that still changes after this many calm steps goes round in a circle.
const MAX_CALM_STEPS: usize = 30;

struct Visited {
    /// The state from which this one was first reached, and how.
    from: Option<(usize, Step)>,
    /// The state that [`Step::Calm`] leads to.
    calmer: usize,
}

/// Returns the number of states.
///
/// # Panics
/// With a counterexample for each promise that is broken.
pub(super) fn search(bounds: Bounds) -> usize {
    let first = Cluster::new(bounds);
    let mut numbers = BTreeMap::from([(first.fingerprint(), 0)]);
    let mut visited = vec![Visited { from: None, calmer: 0 }];
    let mut queue = VecDeque::from([(0, first)]);
    let mut broken = BTreeMap::new();
    while let Some((number, cluster)) = queue.pop_front() {
        if let Err(promise) = cluster.check_safety() {
            broken.entry(promise).or_insert(number);
            continue;
        }
        for step in cluster.steps() {
            let mut next = cluster.clone();
            if catch_unwind(AssertUnwindSafe(|| next.take(step))).is_err() {
                panic!("{step:?} panics after:\n{}", story(bounds, &visited, number));
            }
            let reached = match numbers.entry(next.fingerprint()) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(unknown) => {
                    let new = *unknown.insert(visited.len());
                    visited.push(Visited { from: Some((number, step)), calmer: new });
                    queue.push_back((new, next));
                    new
                }
            };
            if step == Step::Calm {
                visited[number].calmer = reached;
            }
        }
        if visited[number].calmer == number
            && let Err(promise) = cluster.check_progress()
        {
            broken.entry(promise).or_insert(number);
        }
    }
    if let Some(number) = (0..visited.len()).find(|number| !comes_to_rest(&visited, *number)) {
        broken.insert("the cluster never comes to rest", number);
    }
    let stories = broken.iter().map(|(promise, number)| format!("{promise}:\n{}", story(bounds, &visited, *number)));
    assert!(broken.is_empty(), "among {} states,\n{}", visited.len(), String::from_iter(stories));
    visited.len()
}

fn comes_to_rest(visited: &[Visited], mut number: usize) -> bool {
    for _ in 0..MAX_CALM_STEPS {
        if visited[number].calmer == number {
            return true;
        }
        number = visited[number].calmer;
    }
    false
}

/// Returns the steps that lead to a state, each with its outcome.
fn story(bounds: Bounds, visited: &[Visited], mut number: usize) -> String {
    let mut steps = Vec::new();
    while let Some((before, step)) = visited[number].from {
        steps.push(step);
        number = before;
    }
    let mut cluster = Cluster::new(bounds);
    let mut story = String::new();
    for step in steps.into_iter().rev() {
        cluster.take(step);
        story += &format!("  {:<25} {cluster}\n", format!("{step:?}"));
    }
    story
}
