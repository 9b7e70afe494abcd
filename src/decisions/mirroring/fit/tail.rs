//! Compares the last records of a copy with the source's records at the same offsets.
//!
//! Leader epochs cannot show that a source was restored from a snapshot, because such a source uses the same epochs
//! again. For example, the copy has the offsets 0 to 19, the source is restored to offset 10, and producers write 15
//! more records. A fetch from offset 20 then succeeds, although the offsets 10 to 19 hold other records.
//!
//! A restored log differs from the copy at every offset after the snapshot, so it is enough to look at the copy's end.

use std::ops::Range;

use model::batch::{Batch, BatchError, Batches, crc32c, for_each_record};
use model::{Offset, ProducerId, Timestamp};
use sorting::Order as _;

use super::MAX_BYTES;

/// The search for the last batch with data records gives up after this many reads.
const MAX_READS: usize = 500;
/// Only this many offsets of a batch are remembered, so that the tails of all partitions fit in memory together.
const MAX_OFFSETS_PER_BATCH: usize = 100;

/// The result of comparing a [`Tail`] with the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fit {
    /// The source has a data record of the tail, reaches the end of the copy, and differs nowhere in between.
    Same,
    /// The source has another record at some offset of the tail.
    Different,
    /// The records cannot be compared, for example because compaction or retention has removed them.
    Unknown,
}

/// What is compared of a record. Keys and values are represented by their checksums.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fingerprint {
    Data {
        timestamp: Timestamp,
        key: Option<u32>,
        value: Option<u32>,
    },
    /// The key of a marker says whether it commits or aborts. The timestamp is left out, because a restored source may
    /// write a marker again, with the same meaning.
    Marker {
        producer_id: ProducerId,
        key: Option<u32>,
    },
}

/// Records in ascending order. Several may share an offset: Kafka does not check the offsets within an uncompressed
/// batch, and some producers leave them all at zero.
type Records = [(Offset, Fingerprint)];

/// The *tail* of a copy: its last batch with data records, and the transaction markers after that batch.
///
/// A different marker proves that the logs differ. An equal marker proves nothing, because one producer may commit two
/// different transactions at the same offset.
#[derive(Debug)]
pub struct Tail {
    /// See [`Records`].
    records: Vec<(Offset, Fingerprint)>,
    /// The offsets that have not been compared yet.
    left: Range<Offset>,
    size_bytes: usize,
    has_equal_data: bool,
    has_difference: bool,
}

/// Finds the [`Tail`] of a log, by reading it backwards.
#[derive(Debug)]
pub struct TailSearch {
    tail: Tail,
    /// The offsets that have not been searched yet.
    left: Range<Offset>,
    reads: usize,
}

impl TailSearch {
    /// Begins a search among these offsets.
    pub fn new(offsets: Range<Offset>) -> Self {
        let tail = Tail {
            records: Vec::new(),
            left: offsets.end..offsets.end,
            size_bytes: 0,
            has_equal_data: false,
            has_difference: false,
        };
        Self { tail, left: offsets, reads: 0 }
    }

    /// Returns the last offset of the batch that must be read next, or `None` if the search is done.
    pub fn next_offset(&self) -> Option<Offset> {
        if self.left.is_empty() || self.reads >= MAX_READS { None } else { Some(self.left.end.plus(-1)) }
    }

    /// Takes the batch that ends at [`TailSearch::next_offset`], or no bytes if compaction has removed that batch. A
    /// damaged batch ends the search.
    pub fn add(&mut self, bytes: &[u8]) {
        self.reads += 1;
        if bytes.is_empty() {
            self.left.end = self.left.end.plus(-1);
            return;
        }
        match self.remember(bytes) {
            Ok(Some(base_offset)) => self.left.end = base_offset,
            Ok(None) | Err(_) => self.left.end = self.left.start,
        }
    }

    /// Adds a batch to the tail. Returns its base offset if the search must go on below it.
    fn remember(&mut self, bytes: &[u8]) -> Result<Option<Offset>, BatchError> {
        let batch = Batch::first(bytes)?;
        let records = fingerprints(&batch)?;
        self.tail.size_bytes += batch.len();
        let Some((last, _)) = records.last() else { return Ok(Some(batch.base_offset())) };
        self.tail.left.start = self.left.start.max(*last);
        for at_offset in by_offset(&records).rev().take(MAX_OFFSETS_PER_BATCH) {
            self.tail.records.extend(at_offset);
        }
        Ok(batch.is_control().then(|| batch.base_offset()))
    }

