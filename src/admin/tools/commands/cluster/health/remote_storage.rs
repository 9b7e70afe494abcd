//! Problems of brokers with remote storage (KIP-405).

use client::protocol::joined;
use kafka_protocol::messages::DescribeLogDirsResponse;
use wire::own_fields::{self, RemoteLog};

use crate::queries::problem::Severity::Degraded;
use crate::queries::problem::{Problem, problem};

/// The number of partitions that a problem names. A store that is down affects all partitions at once.
const NAMED: usize = 3;

/// Returns the problem of a broker whose requests to remote storage fail. It quotes the oldest failure.
pub fn failing(id: i32, response: &DescribeLogDirsResponse) -> Option<Problem> {
    let topics = response.results.iter().flat_map(|dir| &dir.topics);
    let logs = topics.flat_map(|topic| {
        topic.partitions.iter().filter_map(move |partition| {
            let log = own_fields::get::<RemoteLog>(&partition.unknown_tagged_fields)?;
            (!log.failure.is_empty()).then(|| (format!("{}-{}", topic.name.as_str(), partition.partition_index), log))
        })
    });
    let logs: Vec<(String, RemoteLog)> = logs.collect();
    let (_, oldest) = logs.iter().max_by_key(|(_, log)| log.failing_ms)?;
    let mut names = joined(logs.iter().take(NAMED).map(|(name, _)| name));
    if logs.len() > NAMED {
        names += &format!(" and {} more", logs.len() - NAMED);
    }
    let sum = |of: fn(&RemoteLog) -> i64| logs.iter().map(|(_, log)| of(log)).fold(0, i64::saturating_add);
    let (seconds, failure) = (oldest.failing_ms / 1000, &oldest.failure);
    let mut message = format!("remote storage has been failing for {seconds} s for {names} ({failure})");
    let mut advice = "check the broker's log, the store and its credentials".to_owned();
    let (segments, bytes) = (sum(|log| log.copy_lag_segments), sum(|log| log.copy_lag_bytes));
    if segments > 0 {
        let unit = if segments == 1 { "segment" } else { "segments" };
        message += &format!(", and the copies are {segments} {unit} ({bytes} bytes) behind");
        advice += "; segments stay on disk until they are copied";
    }
    Some(problem(Degraded, format!("broker {id}"), message, advice))
}

#[cfg(test)]
mod tests {
    use client::protocol::topic_name;
    use kafka_protocol::messages::describe_log_dirs_response::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };

    use super::*;

    /// Returns the message for partitions with these failures, each of which is older than the one before.
    fn message(failures: &[&str]) -> Option<String> {
        let partition = |(index, failure): (i32, &&str)| {
            let (failure, failing_ms) = ((*failure).to_owned(), i64::from(index) * 1000);
            let log =
                RemoteLog { failure, failing_ms, copy_lag_segments: 1, copy_lag_bytes: 9, ..RemoteLog::default() };
            let mut partition = DescribeLogDirsPartition::default().with_partition_index(index);
            own_fields::insert(&mut partition.unknown_tagged_fields, &log);
            partition
        };
        let partitions = (0..).zip(failures).map(partition).collect();
        let topic = DescribeLogDirsTopic::default().with_name(topic_name("t")).with_partitions(partitions);
        let dir = DescribeLogDirsResult::default().with_topics(vec![topic]);
        failing(1, &DescribeLogDirsResponse::default().with_results(vec![dir])).map(|problem| problem.message)
    }

    #[test]
    fn the_failing_partitions_of_a_broker_are_one_problem() {
        assert_eq!(message(&["", ""]), None);
        let one =
            "remote storage has been failing for 1 s for t-1 (503), and the copies are 1 segment (9 bytes) behind";
        assert_eq!(message(&["", "503"]).unwrap(), one);
        let many = "remote storage has been failing for 5 s for t-0,t-2,t-3 and 2 more (403), and the copies are 5 \
                    segments (45 bytes) behind";
        assert_eq!(message(&["503", "", "503", "503", "503", "403"]).unwrap(), many);
    }
}
