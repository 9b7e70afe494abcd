//! Hands over the leaderships of a log directory whose disk stays stalled, and offers its replicas again afterwards.
//!
//! The directory does not go offline, which would last until a restart. Its replicas are only reported as being in a
//! lost directory (KIP-858), for which any controller elects another leader.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use storage::dirs::LogDir;

use crate::manager::ReplicaManager;
use crate::partition::Partition;

/// How long a write may last before leaderships are handed over, in milliseconds.
const PATIENCE_MS: i64 = 5_000;

/// Watches one log directory.
pub struct StallWatch {
    dir: Arc<LogDir>,
    /// The replicas that were given up; `None` while the disk works.
    given_up: Option<Vec<Arc<Partition>>>,
}

impl StallWatch {
    /// Starts with a disk that works.
    pub fn new(dir: Arc<LogDir>) -> Self {
        Self { dir, given_up: None }
    }

    /// Looks at the disk, without touching it. Call it about once a second.
    pub fn check(&mut self, replicas: &ReplicaManager) {
        let (disk, dir) = (self.dir.disk(), self.dir.path().display());
        let waited_ms = disk.writes.longest_ms();
        if waited_ms >= PATIENCE_MS {
            let mut partitions = replicas.partitions.all();
            partitions.retain(|it| Arc::ptr_eq(it.log().disk(), disk) && can_hand_over(it));
            if self.given_up.is_none() || !partitions.is_empty() {
                tracing::warn!(
                    %dir, waited_ms, partitions = partitions.len(),
                    "the log directory has stalled; handing over the leaderships that other replicas can take"
                );
            }
            partitions.iter().for_each(|partition| replicas.assignments.set_given_up(partition, true));
            self.given_up.get_or_insert_default().extend(partitions);
        } else if let Some(partitions) = self.given_up.take_if(|_| !disk.is_stalled()) {
            tracing::info!(%dir, partitions = partitions.len(), "the log directory works again; its replicas catch up");
            partitions.iter().for_each(|partition| replicas.assignments.set_given_up(partition, false));
        }
    }
}

/// Only a leader gives up, and only if enough replicas remain. So disks that stall together leave a partition a leader,
/// and as many in-sync replicas as its writes need.
fn can_hand_over(partition: &Partition) -> bool {
    !partition.is_given_up.load(Ordering::Acquire)
        && partition.is_leader()
        && partition.isr_size() > partition.min_insync_replicas().max(1)
}
