//! A view into a running node, for the invariants of a simulation.

use std::sync::Weak;

use quorum::{AppliedImage, Status};
use replicas::ReplicaManager;
use tokio::sync::watch;

/// The state of a node. It keeps no part of the node alive.
pub struct Probe {
    /// The replicas; none on a node without the broker role.
    pub replicas: Weak<ReplicaManager>,
    /// The newest committed metadata that the node has stored.
    pub images: watch::Receiver<AppliedImage>,
    /// The metadata that its broker gets, which a slow disk does not hold back.
    pub newest: watch::Receiver<AppliedImage>,
    /// The quorum, as the node sees it.
    pub status: watch::Receiver<Status>,
}
