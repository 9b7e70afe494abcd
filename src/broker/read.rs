//! Reads partitions for fetch requests, and waits for `fetch.min.bytes` (`ReplicaManager.fetchMessages`).

use std::sync::Arc;

use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId};
use replication::leader::FollowerFetch;
use storage::log::ReadError;
use wire::Slice as _;
use wire::fetch;

use crate::delayed_fetch::{DelayedFetch, FetchIsolation};
use crate::node::{FileSlice, Node};
use crate::partition::Partition;
use crate::replica_selector::{ClientRack, ReplicaSelector};

/// Size of a partition in a response, without its records.
const PARTITION_BYTES: usize = 60;

/// The parameters of a fetch for one partition.
#[derive(Clone, Debug)]
pub struct FetchPartition {
    /// The topic id; zero if the request has an unknown topic name.
    pub topic: TopicId,
    /// The error to return if the client's right to read the topic could not be established.
    pub denial: Option<ErrorCode>,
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
    },
    /// A follower and its broker epoch (-1 if unknown). It sees all records, and its fetch offset shows how far it has
    /// replicated.
    Follower(NodeId, BrokerEpoch),
}

impl FetchParams {
    /// Returns which records the reader may see.
    fn isolation(&self) -> FetchIsolation {
        match self.reader {
            Reader::Follower(..) => FetchIsolation::LogEnd,
            Reader::Consumer { .. } if self.committed_only => FetchIsolation::TxnCommitted,
            Reader::Consumer { .. } => FetchIsolation::HighWatermark,
        }
    }
}

/// The data of all partitions of a fetch, in the order of the request.
pub struct FetchResult {
    pub partitions: Vec<fetch::Partition<FileSlice>>,
    bytes: usize,
    /// Number of bytes that count towards the leader replication throttle.
    throttled: usize,
    /// True if the response must be sent at once, for example because a partition has an error.
    urgent: bool,
}

impl FetchResult {
    /// Returns true if the response should be sent now, without waiting for more records.
    pub fn is_enough(&self, params: &FetchParams) -> bool {
        self.bytes >= params.min_bytes || self.urgent || params.max_wait_ms == 0 || self.partitions.is_empty()
    }

    /// Returns the approximate size of the response: the records, plus a fixed overhead per partition with records.
    pub fn response_size(&self) -> usize {
        let with_records = self.partitions.iter().filter(|partition| partition.records.is_some()).count();
        self.bytes + with_records * PARTITION_BYTES
    }

    /// Returns the number of bytes that count towards `leader.replication.throttled.rate`.
    pub fn throttled(&self) -> usize {
        self.throttled
    }

    /// Replaces each UNKNOWN_TOPIC_ID error with `instead(i)`, where `i` is the partition's position in the fetch.
    pub fn replace_unknown_topic_ids(&mut self, instead: impl Fn(usize) -> ErrorCode) {
        for (at, partition) in self.partitions.iter_mut().enumerate() {
            if partition.error == Some(ErrorCode::UnknownTopicId) {
                partition.error = Some(instead(at));
            }
        }
    }
}

impl Node {
    /// Reads the partitions, waiting up to `max_wait_ms` for `min_bytes`. `is_replaced` returns true if the fetch is
    /// from a follower that has since opened a new fetch session. Such a follower will ignore this response, so the
    /// wait ends with an empty result.
    pub async fn read_when_ready(
        &self,
        requested: &[FetchPartition],
        params: &FetchParams,
        is_replaced: impl Fn() -> bool,
    ) -> FetchResult {
        let deadline = host::clock::monotonic().plus_ms(params.max_wait_ms);
        let delayed = DelayedFetch::new(params.isolation(), requested.len());
        for (at, requested) in requested.iter().enumerate() {
            let Some(partition) = self.partitions.get(requested.topic, requested.index) else { continue };
            match params.reader {
                Reader::Consumer { .. } => partition.consumer_fetches.park(&delayed, at),
                Reader::Follower(..) => partition.follower_fetches.park(&delayed, at),
            }
        }
        let read = || {
            // The fetch must already be parked on its partitions, so that appends wake it. Otherwise it could miss an
            // append that happens during this read.
            delayed.begin();
            let result = self.read(requested, params, Some(&delayed));
            if result.is_enough(params) {
                return Some(result);
            }
            delayed.set_missing(params.min_bytes - result.bytes);
            is_replaced().then(|| FetchResult { partitions: Vec::new(), bytes: 0, throttled: 0, urgent: false })
        };
        delayed.wait_for(deadline, read).await.unwrap_or_else(|| self.read_now(requested, params))
    }

    /// Reads the partitions without waiting.
    pub fn read_now(&self, requested: &[FetchPartition], params: &FetchParams) -> FetchResult {
        self.read(requested, params, None)
    }

