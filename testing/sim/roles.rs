//! An operator who changes the settings of a voter in a dynamic quorum, and restarts it.

use std::sync::atomic::Ordering::Relaxed;

use crate::cluster::Cluster;
use crate::faults::Repair;
use crate::rare::Rare;

/// Restarts a combined node as a broker only, without removing its vote. The repair gives it both roles again.
pub fn run_as_broker(cluster: &mut Cluster, id: i32) -> Repair {
    cluster.journal.count(Rare::VoterRanAsBroker);
    cluster.node(id).is_broker_only = true;
    cluster.node(id).stop();
    Box::new(move |cluster| {
        cluster.node(id).is_broker_only = false;
        cluster.node(id).stop();
    })
}

/// Restarts a controller on another port, for good. The settings of all nodes keep its first address.
pub fn move_controller(cluster: &mut Cluster, id: i32) {
    cluster.journal.count(Rare::VoterMoved);
    let node = cluster.node(id);
    node.controller_port.fetch_add(1, Relaxed);
    node.stop();
}
