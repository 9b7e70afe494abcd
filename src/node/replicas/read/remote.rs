//! Reads below the local log start offset (`RemoteLogManager.read`, `DelayedRemoteFetch`).
//!
//! A fetch never waits for the store itself. It calls [`RemoteReads::poll`], which starts a task and returns at once.
//! When the task is done, it stores its outcome and wakes the partition's parked fetches. So a read that takes longer
//! than its fetch serves the next fetch, and the other partitions of a fetch are not delayed. It is also the task
//! that waits for [`memory`].

mod aux_state;
mod memory;
mod outcomes;
mod producers;
mod search;
mod segment;

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use host::memory::{Pool, Reservation};
use host::sync::Mutex;
use host::task::compiled_once;
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use replication::throttle::Throttle;
use storage::log::{AbortedTxn, Beginning, ReadError, TimestampAndOffset};

use crate::metadata_cache::MetadataCache;
use crate::partition::Partition;
use crate::partitions::Partitions;
use crate::remote::{MetadataError, RemoteLogManager};
use crate::slots::Slots;
use memory::ReadMemory;
use outcomes::{Key, Outcomes};
pub use producers::producers_in_tier;
use search::Search;
pub use search::copy_of;

/// The most reads that wait for memory. Further fetches try again when they are woken, or repeated.
const MAX_WAITING: usize = 2_000;
/// How long the records of a finished read are kept for a fetch to pick them up, unless memory is scarce.
const RECORDS_KEPT: Duration = Duration::from_secs(60);
/// For how long a failed read is reported instead of being tried again.
const FAILURE_KEPT: Duration = Duration::from_secs(1);
/// The least time between two warnings about failed reads.
const WARNING_INTERVAL_MS: i64 = 10_000;

/// The reads of this broker from remote storage.
pub struct RemoteReads {
    metadata: Arc<MetadataCache>,
    partitions: Arc<Partitions>,
    remote: Arc<RemoteLogManager>,
    outcomes: Mutex<Outcomes>,
    memory: ReadMemory,
    /// `remote.log.manager.fetch.max.bytes.per.second` (KIP-956).
    quota: Mutex<Throttle>,
    /// The uptime before which failed reads are not logged as warnings.
    next_warning: Mutex<Timestamp>,
    /// Limits the searches by timestamp that use the store at once.
    searches: Slots,
}

/// What a fetch wants of one partition.
#[derive(Clone, Copy, Debug)]
pub struct RemoteFetch {
    /// The fetch offset.
    pub from: Offset,
    /// The high watermark or the last stable offset; above `from`.
    pub upto: Offset,
    /// The size to read. The outcome may be smaller or larger.
    pub max_bytes: usize,
    /// True if the aborted transactions are needed.
    pub with_aborted: bool,
    /// True if the downloaded records below `from` must stay in memory, because the reader may ask for them again. That
    /// is the case when the broker looks for the next batch that a consumer may see (`Purpose::Search`). This search
    /// starts over each time it has had to wait for remote storage.
    pub may_read_again: bool,
    /// True if the read does not wait for memory, and is left out while memory is scarce.
    pub is_optional: bool,
}

/// Complete batches whose checksums are right.
#[derive(Clone, Debug)]
pub struct RemoteRecords {
    bytes: Bytes,
    /// The offset after the last batch.
    next_offset: Offset,
    aborted: Arc<[AbortedTxn]>,
}

/// The offsets of a tiered log, as its leader reports them.
#[derive(Clone, Copy, Debug)]
pub struct LeaderTiers {
    /// The log start offset.
    pub start: Offset,
    /// The local log start offset.
    pub local_start: Offset,
    /// The leader epoch and the offset of the last record in remote storage.
    pub last_tiered: (LeaderEpoch, Offset),
}

/// Why remote storage gave no answer.
#[derive(Debug, thiserror::Error)]
pub enum RemoteReadError {
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    #[error(transparent)]
    Task(#[from] host::task::JoinError),
    /// Local retention has deleted the local records while the search was running.
    #[error(transparent)]
    Overtaken(ReadError),
    #[error(
        "no remote segment of the leader's log ends between the offsets {0} and {1}; the leader must copy its next \
         segment first"
    )]
    NoSegmentEnd(Offset, Offset),
    #[error("{1}")]
    Store(tiering::SegmentId, remote_storage::StoreError),
    #[error("remote segment {0} is damaged: {1}")]
    Damaged(tiering::SegmentId, String),
    #[error("no remote segment has offset {0}")]
    NoSegment(Offset),
    #[error(transparent)]
    Local(#[from] ReadError),
}

