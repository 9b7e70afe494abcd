//! The reads of a share partition's log.

use std::io::ErrorKind;
use std::ops::Range;
use std::time::Duration;

use config::OffsetReset;
use model::{ErrorCode, Offset};
use replicas::batches::Batches;
use replicas::fetch::{FetchParams, FetchPartition, Found, ReadFailure, Reader};
use replicas::offsets::Requester;
use replicas::{FetchIsolation, Partition, ReplicaManager};
use share::{LogBatch, LogRead};
use storage::log::StorageError;

/// The timestamps with which ListOffsets asks for the ends of a log.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// Time after which a read is tried again that found its disk busy.
const DISK_RETRY: Duration = Duration::from_millis(10);

/// Batches of a log, of which only the headers have been read.
pub struct Located {
    pub read: LogRead,
    /// True if more bytes cannot be had by waiting, because the next ones are in another segment.
    pub ends_segment: bool,
    batches: Batches,
    /// The place of each batch of `read` in `batches`.
    places: Vec<Range<usize>>,
}

impl Located {
    /// Returns the size of all batches within the read's limit of bytes, including those after the wanted offsets.
    pub fn available_bytes(&self) -> usize {
        self.batches.size()
    }

    /// Returns the batches at these positions of `read`.
    pub fn part(&self, positions: Range<usize>) -> Batches {
        let places = self.places.get(positions).unwrap_or_default();
        self.batches.part(places.first().zip(places.last()).map_or(0..0, |(first, last)| first.start..last.end))
    }
}

/// Finds the batches that hold `offsets`, up to `max_bytes` but at least one. Returns `None` if there is none yet.
pub async fn locate(
    replicas: &ReplicaManager,
    replica: &Partition,
    offsets: Range<Offset>,
    max_bytes: usize,
    committed_only: bool,
) -> Result<Option<Located>, ReadFailure> {
    let partition = FetchPartition {
        topic: replica.topic_id,
        denial: None,
        index: replica.id.partition,
        fetch_offset: offsets.start,
        max_bytes: i32::MAX,
        leader_epoch: -1,
        last_fetched_epoch: -1,
        log_start: Offset::NONE,
    };
    let reader = Reader::Consumer { from_followers: false };
    let params = FetchParams {
        committed_only,
        by_id: false,
        max_bytes,
        reader,
        client_rack: None,
        min_bytes: 0,
        max_wait_ms: 0,
    };
    let turns = replica.log().disk().reads.clone();
    let mut result = replicas.read_now(std::slice::from_ref(&partition), &params);
    while result.is_disk_busy() {
        host::task::sleep(DISK_RETRY).await;
        result = replicas.read_now(std::slice::from_ref(&partition), &params);
    }
    let read = result.partitions.pop().transpose()?;
    let Some(Found::Batches { batches, aborted, ends_segment }) = read.map(|read| read.found) else { return Ok(None) };
    // Without a free turn at the disk, wait for one only if the headers are not in the page cache.
    let mut boundaries = match turns.try_take() {
        Some(_turn) => batches.boundaries(offsets.end),
        None => host::fs::only_cached(|| batches.boundaries(offsets.end)),
    };
    if boundaries.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
        let _turn = turns.take().await;
        boundaries = batches.boundaries(offsets.end);
    }
    let boundaries =
        boundaries.map_err(|error| replicas.partitions.storage_failed(&replica.id, &StorageError::from(error)))?;
    let split = boundaries.into_iter().map(|it| {
        let offsets = *it.offsets.start()..it.offsets.end().plus(1);
        (LogBatch { offsets, transaction_of: it.transaction_of, is_control: it.is_control }, it.bytes)
    });
    let (headers, places) = split.unzip();
    let read = LogRead { from: offsets.start, batches: headers, aborted };
    Ok(Some(Located { read, ends_segment, batches, places }))
}

/// Returns the offset at which a group starts in a partition that is new to it. Blocks on the disk.
pub fn reset_offset(replicas: &ReplicaManager, replica: &Partition, reset: OffsetReset) -> Result<Offset, ErrorCode> {
    let offset_at = |timestamp| {
        let requester = Requester { isolation: FetchIsolation::HighWatermark, of_any_replica: false };
        let found = replicas.offset_at(&replica.id.topic, replica.id.partition, -1, timestamp, requester)?;
        Ok(found.map(|(_, offset, _)| offset))
    };
    let found: Result<_, ErrorCode> = match reset {
        OffsetReset::Earliest => offset_at(EARLIEST),
        OffsetReset::Latest => offset_at(LATEST),
        OffsetReset::ByDuration { ms } => {
            // Take the end first, so that a record that arrives during the search is not passed over.
            let end = offset_at(LATEST)?;
            offset_at(host::clock::now().0.saturating_sub(ms).max(0)).map(|found| found.or(end))
        }
    };
    found?.ok_or(ErrorCode::OffsetNotAvailable)
}
