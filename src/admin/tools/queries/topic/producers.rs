//! The clients that write to a topic. Only Ottla's brokers track them.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::leaders;
use client::protocol::topic_name;
use host::task::compiled_once;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};
use model::{TopicName, TopicPartition};
use serde::Serialize;
use sorting::{Collect as _, Order as _};
use wire::own_fields::{self, TopicProducers};

use super::described::DescribedTopic;
use crate::frame::error::ToolError;

/// A client that writes to a topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TopicProducer {
    /// The `client.id`.
    pub client_id: String,
    /// The address from which it connects.
    pub host: String,
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// Records per second, averaged over roughly the last minute.
    pub records_per_second: f64,
    /// Bytes per second after the client's compression, averaged over roughly the last minute.
    pub bytes_per_second: f64,
    /// The time of the last write, in milliseconds since the Unix epoch.
    pub last_write_ms: i64,
}

/// Returns the clients that write to each topic, the busiest first. Apache Kafka brokers report none.
///
/// # Errors
/// The caller is not authorized to read a topic.
#[compiled_once]
pub async fn producers(cluster: &mut Cluster, topics: &[DescribedTopic]) -> Result<Vec<Vec<TopicProducer>>, ToolError> {
    // Ask each leader about just one partition: its response covers all partitions of the topic on that broker.
    let mut partitions = Vec::new();
    for topic in topics {
        let leaders = topic.partitions.iter().filter_map(|it| Some((it.leader?, it.partition)));
        for partition in leaders.collect_map().into_values() {
            partitions.push(TopicPartition::new(topic.name.as_str(), partition));
        }
    }
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let topic = |(name, partitions): (TopicName, _)| {
            TopicRequest::default().with_name(topic_name(&name)).with_partition_indexes(partitions)
        };
        let request = DescribeProducersRequest::default().with_topics(topics.into_iter().map(topic).collect());
        request.with_unknown_tagged_fields(own_fields::request::<TopicProducers>())
    };
    let results = leaders::call_leaders(cluster, partitions, request, results).await?;
    let mut failures = leaders::failures(&results);
    failures.retain(|(_, error)| error.is_transient());
    cluster.missing().add_partitions("the clients that write to the leader", true, failures);
    let mut by_topic = BTreeMap::<TopicName, BTreeMap<[String; 3], TopicProducer>>::new();
    for (partition, result) in results {
        let clients = by_topic.entry(partition.topic).or_default();
        match result {
            Ok(reported) => reported.into_iter().for_each(|producer| add(clients, producer)),
            // Skip a partition whose leader is unavailable at the moment.
            Err(error) if error.is_transient() => {}
            Err(error) => return Err(error.into()),
        }
    }
    let mut all = Vec::new();
    for topic in topics {
        let mut clients = Vec::from_iter(by_topic.remove(topic.name.as_str()).unwrap_or_default().into_values());
        clients.order_by(|a, b| b.bytes_per_second.total_cmp(&a.bytes_per_second));
        all.push(clients);
    }
    Ok(all)
}

fn results(response: DescribeProducersResponse) -> Vec<(TopicPartition, i16, Vec<own_fields::TopicProducer>)> {
    let mut results = Vec::new();
    for topic in response.topics {
        let mut producers =
            own_fields::get::<TopicProducers>(&topic.unknown_tagged_fields).unwrap_or_default().producers;
        results.extend(topic.partitions.iter().map(|partition| {
            let key = TopicPartition::new(topic.name.as_str(), partition.partition_index);
            (key, partition.error_code, std::mem::take(&mut producers))
        }));
    }
    results
}

/// Adds the rates that one broker reports for a client to that client's totals.
fn add(clients: &mut BTreeMap<[String; 3], TopicProducer>, producer: own_fields::TopicProducer) {
    let own_fields::TopicProducer {
        client_id, client_host, principal, records, bytes, interval_ms, last_write, ..
    } = producer;
    let client = clients.entry([client_id, client_host, principal]).or_insert_with_key(|key| {
        let [client_id, host, principal] = key.clone();
        TopicProducer { client_id, host, principal, ..TopicProducer::default() }
    });
    let seconds = interval_ms.max(1) as f64 / 1_000.0;
    client.records_per_second += records as f64 / seconds;
    client.bytes_per_second += bytes as f64 / seconds;
    client.last_write_ms = client.last_write_ms.max(last_write.0);
}
