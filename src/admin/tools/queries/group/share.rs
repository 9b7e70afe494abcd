//! Changes the start offsets of share groups (`ShareGroupCommand`).

use std::collections::BTreeMap;

use client::ClientError;
use client::cluster::{Cluster, CoordinatorType};
use client::leaders::{Results, by_topic};
use model::{Offset, PartitionIndex, TopicName, TopicPartition};
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
};
use wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic, DeleteShareGroupOffsetsResponse,
};

use crate::frame::error::{self, ToolError};

/// Sets the start offsets of a group without members, which also forgets its acknowledgements and delivery counts.
pub async fn seek(
    cluster: &mut Cluster,
    name: &str,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<Results<()>, ClientError> {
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
    client::error::check(response.error_code, response.error_message.as_deref())?;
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