    /// Returns what has been found. Call it early if the log cannot be read further.
    pub fn finish(mut self) -> Tail {
        self.tail.records.order();
        self.tail
    }
}

impl Tail {
    /// Returns the offset at which the source must be read next, or `None` if the comparison is done.
    pub fn next_offset(&self) -> Option<Offset> {
        if self.has_difference || self.left.is_empty() { None } else { Some(self.left.start) }
    }

    /// Returns the size of the tail's batches. A source with the same records needs no more bytes to send them.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Compares the whole batches that the source has sent for [`Tail::next_offset`]. They are compared record by
    /// record, because either side may have been compacted, and some sources group the same records into different
    /// batches for each fetch.
    ///
    /// # Errors
    /// A batch is damaged.
    pub fn compare(&mut self, bytes: &[u8]) -> Result<(), BatchError> {
        for batch in Batches::new(bytes) {
            let batch = match batch {
                Err(BatchError::Truncated) => break,
                batch => batch?,
            };
            for theirs in by_offset(&fingerprints(&batch)?) {
                let offset = theirs[0].0;
                let from = self.records.partition_point(|(at, _)| *at < offset);
                let upto = self.records.partition_point(|(at, _)| *at <= offset);
                let own = &self.records[from..upto];
                // If records share the offset, compaction may have removed some of them from either log.
                if !includes(own, theirs) && !includes(theirs, own) {
                    self.has_difference = true;
                } else if !own.is_empty() && !batch.is_control() {
                    self.has_equal_data = true;
                }
            }
            self.left.start = self.left.start.max(batch.next_offset());
        }
        Ok(())
    }

    /// Returns what the comparison has shown so far.
    pub fn fit(&self) -> Fit {
        if self.has_difference {
            Fit::Different
        } else if self.has_equal_data && self.left.is_empty() {
            Fit::Same
        } else {
            Fit::Unknown
        }
    }
}

fn by_offset(records: &Records) -> impl DoubleEndedIterator<Item = &Records> {
    records.chunk_by(|a, b| a.0 == b.0)
}

fn includes(all: &Records, some: &Records) -> bool {
    some.iter().all(|record| all.binary_search(record).is_ok())
}

