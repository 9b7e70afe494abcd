//! What a user can see and do in a cluster. These queries need no more than Describe on the resource that they name.

use client::cluster::Cluster;
use client::leaders::{self, EARLIEST, LATEST, Results};
use client::protocol::{node_ids, topic_name};
use host::task::compiled_once;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{DescribeClusterRequest, MetadataRequest};
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition, Uuid};
use sorting::{Collect as _, Order as _};

use crate::frame::error::{self, ToolError};
use crate::queries::topic::described::{DescribedPartition, DescribedTopic};
use crate::queries::topic::sizes::{RemotePart, sizes};

/// The operations that the user may perform on a resource (KIP-430), as one bit each.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rights(pub(crate) i32);

impl Rights {
    /// Returns true if the operation is allowed.
    pub fn allow(self, operation: AclOperation) -> bool {
        (self.0 >> operation as i32) & 1 == 1
    }
}

/// A topic as its metadata describes it.
#[derive(Debug)]
pub struct TopicOutline {
    /// The topic, without configurations, offsets and sizes.
    pub topic: DescribedTopic,
    /// True for Kafka's own topics.
    pub is_internal: bool,
    /// What the user may do with it.
    pub rights: Rights,
}

/// How much a partition holds. A field is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct Extent {
    /// The log start offset.
    pub start: Option<i64>,
    /// The high watermark.
    pub end: Option<i64>,
    /// The size of the leader's log on its disk.
    pub bytes: Option<i64>,
    /// The part that is in remote storage, if the topic is tiered.
    pub remote: Option<RemotePart>,
}

impl Extent {
    /// Returns the number of offsets in use.
    pub fn records(&self) -> Option<i64> {
        Some(self.end?.saturating_sub(self.start?).max(0))
    }

    /// Returns the size of the segments in remote storage.
    pub fn remote_bytes(&self) -> Option<i64> {
        self.remote?.size_bytes
    }
}

/// Returns the operations that the user may perform on the cluster. Brokers report none to a user without Describe.
///
/// # Errors
/// The broker does not respond.
#[compiled_once]
pub async fn cluster_rights(cluster: &mut Cluster) -> Result<Rights, ToolError> {
    let request =
        DescribeClusterRequest::default().with_endpoint_type(1).with_include_cluster_authorized_operations(true);
    Ok(Rights(cluster.call(&request).await?.cluster_authorized_operations))
}

/// Returns the partitions of a topic, and the user's operations on it.
///
/// # Errors
/// The topic does not exist, or the user may not describe it.
#[compiled_once]
pub async fn topic_outline(cluster: &mut Cluster, name: &str) -> Result<TopicOutline, ToolError> {
    let request = MetadataRequest::default()
        .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(topic_name(name)))]))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(true);
    let found = cluster.metadata(&request).await?.topics.pop();
    let mut found = found.ok_or_else(|| ToolError::Connection(format!("the response lacks topic {name}")))?;
    let is_unknown = found.error_code == ErrorCode::UnknownTopicOrPartition.code();
    error::check(found.error_code, Some(&format!("topic {name}{}", if is_unknown { " does not exist" } else { "" })))?;
    found.partitions.order_by_key(|partition| partition.partition_index);
    let partition = |partition: &MetadataResponsePartition| DescribedPartition {
        partition: partition.partition_index,
        leader: Some(partition.leader_id.0).filter(|leader| *leader >= 0),
        replicas: node_ids(&partition.replica_nodes),
        isr: node_ids(&partition.isr_nodes),
        start_offset: None,
        end_offset: None,
        size_bytes: None,
        remote: None,
    };
    let topic = DescribedTopic {
        retention: None,
        name: name.to_owned(),
        id: Uuid(found.topic_id).to_string(),
        configs: Default::default(),
        partitions: found.partitions.iter().map(partition).collect(),
        producers: Vec::new(),
    };
    let is_internal = found.is_internal || crate::queries::topic::is_internal(name);
    Ok(TopicOutline { topic, is_internal, rights: Rights(found.topic_authorized_operations) })
}

/// Returns the start offset, end offset and size of each partition, in the order of `partitions`. Sizes need Describe
/// on the cluster. A value that a leader does not report is `None`.
///
/// # Errors
/// The metadata cannot be read.
#[compiled_once]
pub async fn extents(
    cluster: &mut Cluster,
    partitions: &[TopicPartition],
    with_sizes: bool,
) -> Result<Vec<Extent>, ToolError> {
    let starts = leaders::list_offsets(cluster, &leaders::at(partitions, EARLIEST), false).await?;
    let ends = leaders::list_offsets(cluster, &leaders::at(partitions, LATEST), false).await?;
    let sizes = if with_sizes { sizes(cluster, partitions.to_vec()).await? } else { Results::new() };
    let failures = leaders::failures(&starts).into_iter().chain(leaders::failures(&ends)).collect_map();
    cluster.missing().add_partitions("the offsets", true, failures);
    let extent = |partition| {
        let get = |values: &Results<i64>| values.get(partition)?.as_ref().ok().copied();
        let size = sizes.get(partition).and_then(|size| size.as_ref().ok());
        let (bytes, remote) = (size.map(|size| size.local_bytes), size.and_then(|size| size.remote));
        Extent { start: get(&starts), end: get(&ends), bytes, remote }
    };
    Ok(partitions.iter().map(extent).collect())
}
