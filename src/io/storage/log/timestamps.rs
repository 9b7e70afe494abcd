//! Finds offsets by timestamp (KIP-79, KIP-734, `UnifiedLog.fetchOffsetByTimestamp`).

use std::sync::Arc;

use host::fs::File;
use model::batch::{Batch, BatchError, payload};
use model::{LeaderEpoch, Offset, Timestamp};

use super::error::corrupt;
use super::read::Culprit;
use super::scan::BatchHeader;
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
        // The record before this one is missing, and may have been the answer.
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

    /// Finds the first record with the largest timestamp; `None` if no record has a timestamp. Also returns `None` if
    /// compaction has emptied the batch with the largest timestamp. Like Kafka, this method does not try other batches
    /// in that case (`RecordBatch.offsetOfMaxTimestamp`).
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
        let segments = self.view.segments_from(self.start_offset());
        // Iterate in reverse so that the first segment wins a tie: `max_by_key` returns the last maximum.
        let Some(segment) = segments.iter().rev().max_by_key(|segment| segment.max_timestamp_so_far().timestamp) else {
            return Ok(None);
        };
        let max_timestamp_so_far = segment.max_timestamp_so_far();
        if max_timestamp_so_far.timestamp < Timestamp(0) {
            return Ok(None);
        }
        culprit.set(Some(segment.clone()));
        let file = self.file_of(segment, log_end.base)?;
        match segment.find(&file, max_timestamp_so_far.offset, segment.size())? {
            Some(header) => first_record(&file, &header, |time, _| time >= max_timestamp_so_far.timestamp),
            None => Ok(None),
        }
    }
}

/// Finds the first record of a batch for which `matches` returns true.
fn first_record(
    file: &Arc<File>,
    header: &BatchHeader,
    matches: impl Fn(Timestamp, Offset) -> bool,
) -> Result<TimestampAndOffset, ReadError> {
    let corrupt = |error| std::io::Error::new(std::io::ErrorKind::InvalidData, error);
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
