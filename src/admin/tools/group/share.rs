//! The members and start offsets of share groups (`ShareGroupCommand`).

use std::collections::{BTreeMap, BTreeSet};

use client::ClientError;
use client::cluster::{Cluster, CoordinatorType};
use client::leaders::{Results, by_topic};
use model::{Offset, PartitionIndex, TopicName, TopicPartition};
use sorting::Collect as _;
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
};
use wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic, DeleteShareGroupOffsetsResponse,
};
use wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponse,
};
use wire::messages::share_group_describe::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};

use super::describe::{Member, Members, member};
use crate::error::{self, ToolError};

/// How far a share group has come in a partition.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The first offset that the group has not finished.
    pub start_offset: i64,
    /// The number of unfinished offsets; `None` if the broker does not know it, as before Kafka 4.2.
    pub lag: Option<i64>,
}

/// Returns the assignor and the members.
pub async fn members(cluster: &mut Cluster, name: &str) -> Result<(String, Members), ToolError> {
    let request = ShareGroupDescribeRequest { group_ids: vec![name.to_owned()], ..Default::default() };
    let code = |response: &ShareGroupDescribeResponse| response.groups.first().map_or(0, |group| group.error_code);
    let response = cluster.call_coordinator(CoordinatorType::Group, name, &request, code).await?;
    let group = response.groups.into_iter().next().unwrap_or_default();
    error::check(group.error_code, group.error_message.as_deref())?;
    let members = group.members.into_iter().map(|found| {
        let topics = found.assignment.topic_partitions.iter();
        let partitions: BTreeSet<TopicPartition> = topics
            .flat_map(|it| it.partitions.iter().map(|index| TopicPartition::new(it.topic_name.clone(), *index)))
            .collect_set();
        let described =
            Member { id: found.member_id, client_id: found.client_id, host: found.client_host, ..Member::default() };
        member(described, partitions)
    });
    Ok((group.assignor_name, members.collect()))
}

/// Returns the progress in each partition in which the group has started, or why it is unknown.
pub async fn progress(cluster: &mut Cluster, name: &str) -> Result<Results<Progress>, ToolError> {
    let group = DescribeShareGroupOffsetsRequestGroup { group_id: name.to_owned(), topics: None, ..Default::default() };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() };
    let code = |response: &DescribeShareGroupOffsetsResponse| response.groups.first().map_or(0, |it| it.error_code);
    let response = cluster.call_coordinator(CoordinatorType::Group, name, &request, code).await?;
    let group = response.groups.into_iter().next().unwrap_or_default();
    error::check(group.error_code, group.error_message.as_deref())?;
    let mut results = BTreeMap::new();
    for topic in &group.topics {
        for found in topic.partitions.iter().filter(|it| it.error_code != 0 || it.start_offset.0 >= 0) {
            let progress = Progress { start_offset: found.start_offset.0, lag: (found.lag >= 0).then_some(found.lag) };
            let result = client::error::check(found.error_code, found.error_message.as_deref()).map(|()| progress);
            results.insert(TopicPartition::new(topic.topic_name.clone(), found.partition_index), result);
        }
    }
    Ok(results)
}

/// Returns the start offsets, and fails if one is unknown.
pub async fn start_offsets(cluster: &mut Cluster, name: &str) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    let mut offsets = BTreeMap::new();
    for (partition, progress) in progress(cluster, name).await? {
        offsets.insert(partition, progress?.start_offset);
    }
    Ok(offsets)
}

/// Returns the sum of the lags; `None` if one is unknown.
pub fn total_lag<'a>(progress: impl IntoIterator<Item = &'a Result<Progress, ClientError>>) -> Option<i64> {
    progress.into_iter().map(|progress| progress.as_ref().ok()?.lag).sum()
}

/// Sets the start offsets of a group without members, which also forgets its acknowledgements and delivery counts.
pub async fn seek(
    cluster: &mut Cluster,
    name: &str,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<Results<()>, ToolError> {
    let topic = |(topic_name, indexes): (TopicName, Vec<i32>)| {
        let partition = |index: i32| AlterShareGroupOffsetsRequestPartition {
            partition_index: PartitionIndex(index),
            start_offset: Offset(offsets[&TopicPartition::new(topic_name.clone(), index)]),
            ..Default::default()
        };
        let partitions = indexes.into_iter().map(partition).collect();
        AlterShareGroupOffsetsRequestTopic { topic_name, partitions, ..Default::default() }
    };
    let topics = by_topic(offsets.keys()).into_iter().map(topic).collect();
    let request = AlterShareGroupOffsetsRequest { group_id: name.to_owned(), topics, ..Default::default() };
    let code = |response: &AlterShareGroupOffsetsResponse| response.error_code;
    let response = cluster.call_coordinator(CoordinatorType::Group, name, &request, code).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut results = BTreeMap::new();
    for topic in &response.responses {
        for found in &topic.partitions {
            let result = client::error::check(found.error_code, found.error_message.as_deref());
            results.insert(TopicPartition::new(topic.topic_name.clone(), found.partition_index), result);
        }
    }
    Ok(results)
}

/// Deletes the state that a group without members has for `topics`, and returns the result for each topic.
pub async fn delete_offsets(
    cluster: &mut Cluster,
    name: &str,
    topics: &[String],
) -> Result<Vec<(String, Result<(), ToolError>)>, ToolError> {
    let topic =
        |name: &String| DeleteShareGroupOffsetsRequestTopic { topic_name: name.as_str().into(), ..Default::default() };
    let topics = topics.iter().map(topic).collect();
    let request = DeleteShareGroupOffsetsRequest { group_id: name.to_owned(), topics, ..Default::default() };
    let code = |response: &DeleteShareGroupOffsetsResponse| response.error_code;
    let response = cluster.call_coordinator(CoordinatorType::Group, name, &request, code).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let results = response.responses.iter();
    Ok(results
        .map(|it| (it.topic_name.to_string(), error::check(it.error_code, it.error_message.as_deref())))
        .collect())
}
