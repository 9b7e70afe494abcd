//! What the replicas need from the active controller.

use std::io;

use host::task::BoxFuture;
use kafka_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, AssignReplicasToDirsRequest, AssignReplicasToDirsResponse,
};

/// The maximum number of partitions in one request to the controller. Without a limit, a request could reach 250,000
/// elements, and the controller would refuse it on every retry. Large requests also block the controller, which does
/// nothing else while it handles one.
pub(crate) const MAX_PARTITIONS: usize = 2_000;

/// Sends requests to the active controller. Each call makes one attempt. A request that returns an error may still have
/// been executed.
pub trait ControllerLink: Send + Sync {
    /// Proposes changes of ISRs.
    fn alter_partition(&self, request: AlterPartitionRequest) -> BoxFuture<'_, io::Result<AlterPartitionResponse>>;

    /// Reports the log directories of replicas.
    fn assign_replicas_to_dirs(
        &self,
        request: AssignReplicasToDirsRequest,
    ) -> BoxFuture<'_, io::Result<AssignReplicasToDirsResponse>>;

    /// Waits before a retry.
    fn pause(&self) -> BoxFuture<'_, ()>;

    /// Sends the next heartbeat at once, because a log directory may have failed or a replica may lack committed
    /// records.
    fn send_heartbeat(&self);
}