/// Returns the [`Records`] of a batch.
fn fingerprints(batch: &Batch<'_>) -> Result<Vec<(Offset, Fingerprint)>, BatchError> {
    batch.check_crc()?;
    let mut all = Vec::new();
    for_each_record(batch, MAX_BYTES, |record| -> Result<(), BatchError> {
        let key = record.key.map(crc32c);
        let fingerprint = if batch.is_control() {
            Fingerprint::Marker { producer_id: batch.producer_id(), key }
        } else {
            let timestamp = batch.timestamp_of(record.timestamp_delta);
            Fingerprint::Data { timestamp, key, value: record.value.map(crc32c) }
        };
        // A wrong delta must not make a record collide with those of another batch.
        let delta = record.offset_delta.min(batch.last_offset_delta()).max(0);
        all.push((batch.base_offset().plus(i64::from(delta)), fingerprint));
        Ok(())
    })?;
    all.order();
    Ok(all)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use model::batch::{BatchBuilder, BatchSettings, ControlRecordType, empty_batch_header};

    use super::*;

    /// Builds a log from words, each of which is a batch. `+` commits, `-` aborts, `_` is a batch that compaction has
    /// emptied, and `.` is one that it has removed. In any other word, each letter is a record, and `_` a removed one.
    fn log(words: &str) -> Vec<Bytes> {
        let mut batches = Vec::new();
        let mut base_offset = Offset(0);
        for word in words.split_whitespace() {
            let marker = match word {
                "+" => Some(ControlRecordType::Commit),
                "-" => Some(ControlRecordType::Abort),
                _ => None,
            };
            let mut batch = BatchBuilder::new(BatchSettings {
                base_offset,
                is_control: marker.is_some(),
                last_offset_delta: Some(word.len() as i32 - 1),
                ..BatchSettings::default()
            });
            base_offset = base_offset.plus(word.len() as i64);
            if word == "." {
                continue;
            }
            if let Some(marker) = marker {
                batch.append(Some(&marker.key()[..]), Some(&[0_u8; 6][..]), &[], Timestamp(1));
            }
            for letter in word.bytes().filter(u8::is_ascii_alphabetic) {
                batch.append(None, Some(&[letter][..]), &[], Timestamp(1));
            }
            if word == "_" {
                batch.append(None, None, &[], Timestamp(1));
                let header = empty_batch_header(&Batch::first(&batch.build().unwrap()).unwrap());
                batches.push(Bytes::copy_from_slice(&header));
            } else {
                batches.push(batch.build().unwrap());
            }
        }
        batches
    }

    fn last_offset(batch: &[u8]) -> Offset {
        Batch::first(batch).unwrap().last_offset()
    }

    fn tail_from(start: Offset, batches: &[Bytes]) -> Tail {
        let mut search = TailSearch::new(start..last_offset(batches.last().unwrap()).plus(1));
        while let Some(offset) = search.next_offset() {
            let batch = batches.iter().find(|batch| last_offset(batch) == offset);
            search.add(&batch.cloned().unwrap_or_default());
        }
        search.finish()
    }

    fn tail_of(words: &str) -> Tail {
        tail_from(Offset(0), &log(words))
    }

    /// Compares with a source that sends one batch at a time.
    fn fit(copy: &str, source: &str) -> Fit {
        let source = log(source);
        let mut tail = tail_of(copy);
        while let Some(next) = tail.next_offset()
            && let Some(batch) = source.iter().find(|batch| last_offset(batch) >= next)
        {
            tail.compare(batch).unwrap();
        }
        tail.fit()
    }

    #[test]
    fn only_equal_data_records_show_that_the_source_is_the_same() {
        for (copy, source, expected) in [
            ("a bc", "a bc d", Fit::Same),
            ("a bc", "ab cd", Fit::Same),
            ("a bc", "a bx d", Fit::Different),
            ("a b", "a + c", Fit::Different),
            // Transactions.
            ("a + b + -", "a + b + - c", Fit::Same),
            ("a + b +", "a + x +", Fit::Different),
            ("a + b +", "a + b -", Fit::Different),
            ("a + b +", "a + b c", Fit::Different),
            ("a + b +", "a + b", Fit::Unknown),
            ("a + b +", "a + . +", Fit::Unknown),
            // Compaction, at the source or in the copy.
            ("a b", "a . c", Fit::Unknown),
            ("a b", "a _ c", Fit::Unknown),
            ("a bc", "a b_ d", Fit::Same),
            ("a . _ +", "a b c +", Fit::Same),
            ("a . _ +", "x b c +", Fit::Different),
        ] {
            assert_eq!(fit(copy, source), expected, "{copy} and {source}");
        }
    }

    /// Builds a batch of two offsets, whose records all have this offset delta.
    fn with_one_offset(letters: &str, delta: i32) -> Bytes {
        let mut batch = BatchBuilder::new(BatchSettings { last_offset_delta: Some(1), ..BatchSettings::default() });
        let copy = |record: model::batch::Record<'_>| -> Result<(), BatchError> {
            batch.append_record(&record, delta, Timestamp(1));
            Ok(())
        };
        for_each_record(&Batch::first(&log(letters)[0]).unwrap(), MAX_BYTES, copy).unwrap();
        batch.build().unwrap()
    }

    #[test]
    fn records_that_share_an_offset_are_compared_as_a_set() {
        let many = format!("b{}", "a".repeat(MAX_OFFSETS_PER_BATCH));
        for (copy, source, expected) in [
            ("ab", "ab", Fit::Same),
            ("ab", "b", Fit::Same),
            ("a", "ab", Fit::Same),
            ("ab", "ax", Fit::Different),
            (&many, "b", Fit::Same),
        ] {
            for delta in [0, 2] {
                let mut tail = tail_from(Offset(0), &[with_one_offset(copy, delta)]);
                let next_batch = log("ab c").remove(1);
                tail.compare(&[with_one_offset(source, delta), next_batch].concat()).unwrap();
                assert_eq!(tail.fit(), expected, "{copy} and {source} at {delta}");
            }
        }
    }

    #[test]
    fn the_search_for_data_records_is_bounded() {
        let markers = " +".repeat(MAX_READS);
        assert_eq!(tail_of(&format!("a{markers}")).next_offset(), Some(Offset(1)));
        assert_eq!(fit(&format!("a{markers}"), &format!("x{markers}")), Fit::Unknown);
    }

    #[test]
    fn records_that_have_expired_at_the_source_are_not_asked_for() {
        let tail = tail_from(Offset(3), &log("a b +"));
        assert_eq!((tail.next_offset(), tail.fit()), (None, Fit::Unknown));
    }

    #[test]
    fn a_damaged_batch_of_the_source_is_no_difference() {
        let mut tail = tail_of("a");
        let mut batch = log("a")[0].to_vec();
        let value_at = batch.len() - 2;
        batch[value_at] = b'x';
        assert!(tail.compare(&batch).is_err());
        assert_eq!(tail.fit(), Fit::Unknown);
    }
}
