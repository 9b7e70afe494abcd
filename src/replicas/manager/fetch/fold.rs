//! Reads partitions for fetch requests, and waits for `fetch.min.bytes` (`ReplicaManager.fetchMessages`).

use std::cell::Cell;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use host::clock::monotonic;
use model::{ErrorCode, LeaderEpoch, Offset};
use replication::leader::FollowerFetch;
use storage::log::{AbortedTxn, Log, ReadError, Slice};

use super::ReplicaManager;
use super::batches::Batches;
use super::fetch::{FetchParams, FetchPartition, FetchResult, Found, PartitionRead, ReadFailure, Reader};
use crate::partition::Partition;
use crate::purgatory::{DelayedFetch, FetchIsolation};
use crate::remote_reads::RemoteFetch;
use crate::replica_selector::ReplicaSelector;

/// The size of a response whose records are copied to memory. Its first batch may be larger.
const COPIED_BYTES: usize = 4 << 20;
/// Time after which a read is tried again that found its disk busy.
const DISK_RETRY: Duration = Duration::from_millis(10);
/// The longest wait of a fetch after remote storage has failed it. The failure is forgotten after a second.
const REMOTE_FAILURE_WAIT_MS: u64 = 500;

impl ReplicaManager {
    /// Reads the partitions, waiting up to `max_wait_ms` for `min_bytes`. `is_replaced` returns true if the fetch is
    /// from a follower that has since opened a new fetch session. Such a follower will ignore this response, so the
    /// wait ends with an empty result.
    pub async fn read_when_ready(
        &self,
        requested: &[FetchPartition],
        params: &FetchParams,
        is_replaced: impl Fn() -> bool + Sync,
    ) -> FetchResult {
        let started = monotonic();
        let mut deadline = started.plus_ms(params.max_wait_ms);
        let delayed = DelayedFetch::new(params.isolation(), requested.len());
        for (at, requested) in requested.iter().enumerate() {
            let Some(partition) = self.partitions.get(requested.topic, requested.index) else { continue };
            match params.reader {
                Reader::Consumer { .. } => partition.consumer_fetches.park(&delayed, at),
                Reader::Follower(..) => partition.follower_fetches.park(&delayed, at),
            }
        }
        let read = |deadline| {
            // The fetch must already be parked on its partitions, so that appends wake it. Otherwise it could miss an
            // append that happens during this read.
            delayed.begin();
            let result = self.read(requested, params, Some(&delayed));
            let is_too_long = || deadline > monotonic().plus_ms(REMOTE_FAILURE_WAIT_MS);
            if result.is_enough(params) || result.is_disk_busy || (result.has_remote_failure && is_too_long()) {
                return Some(result);
            }
            delayed.set_missing(params.min_bytes.saturating_sub(result.bytes));
            is_replaced().then(FetchResult::default)
        };
        loop {
            match delayed.wait_for(deadline, || read(deadline)).await {
                None => {
                    let result = self.read_now(requested, params);
                    if !result.has_only_pending() {
                        return result;
                    }
                    // `remote.fetch.max.wait.ms` applies even if the fetch has asked for less.
                    let wait_ms = self.metadata.config().remote.remote_fetch_max_wait_ms;
                    deadline = started.plus_ms(wait_ms.unsigned_abs().into());
                    if result.is_enough(params) || monotonic() >= deadline {
                        return result;
                    }
                    continue;
                }
                Some(result) if result.is_disk_busy && !result.is_enough(params) && monotonic() < deadline => {}
                Some(result) if result.has_remote_failure && !result.is_enough(params) && monotonic() < deadline => {
                    deadline = deadline.min(monotonic().plus_ms(REMOTE_FAILURE_WAIT_MS));
                }
                Some(result) => return result,
            }
            host::task::sleep(DISK_RETRY).await;
        }
    }

    /// Reads the partitions without waiting.
    pub fn read_now(&self, requested: &[FetchPartition], params: &FetchParams) -> FetchResult {
        self.read(requested, params, None)
    }