impl RemoteReads {
    pub fn new(metadata: Arc<MetadataCache>, partitions: Arc<Partitions>, remote: Arc<RemoteLogManager>) -> Self {
        let config = metadata.config();
        let quota = Throttle::new(config.remote.fetch_quota_window_num, config.remote.fetch_quota_window_size_seconds);
        let searches = Slots::default();
        let (outcomes, next_warning) = (Mutex::default(), Mutex::new(Timestamp(i64::MIN)));
        let memory = ReadMemory::new(Pool::TierReads.bytes());
        Self { metadata, partitions, remote, outcomes, memory, quota: Mutex::new(quota), next_warning, searches }
    }

    pub fn reserved_bytes(&self) -> usize {
        self.memory.reserved_bytes()
    }

    /// Returns records that include the fetch offset, if they have been read. Otherwise starts to read them, unless the
    /// quota is exceeded, too many reads are running, or the read is optional and memory is scarce. Does not block.
    pub fn poll(
        self: &Arc<Self>,
        partition: &Arc<Partition>,
        fetch: RemoteFetch,
    ) -> Poll<Result<RemoteRecords, ErrorCode>> {
        let key = Key {
            partition: (partition.topic_id, partition.id.partition),
            leader_epoch: partition.leader_epoch(),
            truncations: partition.log().truncations(),
            with_aborted: fetch.with_aborted,
            from: fetch.from,
        };
        let mut outcomes = self.outcomes.lock();
        if let Some(known) = outcomes.take(key, fetch.may_read_again) {
            return known;
        }
        if !fetch.may_read_again {
            outcomes.expire_passed(key);
        }
        let config = self.metadata.config();
        let max_running = config.remote.reader_threads.saturating_add(config.remote.reader_max_pending_tasks);
        let mut quota = self.quota.lock();
        quota.set_bound(config.remote.fetch_max_bytes_per_second);
        // Reads that wait for memory do not count as running. Otherwise they would soon take all places, and a fetch
        // that finds no place in the line could be overtaken for ever.
        let waiting = self.memory.waiting();
        let running = outcomes.unfinished().saturating_sub(waiting);
        if running >= max_running.max(1) as usize || waiting >= MAX_WAITING || quota.is_exceeded(host::clock::uptime())
        {
            return Poll::Pending;
        }
        let fetch = RemoteFetch { max_bytes: fetch.max_bytes.min(self.memory.max_read_bytes()), ..fetch };
        let mut reserved = None;
        if fetch.is_optional {
            reserved = self.memory.reserve_if_plenty(fetch.max_bytes, &mut outcomes);
            if reserved.is_none() {
                return Poll::Pending;
            }
        }
        let mut removed = outcomes.begin(key);
        drop((quota, outcomes));
        let (reads, partition) = (self.clone(), partition.clone());
        host::task::spawn(async move {
            let outcome = reads.read(&partition, fetch, reserved).await;
            let kept = if outcome.is_ok() { RECORDS_KEPT } else { FAILURE_KEPT };
            reads.outcomes.lock().finish(key, outcome);
            partition.consumer_fetches.wake();
            partition.share_fetches.wake();
            // Hold only a weak reference during the wait, so that it does not keep a stopping broker alive.
            let weak = Arc::downgrade(&reads);
            drop((reads, partition));
            if host::task::timeout(kept, &mut removed).await.is_err()
                && let Some(reads) = weak.upgrade()
            {
                reads.outcomes.lock().expire(key);
            }
        });
        Poll::Pending
    }

    async fn read(
        self: &Arc<Self>,
        partition: &Arc<Partition>,
        fetch: RemoteFetch,
        reserved: Option<Reservation>,
    ) -> Result<RemoteRecords, ErrorCode> {
        let metrics = &partition.metrics.remote;
        metrics.fetch_requests.increment();
        let (reads, read_partition) = (self.clone(), partition.clone());
        // Read in a separate task, so that even a panic gives the read an outcome.
        let read = host::task::spawn(async move {
            let mut room = reads.memory.room(&reads.outcomes, reserved);
            room.make(fetch.max_bytes).await;
            Search::new(&reads.remote, &read_partition).await?.records(fetch, room).await
        });
        let read = read.await.unwrap_or_else(|error| Err(error.into()));
        // Retention may have deleted the segment during the read.
        if fetch.from < partition.log().start_offset() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let records = self.report(partition, read).inspect_err(|_| metrics.fetch_errors.increment())?;
        metrics.fetch_bytes.add(records.bytes.len() as u64);
        self.quota.lock().record(records.bytes.len(), host::clock::uptime());
        Ok(records)
    }

