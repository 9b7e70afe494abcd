//! The errors of copies to remote storage, of deletions there, and of the topic that records them.

use std::sync::Arc;

use host::task::JoinError;
use model::batch::BatchError;
use model::{ApiError, ErrorCode, NodeId, Offset, PartitionIndex};
use remote_storage::StoreError;
use storage::log::{ReadError, StorageError};
use tiering::{METADATA_TOPIC, RecordError};

/// Why the remote segments of a partition are not known.
#[derive(Debug, thiserror::Error)]
pub enum MetadataError {
    /// Tiered storage is off on this broker.
    #[error("remote.log.storage.system.enable is false on this broker")]
    Off,
    /// The topic does not exist yet, or this broker is still reading it.
    #[error("the topic {METADATA_TOPIC} has not been read yet")]
    NotReady,
    /// The topic cannot be created.
    #[error("the topic {METADATA_TOPIC} cannot be used: it cannot be created: {0}")]
    Uncreated(LinkError),
    /// The topic has the wrong number of partitions. The first value is the actual number, the second the configured
    /// one.
    #[error(
        "the topic {METADATA_TOPIC} cannot be used: it has {0} partitions, but \
         rlmm.config.remote.log.metadata.topic.num.partitions is {1}"
    )]
    PartitionCount(usize, i32),
    /// One of its partitions cannot be read or written.
    #[error("{METADATA_TOPIC}-{0} is not available: {1}")]
    Partition(PartitionIndex, PartitionError),
}

/// Why a request to another node has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LinkError {
    /// The response has an error.
    #[error("{}", .0.message.clone().unwrap_or_else(|| .0.code.to_string()))]
    Refused(ApiError),
    /// The partition has no leader.
    #[error("it has no leader")]
    NoLeader,
    /// A broker does not respond.
    #[error("broker {0} cannot be reached: {1}")]
    Broker(NodeId, Arc<std::io::Error>),
    /// The active controller does not respond.
    #[error("{0}")]
    Controller(Arc<std::io::Error>),
    /// The metadata of this broker, or what the controller knows to be committed, is not current.
    #[error("this broker is behind the cluster's metadata")]
    Behind,
}

impl From<ErrorCode> for LinkError {
    fn from(code: ErrorCode) -> Self {
        Self::Refused(ApiError::code(code))
    }
}

/// Why a partition of the metadata topic cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum PartitionError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error(transparent)]
    Local(#[from] ReadError),
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(transparent)]
    Encode(#[from] wire::schema::EncodeError),
    #[error(transparent)]
    Task(#[from] JoinError),
    #[error("at offset {0}, {1}")]
    At(Offset, Box<Self>),
    #[error("nothing can be read at offset {0}, although it ends at {1}")]
    NoProgress(Offset, Offset),
    #[error("its leader has changed")]
    NewLeader,
    #[error("an empty response")]
    EmptyResponse,
}

impl From<ErrorCode> for PartitionError {
    fn from(code: ErrorCode) -> Self {
        Self::Link(code.into())
    }
}

/// Why an upload or a remote deletion has failed, or why local segments must stay on the disk. In a variant with a
/// single offset, the offset is usually the base offset of a segment.
#[derive(Debug, thiserror::Error)]
pub(super) enum TierError {
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    #[error(transparent)]
    Task(#[from] JoinError),
    #[error("the active controller cannot be asked before a deletion: {0}")]
    Unconfirmed(#[from] LinkError),
    #[error("the cluster has several brokers; set {} to a store that all of them share", config::REMOTE_STORAGE_URL)]
    PrivateStore,
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("this is not the cluster's store: {0} is missing")]
    OtherStore(String),
    #[error("this is not the cluster's store: it has {found} of {sampled} sampled segments, and {mark} is missing")]
    Unadopted { found: usize, sampled: usize, mark: String },
    #[error("nothing is deleted, because another cluster has used the store")]
    Overtaken,
    #[error("nothing is deleted until this cluster has written its counter, and can read it in the store")]
    NotAdvanced,
    #[error("broker {1} has recorded a copy of the segment at offset {0}, but it is not in {2}")]
    Absent(Offset, NodeId, String),
    #[error("the copies go on at offset {1}, but none matches this replica at offset {0}")]
    Gap(Offset, Offset),
    #[error("the segment at offset {0} cannot be read from the disk: {1}")]
    Unreadable(Offset, StorageError),
    #[error("the segment at offset {0} cannot be copied: its leader epochs are not known")]
    UnknownEpochs(Offset),
    #[error("the segment at offset {0} cannot be copied: {1}")]
    Upload(Offset, StoreError),
    #[error(
        "the segment at offset {0} cannot be copied: its custom metadata has {1} bytes, but \
         remote.log.metadata.custom.metadata.max.bytes is {2}"
    )]
    CustomMetadata(Offset, usize, i32),
    #[error("the copy of the segment at offset {0} did not take effect")]
    NoEffect(Offset),
    #[error("the remote segment at offset {0} cannot be deleted: {1}")]
    Delete(Offset, StoreError),
    #[error(
        "offset {0} is not on the disk, and {METADATA_TOPIC} lists no segment with it; `ottla topic trim` gives such \
         records up"
    )]
    Lost(Offset),
    #[error("the log start offset cannot be raised to {0}: {1}")]
    Start(Offset, ErrorCode),
}
