//! `kafka-topics` (`TopicCommand`): lists, creates, describes, alters and deletes topics. The output is a subset of what
//! Kafka's tool prints.

use anyhow::{Context, Result, bail};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::{
    BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use model::ErrorCode;
use sorting::Order as _;
use tools::queries::{Cluster, ComparedConfig, Resource, ToolError, compared_configs_of_each};

use super::{RETRY_INTERVAL, failure, line};
use crate::args::Topics;

/// The timeout sent in admin requests, in milliseconds.
const TIMEOUT_MS: i32 = 30_000;
/// How long the creation of a topic waits for enough brokers, in milliseconds. Kafka's tool takes seconds to start its
/// JVM, and set-up scripts in Docker Compose files rely on the brokers coming up in that time.
const BROKERS_MS: u64 = 5_000;

/// Runs the command and returns its output.
pub async fn run(mut cluster: Cluster, args: &Topics) -> Result<String> {
    let topic = args.topic.as_deref();
    match topic {
        Some(pattern) if !args.create && pattern.contains(['*', '+', '?', '|', '[', ',']) => {
            bail!("--topic {pattern}: patterns and lists are not supported; see `ottla topic --help`")
        }
        Some(topic) if args.create => create(&mut cluster, topic, args).await,
        Some(topic) if args.alter => alter(&mut cluster, topic, args).await,
        Some(topic) if args.delete => delete(&mut cluster, topic, args).await,
        _ => {
            let mut topics = metadata(&mut cluster, topic).await?;
            topics.retain(|topic| !(args.exclude_internal && topic.is_internal));
            let error = topics.iter().map(|it| it.error_code).find(|code| *code != 0);
            match topic.zip(error) {
                // With `--if-exists`, treat every topic error as a missing topic. This matches Kafka's tool, which
                // considers a topic missing even if its name is invalid or ACLs hide it.
                Some(_) if args.if_exists => Ok(String::new()),
                Some((_, code)) if args.list && code == ErrorCode::UnknownTopicOrPartition.code() => Ok(String::new()),
                Some((topic, code)) if code == ErrorCode::UnknownTopicOrPartition.code() => {
                    // Use the same wording as Kafka's tool.
                    bail!("Topic '{topic}' does not exist as expected")
                }
                Some((topic, code)) => bail!("Topic '{topic}' cannot be described: {}", failure(code, None)),
                None if args.list => Ok(topics.iter().map(|topic| format!("{}\n", name(topic))).collect()),
                None => {
                    let mut out = String::new();
                    let resources = Vec::from_iter(topics.iter().map(|topic| Resource::topic(name(topic))));
                    let configs = compared_configs_of_each(&mut cluster, &resources).await?;
                    for (topic, configs) in topics.iter().zip(configs) {
                        out += &describe(topic, configs, args)?;
                    }
                    Ok(out)
                }
            }
        }
    }
}

async fn create(cluster: &mut Cluster, topic: &str, args: &Topics) -> Result<String> {
    let mut configs = Vec::new();
    for text in &args.config {
        let (key, value) = text.split_once('=').with_context(|| format!("--config {text} is not KEY=VALUE"))?;
        configs.push(CreatableTopicConfig::default().with_name(string(key)).with_value(Some(string(value))));
    }
    let new = CreatableTopic::default()
        .with_name(TopicName(string(topic)))
        .with_num_partitions(args.partitions.unwrap_or(-1))
        .with_replication_factor(args.replication_factor)
        .with_configs(configs);
    let (started, replicas) = (host::clock::monotonic(), usize::try_from(args.replication_factor).unwrap_or(1));
    while cluster.broker_ids().await?.len() < replicas && started.elapsed_ms() < BROKERS_MS {
        host::task::sleep(RETRY_INTERVAL).await;
    }
    let request = CreateTopicsRequest::default().with_topics(vec![new]).with_timeout_ms(TIMEOUT_MS);
    let retries = cluster.patience.start_retries();
    let created = loop {
        let created = cluster.call(&request).await?.topics.pop();
        let created = created.context("the broker returned no result for the topic")?;
        // A new cluster puts the creation off while it waits for its brokers.
        let is_put_off = created.error_code == ErrorCode::ThrottlingQuotaExceeded.code();
        if !is_put_off || !cluster.patience.backs_off(retries).await {
            break created;
        }
    };
    match created.error_code {
        0 => Ok(format!("Created topic {topic}.\n")),
        code if code == ErrorCode::TopicAlreadyExists.code() && args.if_not_exists => Ok(String::new()),
        code => bail!(failure(code, created.error_message.as_deref())),
    }
}

async fn alter(cluster: &mut Cluster, topic: &str, args: &Topics) -> Result<String> {
    let count = args.partitions.context("--alter needs --partitions")?;
    let grown =
        CreatePartitionsTopic::default().with_name(TopicName(string(topic))).with_count(count).with_assignments(None);
    let request = CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(TIMEOUT_MS);
    let response = cluster.call(&request).await?;
    let altered = response.results.first().context("the broker returned no result for the topic")?;
    match altered.error_code {
        0 => Ok(String::new()),
        code if code == ErrorCode::UnknownTopicOrPartition.code() && args.if_exists => Ok(String::new()),
        code => bail!(failure(code, altered.error_message.as_deref())),
    }
}

async fn delete(cluster: &mut Cluster, topic: &str, args: &Topics) -> Result<String> {
    let state = DeleteTopicState::default().with_name(Some(TopicName(string(topic))));
    let request = DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(TIMEOUT_MS);
    let response = cluster.call(&request).await?;
    let deleted = response.responses.first().context("the broker returned no result for the topic")?;
    match deleted.error_code {
        0 => Ok(String::new()),
        code if code == ErrorCode::UnknownTopicOrPartition.code() && args.if_exists => Ok(String::new()),
        code => bail!(failure(code, deleted.error_message.as_deref())),
    }
}

/// Returns the metadata of `topic`, or of all topics sorted by name.
async fn metadata(cluster: &mut Cluster, topic: Option<&str>) -> Result<Vec<MetadataResponseTopic>> {
    let topics = topic.map(|topic| vec![MetadataRequestTopic::default().with_name(Some(TopicName(string(topic))))]);
    let request = MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(false);
    let mut topics = cluster.call(&request).await?.topics;
    topics.order_by(|a, b| a.name.cmp(&b.name));
    Ok(topics)
}

/// Returns the names of all topics.
pub async fn names(cluster: &mut Cluster) -> Result<Vec<String>> {
    Ok(metadata(cluster, None).await?.iter().map(|topic| name(topic).to_owned()).collect())
}

/// Returns true if a partition has one of the troubles that the options ask for.
fn is_selected(partition: &MetadataResponsePartition, min_isr: usize, args: &Topics) -> bool {
    let (isr, is_offline) = (partition.isr_nodes.len(), partition.leader_id.0 < 0);
    args.under_replicated_partitions && isr < partition.replica_nodes.len()
        || args.unavailable_partitions && is_offline
        || args.under_min_isr_partitions && (is_offline || isr < min_isr)
        || args.at_min_isr_partitions && isr == min_isr
}

fn describe(
    topic: &MetadataResponseTopic,
    configs: Result<Vec<ComparedConfig>, ToolError>,
    args: &Topics,
) -> Result<String, ToolError> {
    let name = name(topic);
    let needs_min_isr = args.under_min_isr_partitions || args.at_min_isr_partitions;
    let configs = match configs {
        Err(error) if error.is(ErrorCode::TopicAuthorizationFailed) && !needs_min_isr => Vec::new(),
        configs => configs?,
    };
    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    partitions.order_by_key(|partition| partition.partition_index);
    let replication_factor = partitions.first().map_or(0, |partition| partition.replica_nodes.len());
    let id = model::Uuid(topic.topic_id);
    let mut out = String::new();
    let count = partitions.len();
    if needs_min_isr || args.under_replicated_partitions || args.unavailable_partitions {
        let min_isr = configs.iter().find(|config| config.key == "min.insync.replicas");
        let min_isr = min_isr.and_then(|config| config.value.as_ref()?.parse().ok()).unwrap_or(1);
        partitions.retain(|partition| is_selected(partition, min_isr, args));
    } else {
        let set = configs.iter().filter(|config| !config.is_default);
        let set: Vec<_> = set.map(|it| format!("{}={}", it.key, it.value.as_deref().unwrap_or("null"))).collect();
        let size = format!("PartitionCount: {count}\tReplicationFactor: {replication_factor}");
        line(
            &mut out,
            format_args!("Topic: {name}\tTopicId: {id}\t{size}\tConfigs: {}", tools::printable(&set.join(","))),
        );
    }
    for partition in partitions {
        let leader = match partition.leader_id.0 {
            -1 => "none".to_owned(),
            id => id.to_string(),
        };
        let (replicas, isr) = (ids(&partition.replica_nodes), ids(&partition.isr_nodes));
        let index = partition.partition_index;
        let state = format!("Leader: {leader}\tReplicas: {replicas}\tIsr: {isr}");
        line(&mut out, format_args!("\tTopic: {name}\tPartition: {index}\t{state}"));
    }
    Ok(out)
}

fn ids(brokers: &[BrokerId]) -> String {
    brokers.iter().map(|id| id.0.to_string()).collect::<Vec<_>>().join(",")
}

fn name(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_ref().map_or("", |name| name.0.as_str())
}

fn string(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
