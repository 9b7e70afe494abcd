//! Searches a tiered log: first the remote segments that match its leader epochs (its *lineage*), then its local
//! segments.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use model::batch::Batches;
use model::{Offset, Timestamp};
use remote_storage::RemoteStore;
use storage::log::{AbortedTxn, Log, ReadError, TimestampAndOffset};
use tiering::{Lineage, LiveSegment, RemoteSegments};

use super::memory::Room;
use super::segment::SegmentReader;
use super::{RemoteFetch, RemoteReadError, RemoteRecords};
use crate::partition::Partition;
use crate::remote::{MetadataError, RemoteLogManager};

/// When a reader is this close to the end of a segment, the beginning of the next segment is downloaded in advance.
const PREFETCH_WITHIN_BYTES: u64 = 8 << 20;

/// Both tiers of a log at one moment.
pub struct Search<'a> {
    remote: &'a RemoteLogManager,
    partition: &'a Partition,
    store: RemoteStore,
    log: Arc<Log>,
    local_start: Offset,
    lineage: Lineage,
    segments: Arc<RemoteSegments>,
}

pub fn store_of(remote: &RemoteLogManager) -> Result<RemoteStore, RemoteReadError> {
    Ok(remote.store().cloned().ok_or(MetadataError::Off)?)
}

/// Returns a partition's remote segments, including all that were recorded before this call.
pub async fn current_segments(
    remote: &RemoteLogManager,
    partition: &Partition,
) -> Result<Arc<RemoteSegments>, RemoteReadError> {
    let segments = remote.current_segments(partition.topic_id, partition.id.partition).await;
    Ok(segments?)
}

impl<'a> Search<'a> {
    pub async fn new(remote: &'a RemoteLogManager, partition: &'a Partition) -> Result<Self, RemoteReadError> {
        let (store, log) = (store_of(remote)?, Arc::clone(&partition.log()));
        let (local_start, lineage) = (log.local_start_offset(), Lineage::new(&log.leader_epochs(), log.end_offset()));
        let cached = remote.segments(partition.topic_id, partition.id.partition).ok();
        let segments = match cached.filter(|segments| segments.find(&lineage, local_start.plus(-1)).is_some()) {
            Some(segments) => segments,
            None if log.start_offset() >= local_start => Arc::default(),
            None => current_segments(remote, partition).await?,
        };
        Ok(Self { remote, partition, store, log, local_start, lineage, segments })
    }

    /// Returns the remote segments for the offsets from `from` to the local log start offset.
    fn remote_from(&self, from: Offset) -> impl Iterator<Item = LiveSegment> + Send {
        self.segments.live_from(&self.lineage, from).take_while(|it| it.first_offset < self.local_start)
    }

