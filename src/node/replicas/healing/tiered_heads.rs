//! Finds tiered logs that have lost their first segments before those were uploaded to remote storage (the *tier*).
//!
//! On the disk, such a loss looks as if local retention had deleted the segments. So each tiered log is compared with
//! the tier once after the broker starts, and again before its producer state is restored from the tier.

use std::sync::Arc;
use std::time::Duration;

use host::clock::now;
use tiering::Lineage;

use super::{Healing, on_disk};
use crate::partition::Partition;

/// The pause before a log is checked again if its remote segments or its other replicas were not known.
const RETRY: Duration = Duration::from_secs(5);

impl Healing {
    pub(super) async fn check_tiered_heads(self: Arc<Self>) {
        let mut unchecked = Vec::new();
        for partition in self.partitions.all() {
            if partition.log().is_tiered() {
                unchecked.push(partition.key());
            }
        }
        while !unchecked.is_empty() {
            host::task::sleep(RETRY).await;
            for (topic, index) in std::mem::take(&mut unchecked) {
                let Some(partition) = self.partitions.get(topic, index) else { continue };
                if self.check_tiered_head(&partition).await.is_none() {
                    unchecked.push((topic, index));
                }
            }
        }
    }

    /// Looks for offsets below the local log that remote storage lacks, but that another replica still has on its disk.
    /// Marks those offsets as missing, so that a repair fetches them. Returns `None` if that cannot be determined yet.
    pub(super) async fn check_tiered_head(&self, partition: &Partition) -> Option<()> {
        let log = partition.log();
        let start = log.start_offset();
        let local_start = log.local_start_offset();
        if start >= local_start {
            return Some(());
        }
        let segments = self.remote.current_segments(partition.topic_id, partition.id.partition).await.ok()?;
        let lineage = Lineage::new(&log.leader_epochs(), log.end_offset());
        let others = self.others.of(partition.key())?;
        // Look for the first offset that remote storage lacks. The highest uploaded offset would prove nothing: after
        // this replica lost its first segments, it may have been the leader and uploaded later ones.
        if segments.first_missing(&lineage, start) >= local_start {
            return Some(());
        }
        let mut missing_from = local_start;
        for node in others {
            if let Some(report) = self.others.report(node, partition.key()).await.ok()? {
                let only_there = segments.first_missing(&lineage, report.local_start.max(start));
                missing_from = missing_from.min(only_there);
            }
        }
        if missing_from < local_start {
            on_disk(move || Ok(log.repair().report_missing_head(missing_from, now())?)).await.ok()?;
        }
        Some(())
    }
}
