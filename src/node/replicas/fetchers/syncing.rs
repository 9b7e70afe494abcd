//! Keeps a partition out of the fetches while it waits for the sync that `flush.messages` demands.
//!
//! A fetch tells the leader that the follower has safely stored all records below the fetch offset. So that fetch must
//! wait for the sync. But the fetcher must not wait: with 100 partitions on a slow disk, each round would take seconds,
//! and the offset commits that share the fetcher would time out. The syncs therefore run in the disk's queue, and each
//! partition returns to the fetches when its own sync has ended.

use std::sync::Arc;
use std::time::Duration;

use model::LeaderEpoch;
use replication::follower::Fetcher;

use super::{LeaderFetcher, LocalReplicas};
use crate::partition::Partition;

/// The next fetch waits this long for the syncs, and then goes ahead with the partitions that are ready.
const PATIENCE: Duration = Duration::from_millis(20);

impl LeaderFetcher {
    /// Keeps the partition out of the fetches if its log needs a sync.
    pub(super) fn pause_until_synced(&self, fetcher: &mut Fetcher, partition: &Arc<Partition>, epoch: LeaderEpoch) {
        if partition.is_synced() {
            return;
        }
        let start = partition.log().stored_start_offset();
        fetcher.update(partition.key(), epoch, start, |follower| follower.set_awaits_sync(true));
        self.syncing.lock().push((partition.clone(), epoch));
    }

    /// Waits briefly for the syncs, and resumes the partitions that are synced. Returns true if others still wait. The
    /// next fetch must then be answered at once, so that they do not wait for a long poll afterwards.
    pub(super) async fn resume_synced(&self, local: &LocalReplicas) -> bool {
        let waiting = self.syncing.lock().clone();
        if waiting.is_empty() {
            return false;
        }
        let all_ended = async {
            for (partition, _) in &waiting {
                // An append has normally queued the sync, but not if `flush.messages` was lowered afterwards.
                if !partition.is_synced() && partition.keep_syncing() {
                    partition.sync_ended().await;
                }
            }
        };
        let _ = host::task::timeout(PATIENCE, all_ended).await;

        let waiting = std::mem::take(&mut *self.syncing.lock());
        for (partition, epoch) in waiting {
            if partition.is_synced() {
                self.update(&partition, epoch, |follower| follower.set_awaits_sync(false));
            } else if partition.keep_syncing() {
                self.syncing.lock().push((partition, epoch));
            } else {
                local.assignments.report(&partition);
                self.fetcher.lock().remove_in_epoch(partition.key(), epoch);
            }
        }
        !self.syncing.lock().is_empty()
    }
}
