//! Collects records in batches (`RecordAccumulator`).

use std::collections::VecDeque;

use bytes::Bytes;
use model::batch::{BatchBuilder, BatchError, BatchSettings, Compression};
use model::{ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::NewRecord;
use super::partitioner::partition_for_key;

/// The maximum size of a record excluding key, value and headers, in bytes.
const RECORD_OVERHEAD: usize = 32;

/// The batches of all partitions. The sender calls `append` for each record, `take` when no request to a partition's
/// leader is in flight, and `put_back` if the batch must be sent again.
#[derive(Debug)]
pub struct Accumulator {
    settings: BatchSettings,
    batch_size: usize,
    /// The partition for all records, if the caller has chosen one.
    fixed: Option<usize>,
    /// The partition for records without a key. Once this partition's batch is full or sent, such records go to the
    /// partition with the next index.
    sticky: usize,
    partitions: Vec<Partition>,
}

/// A batch that is ready to be sent.
#[derive(Clone, Debug)]
pub(super) struct ReadyBatch {
    pub bytes: Bytes,
    pub records: u64,
}

#[derive(Default)]
struct Partition {
    /// The batch that records are added to.
    open: Option<BatchBuilder>,
    ready: VecDeque<ReadyBatch>,
    next_sequence: i32,
}

impl std::fmt::Debug for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Partition").field("ready", &self.ready.len()).finish_non_exhaustive()
    }
}

impl Accumulator {
    /// Creates an accumulator for batches of at most `batch_size` bytes before compression. With `partition`, all
    /// records go there.
    pub fn new(compression: Compression, batch_size: usize, partition: Option<i32>) -> Self {
        Self {
            settings: BatchSettings { compression, ..BatchSettings::default() },
            batch_size,
            fixed: partition.and_then(|partition| usize::try_from(partition).ok()),
            sticky: 0,
            partitions: Vec::new(),
        }
    }

    /// Sets the partition count, the initial sticky partition, and the producer id and epoch, if any.
    pub(super) fn start(
        &mut self,
        partition_count: usize,
        sticky: usize,
        producer: Option<(ProducerId, ProducerEpoch)>,
    ) {
        self.partitions.resize_with(partition_count, Partition::default);
        self.sticky = sticky;
        if let Some((producer_id, producer_epoch)) = producer {
            self.settings = BatchSettings { producer_id, producer_epoch, ..self.settings };
        }
    }

    /// Adds a record to the batch of its partition.
    ///
    /// # Errors
    /// Compressing a full batch fails.
    pub(super) fn append(&mut self, record: &NewRecord<'_>, timestamp: Timestamp) -> Result<(), BatchError> {
        let header_sizes =
            record.headers.iter().map(|header| header.key.len() + header.value.map_or(0, <[u8]>::len) + 10);
        let size =
            record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len) + header_sizes.sum::<usize>();
        let max_open_len = self.batch_size.saturating_sub(size + RECORD_OVERHEAD);
        let at = match (self.fixed.or(record.partition.and_then(|it| usize::try_from(it).ok())), record.key) {
            (Some(fixed), _) => fixed,
            (None, Some(key)) => partition_for_key(key, self.partitions.len()),
            (None, None) => {
                if self.partitions.get(self.sticky).is_some_and(|partition| partition.is_full(max_open_len)) {
                    self.sticky = (self.sticky + 1) % self.partitions.len();
                }
                self.sticky
            }
        };
        let Some(partition) = self.partitions.get_mut(at) else { return Ok(()) };
        if partition.is_full(max_open_len) {
            partition.close()?;
        }
        let settings = BatchSettings { base_sequence: partition.sequence(self.settings), ..self.settings };
        let open = partition.open.get_or_insert_with(|| BatchBuilder::new(settings));
        open.append(record.key, record.value, &record.headers, record.timestamp.unwrap_or(timestamp));
        Ok(())
    }

    /// Returns the partition for all records, if any.
    pub(super) fn fixed(&self) -> Option<i32> {
        self.fixed.and_then(|partition| i32::try_from(partition).ok())
    }

    /// Returns true if a partition has a batch, full or not.
    pub(super) fn has_records(&self, partition: i32) -> bool {
        let at = usize::try_from(partition).unwrap_or(usize::MAX);
        self.partitions.get(at).is_some_and(|partition| !partition.ready.is_empty() || partition.open.is_some())
    }

    /// Takes the next batch of a partition, full or not. If this is the sticky partition, the next partition becomes
    /// sticky.
    ///
    /// # Errors
    /// Compressing the batch fails.
    pub(super) fn take(&mut self, partition: i32) -> Result<Option<ReadyBatch>, BatchError> {
        let at = usize::try_from(partition).unwrap_or(usize::MAX);
        let count = self.partitions.len();
        let Some(partition) = self.partitions.get_mut(at) else { return Ok(None) };
        if partition.ready.is_empty() {
            partition.close()?;
        }
        let batch = partition.ready.pop_front();
        if batch.is_some() && at == self.sticky {
            self.sticky = (at + 1) % count;
        }
        Ok(batch)
    }

    /// Re-enqueues a failed batch at the front of its partition's queue.
    pub(super) fn put_back(&mut self, partition: i32, batch: ReadyBatch) {
        let at = usize::try_from(partition).unwrap_or(usize::MAX);
        if let Some(partition) = self.partitions.get_mut(at) {
            partition.ready.push_front(batch);
        }
    }

    /// Returns the total size of all batches. Open batches are counted at their uncompressed size.
    pub(super) fn buffered(&self) -> usize {
        self.partitions.iter().map(Partition::buffered).sum()
    }
}

