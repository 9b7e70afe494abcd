//! Makes the uncommitted batches of a follower match those of its new leader, in a compacted partition that a mirror
//! copies from another cluster. The source cluster keeps compacting, so two leaders that copy the same offsets at
//! different times can get different batches. Those batches have the same leader epochs, so the usual check for
//! divergence does not notice the difference.
//!
//! The follower therefore compares the batches themselves. Meanwhile it is *held*, which means that it sends no
//! ordinary fetches, because the leader would take those as proof that the follower has the leader's records. It reads
//! from the leader as a repair does, which proves nothing to the leader.
//!
//! The batches may also differ because the leader has compacted committed batches itself. So the follower drops nothing
//! until it has read the batches that replace its own.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use host::memory::Pool;
use host::task::catch_future_panic;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::PartitionData;
use model::batch::Batches;
use model::{ErrorCode, LeaderEpoch, Offset};
use replication::follower::{PartitionResponse, common_end};
use tokio::sync::Notify;

use super::{LeaderFetcher, LocalReplicas, request};
use crate::partition::{FollowerError, Partition};
use crate::special_timestamps::{EARLIEST, LATEST};

/// The most bytes of the leader's batches that a follower keeps in memory in order to replace its own batches with
/// them. Beyond this limit, the follower reads the batches only to make sure that the leader has them, and fetches them
/// again later. A follower that could be elected leader has no such limit.
const KEPT_BYTES: usize = 64 << 20;
/// The minimum time between two interruptions of the fetcher. Once a partition has been compared with the leader's log,
/// the fetch in flight is interrupted so that the next one includes that partition. Each interruption costs a new
/// request for all partitions of the fetcher, so this interval lets many partitions share one.
const WAKE_INTERVAL: Duration = Duration::from_millis(200);

/// The leader's batches, from the first one that the follower lacks.
struct Replacement {
    from: Offset,
    bytes: Vec<u8>,
}

/// What the leader has at an offset.
enum Found {
    /// Intact batches, and the offset after them.
    Batches(Bytes, Offset),
    /// A hole that no replica could fill, up to this offset.
    LostUpto(Offset),
    /// Nothing is visible. The leader is Apache Kafka, which shows uncommitted records only to a follower's fetch.
    Hidden,
}

