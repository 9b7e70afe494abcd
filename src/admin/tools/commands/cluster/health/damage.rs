//! Damaged replicas, and those that have been repaired.

use std::fmt;

use client::protocol::joined;
use kafka_protocol::messages::DescribeLogDirsResponse;
use serde::Serialize;
use wire::own_fields::{self, ReplicaReports};

use crate::frame::report::counted;
use crate::frame::time::format_datetime;
use crate::queries::partition::replicas::Offsets;
use crate::queries::problem::{Problem, Severity, topic_problem};

/// The number of ranges of offsets that a problem names.
const NAMED: usize = 10;

/// The repairs of damaged replicas on a broker since it started. A repair needs no action, but many repairs point to a
/// failing disk.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Repairs {
    broker: i32,
    /// The number of repairs.
    count: i64,
    /// The partition that was repaired last.
    last_partition: String,
    /// The time of the last repair, in milliseconds since 1970.
    last_timestamp: i64,
}

impl fmt::Display for Repairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self { broker, count, last_partition, .. }, time) = (self, format_datetime(self.last_timestamp));
        let repairs = counted(count, "repair");
        write!(
            f,
            "broker {broker}: has made {repairs} to damaged replicas since it started, the latest to {last_partition} \
             at {time}"
        )
    }
}

/// Returns the problems and the repairs of a broker. `command` returns the command line for some arguments.
pub fn of(
    broker: i32,
    response: &DescribeLogDirsResponse,
    command: &dyn Fn(&str) -> String,
) -> (Vec<Problem>, Option<Repairs>) {
    let reports = own_fields::get::<ReplicaReports>(&response.unknown_tagged_fields).unwrap_or_default().replicas;
    let mut problems = Vec::new();
    for report in &reports {
        let (topic, index) = (&report.name, report.log.id.partition);
        let lost = Vec::from_iter(report.holes.iter().filter(|hole| hole.is_lost).map(Offsets::from));
        if !lost.is_empty() {
            let (offsets, more) = (joined(lost.iter().take(NAMED)), if lost.len() > NAMED { " and more" } else { "" });
            let message =
                format!("partition {index} on broker {broker}: no good copy is left of the offsets {offsets}{more}");
            let skip = command(&format!("partition skip --topic {topic} --partition {index}"));
            problems.push(topic_problem(
                Severity::Outage,
                topic,
                message,
                format!("restore a backup, or give up these records with `{skip}`"),
            ));
        } else if report.is_suspect || !report.holes.is_empty() {
            let message = format!("partition {index} on broker {broker}: damaged, and being repaired");
            let advice = "if this lasts, start the brokers of its other replicas, and see this broker's log";
            problems.push(topic_problem(Severity::Degraded, topic, message, advice));
        }
    }
    let last = reports.iter().filter(|report| report.repairs > 0).max_by_key(|report| report.last_repair);
    let repairs = last.map(|last| Repairs {
        broker,
        count: reports.iter().map(|report| i64::from(report.repairs)).sum(),
        last_partition: format!("{}-{}", last.name, last.log.id.partition),
        last_timestamp: last.last_repair.0,
    });
    (problems, repairs)
}
