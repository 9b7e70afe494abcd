//! The partitions that a command works on, and requests to their leaders.

use std::collections::{BTreeMap, BTreeSet};

use host::clock::monotonic;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse, MetadataRequest};
use model::{ErrorCode, TopicName, TopicPartition};
use wire::client::ClientRequest;

use crate::cluster::{Cluster, RETRY_INTERVAL, deadline};
use crate::error::{self, ToolError};
use crate::protocol::topic_name;

/// The ListOffsets timestamp that requests the high watermark, or the last stable offset with `read_committed`.
pub const LATEST: i64 = -1;
/// The ListOffsets timestamp that requests the log start offset.
pub const EARLIEST: i64 = -2;

/// All or some partitions of a topic, as an argument: `TOPIC` or `TOPIC:0,2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPartitions {
    topic: String,
    /// The partition numbers; `None` means all partitions.
    partitions: Option<Vec<i32>>,
}

impl std::str::FromStr for TopicPartitions {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((topic, partitions)) = text.split_once(':') else {
            return Ok(Self { topic: text.to_owned(), partitions: None });
        };
        let number = |text: &str| text.parse().map_err(|_| format!("{text:?} is not a partition number"));
        let partitions = partitions.split(',').map(number).collect::<Result<_, _>>()?;
        Ok(Self { topic: topic.to_owned(), partitions: Some(partitions) })
    }
}

/// Returns the topics named in `arguments`; `None` if any argument lists specific partitions.
pub fn whole_topics(arguments: &[TopicPartitions]) -> Option<Vec<String>> {
    let topic = |argument: &TopicPartitions| argument.partitions.is_none().then(|| argument.topic.clone());
    arguments.iter().map(topic).collect::<Option<BTreeSet<_>>>().map(|topics| topics.into_iter().collect())
}

/// Returns the metadata of the named topics, or of all topics if `names` is empty.
///
/// # Errors
/// A topic does not exist, or the client may not see it.
pub async fn topics(cluster: &mut Cluster, names: &[String]) -> Result<Vec<MetadataResponseTopic>, ToolError> {
    let topic = |name: &String| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let requested = (!names.is_empty()).then(|| names.iter().map(topic).collect());
    let request = MetadataRequest::default().with_topics(requested).with_allow_auto_topic_creation(false);
    let mut topics = cluster.metadata(&request).await?.topics;
    for topic in &topics {
        error::check(topic.error_code, Some(&format!("topic {}", name(topic))))?;
    }
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(topics)
}

/// Returns the partitions of a topic.
pub fn partitions_of(topic: &MetadataResponseTopic) -> impl Iterator<Item = TopicPartition> + use<'_> {
    let name = name(topic);
    topic.partitions.iter().map(move |partition| TopicPartition::new(name.clone(), partition.partition_index))
}

/// Returns the name of a topic.
pub fn name(topic: &MetadataResponseTopic) -> TopicName {
    topic.name.as_ref().map_or_else(|| "".into(), |name| name.as_str().into())
}

/// Resolves `TOPIC[:PARTITION,...]` arguments to partitions.
///
/// # Errors
/// A topic or partition does not exist.
pub async fn select(
    cluster: &mut Cluster,
    arguments: &[TopicPartitions],
) -> Result<BTreeSet<TopicPartition>, ToolError> {
    let names: BTreeSet<String> = arguments.iter().map(|argument| argument.topic.clone()).collect();
    if names.is_empty() {
        return Ok(BTreeSet::new());
    }
    let topics = topics(cluster, &names.into_iter().collect::<Vec<_>>()).await?;
    let mut selected = BTreeSet::new();
    for TopicPartitions { topic, partitions } in arguments {
        let found = topics.iter().filter(|found| *name(found) == **topic).flat_map(|found| &found.partitions);
        let existing: Vec<i32> = found.map(|partition| partition.partition_index).collect();
        for partition in partitions.as_ref().unwrap_or(&existing) {
            let partition = TopicPartition::new(topic.as_str(), *partition);
            if !existing.contains(&partition.partition.0) {
                let message = format!("partition {partition} does not exist");
                return Err(ToolError::kafka(ErrorCode::UnknownTopicOrPartition, message));
            }
            selected.insert(partition);
        }
    }
    Ok(selected)
}

/// Groups partition indexes by topic.
pub fn by_topic<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> BTreeMap<TopicName, Vec<i32>> {
    let mut topics = BTreeMap::<TopicName, Vec<i32>>::new();
    for partition in partitions {
        topics.entry(partition.topic.clone()).or_default().push(partition.partition.0);
    }
    topics
}

/// The result for each partition of a request.
pub type Results<T> = BTreeMap<TopicPartition, Result<T, ToolError>>;

