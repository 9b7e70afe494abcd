//! Finds messages of the formats 0 and 1, which Apache Kafka still serves and Ottla does not read.
//!
//! Such messages are the oldest in their log, so it is enough to look at the start of each partition or segment.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use client::ClientError;
use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST, Results};
use client::protocol::{joined, topic_name};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use model::{ErrorCode, TopicId, TopicName, TopicPartition};
use sorting::Collect as _;
use storage::verify::LogDirCheck;

use super::finding::Finding;
use crate::frame::error::ToolError;
use crate::queries::partition::state::PartitionState;

/// In all formats, the magic byte follows the offset, the length and four more bytes.
const MAGIC_AT: usize = 16;

/// The passes that fetch each partition's first batch, as (partitions per request, fetch size per partition). Each pass
/// asks only for the partitions that have returned nothing so far. Several passes are needed, because a response has at
/// most one batch that exceeds the fetch size or comes from remote storage.
const PASSES: [(usize, i32); 3] = [(500, 17 << 10), (16, 1 << 20), (1, 1)];

const ADVICE: &str = "which Ottla does not read: see \"Old message formats\" in docs/migrate.md";

/// Fetches the first batch of each partition that has records.
pub async fn of_partitions(cluster: &mut Cluster, partitions: &[PartitionState]) -> Result<Vec<Finding>, ToolError> {
    let ids = partitions.iter().map(|it| (TopicName::from(it.topic.as_str()), it.topic_id)).collect_map();
    let all = Vec::from_iter(partitions.iter().map(|it| TopicPartition::new(it.topic.as_str(), it.partition)));
    let starts = leaders::list_offsets(cluster, &leaders::at(&all, EARLIEST), false).await?;
    let ends = leaders::list_offsets(cluster, &leaders::at(&all, LATEST), false).await?;
    let mut formats = Results::new();
    let mut pending = Vec::new();
    for (partition, start) in starts {
        match (start, ends.get(&partition)) {
            (Ok(start), Some(Ok(end))) if start >= *end => {}
            (Ok(start), _) => pending.push((partition, start)),
            (Err(error), _) => drop(formats.insert(partition, Err(error))),
        }
    }
    for (count, max_bytes) in PASSES {
        for starts in pending.chunks(count) {
            formats.extend(fetch_formats(cluster, &ids, starts.iter().cloned().collect_map(), max_bytes).await?);
        }
        pending.retain(|(partition, _)| matches!(formats.get(partition), Some(Ok(None))));
    }
    Ok(judge(&formats))
}

/// Returns the magic byte of the batch at each offset; `None` if the broker has sent none.
async fn fetch_formats(
    cluster: &mut Cluster,
    ids: &BTreeMap<TopicName, TopicId>,
    starts: BTreeMap<TopicPartition, i64>,
    max_bytes: i32,
) -> Result<Results<Option<u8>>, ClientError> {
    let names = starts.keys().map(|it| (ids[&it.topic], it.topic.clone())).collect_map();
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let mut request = FetchRequest::default().with_min_bytes(1).with_max_wait_ms(500);
        request.unknown_tagged_fields = wire::own_fields::request::<wire::own_fields::Scan>();
        for (name, indexes) in topics {
            let mut topic = FetchTopic::default().with_topic(topic_name(&name)).with_topic_id(ids[&name].0);
            for index in indexes {
                let start = starts[&TopicPartition::new(name.clone(), index)];
                let partition = FetchPartition::default().with_partition(index).with_fetch_offset(start);
                topic.partitions.push(partition.with_partition_max_bytes(max_bytes));
            }
            request.topics.push(topic);
        }
        request
    };
    let results = |response: FetchResponse| {
        let mut results = Vec::new();
        for topic in response.responses {
            // A response has either the name or the id.
            let name = match names.get(&TopicId::from(topic.topic_id)) {
                Some(name) if topic.topic.is_empty() => name.clone(),
                _ => TopicName::from(topic.topic.as_str()),
            };
            for partition in topic.partitions {
                let magic = partition.records.and_then(|records| records.get(MAGIC_AT).copied());
                results.push((
                    TopicPartition::new(name.clone(), partition.partition_index),
                    partition.error_code,
                    magic,
                ));
            }
        }
        results
    };
    leaders::call_leaders(cluster, Vec::from_iter(starts.keys().cloned()), request, results).await
}

