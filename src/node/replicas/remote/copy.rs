//! Copies the leader's sealed segments to the store (`RLMCopyTask`).

use std::sync::Arc;
use std::time::Duration;

use config::NodeConfig;
use host::clock::{monotonic, now, uptime};
use host::memory::Pool;
use model::Offset;
use remote_storage::RemoteStore;
use storage::log::SegmentData;
use tiering::{Lineage, Record, RemoteSegments, SegmentId, SegmentMetadata, SegmentState, Sighting};
use tracing::{debug, info};

use super::error::TierError;
use super::leadership::Leadership;
use super::tier::first_uncopied;
use super::{deletion, identity, stored, trim};

/// How often a copy that waits for the quota checks it.
const QUOTA_CHECK: Duration = Duration::from_millis(100);

/// Uploads a partition's segments during one leader epoch. A failed upload is retried under the same segment id. So the
/// retries during an outage of the store add no metadata records, and leave no extra objects to delete.
#[derive(Default)]
pub(super) struct Copier {
    unfinished: Option<Unfinished>,
}

enum Unfinished {
    /// The upload is not recorded as finished, so its objects may still be replaced or deleted.
    Uploading(SegmentMetadata),
    /// All objects are uploaded, and the `CopyFinished` record may be committed at any time. Other brokers then rely on
    /// the objects, so they must not be replaced or deleted.
    Finishing(SegmentMetadata),
}

impl Copier {
    /// Copies segments for up to one task interval. Returns true if more may be due.
    pub async fn copy_due(&mut self, leadership: &Leadership) -> Result<bool, TierError> {
        let Leadership { tier, partition, .. } = leadership;
        let start = monotonic();
        self.finish(leadership).await?;
        let (mut segments, mut copied) = (None, None);
        while leadership.holds() {
            let log = partition.log();
            let Some(lag) = leadership.copy_lag() else { break };
            let first_missing = first_uncopied(&log, &*leadership.known_segments().await?);
            let local = leadership.local_segments();
            let Some(next) = local.due(first_missing, lag, now()).first() else { break };
            if copied == Some(next.base_offset) {
                return Err(TierError::NoEffect(next.base_offset));
            }
            if tier.store.is_private() && tier.metadata.with_image(|image| image.brokers.size() > 1) {
                return Err(TierError::PrivateStore);
            }
            let Some(current) = segments.take() else {
                // Get the current metadata before the first copy, because an earlier leader may have copied this
                // segment already.
                segments = Some(leadership.current_segments().await?);
                continue;
            };
            if !take_quota(leadership, next.size) {
                leadership.sleep(QUOTA_CHECK).await;
                segments = Some(current);
            } else {
                let _slot = tier.copiers.take(|| max_uploads(&tier.metadata.config(), &tier.store)).await;
                self.copy(leadership, next.base_offset, &current).await?;
                (segments, copied) = (Some(leadership.known_segments().await?), Some(next.base_offset));
            }
            if monotonic().duration_since(start) >= tier.interval() {
                return Ok(true);
            }
        }
        self.give_up(leadership).await;
        Ok(false)
    }

    /// Deletes what an unfinished upload has left. If that fails, expiry deletes the objects later. Unless the deletion
    /// was recorded as started, expiry waits until their retention ends.
    pub async fn give_up(&mut self, Leadership { tier, partition, .. }: &Leadership) {
        if let Some(Unfinished::Uploading(segment)) = self.unfinished.take()
            && let Err(error) = deletion::abandon(tier, segment, &partition.metrics.remote).await
        {
            debug!(partition = %partition.id, %error, "an unfinished upload is left for later");
        }
    }

