//! The startup steps that voters and observers share: checking the directory, and reading the latest snapshot.

use std::path::{Path, PathBuf};

use metadata::Image;
use metadata::history::History;
use model::{NodeId, Offset, Timestamp};
use storage::meta_properties::MetaProperties;

use super::metadata_state_machine;
use crate::error::StartError;
use crate::files::features::Feature;
use crate::files::format::METADATA_DIR;
use crate::files::log::MetadataLog;
use crate::files::snapshot::{self, KraftState, SnapshotId};

/// The state after replaying the latest snapshot and the log.
pub(crate) struct Replayed {
    pub(crate) image: Image,
    /// The offset after the last record in the image.
    pub(crate) image_end: Offset,
    pub(crate) kraft_state: KraftState,
    /// Offset of the latest VotersRecord; -1 if none was ever written to the log. If the voters were loaded from a
    /// snapshot, this is the snapshot's last offset.
    pub(crate) voters_offset: Offset,
    pub(crate) bytes: u64,
    pub(crate) last_timestamp: Timestamp,
    pub(crate) history: History,
}

/// Checks that a directory is formatted for this node. Returns its properties and the directory of the metadata log,
/// which is created if missing.
pub(crate) fn check_dir(dir: &Path, node: NodeId) -> Result<(MetaProperties, PathBuf), StartError> {
    let meta = MetaProperties::read(dir)?.ok_or_else(|| StartError::NotFormatted(dir.to_owned()))?;
    if meta.node_id != node {
        return Err(StartError::OtherNode(dir.to_owned(), meta.node_id));
    }
    let metadata = dir.join(METADATA_DIR);
    // Sync the parent directory, or a power failure could lose the new directory with the votes and Raft entries in it.
    // Sync even if the directory already exists, because an earlier start may have crashed after creating it and before
    // syncing.
    host::fs::create_dir_all(&metadata)?;
    host::fs::sync_dir(dir)?;
    Ok((meta, metadata))
}

/// Deletes the snapshots that end before the log starts, and returns the rest, oldest first. If the log is behind the
/// latest snapshot, resets the log to start at that snapshot's end and deletes all older snapshots
/// (`KafkaRaftLog.recoverSnapshots`, `truncateToLatestSnapshot`).
pub(crate) fn usable_snapshots(dir: &Path, log: &MetadataLog, now: Timestamp) -> Result<Vec<SnapshotId>, StartError> {
    let mut found = snapshot::list(dir)?;
    let start = log.start();
    if start > Offset(0) && found.iter().all(|id| id.end < start) {
        return Err(StartError::NoSnapshot(start));
    }
    for id in found.extract_if(.., |id| id.end < start) {
        snapshot::remove(dir, id)?;
    }
    if let Some(latest) = found.last().copied()
        && latest > (SnapshotId { epoch: log.last_epoch(), end: log.end() })
        && latest.end > Offset(0)
    {
        log.restart_at(latest.end, now)?;
        for id in found.extract_if(.., |id| *id < latest) {
            snapshot::remove(dir, id)?;
        }
    }
    Ok(found)
}

/// Rejects unsupported feature levels, because they allow records that this version of Ottla cannot read.
pub(crate) fn check_levels(image: &Image) -> Result<(), StartError> {
    for (feature, level) in &image.features {
        let max = Feature::named(feature).map_or(0, |known| known.max);
        if *level > max {
            return Err(StartError::NewerFeature { feature: feature.clone(), level: *level, max });
        }
    }
    Ok(())
}

/// Reads the state in a snapshot, without replaying the log. Returns an empty state if there is no snapshot.
///
/// The bootstrap snapshot is special: only its control records, such as the VotersRecord, are applied. Its metadata
/// records do not take effect until the first leader writes them to the log (KIP-1170).
pub(crate) fn replay_snapshot(dir: &Path, latest: Option<SnapshotId>) -> Result<Replayed, StartError> {
    let mut replayed = Replayed {
        image: Image::default(),
        image_end: latest.map_or(Offset(0), |id| id.end),
        kraft_state: KraftState::default(),
        voters_offset: Offset(-1),
        bytes: 0,
        last_timestamp: Timestamp(0),
        history: History::default(),
    };
    if let Some(id) = latest {
        let head = snapshot::read(&dir.join(id.file_name()), |at, bytes| {
            if id != SnapshotId::BOOTSTRAP {
                replayed.image.replay(&metadata_state_machine::decode(at, bytes)?);
            }
            Ok(())
        })?;
        (replayed.kraft_state, replayed.last_timestamp) = (head.kraft_state, head.last_contained);
        replayed.voters_offset = id.end.plus(-1);
    }
    Ok(replayed)
}
