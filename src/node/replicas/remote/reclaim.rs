//! Frees space on a disk that is running full. It deletes the oldest local segments that the store also has, without
//! waiting for their local retention to end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use model::Offset;
use storage::log::SealedSegment;
use storage::space::Volume;

use super::error::TierError;
use super::tier::Tier;
use super::{identity, trim};
use crate::partition::Partition;

/// The time between two rounds of deletions. Free disk space is measured more often than this, so each round sees the
/// space that the previous round has freed, and does not delete more for the same shortage.
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(tier: &Tier) {
    loop {
        host::task::sleep_about(INTERVAL).await;
        for volume in tier.partitions.logs.volumes().iter().filter(|volume| volume.is_low_on_space()) {
            reclaim(tier, volume).await;
        }
    }
}

async fn reclaim(tier: &Tier, volume: &Arc<Volume>) {
    let mut replicas = Vec::new();
    for partition in tier.partitions.all() {
        let log = partition.log();
        if Arc::ptr_eq(&log.disk().volume, volume) && log.config().tier.is_some_and(|it| !it.is_copy_disabled) {
            let mut uploaded = VecDeque::from(log.sealed_segments(Offset(0)));
            uploaded.retain(|segment| segment.next_base <= log.highest_remote_offset().plus(1));
            replicas.push((partition, uploaded));
        }
    }
    let mut wanted = volume.wanted_bytes();
    if replicas.iter().all(|(_, uploaded)| uploaded.is_empty()) || identity::check(tier).await.is_err() {
        return;
    }
    while wanted > 0 {
        replicas.retain(|(_, uploaded)| !uploaded.is_empty());
        let oldest = replicas.iter_mut().min_by_key(|(_, uploaded)| uploaded[0].max_timestamp);
        let Some((partition, uploaded)) = oldest else { return };
        let Some(segment) = uploaded.pop_front() else { return };
        match delete_if_stored(tier, partition, segment).await {
            Ok(true) => wanted = wanted.saturating_sub(segment.size),
            kept => {
                tracing::debug!(partition = %partition.id, ?kept, "an uploaded segment stays on the disk");
                uploaded.clear();
            }
        }
    }
}

/// Deletes a local segment if the store has all its records. Asks the store again, because it may have lost a segment
/// since the upload. Returns true if the local segment was deleted.
async fn delete_if_stored(tier: &Tier, partition: &Partition, segment: SealedSegment) -> Result<bool, TierError> {
    let log = partition.log();
    let mut offset = log.local_start_offset();
    while offset < segment.next_base {
        let Some(end) = trim::look_again(tier, partition, offset, None).await? else { return Ok(false) };
        offset = end;
    }
    match host::task::blocking(move || log.delete_uploaded(segment.next_base, host::clock::now())).await? {
        Ok(0) => Ok(false),
        Ok(_) => {
            tracing::info!(
                partition = %partition.id, base = %segment.base, bytes = segment.size,
                "the disk is short of space; deleted a local segment that the store has"
            );
            Ok(true)
        }
        Err(error) => {
            tier.partitions.storage_failed(&partition.id, &error);
            Ok(false)
        }
    }
}
