//! The cluster id.

use client::cluster::Cluster;
use kafka_protocol::messages::MetadataRequest;

use crate::frame::error::ToolError;

/// Returns the cluster id.
pub async fn read_id(cluster: &mut Cluster) -> Result<String, ToolError> {
    let metadata = cluster.metadata(&MetadataRequest::default().with_topics(Some(Vec::new()))).await?;
    let id =
        metadata.cluster_id.ok_or_else(|| ToolError::Connection("the broker does not know its cluster id".into()))?;
    Ok(id.to_string())
}