    fn read(&self, requested: &[FetchPartition], params: &FetchParams, delayed: Option<&DelayedFetch>) -> FetchResult {
        let mut result =
            FetchResult { partitions: Vec::with_capacity(requested.len()), bytes: 0, throttled: 0, urgent: false };
        let selector = params.client_rack.as_ref().map(|client_rack| self.replica_selector(client_rack));
        for (at, requested) in requested.iter().enumerate() {
            let delayed = delayed.map(|delayed| (delayed, at));
            let context = ReadContext { params, selector: selector.as_ref(), delayed };
            let max_bytes = params.max_bytes.saturating_sub(result.bytes);
            let replica = self.find_replica(requested, params);
            let data = replica.as_ref().map_err(|error| *error).and_then(|partition| {
                read_partition(self, partition, requested, context, max_bytes, result.bytes == 0)
            });
            if let Ok(partition) = &replica {
                partition.metrics.fetch_requests.increment();
                partition.metrics.failed_fetch_requests.add(u64::from(data.as_ref().is_err_and(is_unexpected)));
            }
            let data = data.unwrap_or_else(|error| self.failed_partition(requested, error));
            let bytes = data.records.as_ref().map_or(0, |slice| slice.len());
            result.bytes += bytes;
            if matches!(params.reader, Reader::Follower(..)) && replica.is_ok_and(|it| it.is_leader_throttled()) {
                result.throttled += bytes;
            }
            let is_redirected = data.preferred_read_replica != NodeId::NONE;
            // Respond at once if the read stopped at the end of a segment and the next segment has more records. A read
            // never spans segments, so waiting would add no records (`DelayedFetch.tryComplete`, case F).
            let ends_segment = data.records.as_ref().is_some_and(|FileSlice(slice)| slice.ends_at_roll);
            result.urgent |= data.error.is_some() || data.diverging.is_some() || is_redirected || ends_segment;
            result.partitions.push(data);
        }
        result
    }

    fn find_replica(&self, requested: &FetchPartition, params: &FetchParams) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(error) = requested.denial {
            return Err(error);
        }
        match self.replica(requested.topic, requested.index) {
            Err(ErrorCode::UnknownTopicOrPartition)
                if params.by_id && self.published().image.topic_by_id(requested.topic).is_none() =>
            {
                Err(ErrorCode::UnknownTopicId)
            }
            replica => replica,
        }
    }

    fn failed_partition(&self, requested: &FetchPartition, error: ErrorCode) -> fetch::Partition<FileSlice> {
        let mut failed = fetch::Partition::failed(requested.index, error);
        if matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch) {
            failed.current_leader = self.leader_of(requested.topic, requested.index);
        }
        failed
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
}

/// Returns true for errors that count as failed fetch requests in the metrics.
fn is_unexpected(error: &ErrorCode) -> bool {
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
    ];
    !expected.contains(error)
}

fn read_partition(
    node: &Node,
    partition: &Partition,
    requested: &FetchPartition,
    ReadContext { params, selector, delayed }: ReadContext<'_>,
    max_bytes: usize,
    min_one_batch: bool,
) -> Result<fetch::Partition<FileSlice>, ErrorCode> {
    match params.reader {
        Reader::Consumer { from_followers: true } => partition.check_epoch(requested.leader_epoch)?,
        Reader::Consumer { .. } | Reader::Follower(..) => partition.check_leads(requested.leader_epoch)?,
    }
    let log = partition.log();
    let high_watermark = log.high_watermark();
    let last_stable_offset = log.last_stable_offset();
    let mut data = fetch::Partition {
        index: requested.index,
        error: None,
        high_watermark,
        last_stable_offset,
        log_start_offset: log.start_offset(),
        diverging: None,
        current_leader: None,
        aborted: params.committed_only.then(Vec::new),
        preferred_read_replica: NodeId::NONE,
        records: None,
    };
    if let Some(preferred) = selector.and_then(|selector| selector.select(node.id(), partition, requested.fetch_offset))
    {
        // Redirect the consumer to the closer replica, and return no records.
        return Ok(fetch::Partition { preferred_read_replica: preferred, aborted: None, ..data });
    }
    data.diverging = diverging(partition, requested)?;
    if data.diverging.is_some() {
        return Ok(data);
    }
    let end = match params.isolation() {
        FetchIsolation::LogEnd => log.end_offset(),
        FetchIsolation::TxnCommitted => last_stable_offset,
        FetchIsolation::HighWatermark => high_watermark,
    };
    let max = max_bytes.min(requested.max_bytes.max(0) as usize);
    let failed = |error: ReadError| node.read_failed(&partition.id, &error);
    let slice = log.read(requested.fetch_offset, max, end, min_one_batch).map_err(failed)?;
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
        node.record_follower_fetch(partition, fetch, requested.leader_epoch)?;
        // Send no records to a throttled follower while the quota is exceeded. In-sync replicas are exempt, because
        // acks=all waits for them (`ReplicaManager.shouldLeaderThrottle`).
        if partition.is_leader_throttled() && !partition.is_in_sync(follower) && node.throttles.leader.is_exceeded() {
            return Ok(data);
        }
    }
    if params.committed_only && slice.len > 0 {
        let aborted = log.aborted_in(&slice).map_err(failed)?;
        data.aborted = Some(aborted.into_iter().map(|txn| (txn.producer_id, txn.first_offset)).collect());
    }
    data.records = (slice.len > 0).then_some(FileSlice(slice));
    Ok(data)
}

/// Returns the epoch and end offset where the reader's log diverges from this one, or `None` (KIP-595). The logs
/// diverge if this log lacks the reader's last fetched epoch, or if that epoch ends below the fetch offset.
fn diverging(partition: &Partition, requested: &FetchPartition) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
    if requested.last_fetched_epoch < 0 {
        return Ok(None);
    }
    let (epoch, end) = partition.log().end_offset_for_epoch(LeaderEpoch(requested.last_fetched_epoch));
    if end == Offset::NONE || epoch == LeaderEpoch::NONE || requested.fetch_offset < partition.log().start_offset() {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    Ok((epoch.0 < requested.last_fetched_epoch || end < requested.fetch_offset).then_some((epoch, end)))
}
