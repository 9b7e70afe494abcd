//! Nodes start before their second disks are mounted, and get the disks later.

use std::path::Path;

use host::simulation::Crash;
use seed::Dice;

use crate::cluster::Cluster;
use crate::dice::Draw;
use crate::faults::{Repair, black_out};
use crate::plan::{Crashes, LOG_DIRS};
use crate::rare::Rare;

/// Crashes the node `victim`, or all nodes if any may crash at once. One or all of them then lack their second disk.
pub fn begin(cluster: &mut Cluster, victim: i32, crash: Crash, dice: &mut Dice) -> Repair {
    let mut ids = vec![victim];
    if cluster.shape.crashes == Crashes::OneAtATime {
        cluster.node(victim).crash(crash);
    } else {
        black_out(cluster, crash, 2_000, dice);
        if dice.one_in(2) {
            ids = cluster.shape.nodes();
        }
    }
    for id in &ids {
        cluster.journal.count(Rare::DiskUnmounted);
        cluster.node(*id).machine.set_second_disk_mounted(false);
    }
    Box::new(move |cluster| ids.into_iter().for_each(|id| cluster.node(id).awaits_second_disk = true))
}

/// Mounts the disks that are due, as soon as their nodes may be killed for that.
pub fn mount_due(cluster: &mut Cluster) {
    let due = Vec::from_iter(cluster.nodes.iter().filter(|node| node.awaits_second_disk).map(|node| node.id));
    for id in due {
        // If other brokers led all its partitions, the node has taken the mount point for a new disk. A mount would
        // hide the records there, which is a loss like that of a disk.
        let meta_properties = Path::new(LOG_DIRS[1]).join("meta.properties");
        let is_in_use = cluster.node(id).machine.inspect(|| host::fs::exists(&meta_properties));
        let may_lose_disk = cluster.shape.crashes == Crashes::OneAtATime;
        if (!is_in_use || may_lose_disk) && cluster.admit_crash(id) {
            cluster.journal.tell("fault", format_args!("node {id} is killed, and gets its second disk back"));
            cluster.node(id).machine.set_second_disk_mounted(true);
        } else if is_in_use {
            cluster.journal.tell("fault", format_args!("node {id} goes on without its second disk"));
        } else {
            // The replicas of that disk stay offline until it is back, so try again later.
            continue;
        }
        cluster.node(id).awaits_second_disk = false;
    }
}
