//! Finds the topics whose current silence is shorter than their usual pauses between writes, so that a producer may
//! still be running. It uses the record timestamps of the copies.

use std::collections::BTreeMap;
use std::time::Duration;

use client::cluster::Cluster;
use client::leaders::{self, Results};
use client::protocol::topic_name;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use mirroring::{FirstRecord, Notice, TopicStatus, WritePauses, sampled_ages_ms};
use model::{TopicName, TopicPartition};

use crate::Result;

/// The time limit for the sampling. Applications are down while it runs, and old records may be slow to read from a
/// remote store.
const LIMIT: Duration = Duration::from_secs(2);

/// Returns a warning for each such topic.
pub async fn warnings(here: &mut Cluster, topics: &[TopicStatus]) -> Vec<Notice> {
    let mut by_topic = BTreeMap::new();
    let sampled = host::task::timeout(LIMIT, sample(here, topics, &mut by_topic)).await;
    let mut warnings = Vec::new();
    for (topic, pauses) in by_topic {
        if let Some(ms) = pauses.unproven_pause_ms() {
            let pause = model::rough_duration(ms);
            let finding =
                format!("it has pauses of {pause} or more between records, and has not been still for longer");
            let advice = "if a producer is still running, `ottla mirror describe` will name its records";
            warnings.push(Notice::topic(&topic, format!("{finding}: {advice}")));
        }
    }
    if !matches!(sampled, Ok(Ok(()))) {
        warnings.push(Notice::general("it is not known for all topics whether they are written only now and then"));
    }
    warnings
}

async fn sample(
    here: &mut Cluster,
    topics: &[TopicStatus],
    by_topic: &mut BTreeMap<TopicName, WritePauses>,
) -> Result<()> {
    let mut all = Vec::new();
    for topic in topics {
        all.extend((0..topic.partitions.len() as i32).map(|index| TopicPartition::new(topic.name.as_str(), index)));
    }
    let oldest = first_records(here, all, 0).await?;
    for (partition, oldest) in leaders::tolerate(here, "timestamps", oldest)? {
        by_topic.entry(partition.topic.clone()).or_default().add_partition(partition, oldest);
    }
    let now_ms = host::clock::now().0;
    for age_ms in sampled_ages_ms() {
        let asked = Vec::from_iter(by_topic.values().flat_map(WritePauses::partitions).cloned());
        let found = first_records(here, asked, now_ms - age_ms).await?;
        let found = leaders::tolerate(here, "timestamps", found)?;
        for pauses in by_topic.values_mut() {
            pauses.on_sample(now_ms, age_ms, &found);
        }
    }
    Ok(())
}

/// Returns each partition's first record from a time on.
async fn first_records(
    here: &mut Cluster,
    partitions: Vec<TopicPartition>,
    at_ms: i64,
) -> Result<Results<FirstRecord>> {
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
                results.push((partition, it.error_code, FirstRecord { offset: it.offset, timestamp: it.timestamp }));
            }
        }
        results
    };
    leaders::call_leaders(here, partitions, request, results).await
}
