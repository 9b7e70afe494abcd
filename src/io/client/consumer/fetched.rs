//! The records of a Fetch response (Kafka's `CompletedFetch`).

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use kafka_protocol::messages::fetch_response::AbortedTransaction;
use model::batch::{Batch, BatchError, Batches, EndTransactionMarker, Record, TimestampType, for_each_record};
use model::{ProducerId, TopicPartition};
use sorting::Order as _;

use crate::error::ClientError;

/// The maximum decompressed size of a batch.
const MAX_BATCH_BYTES: usize = 1 << 30;

/// A record with its topic, partition and offset.
#[derive(Clone, Copy, Debug)]
pub struct ConsumedRecord<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// The partition's index.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// True if the record was written in a transaction.
    pub is_transactional: bool,
    /// The key, the value and the headers.
    pub record: Record<'a>,
}

/// Records of a partition that were fetched but not yet visited.
#[derive(Debug)]
pub struct Fetched {
    /// The partition.
    pub partition: TopicPartition,
    /// The offsets to visit. Batches may extend beyond this range at either end.
    pub range: Range<i64>,
    /// The batches, of which the last may be cut off.
    pub records: Bytes,
    /// The aborted transactions among the records, for `read_committed`.
    pub aborted: Vec<AbortedTransaction>,
}

impl Fetched {
    /// Calls `visit` for each record in `range`, skipping transaction markers and records of aborted transactions.
    /// Returns the number of aborted records in `range`.
    ///
    /// # Errors
    /// The records are corrupt.
    pub fn visit(self, visit: &mut impl FnMut(ConsumedRecord<'_>)) -> Result<u64, ClientError> {
        let Self { partition, range, records, aborted } = self;
        let mut aborted = AbortedTransactions::new(aborted);
        let mut aborted_records = 0;
        for batch in Batches::new(&records) {
            let batch = match batch {
                // Ignore a partial last batch: the broker may cut it off at the fetch size limit.
                Err(BatchError::Truncated) => break,
                batch => batch.map_err(|error| damaged(&partition, error))?,
            };
            // A response may have megabytes beyond the range, which are not worth decompressing.
            if batch.base_offset().0 >= range.end {
                break;
            }
            let is_aborted = aborted.contains(&batch);
            if batch.is_control() {
                continue;
            }
            if is_aborted {
                // Count the offsets, so that the batch need not be decompressed. It may have been emptied by compaction.
                let offsets = batch.next_offset().0.min(range.end) - batch.base_offset().0.max(range.start);
                aborted_records += u64::try_from(offsets.min(batch.count().into())).unwrap_or(0);
                continue;
            }
            let visit_in_range = |record: Record<'_>| {
                let offset = batch.base_offset().0 + i64::from(record.offset_delta);
                if range.contains(&offset) {
                    let timestamp = match batch.timestamp_type() {
                        TimestampType::CreateTime => batch.timestamp_of(record.timestamp_delta),
                        TimestampType::LogAppendTime => batch.max_timestamp(),
                    };
                    let (topic, partition) = (partition.topic.as_str(), partition.partition.0);
                    let is_transactional = batch.is_transactional();
                    visit(ConsumedRecord {
                        topic,
                        partition,
                        offset,
                        timestamp: timestamp.0,
                        is_transactional,
                        record,
                    });
                }
                Ok::<(), BatchError>(())
            };
            let visited = batch.check_crc().and_then(|()| for_each_record(&batch, MAX_BATCH_BYTES, visit_in_range));
            visited.map_err(|error| damaged(&partition, error))?;
        }
        Ok(aborted_records)
    }
}

impl Fetched {
    /// Returns the batches that may have records in `range`, without transaction markers and aborted transactions.
    ///
    /// # Errors
    /// A batch has a wrong header or checksum.
    pub fn batches(&self) -> Result<Vec<Batch<'_>>, ClientError> {
        let mut aborted = AbortedTransactions::new(self.aborted.clone());
        let mut batches = Vec::new();
        for batch in Batches::new(&self.records) {
            let batch = match batch {
                Err(BatchError::Truncated) => break,
                batch => batch.map_err(|error| damaged(&self.partition, error))?,
            };
            if batch.base_offset().0 >= self.range.end {
                break;
            }
            // Check first: a damaged flag could make a batch look as if it were aborted, or a marker.
            batch.check_crc().map_err(|error| damaged(&self.partition, error))?;
            if !aborted.contains(&batch) && !batch.is_control() && batch.next_offset().0 > self.range.start {
                batches.push(batch);
            }
        }
        Ok(batches)
    }
}

