//! The reads of a share partition's log.

use std::ops::Range;
use std::sync::Arc;

use config::OffsetReset;
use model::{ErrorCode, Offset};
use replicas::offsets::{OffsetLookup, Requester};
use replicas::read::{Batches, Purpose, Read, ReadFailure, Records, Wanted};
use replicas::special_timestamps::{EARLIEST, LATEST};
use replicas::{FetchIsolation, Partition, ReplicaManager};
use share::{LogBatch, LogRead};
use storage::log::{Boundary, ReadSize};

/// The result of [`locate`].
pub enum Search {
    Found(Located),
    /// The log has no such batch yet.
    Nothing,
    /// The batches cannot be read right now. Their headers are not in the page cache and too many reads are already
    /// waiting for the disk, remote storage has not answered yet, or the first batch has changed during the read.
    Busy,
}

/// Batches of a log, of which only the headers have been read.
pub struct Located {
    pub read: LogRead,
    /// True if the read has stopped before the last available batch, because the next batches exceed the size limit or
    /// are in another segment. Waiting for more records would then not make the response any larger.
    pub has_left_records: bool,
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

/// Finds the batches that hold `offsets`. Their size is limited to `max_bytes`, but the first batch is always included.
/// If `offsets` is empty, only measures how many bytes are available from `offsets.start` on.
pub fn locate(
    replicas: &ReplicaManager,
    replica: &Arc<Partition>,
    offsets: Range<Offset>,
    max_bytes: usize,
    committed_only: bool,
) -> Result<Search, ReadFailure> {
    replicas.partitions.led(replica.topic_id, replica.id.partition)?;
    let end = if committed_only { replica.log().last_stable_offset() } else { replica.log().high_watermark() };
    let (with_aborted, purpose) = (committed_only, Purpose::Consumer);
    let size = ReadSize { min_bytes: max_bytes, ..ReadSize::at_most(max_bytes) };
    let wanted = Wanted { offsets: offsets.start..end, size, with_aborted, purpose, follows_remote_read: false };
    replica.metrics.fetch_requests.increment();
    // Remote storage returns only batches that it has checked.
    let is_remote = offsets.start < replica.log().local_start_offset();
    let search = read_headers(replicas, replica, &wanted, offsets.end)?;
    let Search::Found(unchecked) = &search else { return Ok(search) };
    if offsets.is_empty() || is_remote || !unchecked.read.needs_check() {
        return Ok(search);
    }
    // These headers would make the group pass over offsets, so read the batches again with a check for damage. That is
    // needed even if the first read had such a check, because the headers were read only after it.
    let max_bytes = unchecked.places.last().map_or(0, |last| last.end);
    let again = Wanted { size: ReadSize { max_bytes, ..size }, purpose: Purpose::Search, ..wanted };
    let mut checked = match read_headers(replicas, replica, &again, offsets.end)? {
        Search::Found(checked) => checked,
        other => return Ok(other),
    };
    checked.read.keep_confirmed(&unchecked.read);
    if checked.read.batches.is_empty() {
        return Ok(Search::Busy);
    }
    Ok(Search::Found(checked))
}

/// Reads the headers of the wanted batches, up to the first batch that reaches `upto`.
fn read_headers(
    replicas: &ReplicaManager,
    replica: &Arc<Partition>,
    wanted: &Wanted,
    upto: Offset,
) -> Result<Search, ReadFailure> {
    let Records { batches, aborted, next_offset, .. } = match replicas.reads.read(replica, wanted) {
        Read::Batches(records) => records,
        Read::AtEnd => return Ok(Search::Nothing),
        Read::Pending(_) => return Ok(Search::Busy),
        Read::Failed(failure) => return Err(failure),
    };
    let Some(boundaries) = replicas.reads.boundaries(replica, &batches, upto)? else { return Ok(Search::Busy) };
    let split = boundaries.into_iter().map(|it| {
        let offsets = *it.offsets.start()..it.offsets.end().plus(1);
        let Boundary { transaction_of, is_control, is_empty, is_full, bytes, .. } = it;
        (LogBatch { offsets, transaction_of, is_control, is_empty, is_full }, bytes)
    });
    let (headers, places) = split.unzip();
    let read = LogRead { from: wanted.offsets.start, end: wanted.offsets.end, batches: headers, aborted };
    let has_left_records = next_offset.is_none_or(|next| next < wanted.offsets.end);
    Ok(Search::Found(Located { read, has_left_records, batches, places }))
}

/// Returns the offset at which a group starts in a partition that is new to it.
pub async fn reset_offset(
    replicas: Arc<ReplicaManager>,
    replica: Arc<Partition>,
    reset: OffsetReset,
) -> Result<Offset, ErrorCode> {
    let offset_at = |timestamp| offset_at(replicas.clone(), replica.clone(), timestamp);
    let found = match reset {
        OffsetReset::Earliest => offset_at(EARLIEST).await?,
        OffsetReset::Latest => offset_at(LATEST).await?,
        OffsetReset::ByDuration { ms } => {
            // Take the end first, so that a record that arrives during the search is not passed over.
            let end = offset_at(LATEST).await?;
            offset_at(host::clock::now().0.saturating_sub(ms).max(0)).await?.or(end)
        }
    };
    found.ok_or(ErrorCode::OffsetNotAvailable)
}

async fn offset_at(
    replicas: Arc<ReplicaManager>,
    replica: Arc<Partition>,
    timestamp: i64,
) -> Result<Option<Offset>, ErrorCode> {
    let requester = Requester { isolation: FetchIsolation::HighWatermark, of_any_replica: false };
    let lookup = move || replicas.offset_at(&replica.id.topic, replica.id.partition, -1, timestamp, requester);
    let found = match host::task::blocking(lookup).await.map_err(|_| ErrorCode::UnknownServerError)?? {
        OffsetLookup::Found(found) => found,
        OffsetLookup::Remote(search) => search.await?,
    };
    Ok(found.map(|(_, offset, _)| offset))
}
