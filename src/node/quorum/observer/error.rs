//! The failures of an observer: those that stop it, and those after which it fetches again.

use std::io;
use std::path::PathBuf;

use host::task::JoinError;
use model::{LeaderEpoch, Offset};

use crate::error::{REBUILD, StartError};
use crate::files::log::LogError;
use crate::files::position::OffsetAndEpoch;
use crate::files::snapshot::SnapshotId;
use crate::state::metadata_state_machine::StateMachineError;
use crate::state::metadata_state_machine::uncommitted::InvalidBatches;

/// Failure to apply a response.
#[derive(Debug, thiserror::Error)]
pub(super) enum ApplyError {
    #[error(transparent)]
    BadResponse(#[from] BadResponse),
    #[error(transparent)]
    Fatal(#[from] ObserverFailure),
}

impl From<StateMachineError> for ApplyError {
    fn from(error: StateMachineError) -> Self {
        Self::Fatal(error.into())
    }
}

/// A missing or invalid response. The next one may be valid.
#[derive(Debug, thiserror::Error)]
pub(super) enum BadResponse {
    /// The request failed, or the downloaded snapshot cannot be read.
    #[error(transparent)]
    Io(io::Error),
    #[error("the controller responded with stale leader epoch {epoch}; the latest known epoch is {known}")]
    StaleEpoch { epoch: LeaderEpoch, known: LeaderEpoch },
    #[error(transparent)]
    Batches(InvalidBatches),
    #[error(
        "nothing to truncate: diverging epoch {epoch} ends at {end}, and the local log ends at {} in epoch {}",
        log_end.end, log_end.epoch
    )]
    NothingToTruncate { epoch: LeaderEpoch, end: Offset, log_end: OffsetAndEpoch },
    #[error("no other controller follows the one that has responded: {0}")]
    Unconfirmed(Box<ObserverFailure>),
    #[error("invalid snapshot id {0:?}")]
    SnapshotId(SnapshotId),
    #[error("invalid chunk of {len} bytes at position {at} of snapshot {} (total size {size} bytes)", id.file_name())]
    Chunk { id: SnapshotId, at: u64, len: usize, size: u64 },
}

/// A failure after which the observer cannot continue. Its text becomes [`crate::Status::failure`].
#[derive(Debug, thiserror::Error)]
pub(super) enum ObserverFailure {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    StateMachine(#[from] StateMachineError),
    /// The cluster has a feature level with which this node would not start either.
    #[error(transparent)]
    Unsupported(StartError),
    #[error(
        "the controllers' metadata log diverges at offset {at}, but everything before {committed} was committed here: \
         they have lost records, or are a second cluster with the same id. Keep {}: it may be the most complete copy. \
         Check the controllers' configuration files and mounts. Only if their metadata is lost for good, {REBUILD}",
        dir.display()
    )]
    Diverged { at: Offset, committed: Offset, dir: PathBuf },
    /// A blocking job panicked.
    #[error(transparent)]
    Task(#[from] JoinError),
    /// The fetch loop panicked, with this message.
    #[error("a panic: {0}")]
    Panic(String),
}
