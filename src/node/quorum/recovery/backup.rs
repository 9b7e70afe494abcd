//! Fetches the committed metadata from the active controller, as an observer does.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::task::compiled_once;
use host::{clock, task};
use model::batch::Batches;
use model::{ClusterId, LeaderEpoch, Offset};

use super::Outcome;
use super::copy::MetadataCopy;
use crate::fetch::Fetched;
use crate::files::format::METADATA_DIR;
use crate::lookahead::{download, replay};
use crate::observer::MetadataSource;

const MAX_BYTES: usize = 8 * 1024 * 1024;
/// A backup fails after this long without progress.
const PATIENCE_MS: u64 = 30_000;
const PAUSE: Duration = Duration::from_millis(200);
/// Each attempt goes to the next configured controller.
const CONFIGURED_ATTEMPTS: usize = 3;

/// Returns a copy with everything that was committed before the call.
#[compiled_once]
pub async fn backup(source: &dyn MetadataSource, cluster: &ClusterId) -> anyhow::Result<Outcome> {
    let copy = fetch_all(source).await?;
    Ok(Outcome { archive: copy.to_archive(cluster)?, notes: vec![copy.describe(clock::now())] })
}

/// If the configured controllers do not lead to the active controller, gives `source` the voters that are recorded in
/// the node's own copy of the metadata, in `log_dir`. The node may be running. Blocks on the disk.
///
/// The fallback is needed because all configured controllers may have been replaced. They are still tried first,
/// because this node may be unable to reach the recorded addresses, and each unreachable address would cost a timeout.
pub async fn fall_back_on_recorded_voters(source: &dyn MetadataSource, log_dir: &Path) {
    for _ in 0..CONFIGURED_ATTEMPTS {
        if source.fetch(Offset(0), LeaderEpoch(0), 1).await.is_ok() {
            return;
        }
    }
    // If the copy cannot be read, `source` keeps using the configured controllers.
    let Ok(copy) = MetadataCopy::read(&log_dir.join(METADATA_DIR), &mut Vec::new()) else { return };
    if let Some(voters) = copy.applied.replay.kraft_state.dynamic_voters() {
        source.set_voters(voters);
    }
}

pub(super) async fn fetch_all(source: &dyn MetadataSource) -> anyhow::Result<MetadataCopy> {
    let (mut copy, mut progressed) = (MetadataCopy::empty(), clock::monotonic());
    loop {
        match advance(source, &mut copy).await {
            Ok(true) => return Ok(copy),
            Ok(false) => progressed = clock::monotonic(),
            Err(_) if progressed.elapsed_ms() < PATIENCE_MS => task::sleep(PAUSE).await,
            Err(error) => return Err(error).context("the metadata cannot be fetched from an active controller"),
        }
    }
}

/// Fetches once. Returns true if the copy is complete, and fails if it has not grown.
async fn advance(source: &dyn MetadataSource, copy: &mut MetadataCopy) -> anyhow::Result<bool> {
    let from = copy.applied.end;
    let fetch = source.fetch(from, copy.applied.epoch, MAX_BYTES).await?.fetch;
    match fetch.fetched {
        Fetched::Snapshot(id) => *copy = MetadataCopy::new(replay::snapshot(id, &download(source, id).await?)?),
        Fetched::Diverging { .. } => bail!("the active controller lacks records that another one has sent"),
        Fetched::Batches(bytes) => {
            let batches = Batches::new(&bytes).map_while(Result::ok);
            for batch in batches.take_while(|batch| batch.next_offset() <= fetch.high_watermark) {
                copy.offer(&batch)?;
            }
            if copy.has_metadata() && copy.applied.end == fetch.high_watermark {
                return Ok(true);
            }
        }
    }
    ensure!(copy.applied.end > from, "the active controller sends no committed records from offset {from} on");
    Ok(false)
}
