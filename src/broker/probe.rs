//! A view into a running node, for the invariants of a simulation.

use std::sync::{Arc, Weak};

use quorum::{AppliedImage, Status};
use replicas::ReplicaManager;
use tokio::sync::watch;

use crate::Running;

/// The state of a node. It keeps no part of the node alive.
pub struct Probe {
    /// The replicas; none on a node without the broker role.
    pub replicas: Weak<ReplicaManager>,
    /// The newest committed metadata that the node has.
    pub images: watch::Receiver<AppliedImage>,
    /// The quorum, as the node sees it.
    pub status: watch::Receiver<Status>,
}

impl Running {
    /// Returns a view into this node.
    pub fn probe(&self) -> Probe {
        let (images, status) = self.metadata.watch();
        let replicas = self.broker.as_ref().map(|broker| Arc::downgrade(&broker.node.replicas)).unwrap_or_default();
        Probe { replicas, images, status }
    }
}
