//! Finds the topics that have not been still for as long as they usually are, from the timestamps of their copies.

use std::collections::BTreeMap;
use std::time::Duration;

use client::cluster::Cluster;
use client::leaders::{self, Results};
use client::protocol::topic_name;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use mirroring::{Notice, Rhythm, TopicStatus, sampled_ages_ms};
use model::{TopicName, TopicPartition};

use crate::Result;

/// Applications are down meanwhile, and old records may be in a remote store.
const LIMIT: Duration = Duration::from_secs(2);

/// Returns a warning for each such topic.
pub async fn unproven(here: &mut Cluster, topics: &[TopicStatus]) -> Vec<Notice> {
    let mut rhythms = BTreeMap::new();
    let sampled = host::task::timeout(LIMIT, sample(here, topics, &mut rhythms)).await;
    let mut warnings = Vec::new();
    for (topic, rhythm) in rhythms {
        if let Some(ms) = rhythm.unproven_pause_ms() {
            let finding =
                format!("it has pauses of {} or more between records, and has not been still for longer", span(ms));
            let advice = "if a producer is still running, `ottla mirror describe` will name its records";
            warnings.push(Notice::topic(&topic, format!("{finding}: {advice}")));
        }
    }
    if !matches!(sampled, Ok(Ok(()))) {
        warnings.push(Notice::general("it is not known for all topics whether they are written only now and then"));
    }
    warnings
}

fn span(ms: i64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ ..7_200 => format!("{}m", seconds / 60),
        seconds => format!("{}h", seconds / 3_600),
    }
}

async fn sample(here: &mut Cluster, topics: &[TopicStatus], rhythms: &mut BTreeMap<TopicName, Rhythm>) -> Result<()> {
    let mut all = Vec::new();
    for topic in topics {
        all.extend((0..topic.partitions.len() as i32).map(|index| TopicPartition::new(topic.name.as_str(), index)));
    }
    let oldest = first_records(here, all, 0).await?;
    // Each topic's partitions that have records, with the first offsets. After a compaction, the log starts earlier.
    let mut left = BTreeMap::<TopicName, Vec<(TopicPartition, i64)>>::new();
    for (partition, (offset, _)) in leaders::tolerate(here, "timestamps", oldest)? {
        if offset >= 0 {
            left.entry(partition.topic.clone()).or_default().push((partition, offset));
        }
    }
    let now_ms = host::clock::now().0;
    for age_ms in sampled_ages_ms() {
        let at_ms = now_ms - age_ms;
        let asked = Vec::from_iter(left.values().flatten().map(|(partition, _)| partition.clone()));
        let found = first_records(here, asked, at_ms).await?;
        let found = leaders::tolerate(here, "timestamps", found)?;
        left.retain(|topic, partitions| {
            let mut next_ms = None;
            let mut has_earlier = false;
            for (partition, start) in partitions {
                let first = found.get(partition).filter(|(offset, _)| *offset >= 0);
                has_earlier |= first.is_none_or(|(offset, _)| *offset > *start);
                if let Some((_, timestamp)) = first {
                    next_ms = Some(next_ms.unwrap_or(now_ms).min(*timestamp));
                }
            }
            let rhythm = rhythms.entry(topic.clone()).or_default();
            match next_ms {
                None => rhythm.note_silence(age_ms),
                Some(next_ms) if has_earlier => rhythm.note_pause(next_ms - at_ms),
                Some(_) => {}
            }
            has_earlier
        });
    }
    Ok(())
}

/// Returns the offset and the timestamp of each partition's first record from a time on.
async fn first_records(here: &mut Cluster, partitions: Vec<TopicPartition>, at_ms: i64) -> Result<Results<(i64, i64)>> {
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let mut request = ListOffsetsRequest::default().with_replica_id((-1).into());
        for (name, indexes) in topics {
            let asked = |index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(at_ms);
            let topic = ListOffsetsTopic::default().with_name(topic_name(&name));
            request.topics.push(topic.with_partitions(indexes.into_iter().map(asked).collect()));
        }
        request
    };
    let results = |response: ListOffsetsResponse| {
        let mut results = Vec::new();
        for topic in response.topics {
            for it in topic.partitions {
                let partition = TopicPartition::new(topic.name.as_str(), it.partition_index);
                results.push((partition, it.error_code, (it.offset, it.timestamp)));
            }
        }
        results
    };
    leaders::call_leaders(here, partitions, request, results).await
}
