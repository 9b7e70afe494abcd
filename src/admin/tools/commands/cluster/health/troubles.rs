//! The lasting failures and the warnings that nodes report of themselves.

use wire::own_fields::NodeTroubles;

use crate::queries::problem::{Problem, Severity, problem};

/// Adds what a node, such as `broker 1`, has reported. Apache Kafka reports nothing.
pub fn add(node: &str, reported: Option<NodeTroubles>, problems: &mut Vec<Problem>, warnings: &mut Vec<Problem>) {
    let Some(reported) = reported else { return };
    for trouble in reported.troubles {
        let severity = if trouble.is_outage { Severity::Outage } else { Severity::Degraded };
        let message = format!("{}, for {} s: {}", trouble.what, trouble.duration_ms / 1000, trouble.cause);
        problems.push(problem(severity, node, message, trouble.advice));
    }
    for warning in reported.warnings {
        let message = format!("{}: {}", warning.what, warning.cause);
        warnings.push(problem(Severity::Risk, node, message, warning.advice));
    }
}
