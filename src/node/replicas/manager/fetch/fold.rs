//! Reads the partitions of a fetch one by one, and checks epochs, racks and followers (`ReplicaManager.readFromLog`).

use std::sync::Arc;

use model::{ErrorCode, LeaderEpoch, Offset};
use replication::leader::FollowerFetch;
use storage::log::{Log, ReadError, ReadSize};

use super::{FetchParams, FetchPartition, FetchResult, Found, PartitionRead, Reader};
use crate::manager::ReplicaManager;
use crate::partition::Partition;
use crate::purgatory::{DelayedFetch, FetchIsolation};
use crate::read::{Batches, Hidden, Pending, Read, ReadFailure, Records, Wanted, local};
use crate::replica_selector::ReplicaSelector;
use crate::room::Treatment;

/// The size limit of a response whose records are copied to memory because file descriptors are scarce. The first batch
/// may exceed the limit.
const COPIED_BYTES: usize = 4 << 20;

impl ReplicaManager {
    /// Reads the partitions without waiting.
    pub fn read_now(&self, requested: &[FetchPartition], params: &FetchParams) -> FetchResult {
        self.read_all(requested, params, None)
    }

    pub(super) fn read_all(
        &self,
        requested: &[FetchPartition],
        params: &FetchParams,
        delayed: Option<&DelayedFetch>,
    ) -> FetchResult {
        let mut result = FetchResult { partitions: Vec::with_capacity(requested.len()), ..FetchResult::default() };
        let selector =
            params.client_rack.as_ref().map(|client_rack| self.metadata.with_image(|it| client_rack.selector(it)));
        let copies = storage::log::are_files_scarce();
        let limit = if copies { params.max_bytes.min(COPIED_BYTES) } else { params.max_bytes };
        let mut response =
            ResponseSize { limit, bytes: 0, has_left_records: false, is_full: false, has_remote_read: false };
        let used_at = match params.reader {
            Reader::Consumer { is_scan: false, .. } => Some(host::clock::uptime()),
            Reader::Consumer { .. } | Reader::Follower(..) | Reader::Repairer => None,
        };
        for (at, requested) in requested.iter().enumerate() {
            let delayed = delayed.map(|delayed| (delayed, at));
            let context = ReadContext { params, selector: selector.as_ref(), delayed };
            let replica = self.find_replica(requested, params);
            let read = replica
                .as_ref()
                .map_err(|error| ReadFailure::Error(*error))
                .and_then(|partition| self.read_partition(partition, requested, context, &mut response));
            if let Ok(partition) = &replica {
                if let Some(now) = used_at {
                    partition.last_use.note_read(now);
                }
                partition.metrics.fetch_requests.increment();
                let has_failed = read.as_ref().is_err_and(|failure| is_unexpected(failure.code()));
                partition.metrics.failed_fetch_requests.add(u64::from(has_failed));
            }
            match read.as_ref().map(|read| &read.found) {
                Ok(Found::Nothing | Found::Pending(_)) => {}
                Ok(Found::Batches(Records { batches, next_offset, .. })) => {
                    result.bytes += batches.size();
                    if matches!(params.reader, Reader::Follower(..)) && replica.is_ok_and(|it| it.is_leader_throttled())
                    {
                        result.throttled += batches.size();
                    }
                    // Respond at once if the read stopped at the end of a segment and the next segment has more
                    // records. A read never spans segments, so waiting would add no records
                    // (`DelayedFetch.tryComplete`, case F).
                    result.urgent |= next_offset.is_none();
                }
                // Let the fetch wait, or the client would ask again at once for as long as that lasts.
                Err(ReadFailure::Unavailable) => {}
                Ok(Found::CloserReplica(_) | Found::Diverging(..)) | Err(_) => result.urgent = true,
            }
            result.partitions.push(read);
        }
        result.urgent |= response.has_left_records;
        result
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
        ReadContext { params, selector, delayed }: ReadContext<'_>,
        response: &mut ResponseSize,
    ) -> Result<PartitionRead, ReadFailure> {
        match params.reader {
            Reader::Consumer { from_followers: true, .. } if !partition.is_leader() && partition.keeps_up() => {
                partition.check_epoch(requested.leader_epoch)?;
            }
            Reader::Consumer { .. } | Reader::Follower(..) => partition.check_leads(requested.leader_epoch)?,
            Reader::Repairer => partition.check_epoch(requested.leader_epoch)?,
        }
        let log = partition.log();
        // Check for divergence before reading the log start offset. The follower assumes that the check has covered all
        // its records from that offset on. In the opposite order, retention could raise the start offset in between,
        // and the follower would trust records that the check could no longer compare.
        let divergence = diverging(partition, requested);
        let high_watermark = log.high_watermark();
        let last_stable_offset = log.last_stable_offset();
        let log_start = log.start_offset();
        let with =
            |found| PartitionRead { high_watermark, last_stable_offset, log_start, is_tail_compacted: false, found };
        if let Some(closer) = selector.and_then(|it| it.select(self.metadata.id(), partition, requested.fetch_offset)) {
            return Ok(with(Found::CloserReplica(closer)));
        }
        if let Some((epoch, end)) = divergence? {
            return Ok(with(Found::Diverging(epoch, end)));
        }
        let end = match params.isolation() {
            FetchIsolation::LogEnd => log.end_offset(),
            FetchIsolation::TxnCommitted => last_stable_offset,
            FetchIsolation::HighWatermark => high_watermark,
        };
        let is_tail_compacted = match unproven_tail(&log, requested, params.reader) {
            Ok(tail) => tail.is_some(),
            // The follower must not take its last records for committed before they have been compared.
            Err(error) if error.would_block() => {
                return Ok(PartitionRead { high_watermark: log_start, ..with(Found::Pending(Pending::Disk)) });
            }
            Err(error) => return Err(self.reads.failure(partition, &error)),
        };
        let (from, own_max) = (requested.fetch_offset, requested.max_bytes.max(0) as usize);
        let treatment = match params.reader {
            Reader::Follower(follower, _) => self.partitions.room.treatment(partition, follower),
            Reader::Consumer { .. } | Reader::Repairer => Treatment::default(),
        };
        let follower_fetch = match params.reader {
            Reader::Follower(follower, broker_epoch) => Some(FollowerFetch {
                follower,
                broker_epoch,
                fetch_offset: from,
                log_start: requested.log_start,
                is_spared: treatment.is_spared && from < end,
            }),
            Reader::Consumer { .. } | Reader::Repairer => None,
        };
        // Do not throttle a follower that has reached the high watermark: it may join the ISR with this very fetch.
        let is_throttled = from < high_watermark && follower_fetch.is_some_and(|it| self.is_throttled(partition, &it));
        let is_withheld = treatment.is_paused || is_throttled || response.is_full;
        let bytes_left = response.limit.saturating_sub(response.bytes);
        let hidden = params.reader.hidden();
        let size = ReadSize {
            max_bytes: bytes_left.min(own_max),
            min_bytes: params.min_bytes,
            min_one_batch: response.bytes == 0,
            ends_at_unusual: hidden == Some(Hidden::AllEmptyAndStopRecords),
        };
        let wanted = Wanted {
            // An empty read still checks the offset, and touches no file.
            offsets: if is_withheld { from..from.min(end) } else { from..end },
            size,
            with_aborted: params.committed_only,
            purpose: params.reader.purpose(),
            follows_remote_read: response.has_remote_read,
        };
        let (from, read) = match hidden {
            Some(hidden) => self.reads.read_without(hidden, partition, &wanted),
            None => (from, self.reads.read(partition, &wanted)),
        };
        let (size, next_offset, read) = match read {
            Read::Batches(records) => {
                (records.batches.size(), records.next_offset.unwrap_or(from), Found::Batches(records))
            }
            Read::AtEnd => (0, from, Found::Nothing),
            Read::Pending(pending) => (0, from, Found::Pending(pending)),
            Read::Failed(failure) => return Err(failure),
        };
        response.bytes += size;
        response.has_remote_read |= match &read {
            Found::Pending(pending) => *pending == Pending::Remote,
            Found::Batches(Records { batches: Batches::Memory(_), .. }) => from < log.local_start_offset(),
            _ => false,
        };
        let has_left_records = match &read {
            Found::Batches(records) => records.next_offset.is_some_and(|next| next < end),
            Found::Nothing => from < wanted.offsets.end,
            _ => false,
        };
        // If some records did not fit, send the response at once, unless it is still empty. Sending an empty response
        // at once would make the client repeat the same fetch in a tight loop.
        if has_left_records && response.bytes > 0 {
            response.has_left_records = true;
            response.is_full |= bytes_left < own_max;
        }
        if let Some((delayed, at)) = delayed {
            // Later appends can add to the response only if this read has reached the end.
            let room = if next_offset >= end { Some(own_max.saturating_sub(size)) } else { None };
            delayed.record_read(at, next_offset, size > 0, room);
        }
        if let Some(fetch) = follower_fetch {
            // All of this follower's records may be below our log start offset. We have deleted the leader epochs for
            // those offsets, so we cannot check that its records match ours. Such a follower may join the ISR only
            // after it has deleted them too.
            let has_only_deleted = fetch.fetch_offset == log_start && (0..log_start.0).contains(&fetch.log_start.0);
            if !has_only_deleted || partition.is_in_sync(fetch.follower) {
                self.isr.record_follower_fetch(partition, fetch, requested.leader_epoch)?;
            }
        }
        Ok(PartitionRead { is_tail_compacted, ..with(read) })
    }

