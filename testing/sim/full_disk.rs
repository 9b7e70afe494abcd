//! Fills disks. That is no crash: no node may exit, and each must be whole again afterwards without a restart.

use std::path::Path;

use host::simulation::DiskFaults;
use seed::Dice;

use crate::cluster::Cluster;
use crate::dice::Draw;
use crate::faults::Repair;

/// Small, so that the clients of a run take a disk through all levels.
const MIN_FREE_BYTES: u64 = 4_000;
const RESERVE_BYTES: u64 = 256 << 10;
const RESERVE_FILE: &str = "ottla-reserve";

pub fn settings() -> [String; 2] {
    [format!("ottla.disk.min.free.bytes={MIN_FREE_BYTES}"), format!("ottla.disk.reserve.bytes={RESERVE_BYTES}")]
}

/// Leaves nothing, or a little, free on the disk with `dir`. Passes over a disk that has no whole reserve yet.
pub fn fill(cluster: &mut Cluster, nodes: &[i32], dir: &str, dice: &mut Dice) -> Repair {
    let sound = cluster.sound_disk();
    let mut filled = Vec::new();
    for id in nodes {
        let node = cluster.node(*id);
        let reserve = node.machine.inspect(|| host::fs::metadata_len(Path::new(dir).join(RESERVE_FILE)));
        if node.has_broken_disk() || reserve.ok() != Some(RESERVE_BYTES) {
            continue;
        }
        let free = if dice.one_in(3) { 0 } else { dice.below(4 * MIN_FREE_BYTES) };
        let capacity = Some(node.machine.disk_used(dir) + free);
        node.machine.set_disk_faults(DiskFaults { under: Some(dir.into()), capacity, ..sound.clone() });
        filled.push(node.machine.clone());
    }
    Box::new(move |_| filled.iter().for_each(|machine| machine.lift_disk_capacity()))
}
