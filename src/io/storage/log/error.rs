//! Errors of a log, and their Kafka error codes.
//!
//! Corruption is handled differently from a disk failure. An I/O error takes the log directory offline, with all its
//! logs (`KafkaStorageException`). Corrupt bytes affect one log at most, and usually only the reads that reach them
//! (`CorruptRecordException`). Bytes that the disk refuses to read count as corrupt.

use std::io;
use std::path::PathBuf;

use model::batch::BatchError;
use model::{ErrorCode, LeaderEpoch, Offset};
use replication::producers::ProducerError;

use crate::space::NoRoom;

/// Errors of the disk or of a log's files. [`LogManager::failed`](crate::manager::LogManager::failed) handles them.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// An I/O error: the log directory must go offline. Records from a failed write never become readable.
    #[error(transparent)]
    Io(io::Error),
    /// The log is offline, after an earlier failure of the disk.
    #[error("the log failed earlier: {0}")]
    Failed(String),
    /// Part of the log is corrupt. The rest of the log, and all other logs, stay usable.
    #[error("the log is corrupt: {0}")]
    Corrupt(String),
    /// The disk has no room. The log is unchanged, and the call may be repeated.
    #[error(transparent)]
    Full(io::Error),
    /// The log was closed or deleted.
    #[error("the log is closed")]
    Closed,
}

impl From<io::Error> for StorageError {
    fn from(error: io::Error) -> Self {
        if NoRoom::within(&error).is_some() {
            return Self::Full(error);
        }
        if is_corruption(&error) { Self::Corrupt(error.to_string()) } else { Self::Io(error) }
    }
}

impl StorageError {
    /// The error code in responses.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Corrupt(_) => ErrorCode::CorruptMessage,
            Self::Full(_) => ErrorCode::NotEnoughReplicas,
            Self::Io(_) | Self::Failed(_) | Self::Closed => ErrorCode::KafkaStorageError,
        }
    }
}

/// Returns whether an error means corrupt, missing or unreadable bytes, not a failed disk. The two error kinds checked
/// here come from parsers and short reads, never from the operating system.
pub(super) fn is_corruption(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) || host::fs::is_unreadable(error)
}

/// Returns an error for which [`is_corruption`] is true.
pub(super) fn corrupt(what: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_string())
}

/// Returns `None` for corrupt bytes, and an error only if the disk has failed.
pub(super) fn unless_corrupt<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Err(error) if is_corruption(&error) => Ok(None),
        read => read.map(Some),
    }
}

/// Why a log cannot be opened. Only [`OpenError::Io`] affects the other logs of the directory.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// An I/O error.
    #[error(transparent)]
    Io(io::Error),
    /// The disk has no room for a new log, or for the copies that recovery has to make.
    #[error(transparent)]
    NoRoom(NoRoom),
    /// The log's files are corrupt and cannot be recovered.
    #[error("the log is corrupt: {0}")]
    Corrupt(String),
    /// A segment has the record format of Kafka 0.10 or older, which this broker does not read.
    #[error("{0} holds records of format {1}: let an older broker rewrite them first")]
    Format(PathBuf, i8),
    /// `partition.metadata` cannot be parsed, or has an unexpected topic id.
    #[error("{0}: {1}")]
    Metadata(PathBuf, String),
}

impl From<StorageError> for OpenError {
    fn from(error: StorageError) -> Self {
        match error {
            StorageError::Io(error) => Self::Io(error),
            StorageError::Full(error) => match NoRoom::within(&error) {
                Some(refused) => Self::NoRoom(refused.clone()),
                None => Self::Io(error),
            },
            StorageError::Corrupt(reason) => Self::Corrupt(reason),
            other => Self::Io(io::Error::other(other.to_string())),
        }
    }
}

impl From<io::Error> for OpenError {
    fn from(error: io::Error) -> Self {
        StorageError::from(error).into()
    }
}

/// Why batches were not appended.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The producer's epoch or sequence was rejected.
    #[error(transparent)]
    Producer(#[from] ProducerError),
    /// The batches are larger than `segment.bytes`.
    #[error("{size} bytes do not fit into a segment of {limit} bytes")]
    TooLarge {
        /// The size of the batches, in bytes.
        size: u64,
        /// `segment.bytes`.
        limit: u64,
    },
    /// The leader sent an invalid batch.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The leader sent a batch below the log end offset.
    #[error("offset {offset} is below the log end offset {end}")]
    OutOfOrder {
        /// The batch's base offset.
        offset: Offset,
        /// The log end offset.
        end: Offset,
    },
    /// The leader sent a batch whose leader epoch is newer than this replica's current leader epoch. Either the fetch
    /// raced with a leader election, or the response is corrupt.
    #[error("the leader of epoch {current} sent a batch of epoch {epoch}")]
    LaterEpoch {
        /// The batch's epoch.
        epoch: LeaderEpoch,
        /// The leader epoch that this replica follows.
        current: LeaderEpoch,
    },
    /// The disk or the log failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl AppendError {
    /// The error code in responses.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Producer(error) => error.code(),
            Self::TooLarge { .. } => ErrorCode::RecordListTooLarge,
            Self::Batch(_) => ErrorCode::CorruptMessage,
            Self::OutOfOrder { .. } | Self::LaterEpoch { .. } => ErrorCode::UnknownServerError,
            Self::Storage(error) => error.code(),
        }
    }
}

/// Why an offset cannot be read, or cannot become the log start offset.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is out of range.
    #[error("offset {offset} is out of range ({start} to {end})")]
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The lowest offset allowed. For a read, that is the local log start offset.
        start: Offset,
        /// The highest offset allowed: the log end offset for a read, or the high watermark when the log start offset
        /// is advanced.
        end: Offset,
    },
    /// The disk failed, or the records are corrupt.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        Self::Storage(error.into())
    }
}

impl ReadError {
    /// Returns true if the read missed the page cache within [`host::fs::only_cached`]. The disk has not failed.
    pub fn would_block(&self) -> bool {
        matches!(self, Self::Storage(StorageError::Io(error)) if error.kind() == io::ErrorKind::WouldBlock)
    }

    /// The error code in responses.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            Self::Storage(error) => error.code(),
        }
    }
}
