//! The sizes of partitions, on their leaders' disks and in remote storage.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::leaders::{self, Results};
use client::protocol::topic_name;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsPartition;
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use model::{TopicName, TopicPartition};
use serde::Serialize;
use wire::own_fields::{self, RemoteLog};

use crate::frame::error::ToolError;

/// The size of a partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Size {
    /// The size of the leader's log on its disk.
    pub local_bytes: i64,
    /// `None` unless the topic is tiered and an Ottla broker leads the partition.
    pub remote: Option<RemotePart>,
}

/// The part of a partition that is in remote storage. The latest remote segments may also be on the leader's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RemotePart {
    /// The size of the remote segments, before any compression; null until the leader has read their metadata.
    pub size_bytes: Option<i64>,
    /// The first offset on the leader's disk. Earlier records are read from remote storage.
    pub local_start_offset: i64,
    /// The size of the rolled segments that are not yet copied to remote storage.
    pub copy_lag_bytes: i64,
}

/// Returns the size of each partition, as its leader reports it.
pub async fn sizes(cluster: &mut Cluster, partitions: Vec<TopicPartition>) -> Result<Results<Size>, ToolError> {
    let all = partitions.clone();
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let topics = topics.into_iter().map(|(topic, partitions)| {
            DescribableLogDirTopic::default().with_topic(topic_name(&topic)).with_partitions(partitions)
        });
        DescribeLogDirsRequest::default()
            .with_topics(Some(topics.collect()))
            .with_unknown_tagged_fields(own_fields::request::<RemoteLog>())
    };
    let results = |response: DescribeLogDirsResponse| {
        if response.error_code != 0 {
            return all.iter().map(|partition| (partition.clone(), response.error_code, Size::default())).collect();
        }
        let topics = response.results.into_iter().flat_map(|directory| directory.topics);
        let results = topics.flat_map(|topic| {
            let name = TopicName::from(topic.name.as_str());
            let current = topic.partitions.into_iter().filter(|partition| !partition.is_future_key);
            current.map(move |it| (TopicPartition::new(name.clone(), it.partition_index), 0, size(&it)))
        });
        results.collect()
    };
    Ok(leaders::call_leaders(cluster, partitions, request, results).await?)
}

fn size(partition: &DescribeLogDirsPartition) -> Size {
    let remote = own_fields::get::<RemoteLog>(&partition.unknown_tagged_fields).map(|log| RemotePart {
        size_bytes: Some(log.size_bytes).filter(|bytes| *bytes >= 0),
        local_start_offset: log.local_start_offset,
        copy_lag_bytes: log.copy_lag_bytes,
    });
    Size { local_bytes: partition.partition_size, remote }
}