    fn read(&self, requested: &[FetchPartition], params: &FetchParams, delayed: Option<&DelayedFetch>) -> FetchResult {
        let mut result = FetchResult { partitions: Vec::with_capacity(requested.len()), ..FetchResult::default() };
        let selector =
            params.client_rack.as_ref().map(|client_rack| self.metadata.with_image(|it| client_rack.selector(it)));
        let (is_disk_busy, is_remote_pending) = (Cell::new(false), Cell::new(false));
        for (at, requested) in requested.iter().enumerate() {
            let delayed = delayed.map(|delayed| (delayed, at));
            // A response holds its files until it is sent, and may have more partitions than the process may open.
            let copies = storage::log::are_files_scarce();
            let context = ReadContext {
                params,
                selector: selector.as_ref(),
                delayed,
                copies,
                is_disk_busy: &is_disk_busy,
                is_remote_pending: &is_remote_pending,
            };
            let limit = if copies { params.max_bytes.min(COPIED_BYTES) } else { params.max_bytes };
            let max_bytes = limit.saturating_sub(result.bytes);
            let replica = self.find_replica(requested, params);
            let read = replica
                .as_ref()
                .map_err(|error| ReadFailure::Error(*error))
                .and_then(|partition| self.read_partition(partition, requested, context, max_bytes, result.bytes == 0));
            if let Ok(partition) = &replica {
                partition.metrics.fetch_requests.increment();
                let has_failed = read.as_ref().is_err_and(|failure| is_unexpected(failure.code()));
                partition.metrics.failed_fetch_requests.add(u64::from(has_failed));
            }
            match read.as_ref().map(|read| &read.found) {
                Ok(Found::Nothing) => {}
                Ok(Found::Batches { batches, ends_segment, .. }) => {
                    result.bytes += batches.size();
                    if matches!(params.reader, Reader::Follower(..)) && replica.is_ok_and(|it| it.is_leader_throttled())
                    {
                        result.throttled += batches.size();
                    }
                    // Respond at once if the read stopped at the end of a segment and the next segment has more records. A
                    // read never spans segments, so waiting would add no records (`DelayedFetch.tryComplete`, case F).
                    result.urgent |= *ends_segment;
                }
                // Let the fetch wait, or the client would ask again at once for as long as the store fails.
                Err(ReadFailure::Remote(ErrorCode::KafkaStorageError)) => result.has_remote_failure = true,
                Ok(Found::CloserReplica(_) | Found::Diverging(..)) | Err(_) => result.urgent = true,
            }
            result.partitions.push(read);
        }
        FetchResult { is_disk_busy: is_disk_busy.get(), is_remote_pending: is_remote_pending.get(), ..result }
    }

