//! The metadata of topics, and requests to the leaders of their partitions.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};

use host::clock::monotonic;
use host::task::compiled_once;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse, MetadataRequest};
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::{Collect as _, Order as _};
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use crate::cluster::Cluster;
use crate::error::{self, ClientError};
use crate::protocol::topic_name;

/// The ListOffsets timestamp that requests the high watermark, or the last stable offset with `read_committed`.
pub const LATEST: i64 = -1;
/// The ListOffsets timestamp that requests the log start offset.
pub const EARLIEST: i64 = -2;

/// Returns the metadata of the named topics, or of all topics if `names` is empty.
///
/// # Errors
/// A topic does not exist, or the client may not see it.
#[compiled_once]
pub async fn topics(cluster: &mut Cluster, names: &[String]) -> Result<Vec<MetadataResponseTopic>, ClientError> {
    let topic = |name: &String| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let requested = (!names.is_empty()).then(|| names.iter().map(topic).collect());
    let request = MetadataRequest::default().with_topics(requested).with_allow_auto_topic_creation(false);
    let mut topics = cluster.metadata(&request).await?.topics;
    for topic in &topics {
        error::check(topic.error_code, Some(&format!("topic {}", name(topic))))?;
    }
    topics.order_by(|a, b| a.name.cmp(&b.name));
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

/// Groups partition indexes by topic.
pub fn by_topic<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> BTreeMap<TopicName, Vec<i32>> {
    let mut topics = BTreeMap::<TopicName, Vec<i32>>::new();
    for partition in partitions {
        topics.entry(partition.topic.clone()).or_default().push(partition.partition.0);
    }
    topics
}

/// The result for each partition of a request.
pub type Results<T> = BTreeMap<TopicPartition, Result<T, ClientError>>;

/// Sends a request to the leader of each partition, and retries after leader changes. `request` builds the request for
/// one leader's partitions; `results` extracts their error codes and results from a response.
///
/// # Errors
/// A Metadata request fails before any partition has succeeded. An unreachable leader is reported in the results of its
/// partitions instead.
pub async fn call_leaders<R: ClientRequest + 'static, T: Send + 'static>(
    cluster: &mut Cluster,
    partitions: impl IntoIterator<Item = TopicPartition>,
    request: impl Fn(BTreeMap<TopicName, Vec<i32>>) -> R + Sync,
    results: impl Fn(R::Response) -> Vec<(TopicPartition, i16, T)> + Sync,
) -> Result<Results<T>, ClientError> {
    let results = |response: AnyResponse| {
        let mut found = Found::new();
        for (partition, code, result) in results(response.into_typed::<R>()) {
            found.insert(partition, (code, Box::new(result)));
        }
        found
    };
    let pending = partitions.collect_set();
    let done = call_leaders_any(cluster, pending, &|topics| Box::new(request(topics)), &results).await?;
    let typed = |result: AnyResult| *result.downcast().expect("`results` has made it");
    Ok(done.into_iter().map(|(partition, result)| (partition, result.map(typed))).collect_map())
}

/// The result for one partition, of any type.
type AnyResult = Box<dyn Any + Send>;
/// The error code and the result of each partition in a response.
type Found = BTreeMap<TopicPartition, (i16, AnyResult)>;
/// Builds the request for one leader's partitions.
type MakeRequest<'a> = dyn Fn(BTreeMap<TopicName, Vec<i32>>) -> Box<dyn AnyRequest> + Sync + 'a;

#[compiled_once]
async fn call_leaders_any(
    cluster: &mut Cluster,
    mut pending: BTreeSet<TopicPartition>,
    request: &MakeRequest<'_>,
    results: &(dyn Fn(AnyResponse) -> Found + Sync),
) -> Result<Results<AnyResult>, ClientError> {
    let (now, retries) = (monotonic(), cluster.patience.start_retries());
    if !pending.iter().all(|partition| cluster.leaders.is_fresh(partition, now)) {
        refresh_leaders(cluster, &pending).await?;
    }
    let (mut done, mut is_last_round) = (Results::new(), false);
    while !pending.is_empty() {
        let mut by_leader = BTreeMap::<i32, Vec<TopicPartition>>::new();
        for partition in std::mem::take(&mut pending) {
            match cluster.leaders.leader(&partition) {
                Some(leader) if leader >= 0 => by_leader.entry(leader).or_default().push(partition),
                Some(_) => drop(done.insert(partition, Err(no_leader()))),
                None => {
                    let error = ClientError::kafka(ErrorCode::UnknownTopicOrPartition, "no such partition");
                    done.insert(partition, Err(error));
                }
            }
        }
        let requests: Vec<_> = by_leader.values().map(|partitions| request(by_topic(partitions))).collect();
        let calls = by_leader.keys().copied().zip(requests.iter().map(Box::as_ref)).collect();
        let responses = cluster.call_brokers_any(calls).await;
        // The partitions that a retry may help, each with the leader that was asked.
        let (mut failed, mut unreachable) = (Vec::new(), Vec::new());
        for ((leader, response), partitions) in responses.into_iter().zip(by_leader.into_values()) {
            if let Err(error @ ClientError::Connection(_)) = &response {
                unreachable.push((leader, error.clone()));
            }
            let mut found = response.map(results);
            for partition in partitions {
                let (may_retry, result) = match found.as_mut().map(|found| found.remove(&partition)) {
                    Ok(Some((code, result))) => (error::is_transient(code), error::check(code, None).map(|()| result)),
                    Ok(None) => (false, Err(ClientError::Connection(format!("broker {leader} sent no result")))),
                    Err(error) => (error.is_transient(), Err(error.clone())),
                };
                failed.extend(may_retry.then(|| (partition.clone(), leader)));
                done.insert(partition, result);
            }
        }
        if failed.is_empty() || is_last_round {
            break;
        }
        let is_worth_waiting = failed.iter().any(|(_, leader)| cluster.patience.given_up(*leader).is_none());
        is_last_round = !(is_worth_waiting && cluster.patience.backs_off(retries).await);
        pending = failed.iter().map(|(partition, _)| partition.clone()).collect_set();
        match refresh_leaders(cluster, &pending).await {
            // Do not fail the whole call, because the caller must learn which partitions have succeeded. The other
            // partitions keep their last errors.
            Err(_) if done.values().any(Result::is_ok) => break,
            refreshed => refreshed?,
        }
        if is_last_round {
            unreachable.iter().for_each(|(leader, error)| cluster.patience.give_up_on(*leader, error));
            // The time is up, but a leader that was elected during the wait can still be asked.
            failed.retain(|(partition, asked)| cluster.leaders.leader(partition) != Some(*asked));
            pending = failed.into_iter().map(|(partition, _)| partition).collect_set();
        }
    }
    Ok(done)
}

/// Returns the error of a partition that is offline.
pub fn no_leader() -> ClientError {
    ClientError::kafka(ErrorCode::LeaderNotAvailable, "no leader")
}

/// Returns the partitions that failed, with their errors. Partitions of deleted topics are not among them.
pub fn failures<T>(results: &Results<T>) -> Vec<(&TopicPartition, &ClientError)> {
    let failures = results.iter().filter_map(|(partition, result)| Some((partition, result.as_ref().err()?)));
    failures.filter(|(_, error)| !error.is(ErrorCode::UnknownTopicOrPartition)).collect()
}

/// Returns the values of the partitions that succeeded. If partial results are accepted, partitions with a transient
/// error are left out, and recorded in [`Cluster::missing`]. `what` names the missing values in that record.
///
/// # Errors
/// A partition has an error that cannot be tolerated in this way. A Kafka error's message names the partition.
pub fn tolerate<T>(
    cluster: &Cluster,
    what: &str,
    results: Results<T>,
) -> Result<BTreeMap<TopicPartition, T>, ClientError> {
    let (mut values, mut missing) = (BTreeMap::new(), BTreeMap::new());
    for (partition, result) in results {
        match result {
            Ok(value) => drop(values.insert(partition, value)),
            Err(error) if cluster.patience.is_partial() && error.is_transient() => {
                missing.insert(partition, error);
            }
            Err(ClientError::Kafka { code, message }) => {
                let cause = message.map(|message| format!(": {message}")).unwrap_or_default();
                return Err(ClientError::Kafka { code, message: Some(format!("partition {partition}{cause}")) });
            }
            Err(error) => return Err(error),
        }
    }
    cluster.missing().add_partitions(what, false, &missing);
    Ok(values)
}

async fn refresh_leaders(cluster: &mut Cluster, partitions: &BTreeSet<TopicPartition>) -> Result<(), ClientError> {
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
#[compiled_once]
pub async fn list_offsets(
    cluster: &mut Cluster,
    timestamps: &BTreeMap<TopicPartition, i64>,
    is_read_committed: bool,
) -> Result<Results<i64>, ClientError> {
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
    partitions.into_iter().map(|partition| (partition.clone(), timestamp)).collect_map()
}
