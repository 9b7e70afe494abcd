//! The replicas that an unclean election chooses from, and what each would lose.

use client::protocol::joined;
use model::{ErrorCode, LogSummary, NodeId};
use serde::Serialize;

use crate::frame::error::ErrorReport;
use crate::frame::report::Table;
use crate::queries::partition::replicas::{Offsets, Reports};
use crate::queries::partition::state::PartitionState;

/// A replica of a partition without a leader.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Candidate {
    topic: String,
    partition: i32,
    broker: i32,
    /// True for the replica that would be elected, which is the most complete one. False for all replicas if a broker's
    /// release cannot report its log.
    is_elected: bool,
    /// The leader epoch of the replica's last record.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_epoch: Option<i32>,
    /// The replica's log end offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    end_offset: Option<i64>,
    /// The offsets that this replica would truncate, because the new leader lacks them.
    #[serde(skip_serializing_if = "Option::is_none")]
    would_lose: Option<Offsets>,
    /// Why the state of this replica's log is unknown. The replica would lose any records that the new leader lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorReport>,
}

pub fn of(partition: &PartitionState, reports: &Reports) -> Vec<Candidate> {
    let summaries = Vec::from_iter(reports.all(partition).map(|(id, report)| (NodeId(id), report.log.summary())));
    let logs = Vec::from_iter(summaries.iter().map(|(id, log)| (*id, log)));
    let log_of = |broker: NodeId| logs.iter().find(|(id, _)| *id == broker).map(|(_, log)| *log);
    let last_leader = reports.all(partition).find(|(_, report)| report.was_last_leader).map(|(id, _)| NodeId(id));
    let is_mute = |id: &i32| reports.of(partition, *id).is_err_and(|error| error.is(ErrorCode::UnsupportedVersion));
    let best = LogSummary::most_complete(&logs, last_leader).filter(|_| !partition.replicas.iter().any(is_mute));
    let candidate = |broker: &i32| {
        let log = log_of(NodeId(*broker));
        let lost = log.zip(best.and_then(|(id, _)| log_of(id))).map(|(log, best)| best.keeps_of(log).0..log.end.0);
        Candidate {
            topic: partition.topic.clone(),
            partition: partition.partition,
            broker: *broker,
            is_elected: best.is_some_and(|(id, _)| id.0 == *broker),
            last_epoch: log.and_then(LogSummary::last_epoch).map(|epoch| epoch.0),
            end_offset: log.map(|log| log.end.0),
            would_lose: lost.filter(|it| !it.is_empty()).map(|it| Offsets { first: it.start, last: it.end - 1 }),
            error: reports.of(partition, *broker).as_ref().err().map(ErrorReport::from),
        }
    };
    partition.replicas.iter().map(candidate).collect()
}

pub fn table(candidates: &[Candidate]) -> Table {
    let mut table = Table::new(["TOPIC", "PARTITION", "BROKER", "LAST-EPOCH", "END-OFFSET", "OUTCOME"]);
    for of_partition in candidates.chunk_by(|a, b| (&a.topic, a.partition) == (&b.topic, b.partition)) {
        let end = of_partition.iter().find(|it| it.is_elected).and_then(|it| it.end_offset);
        for it in of_partition {
            let outcome = match (&it.error, it.would_lose, end) {
                _ if it.is_elected => "leads".to_owned(),
                (Some(error), _, Some(end)) => format!("loses any records from offset {end} on: {}", error.message),
                (Some(error), _, None) => error.message.clone(),
                (None, Some(offsets), _) => format!("loses the offsets {offsets}"),
                (None, None, Some(end)) if it.end_offset == Some(0) => {
                    format!("is empty: any records that it had from offset {end} on are lost")
                }
                (None, None, Some(_)) => "loses nothing".to_owned(),
                (None, None, None) => "unknown: the first running replica leads".to_owned(),
            };
            let (partition, broker) = (it.partition.to_string(), it.broker.to_string());
            table.row([it.topic.clone(), partition, broker, joined(it.last_epoch), joined(it.end_offset), outcome]);
        }
    }
    table
}