    /// Reads the local log while holding a permit for its disk.
    async fn local<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Log) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, RemoteReadError> {
        let (log, turn) = (self.log.clone(), self.log.disk().reads.take().await);
        let found = host::task::blocking(move || {
            let _turn = turn;
            read(&log)
        });
        Ok(found.await??)
    }

    pub async fn records(self, fetch: RemoteFetch, mut room: Room<'_>) -> Result<RemoteRecords, RemoteReadError> {
        let (bytes, next_offset) = self.batches(fetch, &mut room).await?;
        let bytes = room.keep(bytes);
        let is_transactional = Batches::new(&bytes).map_while(Result::ok).any(|batch| batch.is_transactional());
        let aborted = match fetch.with_aborted && is_transactional {
            true => self.aborted(fetch.from, next_offset).await?,
            false => Vec::new(),
        };
        Ok(RemoteRecords { bytes, next_offset, aborted: aborted.into() })
    }

    async fn batches(
        &self,
        RemoteFetch { mut from, upto, max_bytes, .. }: RemoteFetch,
        room: &mut Room<'_>,
    ) -> Result<(Bytes, Offset), RemoteReadError> {
        // The topic may once have been compacted, so a segment can lack the offsets at its end.
        while from < self.local_start.min(upto) {
            let live = self.segments.find(&self.lineage, from).ok_or(RemoteReadError::NoSegment(from))?;
            let end = live.last_offset.plus(1);
            let reader = SegmentReader::new(&self.store, &live.metadata);
            if let Some(first) = reader.first_batch(from, upto.min(end)).await? {
                // The first batch is read whole, even if it is larger than `max_bytes`.
                room.make(first.len as usize).await;
                let (bytes, next_offset, bytes_left) = reader.batches_from(&first, upto.min(end), max_bytes).await?;
                if bytes_left < PREFETCH_WITHIN_BYTES
                    && end < self.local_start
                    && let Some(next) = self.segments.find(&self.lineage, end)
                {
                    SegmentReader::new(&self.store, &next.metadata).prefetch();
                }
                return Ok((bytes, next_offset));
            }
            from = end;
        }
        if from >= upto {
            return Ok((Bytes::new(), upto));
        }
        let read = self.local(move |log| {
            let slice = log.read_checked(from..upto, max_bytes)?;
            Ok((slice.read_all()?, slice.next_offset))
        });
        read.await.map_err(|error| match error {
            RemoteReadError::Local(error @ ReadError::OutOfRange { .. }) => RemoteReadError::Overtaken(error),
            error => error,
        })
    }

    /// Returns the aborted transactions that overlap `from..upto`. Their markers may be in any later segment.
    async fn aborted(mut self, mut from: Offset, upto: Offset) -> Result<Vec<AbortedTxn>, RemoteReadError> {
        let mut found = Vec::new();
        loop {
            while from < self.local_start {
                // Fail if a segment is missing. Otherwise aborted records could pass for committed ones.
                let live = self.segments.find(&self.lineage, from).ok_or(RemoteReadError::NoSegment(from))?;
                let aborted = SegmentReader::new(&self.store, &live.metadata).aborted().await?;
                for txn in aborted.into_iter().filter(|txn| (from..=live.last_offset).contains(&txn.last_offset)) {
                    found.extend((txn.first_offset < upto).then_some(txn));
                    if txn.last_stable_offset >= upto {
                        return Ok(found);
                    }
                }
                from = live.last_offset.plus(1);
            }
            let local = self.local(move |log| log.aborted_txns(from, upto)).await?;
            if self.log.local_start_offset() <= from {
                found.extend(local);
                return Ok(found);
            }
            // Local retention has deleted segments meanwhile.
            self = Self::new(self.remote, self.partition).await?;
        }
    }

    /// Returns true if a remote segment may have the first record with a timestamp of at least `timestamp`.
    pub fn needs_store(&self, timestamp: Timestamp) -> bool {
        self.remote_from(self.log.start_offset()).any(|it| it.metadata.max_timestamp >= timestamp)
    }

    pub async fn offset_for_timestamp(mut self, timestamp: Timestamp) -> Result<TimestampAndOffset, RemoteReadError> {
        let mut from = self.log.start_offset();
        loop {
            let candidates: Vec<_> =
                self.remote_from(from).filter(|it| it.metadata.max_timestamp >= timestamp).collect();
            for live in candidates {
                let reader = SegmentReader::new(&self.store, &live.metadata);
                if let Some(found) = reader.offset_for_timestamp(timestamp, live.first_offset, live.last_offset).await?
                {
                    return Ok(Some(found));
                }
            }
            let found = self.local(move |log| log.offset_for_timestamp(timestamp)).await?;
            if self.log.local_start_offset() <= self.local_start {
                return Ok(found);
            }
            // Local retention has deleted segments meanwhile.
            from = self.local_start.max(self.log.start_offset());
            self = Self::new(self.remote, self.partition).await?;
        }
    }
}

/// Reads batches from remote storage, starting at `offsets.start`, even if the local disk should have these offsets
/// too. The result is empty if no remote segment has that offset.
pub async fn copy_of(
    remote: &RemoteLogManager,
    partition: &Partition,
    offsets: Range<Offset>,
    max_bytes: usize,
) -> Result<Bytes, RemoteReadError> {
    let (store, segments, log) = (store_of(remote)?, current_segments(remote, partition).await?, partition.log());
    let lineage = Lineage::new(&log.leader_epochs(), log.end_offset());
    let Some(live) = segments.find(&lineage, offsets.start) else { return Ok(Bytes::new()) };
    let upto = offsets.end.min(live.last_offset.plus(1));
    let found = SegmentReader::new(&store, &live.metadata).batches(offsets.start, upto, max_bytes).await?;
    Ok(found.map(|(bytes, ..)| bytes).unwrap_or_default())
}
