//! Deletes remote segments. The deletion is first recorded as started, then the objects are deleted, and only then is
//! the deletion recorded as finished.

use std::sync::Arc;

use host::clock::now;
use telemetry::RemoteMetrics;
use tiering::{Record, RemoteSegments, SegmentMetadata, SegmentState};
use tracing::info;

use super::error::TierError;
use super::tier::Tier;
use super::{counter, stored};
use crate::slots::Slot;

/// The most segments whose deletion is recorded in one batch.
pub(super) const BATCH: usize = 100;
/// The store may still carry out a request after the broker has stopped waiting for the response. We assume that this
/// happens within this many times the store's timeout.
const LATE_TIMEOUTS: u64 = 6;

/// Returns those of `wanted` that can be deleted now.
pub(super) fn due(
    tier: &Tier,
    segments: &RemoteSegments,
    wanted: impl IntoIterator<Item = Arc<SegmentMetadata>>,
) -> Vec<Arc<SegmentMetadata>> {
    if counter::forbids_deletion(tier) {
        return Vec::new();
    }
    let timeout_ms = tier.metadata.config().remote_store.as_ref().map_or(0, |store| store.timeout.as_millis() as u64);
    let (wait_ms, now) = (timeout_ms.saturating_mul(LATE_TIMEOUTS), now());
    wanted.into_iter().filter(|it| !segments.is_settling(it, wait_ms, now)).collect()
}

/// Waits for a permit to delete a batch of segments, which limits the concurrent deletions. [`abandon`] deletes a
/// failed upload without a permit, so that the next upload does not wait for unrelated deletions.
pub(super) async fn slot(tier: &Tier) -> Slot<'_> {
    tier.deleters.take(|| tier.metadata.config().remote.expiration_threads).await
}

/// Deletes up to [`BATCH`] segments of one partition. An unfinished upload is deleted twice, because a delayed request
/// of that upload may create an object after the first deletion. The metadata keeps listing such an upload, and [`due`]
/// returns it again when it is time for the second deletion.
pub(super) async fn delete(
    tier: &Tier,
    segments: &[Arc<SegmentMetadata>],
    metrics: &RemoteMetrics,
) -> Result<(), TierError> {
    let fresh = segments.iter().filter(|it| it.state != SegmentState::DeleteStarted);
    write(tier, fresh.map(|it| update(tier, it, SegmentState::DeleteStarted)).collect()).await?;
    // Make sure that this is the cluster's store. Deleting a missing object succeeds, so with a wrong store we would
    // record the deletions as finished, and the real objects would stay for ever. And if this cluster is a
    // clone, the objects are the original's.
    counter::permit_deletion(tier).await?;
    let (mut finished, mut result) = (Vec::new(), Ok(()));
    for segment in segments {
        metrics.delete_requests.add(1);
        let (partition, first, last) = (&segment.id.partition, segment.start_offset, segment.end_offset);
        if let Err(error) = tier.store.delete(&stored(segment)).await {
            metrics.delete_errors.add(1);
            result = Err(TierError::Delete(first, error));
            break;
        }
        if segment.state != SegmentState::CopyStarted {
            info!(%partition, %first, %last, id = %segment.id.id, "deleted a remote segment");
            finished.push(update(tier, segment, SegmentState::DeleteFinished));
        }
    }
    result.and(write(tier, finished).await)
}

/// Deletes an upload of this broker that was never recorded as finished.
pub(super) async fn abandon(tier: &Tier, segment: SegmentMetadata, metrics: &RemoteMetrics) -> Result<(), TierError> {
    let known = tier.topic.current_segments(segment.id.topic_id, segment.id.partition.partition).await;
    if known.as_ref().is_ok_and(|known| known.get(segment.id.id).is_some()) {
        return delete(tier, &[Arc::new(segment)], metrics).await;
    }
    // The metadata does not list the segment, or cannot be read. Another broker may have deleted the segment while we
    // were still uploading it. Nobody else knows of the objects that we wrote afterwards, so we must delete them.
    // This process has chosen the segment's id, so no other cluster can need the objects, and the counter is not read.
    if !counter::forbids_deletion(tier) && tier.store.delete(&stored(&segment)).await.is_ok() {
        return Ok(());
    }
    let started = update(tier, &segment, SegmentState::DeleteStarted);
    write(tier, vec![Record::Segment(segment), started]).await
}

fn update(tier: &Tier, segment: &SegmentMetadata, state: SegmentState) -> Record {
    Record::update(segment, state, tier.metadata.id(), now())
}

async fn write(tier: &Tier, records: Vec<Record>) -> Result<(), TierError> {
    if records.is_empty() {
        return Ok(());
    }
    tier.topic.write(&records).await.map(drop).map_err(TierError::from)
}
