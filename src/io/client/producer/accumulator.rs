//! Collects records in batches (`RecordAccumulator`).

use std::collections::VecDeque;

use bytes::Bytes;
use model::batch::{Batch, BatchBuilder, BatchError, BatchSettings, Compression, for_each_record};
use model::{ProducerEpoch, ProducerId, Sequence, Timestamp};
use sorting::Order as _;

use super::NewRecord;
use super::partitioner::partition_for_key;

/// The maximum size of a record excluding key, value and headers, in bytes.
const RECORD_OVERHEAD: usize = 32;

/// The default of `max.message.bytes`.
const DEFAULT_LIMIT: usize = 1_048_588;

/// The batches of all partitions. The sender calls `append` for each record, `take` when no request to a partition's
/// leader is in flight, and `put_back` if the batch must be sent again.
///
/// Each record has a number, such as its line number, which increases through the input.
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
    /// The size above which the topic is expected to refuse a batch.
    limit: usize,
    /// The numbers of the records that are larger than `limit` and not acknowledged yet. `limit` is only an estimate,
    /// so such a record is sent anyway. Later records wait for the leader's answer. Otherwise they could be written
    /// although the oversized record before them is refused.
    oversized: VecDeque<u64>,
    /// The first record that was refused. Only those before it are still sent.
    refused: Option<u64>,
}

/// A batch that is ready to be sent.
#[derive(Clone, Debug)]
pub(super) struct ReadyBatch {
    pub bytes: Bytes,
    /// The numbers of its records; never empty.
    pub numbers: Vec<u64>,
    /// True if an earlier attempt may have written the batch. The batch must then stay unchanged, so that the leader
    /// recognizes the retry.
    pub may_be_written: bool,
}

impl ReadyBatch {
    /// Moves the records from index `at` on to a new batch. All keep their sequence numbers.
    fn split_off(&mut self, at: usize, settings: BatchSettings) -> Result<Self, BatchError> {
        let batch = Batch::first(&self.bytes)?;
        let settings = BatchSettings { compression: batch.compression()?, ..settings };
        let mut parts = [0, at as i32].map(|skipped| {
            let base_sequence = match settings.producer_id.is_some() {
                true => Sequence(batch.base_sequence().0.wrapping_add(skipped) & i32::MAX),
                false => Sequence::NONE,
            };
            BatchBuilder::new(BatchSettings { base_sequence, ..settings })
        });
        for_each_record(&batch, i32::MAX as usize, |record| {
            let part = &mut parts[usize::from(record.offset_delta >= at as i32)];
            part.append_record(&record, part.count(), batch.timestamp_of(record.timestamp_delta));
            Ok::<(), BatchError>(())
        })?;
        let [head, tail] = parts;
        let (head, bytes) = (head.build()?, tail.build()?);
        self.bytes = head;
        Ok(Self { bytes, numbers: self.numbers.split_off(at), may_be_written: false })
    }
}

