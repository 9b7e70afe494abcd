//! Writes a single record.

use host::clock::{monotonic, now};
use host::task::compiled_once;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use model::ErrorCode;
use model::batch::{BatchBuilder, BatchSettings};

use super::NewRecord;
use super::partitioner::partition_for_key;
use crate::cluster::{Cluster, RETRY_INTERVAL};
use crate::error::{self, ClientError};
use crate::leaders;
use crate::protocol::topic_name;

/// How long the leader waits for the in-sync replicas, and how long a missing leader is waited for.
const TIMEOUT_MS: i32 = 10_000;

/// Writes a record with acks=all, and returns its partition and offset. Retries while the leader does not know the
/// topic yet, which can happen just after the topic was created.
///
/// # Errors
/// The topic or partition does not exist, the leader does not respond, or it rejects the record.
#[compiled_once]
pub async fn produce(cluster: &mut Cluster, topic: &str, record: &NewRecord<'_>) -> Result<(i32, i64), ClientError> {
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(record.key, record.value, &record.headers, record.timestamp.unwrap_or_else(now));
    let batch = batch.build().map_err(|error| ClientError::Invalid(error.to_string()))?;
    let started = monotonic();
    loop {
        let found = leaders::topics(cluster, &[topic.to_owned()]).await?.pop().unwrap_or_default();
        let count = found.partitions.len();
        let index = record.partition.unwrap_or_else(|| match record.key {
            Some(key) => partition_for_key(key, count) as i32,
            None => host::random::below(count as u64) as i32,
        });
        let partition = found.partitions.iter().find(|partition| partition.partition_index == index);
        let leader = partition
            .ok_or_else(|| ClientError::Invalid(format!("topic {topic} has no partition {index}")))?
            .leader_id
            .0;
        if leader < 0 {
            return Err(ClientError::kafka(ErrorCode::LeaderNotAvailable, format!("partition {index} has no leader")));
        }
        let data = PartitionProduceData::default().with_index(index).with_records(Some(batch.clone()));
        let data = TopicProduceData::default()
            .with_name(topic_name(topic))
            .with_topic_id(found.topic_id)
            .with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![data]);
        let response = cluster.call_broker(leader, &request).await?;
        let result = response.responses.into_iter().flat_map(|topic| topic.partition_responses).next();
        let result = result.ok_or_else(|| ClientError::Connection(format!("broker {leader} sent no result")))?;
        // The leader of a new topic may not know it yet.
        let is_too_early = [ErrorCode::UnknownTopicId, ErrorCode::UnknownTopicOrPartition].map(ErrorCode::code);
        if !is_too_early.contains(&result.error_code) || started.elapsed_ms() > TIMEOUT_MS as u64 {
            return error::check(result.error_code, result.error_message.as_deref())
                .map(|()| (index, result.base_offset));
        }
        host::task::sleep(RETRY_INTERVAL).await;
    }
}
