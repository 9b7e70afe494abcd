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

use crate::admin::Answer;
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

/// Returns the number of partitions of each topic.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn partition_counts(
    cluster: &mut Cluster,
    names: &BTreeSet<TopicName>,
) -> Result<BTreeMap<TopicName, Answer<i32>>, ClientError> {
    let mut counts = BTreeMap::new();
    if names.is_empty() {
        return Ok(counts);
    }
    let topics = names.iter().map(|name| (name.clone(), Vec::new())).collect_map();
    refresh_leaders(cluster, topics).await?;
    for name in names {
        let count = match cluster.leaders.partition_count(name) {
            0 => Err(cluster.leaders.reason_for_miss(name)),
            count => Ok(i32::try_from(count).unwrap_or(i32::MAX)),
        };
        counts.insert(name.clone(), answer(count));
    }
    Ok(counts)
}

/// Converts the result for a topic or a partition.
pub fn answer<T>(result: Result<T, ClientError>) -> Answer<T> {
    match result {
        Err(error) if error.is(ErrorCode::UnknownTopicOrPartition) => Answer::Absent,
        result => Answer::from(result),
    }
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
        // The partitions are usually sorted, and then most of them need no search.
        match topics.last_entry() {
            Some(last) if *last.key() == partition.topic => last.into_mut().push(partition.partition.0),
            _ => topics.entry(partition.topic.clone()).or_default().push(partition.partition.0),
        }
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
            found.push((partition, code, Box::new(result)));
        }
        found
    };
    let mut partitions = Vec::from_iter(partitions);
    partitions.order();
    partitions.dedup();
    let done = call_leaders_any(cluster, &partitions, &|topics| Box::new(request(topics)), &results).await?;
    let typed = |result: AnyResult| *result.downcast().expect("`results` has made it");
    let mut all = Results::new();
    for (partition, result) in partitions.into_iter().zip(done) {
        if let Some(result) = result {
            all.insert(partition, result.map(typed));
        }
    }
    Ok(all)
}

/// The result for one partition, of any type.
type AnyResult = Box<dyn Any + Send>;
/// The error code and the result of each partition in a response.
type Found = Vec<(TopicPartition, i16, AnyResult)>;
/// Builds the request for one leader's partitions.
type MakeRequest<'a> = dyn Fn(BTreeMap<TopicName, Vec<i32>>) -> Box<dyn AnyRequest> + Sync + 'a;

/// Returns the result for each of `partitions`, which must be sorted. A partition is known by its index in that list,
/// because maps with thousands of topic names are slow.
#[compiled_once]
async fn call_leaders_any(
    cluster: &mut Cluster,
    partitions: &[TopicPartition],
    request: &MakeRequest<'_>,
    results: &(dyn Fn(AnyResponse) -> Found + Sync),
) -> Result<Vec<Option<Result<AnyResult, ClientError>>>, ClientError> {
    let (now, retries) = (monotonic(), cluster.patience.start_retries());
    let mut pending = Vec::from_iter(0..partitions.len());
    let grouped = |indexes: &[usize]| by_topic(indexes.iter().map(|index| &partitions[*index]));
    if !cluster.leaders.are_fresh(partitions, now) {
        refresh_leaders(cluster, grouped(&pending)).await?;
    }
    let mut done: Vec<Option<Result<AnyResult, ClientError>>> = Vec::new();
    done.resize_with(partitions.len(), || None);
    let mut is_last_round = false;
    while !pending.is_empty() {
        let mut by_leader = BTreeMap::<i32, Vec<usize>>::new();
        for index in std::mem::take(&mut pending) {
            match cluster.leaders.leader(&partitions[index]) {
                Some(leader) if leader >= 0 => by_leader.entry(leader).or_default().push(index),
                Some(_) => done[index] = Some(Err(no_leader())),
                None => done[index] = Some(Err(cluster.leaders.reason_for_miss(&partitions[index].topic))),
            }
        }
        let requests: Vec<_> = by_leader.values().map(|asked| request(grouped(asked))).collect();
        let calls = by_leader.keys().copied().zip(requests.iter().map(Box::as_ref)).collect();
        let responses = cluster.call_brokers_any(calls).await;
        // The partitions that a retry may help, each with the leader that was asked.
        let (mut failed, mut unreachable) = (Vec::new(), Vec::new());
        for ((leader, response), asked) in responses.into_iter().zip(by_leader.into_values()) {
            if let Err(error @ ClientError::Connection(_)) = &response {
                unreachable.push((leader, error.clone()));
            }
            let mut found = response.map(|response| in_order(partitions, &asked, results(response)));
            for (place, index) in asked.into_iter().enumerate() {
                let (may_retry, result) = match found.as_mut().map(|found| found[place].take()) {
                    Ok(Some((code, result))) => (error::is_transient(code), error::check(code, None).map(|()| result)),
                    Ok(None) => (false, Err(ClientError::Connection(format!("broker {leader} sent no result")))),
                    Err(error) => (error.is_transient(), Err(error.clone())),
                };
                if may_retry {
                    failed.push((index, leader));
                }
                done[index] = Some(result);
            }
        }
        if failed.is_empty() || is_last_round {
            break;
        }
        let is_worth_waiting = failed.iter().any(|(_, leader)| cluster.patience.given_up(*leader).is_none());
        is_last_round = !(is_worth_waiting && cluster.patience.backs_off(retries).await);
        failed.order();
        pending = failed.iter().map(|(index, _)| *index).collect();
        match refresh_leaders(cluster, grouped(&pending)).await {
            // Do not fail the whole call, because the caller must learn which partitions have succeeded. The other
            // partitions keep their last errors.
            Err(_) if done.iter().flatten().any(Result::is_ok) => break,
            refreshed => refreshed?,
        }
        if is_last_round {
            unreachable.iter().for_each(|(leader, error)| cluster.patience.give_up_on(*leader, error));
            // The time is up, but a leader that was elected during the wait can still be asked.
            failed.retain(|(index, asked)| cluster.leaders.leader(&partitions[*index]) != Some(*asked));
            pending = failed.into_iter().map(|(index, _)| index).collect();
        }
    }
    Ok(done)
}

/// Arranges the entries of a response in the order of `asked`, the ascending indexes of the partitions in the request.
fn in_order(partitions: &[TopicPartition], asked: &[usize], found: Found) -> Vec<Option<(i16, AnyResult)>> {
    let mut ordered = Vec::new();
    ordered.resize_with(asked.len(), || None);
    for (position, (partition, code, result)) in found.into_iter().enumerate() {
        let place = match asked.get(position) {
            Some(index) if partitions[*index] == partition => Ok(position),
            _ => asked.binary_search_by(|index| partitions[*index].cmp(&partition)),
        };
        if let Ok(place) = place {
            ordered[place] = Some((code, result));
        }
    }
    ordered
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

async fn refresh_leaders(cluster: &mut Cluster, topics: BTreeMap<TopicName, Vec<i32>>) -> Result<(), ClientError> {
    let topics = topics.into_keys();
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
    // Most callers ask for the same timestamp everywhere, which then needs no lookup for each partition.
    let first = timestamps.values().next();
    let common = first.filter(|_| timestamps.values().all(|timestamp| Some(timestamp) == first));
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let topic = |(topic, partitions): (TopicName, Vec<i32>)| {
            let partition = |partition: i32| {
                let timestamp = common.or_else(|| timestamps.get(&TopicPartition::new(topic.clone(), partition)));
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
