//! Problems of the metadata quorum.

use client::protocol::joined;

use super::problem::{Problem, Severity, problem};
use crate::cluster::quorum::{Quorum, QuorumNode, Role};
use crate::report::counted;

/// The fewest voters that tolerate a failure.
const ENOUGH_VOTERS: usize = 3;
/// How long a voter may lag behind the leader before it is reported, in milliseconds.
const MAX_VOTER_LAG_MS: i64 = 10_000;
pub const START_VOTERS: &str = "start the controllers that are down: a majority is needed";

/// Returns the problems of a quorum. `command` returns the command line for some arguments.
pub fn problems(quorum: &Quorum, command: &dyn Fn(&str) -> String) -> Vec<Problem> {
    if quorum.leader < 0 {
        return vec![problem(Severity::Outage, "quorum", "no controller is active", START_VOTERS)];
    }
    let voters = quorum.nodes.iter().filter(|node| node.role == Role::Follower);
    let lagging = voters.filter(|voter| voter.lag_ms.is_none_or(|lag| lag > MAX_VOTER_LAG_MS));
    let problem = |voter: &QuorumNode| {
        let message = match voter.lag.zip(voter.lag_ms) {
            Some((lag, lag_ms)) => {
                format!("is {} behind, and was last caught up {} s ago", counted(lag, "record"), lag_ms / 1000)
            }
            None => "has not caught up since the active controller was elected".to_owned(),
        };
        problem(
            Severity::Degraded,
            format!("controller {}", voter.id),
            message,
            "start it, or check its log and its connection",
        )
    };
    lagging.map(problem).chain(too_few_voters(quorum, command)).collect()
}

/// Reports a quorum that tolerates no failure, although enough controllers run.
fn too_few_voters(quorum: &Quorum, command: &dyn Fn(&str) -> String) -> Option<Problem> {
    let voters = Vec::from_iter(quorum.nodes.iter().filter(|node| node.role != Role::Observer).map(|node| node.id));
    let running = quorum.nodes.iter().filter(|node| node.lag_ms.is_some_and(|lag| lag <= MAX_VOTER_LAG_MS));
    let can_join = |id: &&i32| !voters.contains(id) && running.clone().any(|node| node.id == **id);
    let idle = Vec::from_iter(quorum.controllers.iter().filter(can_join));
    if voters.len() >= ENOUGH_VOTERS || voters.len() + idle.len() < ENOUGH_VOTERS {
        return None;
    }
    let non_voters = match idle.as_slice() {
        [only] => format!("controller {only} is not a voter"),
        _ => format!("controllers {} are not voters", joined(&idle)),
    };
    let message = format!("would not survive the failure of one voter, because {non_voters}");
    let add = |id| format!("`{}`", command(&format!("cluster quorum add-controller {id}")));
    let commands = Vec::from_iter(idle.iter().take(ENOUGH_VOTERS - voters.len()).map(add));
    Some(problem(Severity::Risk, "quorum", message, format!("run {}", commands.join(" and "))))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the advice for five nodes, of which the first are `controllers`, and the first of these `voters`.
    fn advice(voters: i32, controllers: i32) -> Vec<String> {
        let node = |id| {
            let role = if id > voters { Role::Observer } else { Role::Follower };
            QuorumNode { id, role, log_end_offset: 9, lag: Some(0), lag_ms: Some(0), directory_id: None }
        };
        let (nodes, controllers) = ((1..=5).map(node).collect(), (1..=controllers).collect());
        let quorum = Quorum { leader: 1, leader_epoch: 1, high_watermark: 9, nodes, controllers, troubles: None };
        problems(&quorum, &str::to_owned).into_iter().map(|problem| problem.advice).collect()
    }

    #[test]
    fn controllers_without_a_vote_are_reported_if_the_quorum_needs_them() {
        assert_eq!(advice(1, 3), ["run `cluster quorum add-controller 2` and `cluster quorum add-controller 3`"]);
        assert_eq!(advice(2, 4), ["run `cluster quorum add-controller 3`"]);
        assert!([advice(1, 1), advice(1, 2), advice(3, 4)].concat().is_empty());
    }
}
