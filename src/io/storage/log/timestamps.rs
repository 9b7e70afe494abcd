//! Finds offsets by timestamp (KIP-79, KIP-734, `UnifiedLog.fetchOffsetByTimestamp`).

use std::cmp::Reverse;
use std::io;
use std::sync::Arc;

use host::fs::File;
use model::batch::{Batch, BatchError, payload};
use model::{LeaderEpoch, Offset, Timestamp};
use sorting::Order as _;

use super::error::corrupt;
use super::read::Culprit;
use super::scan::BatchHeader;
use super::segment::Segment;
use super::{Log, ReadError, scan};

/// Maximum decompressed size of a batch.
const MAX_BYTES: usize = 1 << 30;

/// A record's timestamp, offset and leader epoch; `None` if no record matches.
pub type TimestampAndOffset = Option<(Timestamp, Offset, LeaderEpoch)>;

impl Log {
    /// Finds the first record with a timestamp of at least `timestamp`; `None` if there is none. Skips batches with
    /// older timestamps without decompressing them.
    pub fn offset_for_timestamp(&self, timestamp: Timestamp) -> Result<TimestampAndOffset, ReadError> {
        let found = self.retry_or_suspect(|culprit| self.find_timestamp(timestamp, culprit))?;
        // Fail if the records just before the result were lost to damage, because one of them may have been the right
        // answer.
        let offset = found.map_or(self.end_offset(), |(_, offset, _)| offset);
        match self.repair().holes().iter().find(|hole| hole.offsets.end == offset) {
            Some(hole) => Err(corrupt(format!("the offsets from {} on are missing", hole.offsets.start)).into()),
            None => Ok(found),
        }
    }

    fn find_timestamp(&self, timestamp: Timestamp, culprit: &Culprit) -> Result<TimestampAndOffset, ReadError> {
        let log_end = self.view.end();
        let start = self.start_offset();
        for segment in self.view.segments_from(start) {
            if segment.max_timestamp_so_far().timestamp < timestamp || segment.size() == 0 {
                continue;
            }
            culprit.set(Some(segment.clone()));
            let file = self.file_of(&segment, log_end.base)?;
            let from = segment.position_before(segment.offset_before(timestamp)?.max(start))?;
            let mut headers = segment.headers(&file, from, segment.size());
            while let Some(header) = headers.next()? {
                if header.max_timestamp < timestamp || header.last_offset < start {
                    continue;
                }
                let matches = |time: Timestamp, offset: Offset| time >= timestamp && offset >= start;
                if let Some(found) = first_record(&file, &header, matches)? {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }

    /// Finds the first record with the largest timestamp; `None` if no record has a timestamp. A batch that compaction
    /// has emptied keeps its timestamp in its header, but that timestamp is ignored.
    pub fn max_timestamp_offset(&self) -> Result<TimestampAndOffset, ReadError> {
        self.retry_or_suspect(|culprit| self.find_max_timestamp(culprit))
    }

    /// Returns the largest timestamp of the last segment that has one. Reads no file.
    pub fn latest_timestamp(&self) -> Option<Timestamp> {
        let segments = self.view.segments_from(self.start_offset());
        segments.iter().rev().map(|segment| segment.max_timestamp_so_far().timestamp).find(|it| it.0 >= 0)
    }

    fn find_max_timestamp(&self, culprit: &Culprit) -> Result<TimestampAndOffset, ReadError> {
        let log_end = self.view.end();
        let mut segments = Vec::new();
        for segment in self.view.segments_from(self.start_offset()) {
            segments.push((segment.max_timestamp_so_far(), segment));
        }
        segments.order_by_key(|(largest, _)| Reverse(rank(largest.timestamp, largest.offset)));
        // The segments are sorted by their largest timestamps, so the first one normally has the answer. The others are
        // needed only if that timestamp belongs to a batch that compaction has emptied.
        let mut best: TimestampAndOffset = None;
        for (largest, segment) in segments {
            let best_rank = best.map(|(timestamp, offset, _)| rank(timestamp, offset));
            if largest.timestamp < Timestamp(0) || best_rank >= Some(rank(largest.timestamp, segment.base)) {
                break;
            }
            culprit.set(Some(segment.clone()));
            let file = self.file_of(&segment, log_end.base)?;
            let header = match segment.find(&file, largest.offset, segment.size())? {
                Some(header) if header.is_empty => newest_with_records(&segment, &file)?,
                header => header,
            };
            if let Some(header) = header
                && Some(rank(header.max_timestamp, header.base_offset)) > best_rank
            {
                best = first_record(&file, &header, |time, _| time >= header.max_timestamp)?.or(best);
            }
        }
        Ok(best)
    }
}

/// Orders the candidates for the largest timestamp. Of two with the same timestamp, the lower offset wins.
fn rank(timestamp: Timestamp, offset: Offset) -> (Timestamp, Reverse<Offset>) {
    (timestamp, Reverse(offset))
}

/// Finds the first batch with the largest timestamp among those that have records. The time index also counts empty
/// batches, so this reads all headers of the segment.
fn newest_with_records(segment: &Segment, file: &File) -> io::Result<Option<BatchHeader>> {
    let mut newest: Option<BatchHeader> = None;
    let mut headers = segment.headers(file, 0, segment.size());
    while let Some(header) = headers.next()? {
        let largest_so_far = newest.map_or(Timestamp::NONE, |newest| newest.max_timestamp);
        if !header.is_empty && header.max_timestamp > largest_so_far {
            newest = Some(header);
        }
    }
    Ok(newest)
}

/// Finds the first record of a batch for which `matches` returns true.
fn first_record(
    file: &Arc<File>,
    header: &BatchHeader,
    matches: impl Fn(Timestamp, Offset) -> bool,
) -> Result<TimestampAndOffset, ReadError> {
    let corrupt = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    scan::check_large(file, header.position, header.len)?.map_err(corrupt)?;
    let mut bytes = vec![0; header.len as usize];
    file.read_exact_at(&mut bytes, header.position)?;
    Ok(first_record_in(&Batch::first(&bytes).map_err(corrupt)?, matches).map_err(corrupt)?)
}

/// Returns the timestamp, offset and leader epoch of the first record in `batch` for which `matches` returns true.
pub fn first_record_in(
    batch: &Batch<'_>,
    matches: impl Fn(Timestamp, Offset) -> bool,
) -> Result<TimestampAndOffset, BatchError> {
    // Check the CRC first: decompressing corrupt bytes could use a huge amount of memory.
    batch.check_crc()?;
    let payload = payload(batch, MAX_BYTES)?;
    for record in payload.records() {
        let record = record?;
        let timestamp = batch.timestamp_of(record.timestamp_delta);
        let offset = batch.base_offset().plus(i64::from(record.offset_delta));
        if matches(timestamp, offset) {
            return Ok(Some((timestamp, offset, batch.leader_epoch())));
        }
    }
    Ok(None)
}
