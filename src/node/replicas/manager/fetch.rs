//! The parameters and the outcome of a fetch.

mod fold;
mod wait;

use std::sync::Arc;

use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId};

pub use self::wait::Parked;
use crate::purgatory::FetchIsolation;
use crate::read::{Hidden, Pending, Purpose, ReadFailure, Records};
use crate::replica_selector::ClientRack;

/// The parameters of a fetch for one partition.
#[derive(Clone, Debug)]
pub struct FetchPartition {
    /// The topic id; zero if the request has an unknown topic name.
    pub topic: TopicId,
    /// The error to return if the client's right to read the topic could not be established.
    pub denial: Option<ErrorCode>,
    /// The partition.
    pub index: PartitionIndex,
    /// The first offset to read.
    pub fetch_offset: Offset,
    /// Limit for the size of the records. The first batch of a response may exceed it.
    pub max_bytes: i32,
    /// The current leader epoch as known to the client, or -1.
    pub leader_epoch: i32,
    /// The epoch of the last record that was fetched, or -1.
    pub last_fetched_epoch: i32,
    /// The log start offset of a follower, or -1.
    pub log_start: Offset,
}

/// The parameters of a fetch request (`FetchParams`).
#[derive(Clone, Debug)]
pub struct FetchParams {
    /// True if the read stops at the last stable offset (`isolation.level=read_committed`, KIP-98).
    pub committed_only: bool,
    /// True if the request has topic ids, so that an unknown topic is reported as UNKNOWN_TOPIC_ID.
    pub by_id: bool,
    /// Limit for the total size of the records in the response.
    pub max_bytes: usize,
    /// Who reads.
    pub reader: Reader,
    /// The rack of a consumer that may be redirected to a closer replica.
    pub client_rack: Option<Arc<ClientRack>>,
    /// Number of bytes to wait for.
    pub min_bytes: usize,
    /// Maximum time to wait for `min_bytes`.
    pub max_wait_ms: u64,
}

/// The sender of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A client, which sees only records below the high watermark.
    Consumer {
        /// True if the client can fetch from followers (KIP-392).
        from_followers: bool,
        /// True for a mirror, which needs the empty batches too.
        wants_every_batch: bool,
        /// True if Ottla only inspects the records, which does not count as a use of their topic.
        is_scan: bool,
    },
    /// A follower and its broker epoch (-1 if unknown). It sees all records, and its fetch offset shows how far it has
    /// replicated.
    Follower(NodeId, BrokerEpoch),
    /// A broker that repairs its replica. It sees all records of any replica.
    Repairer,
}

impl Reader {
    fn purpose(self) -> Purpose {
        match self {
            Self::Consumer { .. } => Purpose::Consumer,
            Self::Follower(..) => Purpose::Follower,
            Self::Repairer => Purpose::Repair,
        }
    }

    /// Returns the batches that this reader must not get.
    fn hidden(self) -> Option<Hidden> {
        match self {
            Self::Follower(..) | Self::Repairer | Self::Consumer { wants_every_batch: true, .. } => None,
            // Fetching from followers came with Fetch v11, so it tells the newer clients from the older ones.
            Self::Consumer { from_followers: true, .. } => Some(Hidden::LeadingEmpty),
            Self::Consumer { from_followers: false, .. } => Some(Hidden::AllEmptyAndStopRecords),
        }
    }
}

impl FetchParams {
    /// Returns which records the reader may see.
    pub(super) fn isolation(&self) -> FetchIsolation {
        match self.reader {
            Reader::Follower(..) | Reader::Repairer => FetchIsolation::LogEnd,
            Reader::Consumer { .. } if self.committed_only => FetchIsolation::TxnCommitted,
            Reader::Consumer { .. } => FetchIsolation::HighWatermark,
        }
    }
}

/// The state of a partition's log when it was read, and what the read found.
#[derive(Debug)]
pub struct PartitionRead {
    /// The high watermark.
    pub high_watermark: Offset,
    /// The last stable offset.
    pub last_stable_offset: Offset,
    /// The log start offset.
    pub log_start: Offset,
    /// True if this log cannot tell whether the follower's last records belong to it. Compaction has removed those
    /// offsets from this log, and the next remaining batch has a later leader epoch. That epoch may have begun anywhere
    /// in the removed range.
    pub is_tail_compacted: bool,
    /// What the reader gets.
    pub found: Found,
}

/// What a read found in a partition.
#[derive(Debug)]
pub enum Found {
    /// There are no new records that the reader may have.
    Nothing,
    /// At least one batch.
    Batches(Records),
    /// There are records, but they cannot be returned yet.
    Pending(Pending),
    /// The consumer should read from this replica, which is closer to it (KIP-392).
    CloserReplica(NodeId),
    /// The reader's log diverges from this log. The fields are a leader epoch and its end offset in this log (KIP-595).
    Diverging(LeaderEpoch, Offset),
}

/// The outcome of a fetch.
#[derive(Debug, Default)]
pub struct FetchResult {
    /// The outcome of each partition, in the order of the request.
    pub partitions: Vec<Result<PartitionRead, ReadFailure>>,
    pub(super) bytes: usize,
    /// Number of bytes that count towards the leader replication throttle.
    pub(super) throttled: usize,
    /// True if the response must be sent at once, for example because a partition has an error.
    pub(super) urgent: bool,
}

impl FetchResult {
    /// Returns true if the response should be sent now, without waiting for more records.
    pub fn is_enough(&self, params: &FetchParams) -> bool {
        let is_due = self.bytes >= params.min_bytes || params.max_wait_ms == 0 || self.partitions.is_empty();
        self.urgent || (is_due && !self.has_only_pending())
    }

    /// Returns true if the only records that the response could have are still being read from remote storage.
    fn has_only_pending(&self) -> bool {
        self.bytes == 0 && self.waits_for(Pending::Remote)
    }

    fn has_found_nothing(&self) -> bool {
        self.partitions.iter().all(|read| matches!(read, Ok(PartitionRead { found: Found::Nothing, .. })))
    }

    fn waits_for(&self, pending: Pending) -> bool {
        self.partitions.iter().flatten().any(|read| matches!(read.found, Found::Pending(it) if it == pending))
    }

    /// Returns the size of all batches in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of bytes that count towards `leader.replication.throttled.rate`.
    pub fn throttled(&self) -> usize {
        self.throttled
    }

    /// Replaces each UNKNOWN_TOPIC_ID error with `instead(i)`, where `i` is the partition's position in the fetch.
    pub fn replace_unknown_topic_ids(&mut self, instead: impl Fn(usize) -> ErrorCode) {
        for (at, partition) in self.partitions.iter_mut().enumerate() {
            if matches!(partition, Err(ReadFailure::Error(ErrorCode::UnknownTopicId))) {
                *partition = Err(instead(at).into());
            }
        }
    }
}
