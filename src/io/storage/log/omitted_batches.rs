//! Recognizes the retry of a batch that is missing from a producer snapshot of Apache Kafka. Such a snapshot has only
//! each producer's last batch. If the retry of an earlier batch were rejected as out of order, the producer would bump
//! its epoch and send the batch again, which would duplicate it.

use std::io;
use std::ops::{ControlFlow, Range};

use model::{Offset, ProducerEpoch, ProducerId, Sequence};
use replication::producers::BatchMetadata;
use replication::validate::BatchInfo;

use super::error::unless_corrupt;
use super::segment::Segment;
use super::view::index_of;
use super::{Log, scan};

/// How many bytes are searched before the producer's oldest known batch. Appends to the log wait meanwhile.
const SEARCHED_BYTES: u64 = 32 << 20;

impl Log {
    /// Returns the stored batch of which `retry` is a copy. The caller holds the writer lock.
    pub(super) fn find_omitted(&self, retry: &BatchInfo) -> io::Result<Option<BatchMetadata>> {
        let Some(offsets) = self.producers.lock().omitted_within(retry) else { return Ok(None) };
        let segments = self.view.segments();
        let mut budget = SEARCHED_BYTES;
        for segment in segments[..=index_of(&segments, offsets.end)].iter().rev() {
            let found = unless_corrupt(search(segment, retry, &offsets, &mut budget))?.flatten();
            if found.is_some() || budget == 0 || segment.base <= offsets.start {
                return Ok(found);
            }
        }
        Ok(None)
    }
}

/// Searches `segment` for the original of `retry`, which must lie in `offsets`. Reads only the last `budget` bytes
/// before the end of `offsets`, and subtracts the size of that range from `budget`.
fn search(
    segment: &Segment,
    retry: &BatchInfo,
    offsets: &Range<Offset>,
    budget: &mut u64,
) -> io::Result<Option<BatchMetadata>> {
    let file = segment.file_uncached()?;
    let size = segment.size();
    let limit = segment.find(&file, offsets.end, size)?.map_or(size, |header| header.position);
    let length = limit.min(*budget);
    *budget -= length;
    let mut found = None;
    scan::batches(&file, segment.boundary_before(limit - length)?, limit, |_, batch| {
        let is_same = BatchInfo::of(&batch, 0).is_ok_and(|stored| identity(&stored) == identity(retry));
        if !is_same || !offsets.contains(&batch.base_offset()) || batch.check_crc().is_err() {
            return Ok(ControlFlow::Continue(()));
        }
        found = Some(BatchMetadata {
            last_sequence: retry.last_sequence,
            last_offset: batch.last_offset(),
            offset_delta: batch.last_offset_delta(),
            timestamp: batch.max_timestamp(),
        });
        Ok(ControlFlow::Break(()))
    })?;
    Ok(found)
}

fn identity(batch: &BatchInfo) -> (ProducerId, ProducerEpoch, Sequence, Sequence) {
    (batch.producer_id, batch.producer_epoch, batch.base_sequence, batch.last_sequence)
}
