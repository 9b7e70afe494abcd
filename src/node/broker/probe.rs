//! A view into a running node, for the invariants of a simulation.

use std::sync::Weak;

use quorum::{AppliedImage, Status};
use replicas::ReplicaManager;
use tokio::sync::watch;

/// The state of a node. It does not keep any part of the node alive.
pub struct Probe {
    /// The replicas; none on a node without the broker role.
    pub replicas: Weak<ReplicaManager>,
    /// The newest committed metadata that the node has stored.
    pub images: watch::Receiver<AppliedImage>,
    /// The metadata that this node passes to its broker role. It can be ahead of `images`, because it is passed on
    /// without waiting until it is stored on disk.
    pub newest: watch::Receiver<AppliedImage>,
    /// The quorum, as the node sees it.
    pub status: watch::Receiver<Status>,
}