/// Returns the error for corrupt records.
pub fn damaged(partition: &TopicPartition, error: BatchError) -> ClientError {
    ClientError::Connection(format!("partition {partition}: {error}"))
}

/// The aborted transactions of a partition.
#[derive(Debug)]
struct AbortedTransactions {
    /// The aborted transactions that have not been reached yet, by descending first offset.
    pending: Vec<AbortedTransaction>,
    /// The producers that are inside an aborted transaction at the current offset.
    producers: BTreeSet<ProducerId>,
}

impl AbortedTransactions {
    fn new(mut pending: Vec<AbortedTransaction>) -> Self {
        pending.order_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        Self { pending, producers: BTreeSet::new() }
    }

    /// Returns true if the records of a batch were aborted. Call it for each batch, in order.
    fn contains(&mut self, batch: &Batch<'_>) -> bool {
        while let Some(transaction) = self.pending.pop_if(|next| next.first_offset <= batch.last_offset().0) {
            self.producers.insert(ProducerId(transaction.producer_id.0));
        }
        if let (true, Ok(Some(EndTransactionMarker { commit: false, .. }))) =
            (batch.is_control(), EndTransactionMarker::of(batch))
        {
            self.producers.remove(&batch.producer_id());
        }
        batch.is_transactional() && self.producers.contains(&batch.producer_id())
    }
}

#[cfg(test)]
mod tests {
    use model::batch::{BatchBuilder, BatchSettings, patch_base_offset_and_epoch};
    use model::{LeaderEpoch, Offset, ProducerEpoch, Timestamp};

    use super::*;

    fn at(offset: i64, batch: Bytes) -> Vec<u8> {
        let mut batch = batch.to_vec();
        patch_base_offset_and_epoch(&mut batch, Offset(offset), LeaderEpoch(0));
        batch
    }

    fn transactional(producer: i64, values: &[&str]) -> Bytes {
        let settings =
            BatchSettings { producer_id: ProducerId(producer), is_transactional: true, ..BatchSettings::default() };
        let mut builder = BatchBuilder::new(settings);
        values.iter().for_each(|value| builder.append(None, Some(value.as_bytes()), &[], Timestamp(1)));
        builder.build().unwrap()
    }

    fn marker(producer: i64, commit: bool) -> Bytes {
        let marker = EndTransactionMarker { commit, coordinator_epoch: 0, timestamp: Timestamp(2) };
        marker.batch(ProducerId(producer), ProducerEpoch(0)).unwrap()
    }

    #[test]
    fn batches_beyond_the_range_are_not_read() {
        let mut records = [at(0, transactional(1, &["a"])), at(1, transactional(1, &["damaged"]))].concat();
        *records.last_mut().unwrap() ^= 1;
        for (end, is_ok) in [(1, true), (2, false)] {
            let partition = TopicPartition::new("orders", 0);
            let fetched = Fetched { partition, range: 0..end, records: records.clone().into(), aborted: Vec::new() };
            assert_eq!(fetched.visit(&mut |_: ConsumedRecord<'_>| ()).is_ok(), is_ok);
        }
    }

    #[test]
    fn records_of_aborted_transactions_are_left_out() {
        let batches = [
            at(0, transactional(1, &["skipped", "a"])),
            at(2, transactional(2, &["aborted"])),
            at(3, transactional(1, &["b"])),
            at(4, marker(2, false)),
            at(5, transactional(2, &["c"])),
            at(6, marker(2, true)),
            at(7, transactional(1, &["d", "after the end"])),
        ];
        let aborted = AbortedTransaction::default().with_producer_id(2.into()).with_first_offset(2);
        let partition = TopicPartition::new("orders", 0);
        let fetched = Fetched { partition, range: 1..8, records: batches.concat().into(), aborted: vec![aborted] };
        let mut values = Vec::new();
        let mut visit =
            |record: ConsumedRecord<'_>| values.push((record.offset, record.record.value.unwrap().to_vec()));
        assert_eq!(fetched.visit(&mut visit).unwrap(), 1);
        let expected = [(1, b"a"), (3, b"b"), (5, b"c"), (7, b"d")];
        assert_eq!(values, expected.map(|(offset, value)| (offset, value.to_vec())));
    }
}
