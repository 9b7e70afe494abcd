//! `ottla topic describe`.

use std::collections::BTreeMap;
use std::ops::Range;

use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST, Results};
use host::task::compiled_once;
use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use model::{ErrorCode, TopicPartition, Uuid};
use serde::Serialize;
use sorting::{Collect as _, Order as _};

use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table, lines};
use crate::frame::time::format_datetime;
use crate::queries::configs::{self, Resource};
use crate::queries::topic::described::{DescribedPartition, DescribedTopic};
use crate::queries::topic::producers::{self, TopicProducer};
use crate::queries::topic::retention::retentions;
use crate::queries::topic::sizes::sizes;

/// `DescribeConfigsResponse.ConfigSource.DEFAULT_CONFIG`.
const DEFAULT_CONFIG: i8 = 5;

/// The options of `ottla topic describe`.
#[derive(Debug, clap::Args)]
pub struct DescribeArgs {
    /// Topics or patterns. The default is all non-internal topics, or all topics with `--problems`.
    #[arg(value_name = "TOPIC", add = completion::topics())]
    pub(super) topics: Vec<String>,
    /// Shows only partitions without a leader, or with replicas that are not in sync.
    #[arg(long)]
    problems: bool,
    /// Also shows the clients that write to each topic, and their rates. Not available with Apache Kafka brokers.
    #[arg(long)]
    producers: bool,
}

/// The output of `ottla topic describe`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DescribedTopics {
    topics: Vec<DescribedTopic>,
}

pub async fn describe(cluster: &mut Cluster, args: &DescribeArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut topics = leaders::topics(cluster, &args.topics).await?;
    // Internal topics are hidden unless they are named or `--problems` is given.
    let is_internal =
        |topic: &MetadataResponseTopic| topic.is_internal || crate::queries::topic::is_internal(&leaders::name(topic));
    topics.retain(|topic| args.problems || !args.topics.is_empty() || !is_internal(topic));
    if args.problems {
        topics.iter_mut().for_each(|topic| topic.partitions.retain(has_problem));
        topics.retain(|topic| !topic.partitions.is_empty());
    }
    let mut described = describe_all(cluster, topics, 0..i32::MAX).await?;
    let retentions = retentions(cluster, &Vec::from_iter(described.iter().map(|it| it.name.as_str()))).await;
    for (topic, retention) in described.iter_mut().zip(retentions) {
        topic.retention = retention;
    }
    if args.producers {
        let producers = producers::producers(cluster, &described).await?;
        for (topic, producers) in described.iter_mut().zip(producers) {
            topic.producers = producers;
        }
    }
    let text = described.iter().map(text).collect::<Vec<_>>().join("\n");
    Ok(Report::new(text, &DescribedTopics { topics: described }))
}

/// Describes a topic.
///
/// Offsets and sizes are looked up only for partitions whose index is in the range `detailed`.
///
/// # Errors
/// The topic does not exist, or the client may not see it.
#[compiled_once]
pub async fn topic(cluster: &mut Cluster, name: &str, detailed: Range<i32>) -> Result<DescribedTopic, ToolError> {
    let topics = leaders::topics(cluster, &[name.to_owned()]).await?;
    let described = describe_all(cluster, topics, detailed).await?.pop();
    described.ok_or_else(|| ToolError::kafka(ErrorCode::UnknownTopicOrPartition, format!("topic {name}")))
}

async fn describe_all(
    cluster: &mut Cluster,
    topics: Vec<MetadataResponseTopic>,
    detailed: Range<i32>,
) -> Result<Vec<DescribedTopic>, ToolError> {
    let mut configs = configs(cluster, &topics).await?;
    let mut to_look_up: Vec<TopicPartition> = topics.iter().flat_map(leaders::partitions_of).collect();
    to_look_up.retain(|partition| detailed.contains(&partition.partition.0));
    let mut starts = leaders::list_offsets(cluster, &leaders::at(&to_look_up, EARLIEST), false).await?;
    let mut ends = leaders::list_offsets(cluster, &leaders::at(&to_look_up, LATEST), false).await?;
    let mut sizes = sizes(cluster, to_look_up).await?;
    let failures = leaders::failures(&starts).into_iter().chain(leaders::failures(&ends)).collect_map();
    let mut without_size = leaders::failures(&sizes);
    without_size.retain(|(partition, _)| !failures.contains_key(partition));
    cluster.missing().add_partitions("the offsets", true, failures);
    cluster.missing().add_partitions("the size", true, without_size);
    let take = |values: &mut Results<i64>, partition: &TopicPartition| values.remove(partition)?.ok();
    let mut described = Vec::new();
    for mut topic in topics {
        let name = leaders::name(&topic);
        topic.partitions.order_by_key(|partition| partition.partition_index);
        let partition = |partition: MetadataResponsePartition| {
            let key = TopicPartition::new(name.clone(), partition.partition_index);
            let size = sizes.remove(&key).and_then(Result::ok);
            DescribedPartition {
                partition: partition.partition_index,
                leader: Some(partition.leader_id.0).filter(|leader| *leader >= 0),
                replicas: ids(&partition.replica_nodes),
                isr: ids(&partition.isr_nodes),
                start_offset: take(&mut starts, &key),
                end_offset: take(&mut ends, &key),
                size_bytes: size.map(|size| size.local_bytes),
                remote: size.and_then(|size| size.remote),
            }
        };
        described.push(DescribedTopic {
            id: Uuid(topic.topic_id).to_string(),
            configs: configs.remove(name.as_str()).unwrap_or_default(),
            partitions: topic.partitions.into_iter().map(partition).collect(),
            producers: Vec::new(),
            retention: None,
            name: name.to_string(),
        });
    }
    Ok(described)
}

