//! The clients that write to a topic. Only Ottla's brokers track them.

use std::collections::BTreeMap;

use client::admin::{self, Answer};
use client::cluster::Cluster;
use host::task::compiled_once;
use model::{TopicName, TopicPartition};
use serde::Serialize;
use sorting::{Collect as _, Order as _};
use wire::own_fields;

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
    let mut by_topic = BTreeMap::<TopicName, BTreeMap<[String; 3], TopicProducer>>::new();
    let mut failures = BTreeMap::new();
    for (partition, answer) in admin::producers::describe(cluster, partitions, true).await? {
        match answer {
            Answer::Known(reported) => {
                let clients = by_topic.entry(partition.topic).or_default();
                reported.clients.into_iter().for_each(|producer| add(clients, producer));
            }
            Answer::Absent => {}
            Answer::Unreachable(error) if error.is_transient() => _ = failures.insert(partition, error),
            Answer::Unreachable(error) | Answer::Hidden(error) => return Err(error.into()),
        }
    }
    cluster.missing().add_partitions("the clients that write to the leader", true, &failures);
    let mut all = Vec::new();
    for topic in topics {
        let mut clients = Vec::from_iter(by_topic.remove(topic.name.as_str()).unwrap_or_default().into_values());
        clients.order_by(|a, b| b.bytes_per_second.total_cmp(&a.bytes_per_second));
        all.push(clients);
    }
    Ok(all)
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
