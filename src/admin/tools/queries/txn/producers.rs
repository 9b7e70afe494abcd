//! Asks the leaders for the producers of partitions (`DescribeProducers`).

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::leaders::{self, Results};
use client::protocol::topic_name;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, ListTransactionsRequest};
use model::{ErrorCode, TopicName, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;

use super::list;
use crate::frame::error::ToolError;

/// An idempotent or transactional producer on a partition.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Producer {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The producer id.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// The epoch of the coordinator that wrote the producer's last marker; null if there is none.
    pub coordinator_epoch: Option<i32>,
    /// The sequence number of the producer's last record.
    pub last_sequence: i32,
    /// The timestamp of the producer's last batch, in milliseconds since the Unix epoch.
    pub last_timestamp_ms: i64,
    /// The offset at which the producer's open transaction starts; null if none is open.
    pub start_offset: Option<i64>,
}

/// Returns the active producers of partitions.
///
/// # Errors
/// A partition has no leader, or the client may not read it.
pub async fn producers(
    cluster: &mut Cluster,
    partitions: impl IntoIterator<Item = TopicPartition>,
) -> Result<Vec<Producer>, ToolError> {
    let results = describe(cluster, partitions).await?;
    flatten(cluster, results)
}

/// Returns the active producers of those partitions that the client may read, and the partitions that it may not read.
///
/// # Errors
/// A partition has no leader.
pub async fn readable_producers(
    cluster: &mut Cluster,
    partitions: impl IntoIterator<Item = TopicPartition>,
) -> Result<(Vec<Producer>, Vec<TopicPartition>), ToolError> {
    let mut results = describe(cluster, partitions).await?;
    let mut refused = Vec::new();
    for (partition, error) in leaders::failures(&results) {
        if error.is(ErrorCode::TopicAuthorizationFailed) {
            refused.push(partition.clone());
        }
    }
    for partition in &refused {
        results.remove(partition);
    }
    Ok((flatten(cluster, results)?, refused))
}

async fn describe(
    cluster: &mut Cluster,
    partitions: impl IntoIterator<Item = TopicPartition>,
) -> Result<Results<Vec<ProducerState>>, ToolError> {
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let topics = topics.into_iter().map(|(topic, partitions)| {
            TopicRequest::default().with_name(topic_name(&topic)).with_partition_indexes(partitions)
        });
        DescribeProducersRequest::default().with_topics(topics.collect())
    };
    let results = |response: DescribeProducersResponse| {
        let results = response.topics.into_iter().flat_map(|topic| {
            let name = TopicName::from(topic.name.as_str());
            topic.partitions.into_iter().map(move |partition| {
                let key = TopicPartition::new(name.clone(), partition.partition_index);
                (key, partition.error_code, partition.active_producers)
            })
        });
        results.collect()
    };
    Ok(leaders::call_leaders(cluster, partitions, request, results).await?)
}

fn flatten(cluster: &Cluster, mut results: Results<Vec<ProducerState>>) -> Result<Vec<Producer>, ToolError> {
    // Skip the partitions without producers, and those of a topic that was deleted after it was listed.
    results.retain(|_, active| match active {
        Ok(active) => !active.is_empty(),
        Err(error) => !error.is(ErrorCode::UnknownTopicOrPartition),
    });
    let mut producers = Vec::new();
    for (partition, active) in leaders::tolerate(cluster, "the producers", results)? {
        producers.extend(active.into_iter().map(|producer| Producer {
            topic: partition.topic.to_string(),
            partition: partition.partition.0,
            producer_id: producer.producer_id.0,
            producer_epoch: producer.producer_epoch,
            coordinator_epoch: Some(producer.coordinator_epoch).filter(|epoch| *epoch >= 0),
            last_sequence: producer.last_sequence,
            last_timestamp_ms: producer.last_timestamp,
            start_offset: Some(producer.current_txn_start_offset).filter(|offset| *offset >= 0),
        }));
    }
    Ok(producers)
}

/// Asks the transaction coordinators for the transactional ids of `producers`. Returns a map from (producer id,
/// `TOPIC-PARTITION`) to transactional id, with one entry for each partition of each open transaction. Coordinators
/// silently omit transactional ids that the client is not authorized to describe.
///
/// The returned flag is false if a coordinator has not responded. A missing entry then proves nothing.
///
/// # Errors
/// A coordinator cannot be reached, or has not loaded its transactions yet.
pub async fn transactional_ids(
    cluster: &mut Cluster,
    producers: &[Producer],
) -> Result<(BTreeMap<(i64, String), String>, bool), ToolError> {
    let mut ids = BTreeMap::new();
    if producers.is_empty() {
        return Ok((ids, true));
    }
    let gaps = cluster.missing().gaps();
    let producer_ids: BTreeSet<i64> = producers.iter().map(|producer| producer.producer_id).collect_set();
    let request = ListTransactionsRequest::default()
        .with_producer_id_filters(producer_ids.into_iter().map(Into::into).collect())
        .with_duration_filter(-1);
    let listed = list::transactions(cluster, &request).await?;
    let names = Vec::from_iter(listed.iter().map(|transaction| transaction.transactional_id.clone()));
    let mut described = list::describe_ids(cluster, &names).await?;
    for transaction in listed {
        let id = &transaction.transactional_id;
        let found = match described.remove(id) {
            Some(Err(error)) if error.is(ErrorCode::TransactionalIdNotFound) => continue,
            Some(found) => cluster.tolerate(format!("transactional id {id}"), found)?,
            None => continue,
        };
        for partition in found.map(|found| found.partitions).unwrap_or_default() {
            ids.insert((transaction.producer_id, partition), id.clone());
        }
    }
    Ok((ids, cluster.missing().gaps() == gaps))
}
