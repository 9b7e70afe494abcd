//! An operator who stops a broker cleanly, and replaces a partition's directory by an older copy.

use std::io;
use std::path::{Path, PathBuf};

use host::fs;
use model::TopicPartition;
use seed::Dice;

use crate::cluster::Cluster;
use crate::dice::Draw;
use crate::faults::Repair;
use crate::node::Node;
use crate::rare::Rare;
use crate::rot::checkpoint;

/// The longest time for which the other brokers stay down, so that the restored one tends to be back first.
const HEAD_START_MS: u64 = 8_000;

/// A copy of a replica's directory.
pub struct Backup {
    id: TopicPartition,
    dir: PathBuf,
    files: Vec<(PathBuf, Vec<u8>)>,
    /// The log end offset.
    end: i64,
}

/// Copies a replica on node `id`. The end of the fault stops that broker or all of them, and has the copy restored.
pub fn take(cluster: &mut Cluster, id: i32, partition: TopicPartition, mut dice: Dice) -> Option<Repair> {
    let backup = Backup::of(cluster.node(id), partition)?;
    Some(Box::new(move |cluster| {
        if !cluster.keeps_its_writes(id) || !cluster.survives_loss_of(id) || !cluster.admit_crash(id) {
            return;
        }
        cluster.note_loss(id);
        cluster.node(id).backup = Some(backup);
        cluster.node(id).stop();
        if dice.one_in(3) {
            return;
        }
        cluster.journal.tell("fault", format_args!("all brokers stop"));
        for other in cluster.shape.brokers.clone().into_iter().filter(|other| *other != id) {
            let until_ms = cluster.journal.now_ms() + dice.below(HEAD_START_MS);
            let node = cluster.node(other);
            node.stop();
            node.down_until_ms = node.down_until_ms.max(until_ms);
        }
    }))
}

/// Restores the backups of the nodes that have stopped.
pub fn restore(cluster: &mut Cluster) {
    for node in cluster.nodes.iter_mut().filter(|node| !node.machine.is_running()) {
        let Some(backup) = node.backup.take() else { continue };
        if !node.has_stopped_cleanly() || !node.wounds.is_empty() || !node.machine.inspect(|| backup.is_short()) {
            continue;
        }
        node.machine.lift_disk_capacity();
        node.machine.inspect(|| backup.write()).expect("no fault affects the operator");
        let Backup { id, end, .. } = backup;
        cluster.journal.tell("fault", format_args!("{id} on node {} is restored up to {end}", node.id));
        cluster.journal.count(Rare::Restored);
    }
}

impl Backup {
    /// Returns `None` unless the replica is undamaged, at rest, and has only committed records.
    fn of(node: &Node, id: TopicPartition) -> Option<Self> {
        let partitions = node.probe()?.replicas.upgrade()?.partitions.all();
        let log = partitions.iter().find(|it| it.id == id)?.log();
        let is_damaged = !node.wounds.is_empty() || log.repair().has_damage() || log.is_offline();
        if is_damaged || node.machine.is_in_call() || log.high_watermark() < log.end_offset() {
            return None;
        }
        let dir = log.dir();
        let files = node.machine.inspect(|| read_files(&dir)).ok()?;
        Some(Self { id, dir, files, end: log.end_offset().0 })
    }

    /// Returns true if the replica is still in the same place, and has committed records that the copy lacks.
    fn is_short(&self) -> bool {
        fs::exists(&self.dir) && self.end < checkpoint(&self.dir, "replication-offset-checkpoint", &self.id)
    }

    fn write(&self) -> io::Result<()> {
        fs::remove_dir_all(&self.dir)?;
        fs::create_dir_all_durably(&self.dir)?;
        self.files.iter().try_for_each(|(path, bytes)| fs::write_atomically(path, bytes))
    }
}

fn read_files(dir: &Path) -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
    let mut files = Vec::new();
    for file in fs::list_dir(dir)? {
        let bytes = fs::read(&file.path)?;
        files.push((file.path, bytes));
    }
    Ok(files)
}
