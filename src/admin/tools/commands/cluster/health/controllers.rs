//! Problems of the metadata quorum.

use client::protocol::joined;

use crate::frame::report::counted;
use crate::queries::problem::{Problem, Severity, problem};
use crate::queries::quorum::{Quorum, QuorumNode, Role};

/// The fewest voters that tolerate a failure.
const ENOUGH_VOTERS: usize = 3;

/// How long a voter may lag behind the leader before it is reported, in milliseconds.
const MAX_VOTER_LAG_MS: i64 = 10_000;

pub const START_VOTERS: &str = "start the controllers that are down: a majority is needed";

/// Returns the problems of a quorum.
pub fn problems(quorum: &Quorum) -> Vec<Problem> {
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
    lagging.map(problem).collect()
}

/// Warns of a quorum that tolerates no failure, in a cluster with several registered brokers or with enough controllers.
/// `command` returns the command line for some arguments.
pub fn too_few_voters(quorum: &Quorum, brokers: usize, command: &dyn Fn(&str) -> String) -> Option<Problem> {
    let voters = Vec::from_iter(quorum.nodes.iter().filter(|node| node.role != Role::Observer).map(|node| node.id));
    // Only an active controller knows the voters for certain.
    if quorum.leader < 0 || voters.len() >= ENOUGH_VOTERS {
        return None;
    }
    let missing = ENOUGH_VOTERS - voters.len();
    let running = quorum.nodes.iter().filter(|node| node.lag_ms.is_some_and(|lag| lag <= MAX_VOTER_LAG_MS));
    let can_join = |id: &&i32| !voters.contains(id) && running.clone().any(|node| node.id == **id);
    let idle = Vec::from_iter(quorum.controllers.iter().filter(can_join));
    let advice = if idle.len() >= missing {
        let add = |id| format!("`{}`", command(&format!("cluster quorum add-controller {id}")));
        format!("run {}", Vec::from_iter(idle.iter().take(missing).map(add)).join(" and "))
    } else if brokers > 1 {
        "add controllers until three are voters: see docs/one-to-three.md".to_owned()
    } else {
        return None;
    };
    let failure = match voters.as_slice() {
        [] => return None,
        [only] => format!("controller {only} is the only voter. If it fails"),
        _ => format!("controllers {} are the only voters. If either fails", joined(&voters)),
    };
    let message =
        format!("{failure}, no failed broker can be replaced as a leader or leave an ISR, so writes can stop");
    Some(problem(Severity::Risk, "quorum", message, advice))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADD_CONTROLLERS: &str = "add controllers until three are voters: see docs/one-to-three.md";

    /// Returns five nodes, of which the first are `controllers`, and the first of these `voters`.
    fn quorum(voters: i32, controllers: i32) -> Quorum {
        let node = |id| {
            let role = if id > voters { Role::Observer } else { Role::Follower };
            QuorumNode { id, role, log_end_offset: 9, lag: Some(0), lag_ms: Some(0), directory_id: None }
        };
        let (nodes, controllers) = ((1..=5).map(node).collect(), (1..=controllers).collect());
        Quorum { leader: 1, leader_epoch: 1, high_watermark: 9, nodes, controllers, troubles: None }
    }

    fn advice(quorum: &Quorum, brokers: usize) -> Option<String> {
        too_few_voters(quorum, brokers, &str::to_owned).map(|warning| warning.advice)
    }

    #[test]
    fn controllers_without_a_vote_are_named_if_the_quorum_needs_them() {
        let both = "run `cluster quorum add-controller 2` and `cluster quorum add-controller 3`";
        assert_eq!(advice(&quorum(1, 3), 1).unwrap(), both);
        assert_eq!(advice(&quorum(2, 4), 3).unwrap(), "run `cluster quorum add-controller 3`");
        assert_eq!(advice(&quorum(3, 4), 3), None);
    }

    #[test]
    fn fewer_than_three_voters_are_a_risk_for_several_brokers_but_no_problem() {
        for quorum in [quorum(1, 1), quorum(1, 2), quorum(2, 2)] {
            assert_eq!(advice(&quorum, 1), None);
            assert_eq!(advice(&quorum, 2).unwrap(), ADD_CONTROLLERS);
            assert!(problems(&quorum).is_empty());
        }
    }

    #[test]
    fn voters_that_are_not_known_raise_no_warning() {
        assert_eq!(advice(&quorum(0, 0), 3), None);
        assert_eq!(advice(&Quorum { leader: -1, ..quorum(1, 1) }, 3), None);
    }
}
