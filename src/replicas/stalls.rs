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
/// A follower that has not been caught up for this many milliseconds may have left the ISR.
const MAX_LAG_MS: i64 = 3_000;
/// Checks for which the disk must work before replicas are offered again. Until then they refuse writes, because the
/// metadata log may be on the same disk, and must first bring the news of their successors.
const CALM_CHECKS: u32 = 4;

/// Watches one log directory.
pub struct StallWatch {
    dir: Arc<LogDir>,
    /// The replicas that were given up; `None` while the disk works.
    given_up: Option<Vec<Arc<Partition>>>,
    calm_checks: u32,
}

impl StallWatch {
    /// Starts with a disk that works.
    pub fn new(dir: Arc<LogDir>) -> Self {
        Self { dir, given_up: None, calm_checks: 0 }
    }

    /// Looks at the disk, without touching it. Call it twice a second.
    pub fn check(&mut self, replicas: &ReplicaManager) {
        let (disk, dir) = (self.dir.disk(), self.dir.path().display());
        let waited_ms = disk.writes.longest_ms();
        self.calm_checks = if disk.is_stalled() { 0 } else { self.calm_checks.saturating_add(1) };
        if waited_ms >= PATIENCE_MS {
            let mut partitions = replicas.partitions.all();
            partitions.retain(|it| Arc::ptr_eq(it.log().disk(), disk) && can_hand_over(replicas, it));
            if self.given_up.is_none() || !partitions.is_empty() {
                tracing::warn!(
                    %dir, waited_ms, partitions = partitions.len(),
                    "the log directory has stalled; handing over the leaderships that other replicas can take"
                );
            }
            partitions.iter().for_each(|partition| replicas.assignments.set_given_up(partition, true));
            self.given_up.get_or_insert_default().extend(partitions);
        } else if let Some(partitions) = self.given_up.take_if(|_| self.calm_checks >= CALM_CHECKS) {
            tracing::info!(%dir, partitions = partitions.len(), "the log directory works again; its replicas catch up");
            partitions.iter().for_each(|partition| replicas.assignments.set_given_up(partition, false));
        }
    }
}

/// Only a leader gives up, and only if enough replicas remain. So disks that stall together leave a partition a leader,
/// and as many in-sync replicas as its writes need.
fn can_hand_over(replicas: &ReplicaManager, partition: &Partition) -> bool {
    let successors = if partition.is_suspended() {
        // The replica may have been elected during the stall, so that only the metadata knows.
        let published = replicas.metadata.published();
        let topic = published.image.topic_by_id(partition.topic_id);
        let registered = topic.and_then(|topic| topic.partitions.get(&partition.id.partition));
        registered.filter(|it| it.leader == replicas.metadata.id()).map_or(0, |it| it.isr.len().saturating_sub(1))
    } else {
        // The metadata may be as old as the stall, so count only the followers that keep fetching.
        let followers = partition.candidates(partition.log().high_watermark()).unwrap_or_default();
        followers.iter().filter(|follower| follower.lag_ms < MAX_LAG_MS).count()
    };
    !partition.is_given_up.load(Ordering::Acquire) && successors >= partition.min_insync_replicas().max(1)
}
