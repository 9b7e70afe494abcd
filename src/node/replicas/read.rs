//! Reads records from one partition, on its disk or in remote storage. This serves fetches, share fetches, the copying
//! of records to dead-letter topics, and other replicas that repair themselves.

mod batches;
mod hiding;
pub(crate) mod local;
pub(crate) mod remote;

use std::ops::Range;
use std::sync::Arc;
use std::task::Poll;

use model::{ErrorCode, Offset, ProducerId};
use storage::log::{AbortedTxn, Boundary, ReadError, ReadSize, StorageError};

pub use self::batches::Batches;
pub(crate) use self::hiding::Hidden;
pub use self::remote::copy_of;
use self::remote::{RemoteFetch, RemoteReads};
use crate::partition::Partition;
use crate::partitions::Partitions;
use crate::throttles::Throttles;

/// What to read.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// From the first offset to the log end offset, the high watermark or the last stable offset.
    pub offsets: Range<Offset>,
    /// How much.
    pub size: ReadSize,
    /// True if the aborted transactions are needed.
    pub with_aborted: bool,
    /// Who gets the batches.
    pub purpose: Purpose,
    /// True if the response has, or waits for, remote records of another partition. If this read needs remote storage
    /// too, it is left out while memory is scarce.
    pub follows_remote_read: bool,
}

/// Who gets the batches, which decides whether they are checked for damage first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Checked within `ottla.read.check.max.bytes.per.second`. Beyond that rate, checked unless they were written or
    /// checked in the last few minutes.
    Consumer,
    /// Checked unless they were just written. A follower reads remote storage itself.
    Follower,
    /// Always checked.
    Repair,
    /// The broker itself, which reads the batch headers to decide which batches to hide from a consumer. These batches
    /// are always checked for damage. A damaged header could make the broker skip records, and no client would notice.
    Search,
}

/// The outcome of a read.
#[derive(Debug)]
pub enum Read {
    /// At least one batch.
    Batches(Records),
    /// There is no batch within the offsets and the limit.
    AtEnd,
    /// Ask again later.
    Pending(Pending),
    /// The records cannot be read.
    Failed(ReadFailure),
}

/// The batches that a read has found.
#[derive(Debug)]
pub struct Records {
    /// The batches, starting with the one that contains the first offset.
    pub batches: Batches,
    /// The producer and first offset of each aborted transaction among them, if those were wanted.
    pub aborted: Vec<(ProducerId, Offset)>,
    /// The offset after the batches. `None` if the next batch is in another segment, so that waiting could add nothing
    /// to this read.
    pub next_offset: Option<Offset>,
    /// See [`storage::log::Slice::is_known_ordinary`].
    pub is_known_ordinary: bool,
}

/// What a read waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pending {
    /// The read waits for the disk: the records are not in the page cache, and all permits to read from the disk are
    /// taken. Nothing wakes the reader when a permit is free, so the reader must poll.
    Disk,
    /// Remote storage. Its answer wakes the partition's fetches.
    Remote,
}

/// The reason why a partition cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFailure {
    /// The first wanted offset is below the log start offset, which is given here.
    BelowLogStart(Offset),
    /// Remote storage fails, or the records are being repaired.
    Unavailable,
    /// Any other reason.
    Error(ErrorCode),
}

impl ReadFailure {
    /// Returns the error for the response.
    pub fn code(self) -> ErrorCode {
        match self {
            Self::BelowLogStart(_) => ErrorCode::OffsetOutOfRange,
            Self::Unavailable => ErrorCode::KafkaStorageError,
            Self::Error(error) => error,
        }
    }
}

impl From<ErrorCode> for ReadFailure {
    fn from(error: ErrorCode) -> Self {
        Self::Error(error)
    }
}

/// Reads the replicas of this broker.
pub struct Reads {
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) remote: Arc<RemoteReads>,
    pub(crate) throttles: Arc<Throttles>,
}

