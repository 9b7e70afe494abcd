//! The reasons why a running voter stops.

use std::io;

use host::task::JoinError;

use super::raft::{Fatal, Outvoted};
use crate::error::StartError;
use crate::files::log::LogError;

/// A failure after which the voter cannot continue. Its text becomes [`crate::Status::failure`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum VoterFailure {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Log(#[from] LogError),
    /// The activation records cannot be built, the restart with the leader's log failed, or the node is split off.
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Raft(Box<Fatal>),
    #[error("openraft stopped")]
    RaftStopped,
    #[error(transparent)]
    Diverged(#[from] Outvoted),
    /// A timer or a blocking job panicked.
    #[error(transparent)]
    Task(#[from] JoinError),
    /// The event loop panicked, with this message.
    #[error("a panic: {0}")]
    Panic(String),
}

impl From<Fatal> for VoterFailure {
    fn from(error: Fatal) -> Self {
        Self::Raft(Box::new(error))
    }
}
