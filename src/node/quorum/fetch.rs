//! What a voter returns to an observer that fetches the metadata log or a snapshot.

use bytes::Bytes;
use model::{LeaderEpoch, Offset};

use crate::files::snapshot::SnapshotId;

/// What an observer receives: batches, or an instruction to truncate its log or to fetch a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetched {
    /// Whole batches from the fetch offset on; empty at the high watermark.
    Batches(Bytes),
    /// The observer's log diverges. The observer must truncate to `end`, or to its own end offset for `epoch` if that
    /// is lower.
    Diverging {
        /// The latest epoch in the leader's log that is not above the observer's last epoch.
        epoch: LeaderEpoch,
        /// The end offset of that epoch in the leader's log.
        end: Offset,
    },
    /// The requested records are no longer in the log. The observer must fetch this snapshot instead.
    Snapshot(SnapshotId),
}

/// Result of a metadata fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetadataFetch {
    /// The batches, the diverging epoch or the snapshot id.
    pub fetched: Fetched,
    /// The log start offset.
    pub log_start: Offset,
    /// The high watermark. [`crate::Quorum::fetch`] returns only records below it.
    pub high_watermark: Offset,
}

/// A chunk of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// The snapshot's total size in bytes.
    pub size: u64,
    /// The bytes from the requested position on.
    pub bytes: Bytes,
}
