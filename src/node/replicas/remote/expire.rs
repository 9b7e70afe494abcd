//! Applies retention to the remote segments of a partition that this broker leads (`RLMExpirationTask`). Also deletes
//! all of them if tiering is switched off with `remote.log.delete.on.disable=true` (KIP-950).

use std::sync::Arc;

use metadata::ConfigResource;
use model::{ErrorCode, Offset};
use tiering::expiry::{self, LeaderLog, Retention};
use tiering::{Lineage, RemoteSegments, SegmentMetadata};
use tracing::{info, warn};

use super::deletion;
use super::error::TierError;
use super::leadership::Leadership;

/// What retention has to do: raise the log start offset, or delete remote segments.
struct Plan {
    new_start: Option<Offset>,
    deletable: Vec<Arc<SegmentMetadata>>,
}

/// Expires a partition's remote segments during one leader epoch.
#[derive(Default)]
pub(super) struct Expirer {
    has_begun: bool,
}

impl Expirer {
    pub async fn expire_due(&mut self, leadership: &Leadership) -> Result<(), TierError> {
        let Leadership { tier, partition, .. } = leadership;
        'plan: while self.has_work(leadership).await? {
            // Catch up with the cluster's metadata first, to find the current leader in `__remote_log_metadata`.
            tier.link.catch_up().await?;
            let (config, log) = (partition.log().config(), leader_log(leadership));
            let Plan { new_start, deletable } = plan(leadership, &log, &*leadership.current_segments().await?);
            // Checks that this broker still leads, and that the log's configuration is unchanged. Call `catch_up`
            // before each check. With outdated metadata, this broker might not know that another broker was already the
            // leader when the plan was made.
            let is_valid = || leadership.holds() && partition.log().config() == config;
            if let Some(start) = new_start {
                tier.link.catch_up().await?;
                if is_valid() {
                    raise_start(leadership, start).await?;
                }
                continue;
            }
            // Making a plan looks at all segments, so use the same plan for all batches.
            for batch in deletable.chunks(deletion::BATCH) {
                let _slot = deletion::slot(tier).await;
                tier.link.catch_up().await?;
                if !is_valid() {
                    continue 'plan;
                }
                deletion::delete(tier, batch, &partition.metrics.remote).await?;
            }
            break;
        }
        Ok(())
    }

    /// Returns true if retention probably has something to do. Most checks find nothing, so this one is kept cheap: it
    /// uses the metadata that this broker has already read, and normally sends no request.
    async fn has_work(&mut self, leadership: &Leadership) -> Result<bool, TierError> {
        let log = leader_log(leadership);
        let known = leadership.known_segments().await?;
        let guess = plan(leadership, &log, &known);
        if !leadership.holds() {
            return Ok(false);
        }
        if !std::mem::replace(&mut self.has_begun, true) {
            warn_of_lost_history(leadership, &log, &known);
        }
        if guess.new_start.is_some() || !guess.deletable.is_empty() {
            return Ok(true);
        }
        check_complete(&log, &known).map(|()| false)
    }
}

fn warn_of_lost_history(Leadership { partition, .. }: &Leadership, log: &LeaderLog, segments: &RemoteSegments) {
    let lost = Vec::from_iter(expiry::lost_history(segments, log));
    if let (Some(first), Some(last)) = (lost.first(), lost.last()) {
        warn!(
            partition = %partition.id, segments = lost.len(), first = %first.start_offset, last = %last.end_offset,
            "the store has records that this leader's log lacks; they are not served, and stay until retention is due"
        );
    }
}

fn check_complete(log: &LeaderLog, segments: &RemoteSegments) -> Result<(), TierError> {
    expiry::first_lost(segments, log).map_or(Ok(()), |offset| Err(TierError::Lost(offset)))
}

fn plan(leadership: &Leadership, log: &LeaderLog, segments: &RemoteSegments) -> Plan {
    let config = leadership.partition.log().config();
    if config.tier.is_none() {
        let all = if is_deleted_on_disable(leadership) { segments.all().cloned().collect() } else { Vec::new() };
        return Plan { new_start: None, deletable: deletion::due(&leadership.tier, segments, all) };
    }
    let retention = match config.delete {
        true => Retention { ms: config.retention_ms, bytes: config.retention_bytes },
        false => Retention { ms: -1, bytes: -1 },
    };
    let first_missing = segments.first_missing(&log.lineage, log.local_start);
    let only_local_size = leadership.local_segments().only_local_size(first_missing);
    let now = host::clock::now();
    let start = expiry::retained_start(segments, log, retention, only_local_size, now);
    // A new leader's high watermark may still be below segments that its predecessor copied.
    let start = start.min(leadership.partition.log().retention_limit());
    let deletable = expiry::deletable(segments, log, retention, only_local_size, now);
    let deletable = deletion::due(&leadership.tier, segments, deletable);
    Plan { new_start: Some(start).filter(|start| *start > log.start), deletable }
}

fn leader_log(Leadership { tier, partition, epoch }: &Leadership) -> LeaderLog {
    let log = partition.log();
    let lineage = Lineage::new(&log.leader_epochs(), log.end_offset());
    let (start, local_start) = (log.start_offset(), log.local_start_offset());
    let is_fully_replicated = tier.metadata.with_image(|image| {
        let state = image.topic_by_id(partition.topic_id).and_then(|it| it.partitions.get(&partition.id.partition));
        state.is_some_and(|it| it.leader_epoch == *epoch && it.replicas.iter().all(|id| it.isr.contains(id)))
    });
    LeaderLog { lineage, leader_epoch: *epoch, start, local_start, is_fully_replicated }
}

/// Returns true if the topic's configuration switches tiering off, and asks for the remote segments to be deleted. It
/// is not enough that the log is not tiered: that also happens for other reasons, such as compaction.
fn is_deleted_on_disable(Leadership { tier, partition, .. }: &Leadership) -> bool {
    tier.metadata.with_image(|image| {
        let configs = image.config(&ConfigResource::topic(&partition.id.topic));
        let is_true =
            |key: &str| configs.and_then(|it| it.get(key)).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
        is_true("remote.log.delete.on.disable") && !is_true("remote.storage.enable")
    })
}

async fn raise_start(Leadership { tier, partition, .. }: &Leadership, start: Offset) -> Result<(), TierError> {
    let first = partition.log().start_offset();
    let (failed, raising) = (|error| TierError::Start(start, error), partition.clone());
    let raised = host::task::blocking(move || raising.delete_records(start)).await?.map_err(failed)?;
    raised.map_err(|error| failed(tier.partitions.read_failed(partition, &error)))?;
    // If the start has not moved, a move between log directories has replaced the log meanwhile.
    if partition.log().start_offset() < start {
        return Err(failed(ErrorCode::ReplicaNotAvailable));
    }
    partition.consumer_fetches.wake();
    partition.end_rests();
    let config = partition.log().config();
    info!(
        partition = %partition.id, %first, %start,
        retention.ms = config.retention_ms, retention.bytes = config.retention_bytes,
        "raised the log start offset past expired remote segments"
    );
    Ok(())
}
