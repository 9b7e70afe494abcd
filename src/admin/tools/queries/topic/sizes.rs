//! The sizes of partitions, on their leaders' disks and in remote storage.

use client::admin::log_dirs;
use client::cluster::Cluster;
use client::leaders::Results;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsPartition;
use model::TopicPartition;
use serde::Serialize;
use sorting::Collect as _;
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
    let replicas = log_dirs::of_leaders(cluster, partitions, own_fields::request::<RemoteLog>()).await?;
    Ok(replicas.into_iter().map(|(partition, replica)| (partition, replica.map(|it| size(&it)))).collect_map())
}

fn size(partition: &DescribeLogDirsPartition) -> Size {
    let remote = own_fields::get::<RemoteLog>(&partition.unknown_tagged_fields).map(|log| RemotePart {
        size_bytes: Some(log.size_bytes).filter(|bytes| *bytes >= 0),
        local_start_offset: log.local_start_offset,
        copy_lag_bytes: log.copy_lag_bytes,
    });
    Size { local_bytes: partition.partition_size, remote }
}
