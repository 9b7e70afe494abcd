//! Finds a throttle that has outlived its moves, because the command that set it was interrupted or did not wait.
//! Such a throttle does no harm until a follower falls behind. Then it can keep that follower out of the ISR for good.

use client::cluster::Cluster;

use super::problem::Severity::Risk;
use super::problem::{Problem, problem};
use super::redundancy::Topic;
use crate::connect::command_line;
use crate::partition::{state, throttle};
use crate::report::first_few;

/// Returns a warning if Ottla has set a throttle, and no partition is being moved.
pub async fn unused(cluster: &mut Cluster, topics: &[Topic<'_>]) -> Option<Problem> {
    let marked = topics.iter().filter(|(_, configs)| throttle::is_marked(configs));
    let names = Vec::from_iter(marked.filter_map(|(partitions, _)| Some(partitions.first()?.topic.clone())));
    if names.is_empty() {
        return None;
    }
    // Ask for the moves after reading the throttles. A move that is just starting sets its throttle first.
    if !state::reassignments(cluster).await.ok()?.is_empty() {
        return None;
    }
    let message = format!(
        "no partition is being moved, but the throttle of an earlier move is still set on {}, and can keep a replica \
         that falls behind out of sync",
        first_few(names)
    );
    let advice = format!("run `{}` to remove it", command_line(cluster, "partition move --wait"));
    Some(problem(Risk, "reassignments", message, advice))
}
