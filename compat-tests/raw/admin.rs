//! Admin requests that set up and verify a workload: topics, configurations, offsets, producer ids.

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, DescribeConfigsRequest, DescribeGroupsRequest,
    FindCoordinatorRequest, GroupId, IncrementalAlterConfigsRequest, InitProducerIdRequest, ListOffsetsRequest,
    MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use super::Connection;
use crate::wait::{self, ready_if};

const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

pub fn name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}

pub fn group(id: &str) -> GroupId {
    GroupId(StrBytes::from_string(id.to_owned()))
}

/// Waits until a group's coordinator has finished loading. FindCoordinator creates `__consumer_offsets` if necessary.
///
/// # Errors
/// The coordinator is not ready in time.
pub fn wait_for_coordinator(connection: &mut Connection, id: &str) -> Result<()> {
    let find = FindCoordinatorRequest::default().with_key(group(id).0);
    let describe = DescribeGroupsRequest::default().with_groups(vec![group(id)]);
    wait::until(TIMEOUT, || {
        let is_loaded = connection.call(3, &find)?.error_code == 0
            && connection.call(5, &describe)?.groups.iter().all(|it| it.error_code == 0);
        ready_if!(is_loaded, "{id} has no coordinator")
    })
}

/// Waits until the broker of a single-node cluster has loaded all 50 partitions of `__consumer_offsets`.
///
/// # Errors
/// A partition is not loaded in time.
pub fn wait_for_all_coordinators(connection: &mut Connection) -> Result<()> {
    // A group's partition is the hash of its id modulo 50. The hash of a one-character id is the character's code, so
    // 50 consecutive characters cover every partition.
    ('A'..).take(50).try_for_each(|id| wait_for_coordinator(connection, &id.to_string()))
}

/// Waits until a transactional id has a coordinator. FindCoordinator creates `__transaction_state` if necessary.
///
/// # Errors
/// No coordinator is found in time.
pub fn wait_for_transaction_coordinator(connection: &mut Connection, id: &str) -> Result<()> {
    let find = FindCoordinatorRequest::default().with_key(group(id).0).with_key_type(1);
    wait::until(TIMEOUT, || ready_if!(connection.call(3, &find)?.error_code == 0, "{id} has no coordinator"))
}

/// Creates a topic and waits until the connected broker leads all its partitions.
///
/// # Errors
/// The broker rejects the request, or does not become the leader in time.
pub fn create(connection: &mut Connection, topic: &str, partitions: i32) -> Result<()> {
    create_with(connection, topic, partitions, &[])
}

/// The same as [`create`], with topic configurations.
///
/// # Errors
/// The same as for [`create`].
pub fn create_with(connection: &mut Connection, topic: &str, partitions: i32, configs: &[(&str, &str)]) -> Result<()> {
    request_topic(connection, topic, partitions, configs)?;
    wait_served(connection, topic, partitions)
}

/// Creates a topic with replication factor 1, and does not wait for its partitions to have leaders. Unlike [`create`],
/// this also works if other brokers lead the partitions.
///
/// # Errors
/// The broker rejects the request.
pub fn request_topic(
    connection: &mut Connection,
    topic: &str,
    partitions: i32,
    configs: &[(&str, &str)],
) -> Result<()> {
    let configs = configs.iter().map(|(key, value)| {
        let (key, value) = (StrBytes::from_string((*key).to_owned()), StrBytes::from_string((*value).to_owned()));
        CreatableTopicConfig::default().with_name(key).with_value(Some(value))
    });
    let new_topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(1)
        .with_configs(configs.collect());
    let request = CreateTopicsRequest::default().with_topics(vec![new_topic]).with_timeout_ms(60_000);
    let response = connection.call(5, &request)?;
    let code = response.topics.first().context("no topic in the response")?.error_code;
    ensure!(code == 0, "CreateTopics returned error {code} for {topic}");
    Ok(())
}

/// Sets configurations of a topic.
///
/// # Errors
/// The broker rejects the request.
pub fn alter(connection: &mut Connection, topic: &str, configs: &[(&str, &str)]) -> Result<()> {
    alter_all(connection, &[topic], configs)
}

/// Does the same as [`alter`] for several topics in one request.
///
/// # Errors
/// The broker rejects a change.
pub fn alter_all(connection: &mut Connection, topics: &[&str], configs: &[(&str, &str)]) -> Result<()> {
    let configs = configs.iter().map(|(key, value)| {
        let (key, value) = (StrBytes::from_string((*key).to_owned()), StrBytes::from_string((*value).to_owned()));
        AlterableConfig::default().with_name(key).with_config_operation(0).with_value(Some(value))
    });
    let resource = AlterConfigsResource::default().with_resource_type(2).with_configs(configs.collect());
    let resources = topics.iter().map(|topic| resource.clone().with_resource_name(name(topic).0));
    let response =
        connection.call(1, &IncrementalAlterConfigsRequest::default().with_resources(resources.collect()))?;
    let rejected = response.responses.iter().find(|it| it.error_code != 0);
    ensure!(rejected.is_none(), "IncrementalAlterConfigs returned {rejected:?}");
    Ok(())
}

