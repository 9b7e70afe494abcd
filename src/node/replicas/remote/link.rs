//! What tiered storage needs from the rest of the cluster.

use bytes::Bytes;
use host::task::BoxFuture;
use model::{NodeId, PartitionIndex};

use super::error::LinkError;

/// Sends requests to the active controller and to the leaders of `__remote_log_metadata`. No call retries, and a call
/// that fails may still have taken effect. The error messages are written for operators.
pub trait ClusterLink: Send + Sync {
    /// Creates the topic, unless it exists.
    fn create_topic(&self) -> BoxFuture<'_, Result<(), LinkError>>;

    /// Writes a batch to a partition of the topic, with acks=all.
    fn produce(&self, leader: NodeId, partition: PartitionIndex, batch: Bytes) -> BoxFuture<'_, Result<(), LinkError>>;

    /// Waits until this broker has applied all cluster metadata that was committed before the call. Call this before
    /// deleting remote segments, so that a broker that was paused or cut off learns that it is no longer the leader.
    fn catch_up(&self) -> BoxFuture<'_, Result<(), LinkError>>;
}
