//! What tiered storage needs from the rest of the cluster.

use bytes::Bytes;
use host::task::BoxFuture;
use model::{NodeId, PartitionIndex};

use super::error::LinkError;

/// Sends requests to the active controller and to the leaders of `__remote_log_metadata`. Each call makes one attempt.
/// An error is worded for the operator. A call that returns an error may still have had its effect.
pub trait ClusterLink: Send + Sync {
    /// Creates the topic, unless it exists.
    fn create_topic(&self) -> BoxFuture<'_, Result<(), LinkError>>;

    /// Writes a batch to a partition of the topic, with acks=all.
    fn produce(&self, leader: NodeId, partition: PartitionIndex, batch: Bytes) -> BoxFuture<'_, Result<(), LinkError>>;

    /// Waits until this broker has applied all cluster metadata that was committed before the call. A broker that was
    /// paused or cut off thus learns that it has lost a leadership before it deletes anything.
    fn catch_up(&self) -> BoxFuture<'_, Result<(), LinkError>>;
}
