//! The lasting failures that nodes report of themselves.

use wire::own_fields::NodeTroubles;

use super::problem::{Problem, Severity, problem};

/// Returns the problems of a node, such as `broker 1`. Apache Kafka reports none.
pub fn of(node: String, reported: Option<NodeTroubles>) -> impl Iterator<Item = Problem> {
    reported.unwrap_or_default().troubles.into_iter().map(move |trouble| {
        let severity = if trouble.is_outage { Severity::Outage } else { Severity::Degraded };
        let message = format!("{}, for {} s ({})", trouble.what, trouble.duration_ms / 1000, trouble.cause);
        problem(severity, &node, message, trouble.advice)
    })
}
