//! Committed records that a partition has lost, and continues without.
//!
//! These are warnings, not problems, because nothing in the cluster is left to fix, and scripts wait for the cluster to
//! be healthy.

use kafka_protocol::messages::DescribeLogDirsResponse;
use serde::Serialize;
use sorting::Order as _;
use wire::own_fields;

use crate::frame::time::format_datetime;
use crate::queries::problem::{Problem, Severity, topic_problem};

/// Committed records that a partition has lost in the last 24 hours, for example in an unclean election.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DroppedRecords {
    topic: String,
    partition: i32,
    /// The first lost offset.
    first: i64,
    /// The last lost offset that is known to have been committed; absent if no running broker knows of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<i64>,
    /// When the records were lost, in milliseconds since 1970.
    timestamp: i64,
}

/// Returns what a broker has reported. Apache Kafka reports nothing.
pub fn of(response: &DescribeLogDirsResponse) -> impl Iterator<Item = DroppedRecords> {
    let reported = own_fields::get::<own_fields::DroppedRecords>(&response.unknown_tagged_fields).unwrap_or_default();
    reported.stretches.into_iter().map(|stretch| DroppedRecords {
        topic: stretch.topic,
        partition: stretch.partition.0,
        first: stretch.first.0,
        last: (stretch.last >= stretch.first).then_some(stretch.last.0),
        timestamp: stretch.timestamp.0,
    })
}

/// Sorts the reports. If several replicas report the same loss, keeps only the report that has the most information.
pub fn merge(all: &mut Vec<DroppedRecords>) {
    all.order();
    all.reverse();
    all.dedup_by(|a, b| a.topic == b.topic && a.partition == b.partition && a.first == b.first);
    all.reverse();
}

impl DroppedRecords {
    pub fn warning(&self) -> Problem {
        let Self { topic, partition, first, .. } = self;
        let what = match self.last {
            Some(last) => format!("the committed offsets {first}-{last} were dropped"),
            None => format!("an unclean election dropped any records from offset {first} on"),
        };
        let message = format!("partition {partition}: {what} at {}", format_datetime(self.timestamp));
        let advice = "see \"Dropped records\" in docs/healing.md; this warning ends after 24 hours";
        topic_problem(Severity::Risk, topic, message, advice)
    }
}
