//! The reasons why a voter or an observer does not start.

use std::io;
use std::path::{Path, PathBuf};

use model::batch::BatchError;
use model::{DirectoryId, NodeId, Offset};
use storage::dirs::LockError;
use storage::meta_properties::MetaPropertiesError;

use crate::files::batches::Damaged;
use crate::files::format::METADATA_DIR;
use crate::files::log::LogError;
use crate::files::snapshot::SnapshotError;
use crate::state::metadata_state_machine::{AppliedTwice, StateMachineError};

/// The remedy for metadata that the quorum has lost.
pub const REBUILD: &str = "stop all nodes, and rebuild the metadata as `ottla metadata --help` describes";

/// Failure to start a quorum.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A file cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The directory is in use.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The directory is not formatted.
    #[error("{} is not formatted: mount its disk. If it is new, run `ottla format` first", .0.display())]
    NotFormatted(PathBuf),
    /// The directory's `meta.properties` is unreadable.
    #[error(transparent)]
    MetaProperties(#[from] MetaPropertiesError),
    /// The directory belongs to another node.
    #[error("{path} belongs to node {node}: use its node.id or another directory", path = .0.display(), node = .1)]
    OtherNode(PathBuf, NodeId),
    /// The metadata log cannot be opened or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A snapshot cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The log has damage other than a torn batch at its end.
    #[error("the metadata log is damaged: {0}")]
    Damaged(#[from] Damaged),
    /// A record would be applied to the image a second time, because the image and the log do not fit together.
    #[error(transparent)]
    AppliedTwice(#[from] AppliedTwice),
    /// The log starts after offset 0, and no snapshot contains the earlier records.
    #[error("the metadata log starts at offset {0}, and no snapshot contains the earlier records")]
    NoSnapshot(Offset),
    /// This node is a controller, but not a voter.
    #[error("node {0} is not a voter of this quorum; the voters are {1:?}")]
    NotAVoter(NodeId, Vec<NodeId>),
    /// The log lost records that were on disk.
    #[error(
        "the metadata log ends at offset {end}, but had reached {expected} earlier: this voter lost committed records"
    )]
    Short {
        /// The log end offset.
        end: Offset,
        /// The offset that the log is known to have reached earlier.
        expected: Offset,
    },
    /// This node's copy of the metadata is damaged. The node cannot know whether another copy exists.
    #[error(
        "{cause}. Delete nothing: this may be the only copy of the metadata. If `ottla cluster quorum` names a leader \
         while this node is down, move {} out of its log directory, and start the node, which fetches a new copy. \
         Otherwise {REBUILD}",
        dir.display()
    )]
    Unusable {
        /// The damage.
        cause: Box<StartError>,
        /// The directory of the metadata log.
        dir: PathBuf,
    },
    /// This node is the only voter of a second cluster with the same id.
    #[error(
        "this node was formatted as the only voter of a new cluster, but {evidence}. If that cluster has no leader, \
         rebuild its metadata (docs/recovery.md). Otherwise move this node's log directories away, and format it with \
         --no-initial-controllers. Keep them: records that it has taken are nowhere else. \
         It does not start while {} exists; see \"A second cluster with the same id\" in \
         docs/controllers.md",
        marker.display()
    )]
    SplitOff {
        /// Names the other controller, and what it has shown about its cluster.
        evidence: String,
        /// The marker file that stores the evidence for later starts.
        marker: PathBuf,
    },
    /// openraft failed to start.
    #[error("the quorum failed to start: {0}")]
    Raft(String),
    /// The VotersRecord has a different directory id for this node, and no other controller is known.
    #[error("voter {node} is registered with directory id {expected}, but its metadata directory has id {found}")]
    OtherDirectory {
        /// The voter.
        node: NodeId,
        /// The directory id in the VotersRecord.
        expected: DirectoryId,
        /// The id of this directory.
        found: DirectoryId,
    },
    /// The voters are not configured.
    #[error(
        "no voters are known: set controller.quorum.voters, name another controller in \
         controller.quorum.bootstrap.servers, or, only for a new cluster, format with --standalone or \
         --initial-controllers"
    )]
    NoVoters,
    /// The cluster uses a feature level from a newer Apache Kafka release.
    #[error(
        "{feature} is at level {level}, and this version of Ottla supports it up to level {max}: use a newer Ottla, or \
         run `kafka-features downgrade --feature {feature}={max}` while Apache Kafka runs the cluster. Kafka refuses \
         that if the level has changed the metadata's format. Format a new cluster with `--release-version 4.4`"
    )]
    NewerFeature {
        /// The feature.
        feature: String,
        /// Its level in this cluster.
        level: i16,
        /// The highest level that this version supports; 0 if it does not support the feature.
        max: i16,
    },
    /// A bootstrap record cannot be encoded.
    #[error("the bootstrap records cannot be encoded: {0}")]
    Encode(String),
}

impl StartError {
    /// Returns true if the content of a file is wrong or unreadable.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Io(error) => error.kind() == io::ErrorKind::InvalidData || host::fs::is_unreadable(error),
            Self::Snapshot(SnapshotError::Io(error)) => host::fs::is_unreadable(error),
            Self::Log(error) => error.is_damage(),
            // Only a corrupt batch counts as damage. A record that has a valid checksum but cannot be decoded was
            // written by a newer release. Fetching the log again would not help, because all nodes have the same
            // record.
            Self::Damaged(damage) | Self::Snapshot(SnapshotError::Damaged(_, damage)) => {
                matches!(damage, Damaged::Batch(..))
            }
            Self::Snapshot(SnapshotError::Unfinished(_)) | Self::NoSnapshot(_) | Self::Short { .. } => true,
            _ => false,
        }
    }

    /// If this error means that the metadata log in `log_dir` is damaged, wraps it in an error that names the remedy.
    pub(crate) fn with_advice(self, log_dir: &Path) -> Self {
        if self.is_damage() { Self::Unusable { cause: Box::new(self), dir: log_dir.join(METADATA_DIR) } } else { self }
    }
}

impl From<StateMachineError> for StartError {
    fn from(error: StateMachineError) -> Self {
        match error {
            StateMachineError::Log(error) => error.into(),
            StateMachineError::Snapshot(error) => error.into(),
            StateMachineError::Io(error) => error.into(),
            StateMachineError::Damaged(error) => error.into(),
            StateMachineError::AppliedTwice(error) => error.into(),
        }
    }
}

impl From<BatchError> for StartError {
    fn from(error: BatchError) -> Self {
        Self::Encode(error.to_string())
    }
}