    /// Returns true for a throttled follower while the quota is exceeded. Followers that are in the ISR or about to
    /// join it are exempt, because acks=all waits for them (`ReplicaManager.shouldLeaderThrottle`).
    fn is_throttled(&self, partition: &Partition, fetch: &FollowerFetch) -> bool {
        partition.is_leader_throttled() && self.throttles.leader.is_exceeded() && !partition.will_wait_for(fetch)
    }
}

/// The size of the records in a response so far.
struct ResponseSize {
    limit: usize,
    bytes: usize,
    /// True if some records did not fit within the size limit of the response or of their partition. The response is
    /// then sent at once, because the batches that do fit may never add up to `min_bytes`. Kafka needs no such rule,
    /// because it fills a response up to the limit with a part of a batch.
    has_left_records: bool,
    /// True once the size limit of the response has kept some of a partition's records out. Later partitions then get
    /// no records. That matches Kafka, which fills the remaining space with a part of a batch.
    is_full: bool,
    /// True once a partition has records from remote storage, or waits for them.
    has_remote_read: bool,
}

/// The request-level state needed to read one partition.
#[derive(Clone, Copy)]
struct ReadContext<'a> {
    params: &'a FetchParams,
    selector: Option<&'a ReplicaSelector<'a>>,
    /// The parked fetch (one that waits for records) and the partition's position in it; `None` if the fetch is not
    /// parked.
    delayed: Option<(&'a DelayedFetch, usize)>,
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
    let (epoch, end) = partition.end_offset_for_epoch(LeaderEpoch(requested.last_fetched_epoch));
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
        local::in_turn(log, || log.unproven_tail(epoch, requested.fetch_offset))
    } else {
        Ok(None)
    }
}