#[derive(Default)]
struct Partition {
    /// The batch that records are added to.
    open: Option<BatchBuilder>,
    /// The numbers of the records in `open`.
    numbers: Vec<u64>,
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
            limit: DEFAULT_LIMIT.max(batch_size),
            oversized: VecDeque::new(),
            refused: None,
        }
    }

    /// Keeps batches within the topic's `max.message.bytes`.
    pub(super) fn set_limit(&mut self, limit: usize) {
        (self.limit, self.batch_size) = (limit, self.batch_size.min(limit));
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
    pub(super) fn append(
        &mut self,
        number: u64,
        record: &NewRecord<'_>,
        timestamp: Timestamp,
    ) -> Result<(), BatchError> {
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
        partition.numbers.push(number);
        if open.count() == 1 && open.uncompressed_len() > self.limit {
            self.oversized.push_back(number);
        }
        Ok(())
    }

    /// Adds a finished batch, whose records get the numbers after `last_number`. Returns the number of its last record.
    ///
    /// # Errors
    /// The batch is malformed, or the topic lacks its partition.
    pub(super) fn append_whole(&mut self, last_number: u64, whole: &super::WholeBatch) -> Result<u64, BatchError> {
        let batch = Batch::first(&whole.bytes)?;
        let at = usize::try_from(whole.partition).unwrap_or(usize::MAX);
        let partition = self.partitions.get_mut(at).ok_or(BatchError::Records("the topic lacks their partition"))?;
        partition.close()?;
        let settings = BatchSettings { base_sequence: partition.sequence(self.settings), ..self.settings };
        let end = last_number + u64::from(batch.count().unsigned_abs());
        partition.ready.push_back(ReadyBatch {
            bytes: super::whole_batch::adopted(&batch, settings)?,
            numbers: Vec::from_iter(last_number + 1..=end),
            may_be_written: false,
        });
        partition.count_sequences(batch.count());
        Ok(end)
    }

    /// Returns the partition for all records, if any.
    pub(super) fn fixed(&self) -> Option<i32> {
        self.fixed.and_then(|partition| i32::try_from(partition).ok())
    }

    /// Returns the number of the first record that must not be sent now.
    fn held_from(&self) -> u64 {
        self.oversized.front().map_or(u64::MAX, |number| number + 1).min(self.refused.unwrap_or(u64::MAX))
    }

    /// Returns true if a partition has a batch to send, full or not.
    pub(super) fn has_records(&self, partition: i32) -> bool {
        let Some(partition) = self.partitions.get(usize::try_from(partition).unwrap_or(usize::MAX)) else {
            return false;
        };
        let numbers = partition.ready.front().map_or(&partition.numbers, |batch| &batch.numbers);
        numbers.first().is_some_and(|first| *first < self.held_from())
    }

    /// Takes the next batch of a partition, full or not. If this is the sticky partition, the next partition becomes
    /// sticky.
    ///
    /// # Errors
    /// Compressing the batch fails.
    pub(super) fn take(&mut self, partition: i32) -> Result<Option<ReadyBatch>, BatchError> {
        let at = usize::try_from(partition).unwrap_or(usize::MAX);
        if !self.has_records(partition) {
            return Ok(None);
        }
        let (count, held_from) = (self.partitions.len(), self.held_from());
        let Some(partition) = self.partitions.get_mut(at) else { return Ok(None) };
        if partition.ready.is_empty() {
            partition.close()?;
        }
        partition.split_first(self.settings, |numbers| numbers.partition_point(|number| *number < held_from))?;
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

    /// Splits the next batch of a partition in two.
    ///
    /// # Errors
    /// Compressing a half fails.
    pub(super) fn halve(&mut self, partition: i32) -> Result<(), BatchError> {
        let Some(partition) = self.partitions.get_mut(usize::try_from(partition).unwrap_or(usize::MAX)) else {
            return Ok(());
        };
        partition.split_first(self.settings, |numbers| numbers.len() / 2)
    }

    /// Releases the records that have waited for this batch.
    pub(super) fn acknowledge(&mut self, batch: &ReadyBatch) {
        if self.oversized.front() == batch.numbers.first() {
            self.oversized.pop_front();
        }
    }

    /// Marks a record as refused, so that neither it nor any later record is sent. Returns false if this record or an
    /// earlier one was already refused.
    pub(super) fn refuse(&mut self, number: u64) -> bool {
        let is_first = self.refused.is_none_or(|refused| number < refused);
        if is_first {
            self.refused = Some(number);
        }
        is_first
    }

    /// Returns the sorted numbers of the remaining records: first those that were not written, then those that may have
    /// been written.
    pub(super) fn into_rest(self) -> (Vec<u64>, Vec<u64>) {
        let (mut unwritten, mut maybe_written) = (Vec::new(), Vec::new());
        for partition in self.partitions {
            unwritten.extend(partition.numbers);
            for batch in partition.ready {
                if batch.may_be_written { &mut maybe_written } else { &mut unwritten }.extend(batch.numbers);
            }
        }
        unwritten.order();
        maybe_written.order();
        (unwritten, maybe_written)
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

    /// Splits the first ready batch in two. `at` gets the numbers of the batch's records, and returns the index at
    /// which to split. Does nothing if the batch may already have been written, because a retry must be identical.
    fn split_first(&mut self, settings: BatchSettings, at: impl FnOnce(&[u64]) -> usize) -> Result<(), BatchError> {
        let Some(first) = self.ready.front_mut().filter(|first| !first.may_be_written) else { return Ok(()) };
        let at = at(&first.numbers);
        if (1..first.numbers.len()).contains(&at) {
            let rest = first.split_off(at, settings)?;
            self.ready.insert(1, rest);
        }
        Ok(())
    }

    fn close(&mut self) -> Result<(), BatchError> {
        if let Some(open) = self.open.take() {
            let count = open.count();
            self.ready.push_back(ReadyBatch {
                bytes: open.build()?,
                numbers: std::mem::take(&mut self.numbers),
                may_be_written: false,
            });
            self.count_sequences(count);
        }
        Ok(())
    }

    fn count_sequences(&mut self, records: i32) {
        // Clear the sign bit, so that sequence numbers wrap from 2^31-1 to 0.
        self.next_sequence = self.next_sequence.wrapping_add(records) & i32::MAX;
    }

    fn buffered(&self) -> usize {
        let ready: usize = self.ready.iter().map(|batch| batch.bytes.len() + size_of_val(&*batch.numbers)).sum();
        ready + self.open.as_ref().map_or(0, BatchBuilder::uncompressed_len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accumulator(partition: Option<i32>) -> Accumulator {
        let mut accumulator = Accumulator::new(Compression::None, 1_000, partition);
        accumulator.start(2, 0, Some((ProducerId(7), ProducerEpoch(0))));
        accumulator
    }

    fn append(accumulator: &mut Accumulator, value: &[u8]) {
        let record = NewRecord { key: None, value: Some(value), headers: Vec::new(), partition: None, timestamp: None };
        accumulator.append(1, &record, Timestamp(5)).unwrap();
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
    fn a_batch_that_may_be_written_is_never_split() {
        let mut accumulator = accumulator(Some(0));
        (0..4).for_each(|_| append(&mut accumulator, b"a"));
        for may_be_written in [false, true] {
            let batch = accumulator.take(0).unwrap().unwrap();
            accumulator.put_back(0, ReadyBatch { may_be_written, ..batch });
            accumulator.halve(0).unwrap();
        }
        assert_eq!(accumulator.into_rest(), (vec![1, 1], vec![1, 1]));
    }

    #[test]
    fn records_without_a_key_go_to_the_next_partition_after_each_batch() {
        let mut accumulator = accumulator(None);
        append(&mut accumulator, b"a");
        append(&mut accumulator, b"b");
        assert_eq!(accumulator.take(0).unwrap().unwrap().numbers.len(), 2);
        append(&mut accumulator, b"c");
        assert!(accumulator.take(0).unwrap().is_none());
        assert_eq!(accumulator.take(1).unwrap().unwrap().numbers.len(), 1);
    }
}
