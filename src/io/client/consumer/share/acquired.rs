//! The records that a ShareFetch response has locked for the member (`ShareCompletedFetch`).

use std::ops::Range;

use model::TopicPartition;
use sorting::Order as _;
use wire::messages::share_fetch::PartitionData;

use crate::consumer::{ConsumedRecord, Fetched};
use crate::error::ClientError;

/// Calls `write` for up to `remaining` of the records that this member has acquired, and returns the offsets that can
/// be acknowledged. The result includes offsets that have no record, for example after compaction. A batch may also
/// contain records that this member has not acquired. Those records are skipped.
///
/// # Errors
/// The records are corrupt.
pub fn visit(
    partition: TopicPartition,
    data: PartitionData,
    remaining: &mut u64,
    mut write: impl FnMut(ConsumedRecord<'_>),
) -> Result<Vec<Range<i64>>, ClientError> {
    let ranges = data.acquired_records.iter().map(|it| it.first_offset.0..it.last_offset.0.saturating_add(1));
    let mut acquired: Vec<Range<i64>> = ranges.collect();
    acquired.order_by_key(|range| range.start);
    let mut first_left_out = i64::MAX;
    let mut visit = |record: ConsumedRecord<'_>| {
        let next = acquired.partition_point(|range| range.end <= record.offset);
        if !acquired.get(next).is_some_and(|range| range.contains(&record.offset)) {
            return;
        }
        if *remaining > 0 {
            *remaining -= 1;
            write(record);
        } else {
            first_left_out = first_left_out.min(record.offset);
        }
    };
    // The leader does not hand out the records of aborted transactions to a group that reads committed ones.
    Fetched { partition, range: 0..i64::MAX, records: data.records, aborted: Vec::new() }.visit(&mut visit)?;
    let done = acquired.into_iter().map(|range| range.start..range.end.min(first_left_out));
    Ok(done.filter(|range| !range.is_empty()).collect())
}

#[cfg(test)]
mod tests {
    use model::batch::{BatchBuilder, BatchSettings};
    use model::{Offset, Timestamp};
    use wire::messages::share_fetch::AcquiredRecords;

    use super::*;

    /// Returns the offsets that are written, and the first and last of each range that is done with.
    fn visited(mut remaining: u64) -> (Vec<i64>, Vec<(i64, i64)>) {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        (0..8).for_each(|_| batch.append(None, Some(b"job".as_slice()), &[], Timestamp(1)));
        let acquired = [(1, 2), (6, 9)].map(|(first, last)| AcquiredRecords {
            first_offset: Offset(first),
            last_offset: Offset(last),
            ..Default::default()
        });
        let data =
            PartitionData { records: batch.build().unwrap(), acquired_records: acquired.into(), ..Default::default() };
        let mut written = Vec::new();
        let done = visit(TopicPartition::new("jobs", 0), data, &mut remaining, |it| written.push(it.offset)).unwrap();
        (written, done.into_iter().map(|range| (range.start, range.end - 1)).collect())
    }

    #[test]
    fn only_acquired_records_are_written_and_only_written_ones_accepted() {
        assert_eq!(visited(100), (vec![1, 2, 6, 7], vec![(1, 2), (6, 9)]));
        assert_eq!(visited(3), (vec![1, 2, 6], vec![(1, 2), (6, 6)]));
        assert_eq!(visited(1), (vec![1], vec![(1, 1)]));
        assert_eq!(visited(0), (vec![], vec![]));
    }
}