/// Returns the value of one configuration of a topic.
///
/// # Errors
/// The topic or the configuration does not exist.
pub fn config(connection: &mut Connection, topic: &str, key: &str) -> Result<String> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configuration_keys(Some(vec![StrBytes::from_string(key.to_owned())]));
    let response = connection.call(4, &DescribeConfigsRequest::default().with_resources(vec![resource]))?;
    let value = response.results.iter().flat_map(|result| &result.configs).find_map(|it| it.value.as_ref());
    Ok(value.with_context(|| format!("{topic} has no {key}: {:?}", response.results))?.to_string())
}

/// Deletes the records of a partition below an offset.
///
/// # Errors
/// The broker rejects the request.
pub fn delete_records(connection: &mut Connection, topic: &str, partition: i32, before: i64) -> Result<()> {
    let partition = DeleteRecordsPartition::default().with_partition_index(partition).with_offset(before);
    let records = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![records]).with_timeout_ms(30_000);
    let response = connection.call(2, &request)?;
    let code = response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code).next();
    ensure!(code == Some(0), "DeleteRecords returned error {code:?} for {topic}");
    Ok(())
}

/// Waits until the connected broker leads every partition, which is checked with ListOffsets.
///
/// # Errors
/// The broker does not become the leader in time, or the connection ends.
pub fn wait_served(connection: &mut Connection, topic: &str, partitions: i32) -> Result<()> {
    wait::until(TIMEOUT, || {
        // Fail at once on a connection error; retry only while a partition returns an error code.
        let ends = end_offsets(connection, topic, partitions)?;
        ready_if!(ends.iter().all(Option::is_some), "{topic} has a partition without a leader: {ends:?}")
    })
}

/// Returns the end offset of each partition, `None` if the broker does not lead it.
///
/// # Errors
/// The connection is closed.
pub fn end_offsets(connection: &mut Connection, topic: &str, partitions: i32) -> Result<Vec<Option<i64>>> {
    offsets_at(connection, topic, partitions, -1)
}

/// Returns the offset of each partition at a timestamp, where -1 means latest and -2 earliest. An entry is `None` if
/// the broker does not lead the partition.
///
/// # Errors
/// The connection is closed.
pub fn offsets_at(
    connection: &mut Connection,
    topic: &str,
    partitions: i32,
    timestamp: i64,
) -> Result<Vec<Option<i64>>> {
    let requested =
        (0..partitions).map(|n| ListOffsetsPartition::default().with_partition_index(n).with_timestamp(timestamp));
    let topic = ListOffsetsTopic::default().with_name(name(topic)).with_partitions(requested.collect());
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
    // The local log start offset came with v8 (KIP-405), which old brokers lack.
    let version = if timestamp == super::leader::EARLIEST_LOCAL { 8 } else { 6 };
    let response = connection.call(version, &request)?;
    // Apache Kafka does not return the partitions in request order, so sort them.
    let mut parts: Vec<_> = response.topics.into_iter().flat_map(|topic| topic.partitions).collect();
    parts.sort_by_key(|part| part.partition_index);
    Ok(parts.into_iter().map(|part| (part.error_code == 0).then_some(part.offset)).collect())
}

/// Deletes a topic.
///
/// # Errors
/// The broker rejects the request.
pub fn delete(connection: &mut Connection, topic: &str) -> Result<()> {
    let state = DeleteTopicState::default().with_name(Some(name(topic)));
    let request = DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(30_000);
    let response = connection.call(6, &request)?;
    let code = response.responses.first().map_or(0, |topic| topic.error_code);
    ensure!(code == 0, "DeleteTopics returned error {code} for {topic}");
    Ok(())
}

/// Returns a new producer id and epoch.
///
/// # Errors
/// The broker keeps rejecting the request until the timeout expires.
pub fn producer_id(connection: &mut Connection) -> Result<(i64, i16)> {
    wait::until(TIMEOUT, || {
        let request = InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000);
        let response = connection.call(4, &request)?;
        // Retry on any error code: a broker that has just started may not have a block of producer ids yet.
        ready_if!(response.error_code == 0, "InitProducerId returned error {}", response.error_code)?;
        Ok((response.producer_id.0, response.producer_epoch))
    })
}

/// Returns how many of these topics exist.
///
/// # Errors
/// The connection is closed.
pub fn existing_topics(connection: &mut Connection, topics: &[&str]) -> Result<usize> {
    let requested = topics.iter().map(|topic| MetadataRequestTopic::default().with_name(Some(name(topic))));
    let request =
        MetadataRequest::default().with_topics(Some(requested.collect())).with_allow_auto_topic_creation(false);
    let response = connection.call(9, &request)?;
    Ok(response.topics.iter().filter(|topic| topic.error_code == 0).count())
}