    fn find_replica(&self, requested: &FetchPartition, params: &FetchParams) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(error) = requested.denial {
            return Err(error);
        }
        match self.partitions.replica(requested.topic, requested.index) {
            Err(ErrorCode::UnknownTopicOrPartition)
                if params.by_id && self.metadata.published().image.topic_by_id(requested.topic).is_none() =>
            {
                Err(ErrorCode::UnknownTopicId)
            }
            replica => replica,
        }
    }

    fn read_partition(
        &self,
        partition: &Arc<Partition>,
        requested: &FetchPartition,
        ReadContext { params, selector, delayed, copies, is_disk_busy, is_remote_pending }: ReadContext<'_>,
        max_bytes: usize,
        min_one_batch: bool,
    ) -> Result<PartitionRead, ReadFailure> {
        match params.reader {
            Reader::Consumer { from_followers: true } if partition.keeps_up() => {
                partition.check_epoch(requested.leader_epoch)?;
            }
            Reader::Consumer { .. } | Reader::Follower(..) => partition.check_leads(requested.leader_epoch)?,
        }
        let log = partition.log();
        // Before the log start offset is read, from which a follower learns how much could be compared.
        let divergence = diverging(partition, requested);
        let high_watermark = log.high_watermark();
        let last_stable_offset = log.last_stable_offset();
        let log_start = log.start_offset();
        let found = |found| Ok(PartitionRead { high_watermark, last_stable_offset, log_start, found });
        if let Some(closer) = selector.and_then(|it| it.select(self.metadata.id(), partition, requested.fetch_offset)) {
            return found(Found::CloserReplica(closer));
        }
        if let Some((epoch, end)) = divergence? {
            return found(Found::Diverging(epoch, end));
        }
        let end = match params.isolation() {
            FetchIsolation::LogEnd => log.end_offset(),
            FetchIsolation::TxnCommitted => last_stable_offset,
            FetchIsolation::HighWatermark => high_watermark,
        };
        let max = max_bytes.min(requested.max_bytes.max(0) as usize);
        let failed = |error: ReadError| match error {
            ReadError::OutOfRange { offset, start, .. } if offset < start => {
                ReadFailure::BelowLogStart(log.start_offset())
            }
            error => self.partitions.read_failed(&partition.id, &error).into(),
        };
        match unproven_tail(&log, requested, params.reader) {
            Ok(None) => {}
            Ok(Some(from)) => return found(Found::Diverging(LeaderEpoch(requested.last_fetched_epoch), from)),
            Err(error) if error.would_block() => {
                is_disk_busy.set(true);
                return found(Found::Nothing);
            }
            Err(error) => return Err(failed(error)),
        }
        let read_upto = |end| {
            let slice = log.read(requested.fetch_offset, max, end, min_one_batch)?;
            LogRead::of(&log, slice, params.committed_only, copies)
        };
        let read = match requested.fetch_offset < end {
            true => read_from_disk(&log, || read_upto(end)),
            false => read_upto(end),
        };
        let read = read.or_else(|error| {
            is_disk_busy.set(is_disk_busy.get() || error.would_block());
            if error.would_block() { read_upto(requested.fetch_offset) } else { Err(error) }
        });
        if let Err(ReadError::OutOfRange { offset, start: local_start, .. }) = read
            && (log.start_offset()..local_start).contains(&offset)
        {
            let remote = self.read_remote(partition, requested, params, end, max, min_one_batch)?;
            is_remote_pending.set(is_remote_pending.get() || remote.is_none());
            return found(remote.unwrap_or(Found::Nothing));
        }
        let LogRead { slice, aborted, copy } = read.map_err(failed)?;
        if let Some((delayed, at)) = delayed {
            // Tell the parked fetch how many more bytes this partition can contribute. That is 0 if the read hit a limit,
            // because later appends then cannot add to the response.
            let reached_end = slice.next_offset >= end;
            let room =
                if reached_end { (requested.max_bytes.max(0) as usize).saturating_sub(slice.len as usize) } else { 0 };
            delayed.record_read(at, slice.next_offset, slice.len > 0, room);
        }
        if let Reader::Follower(follower, broker_epoch) = params.reader {
            let fetch = FollowerFetch {
                follower,
                broker_epoch,
                fetch_offset: requested.fetch_offset,
                log_start: requested.log_start,
            };
            // No epoch vouches for records below the log start. Such a follower joins the ISR when it has dropped them.
            let has_only_deleted = fetch.fetch_offset == log_start && (0..log_start.0).contains(&fetch.log_start.0);
            if !has_only_deleted || partition.is_in_sync(follower) {
                self.isr.record_follower_fetch(partition, fetch, requested.leader_epoch)?;
            }
            // Send no records to a throttled follower while the quota is exceeded. In-sync replicas are exempt, because
            // acks=all waits for them (`ReplicaManager.shouldLeaderThrottle`).
            if partition.is_leader_throttled() && !partition.is_in_sync(follower) && self.throttles.leader.is_exceeded()
            {
                return found(Found::Nothing);
            }
        }
        if slice.len == 0 {
            return found(Found::Nothing);
        }
        let aborted = aborted.into_iter().map(|txn| (txn.producer_id, txn.first_offset)).collect();
        let ends_segment = slice.ends_at_roll;
        let batches = copy.map_or(Batches::File(slice), Batches::Memory);
        found(Found::Batches { batches, aborted, ends_segment })
    }

    /// Reads below the local log start offset. Returns `None` until remote storage has answered.
    fn read_remote(
        &self,
        partition: &Arc<Partition>,
        requested: &FetchPartition,
        params: &FetchParams,
        upto: Offset,
        max_bytes: usize,
        min_one_batch: bool,
    ) -> Result<Option<Found>, ReadFailure> {
        let from = requested.fetch_offset;
        if matches!(params.reader, Reader::Follower(..)) {
            return Err(ErrorCode::OffsetMovedToTieredStorage.into());
        }
        if from >= upto || (max_bytes == 0 && !min_one_batch) {
            return Ok(Some(Found::Nothing));
        }
        let fetch = RemoteFetch { from, upto, max_bytes, with_aborted: params.committed_only };
        let Poll::Ready(records) = self.remote_reads.poll(partition, fetch) else { return Ok(None) };
        let (bytes, aborted) = records.map_err(ReadFailure::Remote)?.cut(from, upto, max_bytes, min_one_batch);
        if bytes.is_empty() {
            return Ok(Some(Found::Nothing));
        }
        let aborted = aborted.into_iter().map(|txn| (txn.producer_id, txn.first_offset)).collect();
        // Waiting would not make the response larger.
        Ok(Some(Found::Batches { batches: Batches::Memory(bytes), aborted, ends_segment: true }))
    }
}