    /// Finds the first record with a timestamp of at least `timestamp`, in both tiers.
    #[compiled_once]
    pub async fn offset_for_timestamp(
        &self,
        partition: &Partition,
        timestamp: Timestamp,
    ) -> Result<TimestampAndOffset, ErrorCode> {
        let found = async {
            let search = Search::new(&self.remote, partition).await?;
            // Searches that wait for the store must not delay those that can do without it.
            let _slot = match search.needs_store(timestamp) {
                true => Some(self.searches.take(|| self.metadata.config().remote.reader_threads).await),
                false => None,
            };
            search.offset_for_timestamp(timestamp).await
        };
        self.report(partition, found.await)
    }

    /// Downloads the state that a follower needs in order to start its log after the leader's remote segments, without
    /// fetching them. The follower starts at the leader's local log start offset. With `from_last_tiered`, it starts as
    /// late as it can (KIP-1023).
    pub async fn aux_state(
        &self,
        partition: &Partition,
        leader: LeaderTiers,
        from_last_tiered: bool,
    ) -> Result<Beginning, RemoteReadError> {
        let metrics = &partition.metrics.remote;
        metrics.build_aux_state_requests.increment();
        let state = aux_state::download(&self.remote, partition, leader, from_last_tiered).await;
        state.inspect_err(|error| {
            metrics.build_aux_state_errors.increment();
            self.note_absence(error);
        })
    }

    fn note_absence(&self, error: &RemoteReadError) {
        if let RemoteReadError::Store(segment, error) = error
            && error.kind == remote_storage::ErrorKind::Missing
        {
            self.remote.record_absence(segment);
        }
    }

    /// Logs a failure, and records the outcome for the broker's health. Converts a failure into the error for the
    /// client.
    fn report<T>(&self, partition: &Partition, outcome: Result<T, RemoteReadError>) -> Result<T, ErrorCode> {
        let error = match outcome {
            Ok(found) => {
                self.remote.record_read(partition, Ok(()));
                return Ok(found);
            }
            Err(RemoteReadError::Local(error)) => return Err(self.partitions.read_failed(partition, &error)),
            Err(error) => error,
        };
        self.note_absence(&error);
        self.remote.record_read(partition, Err(&error));
        let (now, mut next_warning) = (host::clock::uptime(), self.next_warning.lock());
        if now >= *next_warning {
            *next_warning = now.plus_ms(WARNING_INTERVAL_MS);
            tracing::warn!(partition = %partition.id, %error, "cannot read from remote storage");
        } else {
            tracing::debug!(partition = %partition.id, %error, "cannot read from remote storage");
        }
        // Clients retry after a storage error. Kafka's UNKNOWN_SERVER_ERROR would reach the application.
        Err(ErrorCode::KafkaStorageError)
    }
}

impl RemoteRecords {
    /// Returns the batches from the one that contains `from`, below `upto` and within `max_bytes`, and the transactions
    /// that were aborted among them. With `min_one_batch`, the first batch may be larger.
    pub fn cut(&self, from: Offset, upto: Offset, max_bytes: usize, min_one_batch: bool) -> (Bytes, Vec<AbortedTxn>) {
        let (mut start, mut end, mut next_offset) = (0, 0, from);
        for batch in model::batch::Batches::new(&self.bytes).map_while(Result::ok) {
            let fits = end - start + batch.len() <= max_bytes || (min_one_batch && start == end);
            if batch.last_offset() < from {
                start += batch.len();
            } else if fits && batch.last_offset() < upto {
                next_offset = batch.next_offset();
            } else {
                break;
            }
            end += batch.len();
        }
        let aborted = self.aborted.iter().filter(|txn| txn.last_offset >= from && txn.first_offset < next_offset);
        (self.bytes.slice(start..end), aborted.copied().collect())
    }
}