/// Sends a request to the leader of each partition, and retries after leader changes. `request` builds the request for
/// one leader's partitions; `results` extracts their error codes and results from a response.
///
/// # Errors
/// A Metadata request fails. An unreachable leader is reported in the results of its partitions instead.
pub async fn call_leaders<R: ClientRequest, T>(
    cluster: &mut Cluster,
    partitions: impl IntoIterator<Item = TopicPartition>,
    request: impl Fn(BTreeMap<TopicName, Vec<i32>>) -> R,
    results: impl Fn(R::Response) -> Vec<(TopicPartition, i16, T)>,
) -> Result<Results<T>, ToolError> {
    let mut pending: BTreeSet<TopicPartition> = partitions.into_iter().collect();
    let mut done = Vec::with_capacity(pending.len());
    let (now, deadline) = (monotonic(), deadline());
    let leader_deadline = now.plus(cluster.leader_timeout);
    if !pending.iter().all(|partition| cluster.leaders.is_fresh(partition, now)) {
        refresh_leaders(cluster, &pending).await?;
    }
    while !pending.is_empty() {
        let mut by_leader = BTreeMap::<i32, Vec<TopicPartition>>::new();
        for partition in std::mem::take(&mut pending) {
            match cluster.leaders.leader(&partition) {
                Some(leader) if leader >= 0 => by_leader.entry(leader).or_default().push(partition),
                leader => {
                    let code = leader.map_or(ErrorCode::UnknownTopicOrPartition, |_| ErrorCode::LeaderNotAvailable);
                    done.push((partition, Err(ToolError::Kafka { code: code.code(), message: None })));
                }
            }
        }
        for (leader, partitions) in by_leader {
            let was_dead = cluster.dead_leaders.remove(&leader);
            let response = match cluster.call_broker(leader, &request(by_topic(&partitions))).await {
                Ok(response) => response,
                // The leader is unreachable. Retry its partitions, because a new leader may be elected soon.
                Err(ToolError::Connection(_)) if !was_dead && monotonic() < leader_deadline => {
                    pending.extend(partitions);
                    continue;
                }
                Err(error) => {
                    if matches!(error, ToolError::Connection(_)) {
                        cluster.dead_leaders.insert(leader);
                    }
                    let failed = |partition| (partition, Err(ToolError::Connection(error.to_string())));
                    done.extend(partitions.into_iter().map(failed));
                    continue;
                }
            };
            let mut found: BTreeMap<_, _> =
                results(response).into_iter().map(|(partition, code, result)| (partition, (code, result))).collect();
            for partition in partitions {
                match found.remove(&partition) {
                    Some((code, _)) if error::is_transient(code) && monotonic() < deadline => {
                        pending.insert(partition);
                    }
                    Some((code, result)) => done.push((partition, error::check(code, None).map(|()| result))),
                    None => {
                        let error = ToolError::Connection(format!("broker {leader} sent no result for {partition}"));
                        done.push((partition, Err(error)));
                    }
                }
            }
        }
        if !pending.is_empty() {
            host::task::sleep(RETRY_INTERVAL).await;
            refresh_leaders(cluster, &pending).await?;
        }
    }
    Ok(done.into_iter().collect())
}

async fn refresh_leaders(cluster: &mut Cluster, partitions: &BTreeSet<TopicPartition>) -> Result<(), ToolError> {
    let topics = by_topic(partitions).into_keys();
    let topics = topics.map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(&name)))).collect();
    let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
    cluster.metadata(&request).await.map(drop)
}

/// Returns the offset of each partition's first record at or after the given timestamp, in milliseconds since the
/// Unix epoch; -1 if there is none. The timestamp may also be [`EARLIEST`] or [`LATEST`].
///
/// # Errors
/// A Metadata request fails. An unreachable leader is reported in the results of its partitions instead.
pub async fn list_offsets(
    cluster: &mut Cluster,
    timestamps: &BTreeMap<TopicPartition, i64>,
    is_read_committed: bool,
) -> Result<Results<i64>, ToolError> {
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let topic = |(topic, partitions): (TopicName, Vec<i32>)| {
            let partition = |partition: i32| {
                let timestamp = timestamps.get(&TopicPartition::new(topic.clone(), partition));
                let timestamp = timestamp.copied().unwrap_or(LATEST);
                ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(timestamp)
            };
            let partitions = partitions.into_iter().map(partition).collect();
            ListOffsetsTopic::default().with_name(topic_name(&topic)).with_partitions(partitions)
        };
        ListOffsetsRequest::default()
            .with_replica_id((-1).into())
            .with_isolation_level(i8::from(is_read_committed))
            .with_topics(topics.into_iter().map(topic).collect())
    };
    let results = |response: ListOffsetsResponse| {
        let topics = response.topics.into_iter();
        let results = topics.flat_map(|topic| {
            let name = TopicName::from(topic.name.as_str());
            topic.partitions.into_iter().map(move |partition| {
                (TopicPartition::new(name.clone(), partition.partition_index), partition.error_code, partition.offset)
            })
        });
        results.collect()
    };
    call_leaders(cluster, timestamps.keys().cloned(), request, results).await
}

/// Maps each partition to the same timestamp, as input for [`list_offsets`].
pub fn at<'a>(
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
    timestamp: i64,
) -> BTreeMap<TopicPartition, i64> {
    partitions.into_iter().map(|partition| (partition.clone(), timestamp)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_names_all_or_some_partitions() {
        let all = TopicPartitions { topic: "orders".into(), partitions: None };
        assert_eq!("orders".parse(), Ok(all));
        let some = TopicPartitions { topic: "orders".into(), partitions: Some(vec![0, 2]) };
        assert_eq!("orders:0,2".parse(), Ok(some));
        assert!("orders:".parse::<TopicPartitions>().is_err());
        assert!("orders:a".parse::<TopicPartitions>().is_err());
    }
}