impl Partition {
    fn sequence(&self, settings: BatchSettings) -> Sequence {
        if settings.producer_id.is_some() { Sequence(self.next_sequence) } else { Sequence::NONE }
    }

    /// Returns true if the open batch is too full for the next record. `max_open_len` is the batch size limit minus the
    /// size of that record.
    fn is_full(&self, max_open_len: usize) -> bool {
        self.open.as_ref().is_some_and(|open| open.uncompressed_len() > max_open_len)
    }

    fn close(&mut self) -> Result<(), BatchError> {
        if let Some(open) = self.open.take() {
            let count = open.count();
            self.ready.push_back(ReadyBatch { bytes: open.build()?, records: count.unsigned_abs().into() });
            // Clear the sign bit, so that sequence numbers wrap from 2^31-1 to 0.
            self.next_sequence = self.next_sequence.wrapping_add(count) & i32::MAX;
        }
        Ok(())
    }

    fn buffered(&self) -> usize {
        let ready: usize = self.ready.iter().map(|batch| batch.bytes.len()).sum();
        ready + self.open.as_ref().map_or(0, BatchBuilder::uncompressed_len)
    }
}

#[cfg(test)]
mod tests {
    use model::batch::Batch;

    use super::*;

    fn accumulator(partition: Option<i32>) -> Accumulator {
        let mut accumulator = Accumulator::new(Compression::None, 1_000, partition);
        accumulator.start(2, 0, Some((ProducerId(7), ProducerEpoch(0))));
        accumulator
    }

    fn append(accumulator: &mut Accumulator, value: &[u8]) {
        let record = NewRecord { key: None, value: Some(value), headers: Vec::new(), partition: None, timestamp: None };
        accumulator.append(&record, Timestamp(5)).unwrap();
    }

    #[test]
    fn full_batches_have_consecutive_sequence_numbers() {
        let mut accumulator = accumulator(Some(1));
        (0..25).for_each(|_| append(&mut accumulator, &[0; 80]));
        let mut expected = 0;
        while let Some(batch) = accumulator.take(1).unwrap() {
            assert!(batch.bytes.len() <= 1_000);
            let header = Batch::first(&batch.bytes).unwrap();
            assert_eq!((header.base_sequence(), header.producer_id()), (Sequence(expected), ProducerId(7)));
            expected += header.count();
        }
        assert_eq!(expected, 25);
    }

    #[test]
    fn records_without_a_key_go_to_the_next_partition_after_each_batch() {
        let mut accumulator = accumulator(None);
        append(&mut accumulator, b"a");
        append(&mut accumulator, b"b");
        assert_eq!(accumulator.take(0).unwrap().unwrap().records, 2);
        append(&mut accumulator, b"c");
        assert!(accumulator.take(0).unwrap().is_none());
        assert_eq!(accumulator.take(1).unwrap().unwrap().records, 1);
    }
}