impl Reads {
    /// Returns the memory that is reserved for records from remote storage, including those in unsent responses.
    pub fn remote_memory_bytes(&self) -> usize {
        self.remote.reserved_bytes()
    }

    /// Reads a replica, whatever its role. Waits for neither a busy disk nor remote storage.
    pub fn read(&self, partition: &Arc<Partition>, wanted: &Wanted) -> Read {
        let log = partition.log();
        let is_remote = || (log.start_offset()..log.local_start_offset()).contains(&wanted.offsets.start);
        if is_remote() {
            return self.read_remote(partition, wanted);
        }
        match local::read(&log, wanted, &self.throttles.read_checks) {
            Ok(records) => records.map_or(Read::AtEnd, Read::Batches),
            // Local retention has deleted the segment meanwhile.
            Err(ReadError::OutOfRange { .. }) if is_remote() => self.read_remote(partition, wanted),
            Err(error) if error.would_block() => Read::Pending(Pending::Disk),
            Err(error) => Read::Failed(self.failure(partition, &error)),
        }
    }

    /// Returns the offsets and the byte range of each batch, up to the first batch that reaches `upto` (exclusive).
    /// Returns `None` if the disk is busy.
    pub fn boundaries(
        &self,
        partition: &Partition,
        batches: &Batches,
        upto: Offset,
    ) -> Result<Option<Vec<Boundary>>, ReadFailure> {
        let log = partition.log();
        match local::in_turn(&log, || local::boundaries(&log, batches, upto)) {
            Err(error) if error.would_block() => Ok(None),
            found => found.map(Some).map_err(|error| self.failure(partition, &error)),
        }
    }

    pub(crate) fn failure(&self, partition: &Partition, error: &ReadError) -> ReadFailure {
        let (log, code) = (partition.log(), self.partitions.read_failed(partition, error));
        match error {
            ReadError::OutOfRange { offset, start, .. } if offset < start => {
                ReadFailure::BelowLogStart(log.start_offset())
            }
            ReadError::Storage(StorageError::Corrupt(_)) if code != ErrorCode::CorruptMessage => {
                ReadFailure::Unavailable
            }
            _ => code.into(),
        }
    }

    fn read_remote(&self, partition: &Arc<Partition>, wanted: &Wanted) -> Read {
        let Wanted { offsets: Range { start: from, end: upto }, size, with_aborted, purpose, .. } = *wanted;
        let ReadSize { max_bytes, min_one_batch, .. } = size;
        if purpose == Purpose::Follower {
            return Read::Failed(ErrorCode::OffsetMovedToTieredStorage.into());
        }
        if from >= upto || (max_bytes == 0 && !min_one_batch) {
            return Read::AtEnd;
        }
        let may_read_again = purpose == Purpose::Search;
        let is_optional = wanted.follows_remote_read;
        let fetch = RemoteFetch { from, upto, max_bytes, with_aborted, may_read_again, is_optional };
        match self.remote.poll(partition, fetch) {
            Poll::Pending => Read::Pending(Pending::Remote),
            Poll::Ready(Err(ErrorCode::KafkaStorageError)) => Read::Failed(ReadFailure::Unavailable),
            Poll::Ready(Err(error)) => Read::Failed(error.into()),
            Poll::Ready(Ok(records)) => match records.cut(from, upto, max_bytes, min_one_batch) {
                (bytes, _) if bytes.is_empty() => Read::AtEnd,
                (bytes, aborted) => Read::Batches(Records::new(Batches::Memory(bytes), aborted, None)),
            },
        }
    }
}

impl Records {
    fn new(batches: Batches, aborted: Vec<AbortedTxn>, next_offset: Option<Offset>) -> Self {
        debug_assert!(batches.size() > 0, "a read without batches should be `Read::AtEnd`");
        let aborted = aborted.into_iter().map(|txn| (txn.producer_id, txn.first_offset)).collect();
        Self { batches, aborted, next_offset, is_known_ordinary: false }
    }
}