fn has_problem(partition: &MetadataResponsePartition) -> bool {
    partition.leader_id.0 < 0 || partition.isr_nodes.len() < partition.replica_nodes.len()
}

fn ids(nodes: &[BrokerId]) -> Vec<i32> {
    nodes.iter().map(|node| node.0).collect()
}

/// Returns, for each topic, the configurations that do not come from Kafka's defaults.
async fn configs(
    cluster: &mut Cluster,
    topics: &[MetadataResponseTopic],
) -> Result<BTreeMap<String, BTreeMap<String, Option<String>>>, ToolError> {
    let resources = Vec::from_iter(topics.iter().map(|topic| Resource::topic(&leaders::name(topic))));
    let mut topics = BTreeMap::new();
    for (topic, entries) in resources.iter().zip(configs::describe_all(cluster, &resources, None).await?) {
        let overrides = entries.into_iter().filter(|config| config.config_source != DEFAULT_CONFIG);
        let overrides = overrides.map(|config| (config.name.to_string(), config.value.map(|value| value.to_string())));
        topics.insert(topic.name.clone(), overrides.collect_map());
    }
    Ok(topics)
}

fn text(topic: &DescribedTopic) -> String {
    let mut text = format!("{}  TopicId: {}\n", topic.name, topic.id);
    if let Some(it) = &topic.retention {
        text += &lines([format!(
            "  Cleanup: {}  Retention: {}  Protected: {}",
            it.cleanup_policy,
            it.limits(),
            it.protection()
        )]);
    }
    let configs = topic.configs.iter();
    text += &lines(configs.map(|(name, value)| format!("  {name}={}", value.as_deref().unwrap_or("(secret)"))));
    let mut table = Table::new(["PARTITION", "LEADER", "REPLICAS", "ISR", "START OFFSET", "END OFFSET", "BYTES"]);
    if topic.partitions.iter().any(|partition| partition.remote.is_some()) {
        table.add_columns(["REMOTE BYTES", "LOCAL START", "BYTES TO COPY"]);
    }
    let list = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let number = |number: Option<i64>| number.map(|number| number.to_string()).unwrap_or_default();
    for partition in &topic.partitions {
        table.row([
            partition.partition.to_string(),
            number(partition.leader.map(i64::from)),
            list(&partition.replicas),
            list(&partition.isr),
            number(partition.start_offset),
            number(partition.end_offset),
            number(partition.size_bytes),
            number(partition.remote.and_then(|remote| remote.size_bytes)),
            number(partition.remote.map(|remote| remote.local_start_offset)),
            number(partition.remote.map(|remote| remote.copy_lag_bytes)),
        ]);
    }
    text += &table.to_string();
    if !topic.producers.is_empty() {
        text += &producer_table(&topic.producers);
    }
    text
}

/// Returns a table of clients.
fn producer_table(producers: &[TopicProducer]) -> String {
    let mut table = Table::new(["PRODUCER", "HOST", "PRINCIPAL", "RECORDS/S", "BYTES/S", "LAST WRITE"]);
    for producer in producers {
        let TopicProducer { client_id, host, principal, records_per_second, bytes_per_second, .. } = producer.clone();
        let (records, bytes) = (format!("{records_per_second:.1}"), format!("{bytes_per_second:.0}"));
        table.row([client_id, host, principal, records, bytes, format_datetime(producer.last_write_ms)]);
    }
    table.to_string()
}