    async fn copy(
        &mut self,
        leadership: &Leadership,
        base: Offset,
        segments: &RemoteSegments,
    ) -> Result<(), TierError> {
        let Leadership { tier, partition, .. } = leadership;
        let (log, metrics) = (partition.log(), &partition.metrics.remote);
        if let Err(error) = identity::check(tier).await {
            metrics.copy_requests.add(1);
            metrics.copy_errors.add(1);
            return Err(error);
        }
        let data = host::task::blocking(move || log.segment_data(base, now())).await?;
        let data = data.map_err(|error| {
            tier.partitions.storage_failed(&partition.id, &error);
            TierError::Unreadable(base, error)
        })?;
        // A leader's log is never truncated, so the data is valid for as long as the leadership holds.
        let Some(data) = data else { return Ok(()) };
        let described = describe(leadership, &data);
        if !leadership.holds() {
            return Ok(());
        }
        let mut segment = described?;
        match &self.unfinished {
            Some(Unfinished::Uploading(earlier)) if may_resume(earlier, &segment, segments) => {
                segment = earlier.clone()
            }
            _ => self.give_up(leadership).await,
        }
        self.unfinished = Some(Unfinished::Uploading(segment.clone()));
        if segments.get(segment.id.id).is_none() {
            tier.topic.write(&[Record::Segment(segment.clone())]).await?;
        }
        metrics.copy_requests.add(1);
        segment.custom_metadata =
            upload(leadership, &segment, data.clone()).await.inspect_err(|_| metrics.copy_errors.add(1))?;
        self.verify(leadership, data).await.inspect_err(|_| metrics.copy_errors.add(1))?;
        // Check the store again: if it is a network share, it may have been unmounted during the upload.
        identity::check(tier).await.inspect_err(|_| metrics.copy_errors.add(1))?;
        if leadership.holds() {
            tier.topic.set_sighting(&segment.id, Sighting::Present);
            metrics.copy_bytes.add(segment.size);
            self.unfinished = Some(Unfinished::Finishing(segment));
        }
        self.finish(leadership).await
    }

    /// Checks the local segment for damage before its upload is recorded as finished, because that record lets the
    /// other replicas delete the segment from their disks. The check comes after the upload for two reasons: the
    /// segment is then in the page cache, and retries during an outage of the store do not repeat the check.
    async fn verify(&mut self, leadership: &Leadership, data: SegmentData) -> Result<(), TierError> {
        let (Leadership { tier, partition, .. }, base) = (leadership, data.segment.base);
        let log = partition.log();
        let checked = host::task::blocking(move || log.verify_copied(&data)).await?;
        let Err(error) = checked else { return Ok(()) };
        // If this replica has become a follower, the error may only mean that it has truncated the segment.
        if leadership.holds() {
            tier.partitions.storage_failed(&partition.id, &error);
            self.give_up(leadership).await;
        }
        Err(TierError::Unreadable(base, error))
    }

    /// Records that the uploaded segment is finished, if there is one.
    async fn finish(&mut self, leadership: &Leadership) -> Result<(), TierError> {
        let Leadership { tier, partition, .. } = leadership;
        let Some(Unfinished::Finishing(segment)) = &self.unfinished else { return Ok(()) };
        let record = Record::update(segment, SegmentState::CopyFinished, tier.metadata.id(), now());
        let segments = tier.topic.write(&[record]).await?;
        if segments.get(segment.id.id).is_some_and(|it| it.state == SegmentState::CopyFinished) {
            let (first, last, bytes) = (segment.start_offset, segment.end_offset, segment.size);
            info!(partition = %partition.id, %first, %last, bytes, id = %segment.id.id, "copied a segment to the store");
            trim::advance(partition, &segments);
            tier.advance_wanted.notify_one();
            self.unfinished = None;
        } else {
            // The `CopyFinished` record had no effect, because another broker has begun to delete the segment. That
            // deletion may have ended before we wrote our last object, so we delete the objects too.
            self.unfinished = Some(Unfinished::Uploading(segment.clone()));
            self.give_up(leadership).await;
        }
        Ok(())
    }
}