fn judge(formats: &Results<Option<u8>>) -> Vec<Finding> {
    let mut obstacles = BTreeMap::<(&TopicName, String), Vec<i32>>::new();
    let mut unchecked = BTreeMap::<&str, Vec<&TopicPartition>>::new();
    for (partition, format) in formats {
        let mut obstacle =
            |message| obstacles.entry((&partition.topic, message)).or_default().push(partition.partition.0);
        let mut note = |reason| unchecked.entry(reason).or_default().push(partition);
        match format {
            Ok(Some(magic @ 0..=1)) => obstacle(format!("messages of format {magic}, {ADVICE}")),
            Ok(Some(_)) => {}
            Ok(None) => note("the leader sent no record"),
            Err(error) if error.is(ErrorCode::UnknownTopicOrPartition) => {}
            Err(error) if error.is(ErrorCode::OffsetOutOfRange) => note("the first record was just deleted"),
            // This is only a note, because the command must work for a user who may only describe.
            Err(error) if error.is(ErrorCode::TopicAuthorizationFailed) => note("the user lacks Read"),
            Err(error) => obstacle(format!("the message format cannot be read: {error}")),
        }
    }
    let mut findings = Vec::new();
    for ((topic, message), indexes) in obstacles {
        findings.push(Finding::obstacle(format!("topic {topic}"), format!("partition {}: {message}", joined(indexes))));
    }
    for (reason, partitions) in unchecked {
        let which = match partitions.len() {
            1 => format!("partition {}", partitions[0]),
            count => format!("{count} partitions, such as {}", partitions[0]),
        };
        let message = format!("not fetched from {which}, because {reason}: --config on each broker checks the files");
        findings.push(Finding::note("message formats", message));
    }
    findings
}

/// Reads the first bytes of each segment in a log directory. Blocks on the disk.
pub fn of_log_dir(dir: &Path) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Err(error) = find_old_segments(dir, &mut findings) {
        findings
            .push(Finding::note(dir.display().to_string(), format!("its message formats are not checked: {error}")));
    }
    findings
}

/// Adds an obstacle for the last old segment of each log.
fn find_old_segments(dir: &Path, findings: &mut Vec<Finding>) -> io::Result<()> {
    for log in LogDirCheck::open(dir)?.0.logs {
        let files = unless_gone(host::fs::list_dir(log))?;
        for segment in files.iter().rev().filter(|file| file.name.ends_with(".log")) {
            if let Some(magic @ 0..=1) = unless_gone(first_magic(&segment.path))? {
                let message = format!("messages of format {magic}, {ADVICE}");
                findings.push(Finding::obstacle(segment.path.display().to_string(), message));
                break;
            }
        }
    }
    Ok(())
}

fn first_magic(segment: &Path) -> io::Result<Option<u8>> {
    let mut head = [0; MAGIC_AT + 1];
    host::fs::File::open_read(segment)?.read_exact_at(&mut head, 0)?;
    let is_preallocated = head == [0; MAGIC_AT + 1];
    Ok(if is_preallocated { None } else { Some(head[MAGIC_AT]) })
}

/// Treats a missing or too short file as having no content. The broker is running, so a file may still be empty, or may
/// have been deleted by now.
fn unless_gone<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) => {
            Ok(T::default())
        }
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::migrate::finding::Severity::{Note, Obstacle};

    #[test]
    fn an_old_or_unreadable_start_is_an_obstacle_and_a_forbidden_one_is_a_note() {
        let severity = |format| judge(&[(TopicPartition::new("t", 0), format)].into()).first().map(|it| it.severity);
        assert_eq!([0, 1, 2].map(|magic| severity(Ok(Some(magic)))), [Some(Obstacle), Some(Obstacle), None]);
        assert_eq!(severity(Err(leaders::no_leader())), Some(Obstacle));
        assert_eq!(severity(Err(ClientError::kafka(ErrorCode::TopicAuthorizationFailed, ""))), Some(Note));
    }
}