/// The request-level state needed to read one partition.
#[derive(Clone, Copy)]
struct ReadContext<'a> {
    params: &'a FetchParams,
    selector: Option<&'a ReplicaSelector<'a>>,
    /// The parked fetch (one that waits for records) and the partition's position in it; `None` if the fetch is not
    /// parked.
    delayed: Option<(&'a DelayedFetch, usize)>,
    /// True if the batches are read into memory.
    copies: bool,
    /// Set if a partition is left out because too many reads wait for its disk.
    is_disk_busy: &'a Cell<bool>,
    /// Set if a partition is left out because its records are still being read from remote storage.
    is_remote_pending: &'a Cell<bool>,
}

/// All that a fetch needs from a disk.
struct LogRead {
    slice: Slice,
    aborted: Vec<AbortedTxn>,
    copy: Option<bytes::Bytes>,
}

impl LogRead {
    fn of(log: &Log, slice: Slice, with_aborted: bool, copies: bool) -> Result<Self, ReadError> {
        let aborted = if with_aborted && slice.len > 0 { log.aborted_in(&slice)? } else { Vec::new() };
        // If the copy fails, as after a truncation, the response fails when it is sent.
        let copy = (copies && slice.len > 0).then(|| slice.read_all().ok()).flatten();
        Ok(Self { slice, aborted, copy })
    }
}

/// Calls `read` in a turn at the log's disk. If none is free, it gets only what is in the page cache, so readers of the
/// newest records never wait for readers of old ones.
fn read_from_disk<T>(log: &Log, read: impl FnOnce() -> T) -> T {
    match log.disk().reads.try_take() {
        Some(_turn) => read(),
        None => host::fs::only_cached(read),
    }
}

/// Returns true for errors that count as failed fetch requests in the metrics.
fn is_unexpected(error: ErrorCode) -> bool {
    use ErrorCode as E;
    let expected = [
        E::UnknownTopicOrPartition,
        E::NotLeaderOrFollower,
        E::UnknownLeaderEpoch,
        E::FencedLeaderEpoch,
        E::ReplicaNotAvailable,
        E::KafkaStorageError,
        E::InconsistentTopicId,
        E::OffsetOutOfRange,
        E::OffsetMovedToTieredStorage,
    ];
    !expected.contains(&error)
}

/// Returns the epoch and end offset where the reader's log diverges from this one, or `None` (KIP-595). The logs
/// diverge if this log lacks the reader's last fetched epoch, or if that epoch ends below the fetch offset.
fn diverging(partition: &Partition, requested: &FetchPartition) -> Result<Option<(LeaderEpoch, Offset)>, ReadFailure> {
    if requested.last_fetched_epoch < 0 {
        return Ok(None);
    }
    let (epoch, end) = partition.log().end_offset_for_epoch(LeaderEpoch(requested.last_fetched_epoch));
    let start = partition.log().start_offset();
    if requested.fetch_offset < start {
        return Err(ReadFailure::BelowLogStart(start));
    }
    if end == Offset::NONE || epoch == LeaderEpoch::NONE {
        return Err(ErrorCode::OffsetOutOfRange.into());
    }
    Ok((epoch.0 < requested.last_fetched_epoch || end < requested.fetch_offset).then_some((epoch, end)))
}

/// Returns the offset from which a follower's records cannot be compared with this log: see [`Log::unproven_tail`].
fn unproven_tail(log: &Log, requested: &FetchPartition, reader: Reader) -> Result<Option<Offset>, ReadError> {
    let epoch = LeaderEpoch(requested.last_fetched_epoch);
    if matches!(reader, Reader::Follower(..)) && epoch.0 >= 0 && Some(epoch) < log.latest_epoch() {
        read_from_disk(log, || log.unproven_tail(epoch, requested.fetch_offset))
    } else {
        Ok(None)
    }
}
