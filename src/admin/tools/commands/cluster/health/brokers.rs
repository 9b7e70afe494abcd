//! Problems of brokers and their disks.

use client::ClientError;
use host::troubles::Trouble;
use kafka_protocol::messages::DescribeLogDirsResponse;
use wire::own_fields::{self, NodeTroubles};

use crate::frame::report::counted;
use crate::queries::partition::state::PartitionState;
use crate::queries::problem::Severity::{Degraded, Outage, Risk};
use crate::queries::problem::{Kind, Problem, problem};

/// Returns the problem of a broker that is down, with its consequences. `command` makes a command line.
pub fn down(
    id: i32,
    running: &[i32],
    partitions: &[PartitionState],
    topic_problems: &[Problem],
    command: &dyn Fn(&str) -> String,
) -> Problem {
    let offline = partitions.iter().filter(|it| it.leader.is_none() && it.replicas.contains(&id)).count();
    let caused = topic_problems.iter().filter(|problem| problem.caused_by.contains(&id));
    let topics = |kind| caused.clone().filter(|problem| problem.kind == kind).count();
    let effects = [
        (offline, "partition has", "partitions have", "no leader"),
        (topics(Kind::BelowMinIsr), "topic rejects", "topics reject", "acks=all"),
        (topics(Kind::UnderReplicated), "topic is", "topics are", "under-replicated"),
    ];
    let effects = effects.iter().filter(|(count, ..)| *count > 0);
    let effects =
        effects.map(|(count, one, many, what)| format!("{count} {} {what}", if *count == 1 { one } else { many }));
    let effects = effects.collect::<Vec<_>>().join(", ");
    let message = format!("is down (fenced){}{effects}", if effects.is_empty() { "" } else { ": " });
    let severity = caused.map(|problem| problem.severity).fold(Degraded, Ord::min);
    // Advise unregistering only if no partition is offline: it would not bring back the last copy of a partition.
    let (drain, unregister) = (command(&format!("broker drain {id}")), command(&format!("cluster unregister {id}")));
    let hosted = Vec::from_iter(partitions.iter().filter(|partition| partition.replicas.contains(&id)));
    let advice = match offline {
        0 if !hosted.iter().all(|partition| partition.has_spare_broker(running)) => {
            "start it; if it is gone for good, replace it: see \"A lost disk\" in docs/disks.md".to_owned()
        }
        0 if !hosted.is_empty() => {
            format!("start it; if it is gone for good, replace it, or run `{drain}` and `{unregister}`")
        }
        0 => format!("start it, or run `{unregister}` if it was shut down for good"),
        _ => "start it with its existing disks; if it is starting, wait until it has loaded its logs".to_owned(),
    };
    problem(severity, format!("broker {id}"), message, advice)
}

/// Returns the problem of a broker that does not respond although it is not fenced.
pub fn silent(id: i32, error: &ClientError, partitions: &[PartitionState]) -> Problem {
    let led = partitions.iter().filter(|partition| partition.leader == Some(id)).count();
    let message = format!("does not respond, and leads {}: {error}", counted(led, "partition"));
    let severity = if led > 0 { Outage } else { Degraded };
    problem(severity, format!("broker {id}"), message, "check its log and its connection")
}

/// Returns the problems of a broker's log directories. A disk is reported if it is more than `max_usage` percent full.
pub fn log_dirs(id: i32, response: &DescribeLogDirsResponse, max_usage: u8) -> Vec<Problem> {
    let subject = format!("broker {id}");
    let mut problems = Vec::new();
    let reported: NodeTroubles = own_fields::get(&response.unknown_tagged_fields).unwrap_or_default();
    for dir in &response.results {
        let path = &*dir.log_dir;
        // An unformatted directory needs no repair. The broker itself reports it, with the remedy.
        if reported.troubles.iter().any(|it| it.kind == Trouble::MissingDirectory.name() && it.subject == path) {
            continue;
        }
        if dir.error_code != 0 {
            let message = format!("the log directory {path} is offline");
            let advice = "repair the disk and restart the broker, or see \"A lost disk\" in docs/disks.md";
            problems.push(problem(Degraded, &subject, message, advice));
        } else if let Some(usage) = usage(dir.total_bytes, dir.usable_bytes).filter(|usage| *usage > max_usage.into()) {
            let message = format!("the disk of {path} is {usage} % full");
            let advice = "move partitions away, or shorten a topic's retention";
            problems.push(problem(Risk, &subject, message, advice));
        }
    }
    problems
}

/// Returns the disk usage in percent, if the broker reports it.
fn usage(total: i64, usable: i64) -> Option<i64> {
    (total > 0 && usable >= 0).then(|| 100 - (i128::from(usable) * 100 / i128::from(total)) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drain_is_advised_only_if_another_broker_can_take_the_replicas() {
        let partitions = [PartitionState { leader: Some(1), replicas: vec![1, 2, 3], ..PartitionState::default() }];
        let text = |running: &[i32]| down(3, running, &partitions, &[], &str::to_owned).to_string();
        assert!(text(&[1, 2]).ends_with("replace it: see \"A lost disk\" in docs/disks.md"), "{}", text(&[1, 2]));
        assert!(text(&[1, 2, 4]).contains("run `broker drain 3`"), "{}", text(&[1, 2, 4]));
    }

    #[test]
    fn a_repair_is_advised_only_for_an_offline_directory_that_the_broker_does_not_report_as_missing() {
        use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;

        let offline =
            |path: &'static str| DescribeLogDirsResult::default().with_log_dir(path.into()).with_error_code(56);
        let (kind, subject) = ("missing_directory".to_owned(), "/b".to_owned());
        let missing = own_fields::NodeTrouble { kind, subject, ..Default::default() };
        let response = DescribeLogDirsResponse::default()
            .with_results(vec![offline("/a"), offline("/b")])
            .with_unknown_tagged_fields(own_fields::with(&NodeTroubles {
                troubles: vec![missing],
                ..Default::default()
            }));
        let messages = Vec::from_iter(log_dirs(1, &response, 90).into_iter().map(|problem| problem.message));
        assert_eq!(messages, ["the log directory /a is offline"]);
    }

    #[test]
    fn usage_is_a_percentage_if_sizes_are_reported() {
        assert_eq!(usage(1_000, 40), Some(96));
        assert_eq!(usage(i64::MAX, i64::MAX), Some(0));
        assert_eq!(usage(-1, -1), None);
    }
}
