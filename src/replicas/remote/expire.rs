//! Applies retention to the remote segments of a led partition (`RLMExpirationTask`), and deletes all of them when its
//! tier is switched off (KIP-950).

use std::sync::Arc;

use metadata::ConfigResource;
use model::{ErrorCode, Offset};
use tiering::expiry::{self, LeaderLog, Retention};
use tiering::{Lineage, RemoteSegments, SegmentMetadata};
use tracing::info;

use super::deletion;
use super::error::TierError;
use super::leadership::Leadership;

/// What is to be done.
struct Plan {
    new_start: Option<Offset>,
    deletable: Vec<Arc<SegmentMetadata>>,
}

pub(super) async fn run(leadership: &Leadership) -> Result<(), TierError> {
    let Leadership { tier, partition, .. } = leadership;
    loop {
        // Most rounds find nothing, and so need no request.
        let log = leader_log(leadership);
        let known = leadership.known_segments().await?;
        let guess = plan(leadership, &log, &known);
        if !leadership.holds() {
            return Ok(());
        }
        if guess.new_start.is_none() && guess.deletable.is_empty() {
            return check_complete(&log, &known);
        }
        // The first call finds the current leader of the metadata. The second shows that this broker still led when it
        // made the plan.
        tier.link.catch_up().await?;
        let (config, log) = (partition.log().config(), leader_log(leadership));
        let Plan { new_start, mut deletable } = plan(leadership, &log, &*leadership.current_segments().await?);
        tier.link.catch_up().await?;
        if !leadership.holds() {
            return Ok(());
        }
        if partition.log().config() != config {
            continue;
        }
        if let Some(start) = new_start {
            raise_start(leadership, start).await?;
            continue;
        }
        let is_last = deletable.len() <= deletion::BATCH;
        deletable.truncate(deletion::BATCH);
        deletion::delete(tier, &deletable, &partition.metrics.remote).await?;
        if is_last {
            return Ok(());
        }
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
    let start = expiry::retained_start(segments, log, retention, only_local_size, host::clock::now());
    // A new leader's high watermark may still be below segments that its predecessor copied.
    let start = start.min(leadership.partition.log().high_watermark());
    let deletable = deletion::due(&leadership.tier, segments, expiry::deletable(segments, log));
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

/// Returns true if the topic's own configuration says so. A log can lack its tier for other reasons.
fn is_deleted_on_disable(Leadership { tier, partition, .. }: &Leadership) -> bool {
    tier.metadata.with_image(|image| {
        let configs = image.config(&ConfigResource::topic(&partition.id.topic));
        let is_true =
            |key: &str| configs.and_then(|it| it.get(key)).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
        is_true("remote.log.delete.on.disable") && !is_true("remote.storage.enable")
    })
}

async fn raise_start(Leadership { tier, partition, .. }: &Leadership, start: Offset) -> Result<(), TierError> {
    let (failed, raising) = (|error| TierError::Start(start, error), partition.clone());
    let raised = host::task::blocking(move || raising.delete_records(start)).await?.map_err(failed)?;
    raised.map_err(|error| failed(tier.partitions.read_failed(partition, &error)))?;
    // A move between log directories has replaced the log.
    if partition.log().start_offset() < start {
        return Err(failed(ErrorCode::ReplicaNotAvailable));
    }
    partition.consumer_fetches.wake();
    info!(partition = %partition.id, %start, "raised the log start offset past expired remote segments");
    Ok(())
}