/// Counts an upload against the quota (KIP-956). If the quota is already exceeded, counts nothing and returns false.
fn take_quota(Leadership { tier, .. }: &Leadership, bytes: u64) -> bool {
    let mut quota = tier.copy_quota.lock();
    quota.set_bound(tier.metadata.config().remote.copy_max_bytes_per_second);
    let is_free = !quota.is_exceeded(uptime());
    if is_free {
        quota.record(bytes as usize, uptime());
    }
    is_free
}

fn may_resume(earlier: &SegmentMetadata, segment: &SegmentMetadata, segments: &RemoteSegments) -> bool {
    let content = |it: &SegmentMetadata| (it.start_offset, it.end_offset, it.size, it.txn_index_empty);
    let state = segments.get(earlier.id.id).map(|it| it.state);
    content(earlier) == content(segment) && state.is_none_or(|state| state == SegmentState::CopyStarted)
}

fn describe(Leadership { tier, partition, .. }: &Leadership, data: &SegmentData) -> Result<SegmentMetadata, TierError> {
    let (start_offset, end_offset) = (data.segment.base, data.segment.next_base.plus(-1));
    let lineage = Lineage::new(&data.leader_epochs, data.segment.next_base);
    let leader_epochs = lineage.epochs_between(start_offset, end_offset);
    // Remote segments are matched to a log by their leader epochs. A segment that lacks them would never count as
    // uploaded, and would be uploaded again and again.
    let log = partition.log();
    let needed_from = start_offset.max(log.start_offset());
    if leader_epochs.first().is_none_or(|(_, first)| *first > needed_from) {
        return Err(TierError::UnknownEpochs(start_offset));
    }
    let last_epoch = leader_epochs.last().map(|(epoch, _)| *epoch);
    let later_epoch = log.epoch_at(log.high_watermark().plus(-1)).filter(|epoch| Some(*epoch) > last_epoch);
    Ok(SegmentMetadata {
        id: SegmentId { partition: partition.id.clone(), topic_id: partition.topic_id, id: host::random::uuid() },
        start_offset,
        end_offset,
        max_timestamp: data.segment.max_timestamp,
        broker: tier.metadata.id(),
        event_timestamp: now(),
        leader_epochs,
        later_epoch,
        size: data.segment.size,
        custom_metadata: None,
        state: SegmentState::CopyStarted,
        txn_index_empty: data.txn_index.is_none(),
    })
}

/// Writes the objects, and returns the custom metadata.
async fn upload(
    Leadership { tier, .. }: &Leadership,
    segment: &SegmentMetadata,
    data: SegmentData,
) -> Result<Option<bytes::Bytes>, TierError> {
    let data = remote_storage::SegmentData {
        log: Arc::clone(&data.file),
        size: segment.size,
        offset_index: data.offset_index,
        time_index: data.time_index,
        producer_snapshot: data.producer_snapshot,
        leader_epoch_checkpoint: data.leader_epochs.to_checkpoint().into(),
        transaction_index: data.txn_index,
        end_offset: segment.end_offset,
        max_timestamp: segment.max_timestamp,
        broker_id: segment.broker,
        event_timestamp: segment.event_timestamp,
        leader_epochs: segment.leader_epochs.clone(),
    };
    let custom = tier
        .store
        .copy(&stored(segment), data)
        .await
        .map_err(|error| TierError::Upload(segment.start_offset, error))?;
    let (size, limit) =
        (custom.as_ref().map_or(0, |it| it.len()), tier.metadata.config().remote.custom_metadata_max_bytes);
    if size > limit.max(0) as usize {
        return Err(TierError::CustomMetadata(segment.start_offset, size, limit));
    }
    Ok(custom)
}

/// Returns how many segments may be uploaded at once. A memory limit lowers the default, but not a configured number.
fn max_uploads(config: &NodeConfig, store: &RemoteStore) -> i32 {
    let threads = config.remote.copier_threads;
    if config.settings().contains_key("remote.log.manager.copier.thread.pool.size") {
        return threads;
    }
    let fitting = store.uploads_within(Pool::TierUploads.bytes());
    threads.min(i32::try_from(fitting).unwrap_or(i32::MAX))
}