#[derive(Debug, thiserror::Error)]
enum CompareError {
    #[error("cannot compare the mirrored records with the leader's: {0}")]
    Leader(#[from] io::Error),
    #[error(transparent)]
    Local(#[from] FollowerError),
}

/// Compares the held partitions one by one, until each of them fetches again or has been removed.
pub async fn compare_held(local: Weak<LocalReplicas>, leader: Arc<LeaderFetcher>) {
    let released = Notify::new();
    let wake_fetcher = async {
        loop {
            released.notified().await;
            leader.changed.notify_one();
            host::task::sleep(WAKE_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = wake_fetcher => {}
        () = compare_each(local, &leader, &released) => {}
    }
}

async fn compare_each(local: Weak<LocalReplicas>, leader: &LeaderFetcher, released: &Notify) {
    let mut errors = 0u32;
    while let Some(local) = local.upgrade() {
        let (held, mut has_failed) = (leader.fetcher.lock().held(), false);
        for ((topic, index), epoch) in held {
            let Some(partition) = local.partitions.get(topic, index) else { continue };
            let comparison = Comparison { local: &local, leader, released, partition: &partition, epoch };
            match catch_future_panic(comparison.run()).await.unwrap_or_else(|panic| Err(io::Error::other(panic).into()))
            {
                Ok(()) => continue,
                Err(CompareError::Local(error)) => leader.failed(&local, &partition, epoch, &error),
                Err(error) => local.report_stuck(&partition, error),
            }
            has_failed = true;
        }
        errors = if has_failed { errors.saturating_add(1) } else { 0 };
        let backoff = local.metadata.backoff();
        drop(local);
        if has_failed {
            let pause = Duration::from_millis(backoff.until(errors).ms_since(backoff.now).max(1).unsigned_abs());
            let _ = host::task::timeout(pause, leader.held.notified()).await;
        } else {
            leader.held.notified().await;
        }
    }
}

struct Comparison<'a> {
    local: &'a LocalReplicas,
    leader: &'a LeaderFetcher,
    released: &'a Notify,
    partition: &'a Partition,
    epoch: LeaderEpoch,
}

impl Comparison<'_> {
    async fn run(&self) -> Result<(), CompareError> {
        let Self { leader, partition, epoch, .. } = *self;
        if !self.is_wanted() {
            return Ok(());
        }
        let handovers = *partition.fetching.lock();
        let replacement = self.replacement().await?;
        // The logs may also diverge below the offsets that were compared. Check the leader epochs for that now, before
        // any batch is replaced. After the replacement, this log would end with the leader's own batches, so the next
        // fetch would no longer detect the divergence.
        let diverges_at = if replacement.is_some() { self.divergence().await? } else { None };
        let replacement = diverges_at.map(|from| Replacement { from, bytes: Vec::new() }).or(replacement);
        let _turn = partition.log().disk().writes.take().await;
        let fetching = partition.fetching.lock();
        // If the partition was given to a fetcher again meanwhile, that fetcher repeats the comparison.
        if *fetching != handovers || !self.is_wanted() {
            return Ok(());
        }
        if let Some(Replacement { from, bytes }) = replacement {
            let high_watermark = partition.log().high_watermark();
            partition.replace_tail(epoch, from, &bytes, host::clock::now())?;
            self.local.doubts.check(partition, epoch);
            if bytes.is_empty() {
                leader.report_truncation(partition, from, high_watermark);
            } else {
                tracing::info!(partition = %partition.id, leader = %leader.node, %from, "replaced mirrored records by the leader's");
            }
        }
        let log = partition.log();
        let (end, last_epoch) = (log.end_offset(), log.latest_epoch());
        leader.update(partition, epoch, |follower| {
            follower.truncated(end, last_epoch);
            follower.set_held(diverges_at.is_some());
        });
        if diverges_at.is_some() { &leader.held } else { self.released }.notify_one();
        Ok(())
    }

    fn is_wanted(&self) -> bool {
        let fetcher = self.leader.fetcher.lock();
        fetcher.follower(self.partition.key()).is_some_and(|it| it.is_held() && it.leader_epoch() == self.epoch)
    }

    /// Compares the uncommitted end of this log with the leader's log. Returns the leader's batches from the first
    /// difference on, or `None` if this log can stay as it is. Offsets that the leader has deleted are not compared;
    /// the ordinary fetches deal with those.
    async fn replacement(&self) -> io::Result<Option<Replacement>> {
        let (leader_start, leader_end) = (self.offset(EARLIEST).await?, self.offset(LATEST).await?);
        let log = self.partition.log();
        let (mut next, end) = (log.high_watermark().max(leader_start).min(leader_end), log.end_offset());
        let mut replacement = Replacement { from: next, bytes: Vec::new() };
        let kept_bytes = if self.may_be_elected() { usize::MAX } else { KEPT_BYTES.min(Pool::FollowerFetches.bytes()) };
        while next < end.min(leader_end) {
            let (bytes, upto) = match self.read(next).await? {
                Found::Batches(bytes, upto) => (bytes, upto),
                Found::LostUpto(upto) if replacement.bytes.is_empty() => {
                    (next, replacement.from) = (upto, upto);
                    continue;
                }
                // Like any follower, this one does not copy past lost records.
                Found::LostUpto(_) => return Err(io::Error::other("it has lost records")),
                Found::Hidden => return Ok(Some(replacement).filter(|it| !it.bytes.is_empty())),
            };
            if replacement.bytes.is_empty() {
                let _turn = log.disk().reads.take().await;
                let (from, rest) = self.partition.log().skip_equal(next, &bytes).map_err(io::Error::other)?;
                replacement = Replacement { from, bytes: rest.to_vec() };
            } else if replacement.bytes.len() < kept_bytes {
                replacement.bytes.extend_from_slice(&bytes);
            }
            next = upto;
        }
        Ok(Some(replacement).filter(|it| it.from < end))
    }

    fn may_be_elected(&self) -> bool {
        let (published, id) = (self.local.metadata.published(), self.local.metadata.id());
        let (topic, index) = self.partition.key();
        let registered = published.image.topic_by_id(topic).and_then(|it| it.partitions.get(&index));
        registered.is_some_and(|it| it.isr.contains(&id) || it.elr.contains(&id))
    }

    /// Returns the offset to which an ordinary fetch would truncate the log, because the leader epochs of the two logs
    /// diverge there. Returns `None` if they do not diverge.
    async fn divergence(&self) -> io::Result<Option<Offset>> {
        let (log, end) = (self.partition.log(), self.partition.log().end_offset());
        let last_epoch = log.epoch_at(end.plus(-1)).unwrap_or(LeaderEpoch::NONE);
        match request::partition_response(&self.fetch(end, last_epoch).await?) {
            PartitionResponse::Diverging { epoch, end: epoch_end } => {
                Ok(Some(common_end(epoch, epoch_end, &*log)).filter(|common| *common < end))
            }
            // The leader reads only after it has compared the epochs.
            PartitionResponse::Records { .. }
            | PartitionResponse::Failed(ErrorCode::OffsetOutOfRange | ErrorCode::CorruptMessage) => Ok(None),
            PartitionResponse::Failed(error) => Err(io::Error::other(error.name())),
        }
    }

    async fn fetch(&self, from: Offset, last_epoch: LeaderEpoch) -> io::Result<PartitionData> {
        let wanted = FetchPartition::default()
            .with_fetch_offset(from.0)
            .with_current_leader_epoch(self.epoch.0)
            .with_last_fetched_epoch(last_epoch.0);
        self.local.others.fetch(self.leader.node, self.partition.key(), wanted).await
    }

    async fn offset(&self, timestamp: i64) -> io::Result<Offset> {
        let id = &self.partition.id;
        let request = request::offsets(self.local.metadata.id(), &id.topic, id.partition, self.epoch, timestamp);
        Ok(request::only_offset(&self.local.others.call(self.leader.node, &request).await?)?.1)
    }

    async fn read(&self, from: Offset) -> io::Result<Found> {
        let fetched = self.fetch(from, LeaderEpoch::NONE).await?;
        let (bytes, mut size, mut next) = (fetched.records.unwrap_or_default(), 0, from);
        for batch in Batches::new(&bytes).map_while(Result::ok) {
            let is_placed = batch.last_offset() >= next && (size == 0 || batch.base_offset() >= next);
            if !is_placed || batch.leader_epoch() > self.epoch || batch.check_crc().is_err() {
                return Err(io::Error::other("it sends a damaged batch"));
            }
            (size, next) = (size + batch.len(), batch.next_offset());
        }
        if size > 0 {
            return Ok(Found::Batches(bytes.slice(..size), next));
        }
        let error = request::error(fetched.error_code);
        match (self.local.others.report(self.leader.node, self.partition.key()).await?, error) {
            (None, ErrorCode::None) => Ok(Found::Hidden),
            (Some(_), ErrorCode::None) => Err(io::Error::other("it is busy")),
            (Some(report), ErrorCode::CorruptMessage) => {
                let lost = report.holes.iter().find(|hole| hole.upto > from).filter(|hole| hole.is_lost);
                lost.map(|hole| Found::LostUpto(hole.upto)).ok_or_else(|| io::Error::other(error.name()))
            }
            _ => Err(io::Error::other(error.name())),
        }
    }
}
