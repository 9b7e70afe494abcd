//! Reads the metadata log and its snapshots for observers: committed batches and snapshot chunks
//! (`KafkaRaftClient.handleFetchRequest`, `ReplicatedLog.validateOffsetAndEpoch`, KIP-630).

use model::{LeaderEpoch, Offset};

use super::handle::Quorum;
use crate::fetch::{Fetched, MetadataFetch, SnapshotChunk};
use crate::files::format::METADATA_DIR;
use crate::files::log::LogError;
use crate::files::position::OffsetAndEpoch;
use crate::files::snapshot::SnapshotId;
use crate::state::metadata_state_machine::StateMachineError;

/// Failure of a metadata fetch.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The snapshot never existed, or has been deleted.
    #[error("there is no such snapshot")]
    NoSnapshot,
    /// The position is after the snapshot's end.
    #[error("position {0} is after the end of the snapshot")]
    Position(u64),
    /// The disk failed.
    #[error("the metadata log cannot be read: {0}")]
    Failed(String),
}

impl From<StateMachineError> for FetchError {
    fn from(error: StateMachineError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl Quorum {
    /// Reads committed batches from `from` on, up to `max_bytes` in total; the first batch is returned whatever its
    /// size. `last_epoch` is the epoch of the observer's last record, 0 if it has none. Blocks on the disk.
    pub fn fetch(&self, from: Offset, last_epoch: LeaderEpoch, max_bytes: usize) -> Result<MetadataFetch, FetchError> {
        let (log, earliest, latest, published) = {
            let state_machine = self.parts.state_machine.lock();
            (
                state_machine.log().clone(),
                state_machine.snapshots.earliest(state_machine.log().start()),
                state_machine.snapshots.latest(),
                state_machine.published_position(),
            )
        };
        let (log_start, high_watermark) = (log.start(), published.end);
        let result = |fetched| Ok(MetadataFetch { fetched, log_start, high_watermark });
        let is_from_beginning = log_start == Offset(0) && from == Offset(0) && last_epoch == LeaderEpoch(0);
        if !is_from_beginning {
            let too_old = |first: SnapshotId| {
                from < log_start || from == log_start && last_epoch != first.epoch || last_epoch < first.epoch
            };
            if let (Some(first), Some(latest)) = (earliest, latest)
                && too_old(first)
            {
                return result(Fetched::Snapshot(latest));
            }
            let epoch_end = end_of_epoch(&log, earliest, published, last_epoch);
            if epoch_end.epoch != last_epoch || epoch_end.end < from {
                return result(Fetched::Diverging { epoch: epoch_end.epoch, end: epoch_end.end });
            }
        }
        let bytes = log.reader().read_checked(from..high_watermark, max_bytes).and_then(|slice| Ok(slice.read_all()?));
        result(Fetched::Batches(bytes.map_err(|e| StateMachineError::from(LogError::Read(e)))?))
    }

    /// Returns the id of the latest snapshot, if there is one.
    pub fn latest_snapshot(&self) -> Option<SnapshotId> {
        self.parts.state_machine.lock().snapshots.latest()
    }

    /// Reads a chunk of a snapshot. Blocks on the disk.
    pub fn fetch_snapshot(&self, id: SnapshotId, position: u64, max_bytes: usize) -> Result<SnapshotChunk, FetchError> {
        let dir = {
            let mut state_machine = self.parts.state_machine.lock();
            if !state_machine.snapshots.has(id) {
                return Err(FetchError::NoSnapshot);
            }
            state_machine.snapshots.suspect = Some(id);
            state_machine.dir().to_owned()
        };
        debug_assert!(dir.ends_with(METADATA_DIR));
        // The snapshot may have been deleted since the check above, so treat a failure to open it as `NoSnapshot`.
        let file = host::fs::File::open_read(dir.join(id.file_name())).map_err(|_| FetchError::NoSnapshot)?;
        let failed = |error: std::io::Error| FetchError::Failed(error.to_string());
        let size = file.len().map_err(failed)?;
        let rest = size.checked_sub(position).ok_or(FetchError::Position(position))?;
        let len = usize::try_from(rest).unwrap_or(max_bytes).min(max_bytes);
        let mut bytes = vec![0; len];
        file.read_exact_at(&mut bytes, position).map_err(failed)?;
        Ok(SnapshotChunk { size, bytes: bytes.into() })
    }
}

/// Returns the end offset of an epoch, or of the last epoch before it that has records.
fn end_of_epoch(
    log: &crate::files::log::MetadataLog,
    earliest: Option<SnapshotId>,
    published: OffsetAndEpoch,
    epoch: LeaderEpoch,
) -> OffsetAndEpoch {
    let (found, end) = log.reader().end_offset_for_epoch(epoch);
    if found.0 < 0 {
        return OffsetAndEpoch { end: published.end, epoch: published.epoch };
    }
    match earliest {
        // The record just before `end` is the last one that the earliest snapshot covers, so report that snapshot's
        // epoch.
        Some(first) if first.end == end && found == epoch => OffsetAndEpoch { end: first.end, epoch: first.epoch },
        _ => OffsetAndEpoch { end, epoch: found },
    }
}
