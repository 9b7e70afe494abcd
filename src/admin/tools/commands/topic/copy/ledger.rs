//! Translates offsets of the source into offsets of the target.
//!
//! An offset becomes that of the first copied record at or after it. The records of a partition are acknowledged in the
//! order in which they were read. So it is enough to note that this record was, say, the 400th to be read, and to take
//! the offset of the 400th that is acknowledged. That holds even while other producers write to the target.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use client::producer::Written;

/// The translations for one topic.
#[derive(Debug, Default)]
pub struct Ledger {
    partitions: BTreeMap<i32, Partition>,
}

#[derive(Debug, Default)]
struct Partition {
    /// The source offsets that the read has not passed yet.
    ahead: BTreeSet<i64>,
    /// The source offsets that wait for an acknowledgement, each with the index of its record among those read.
    passed: VecDeque<(i64, i64)>,
    translated: BTreeMap<i64, i64>,
    records_read: i64,
    records_written: i64,
    /// The target's offset after the last record that was written.
    end: Option<i64>,
}

impl Ledger {
    /// Asks for the translation of an offset. Call it before the first record is read.
    pub fn watch(&mut self, partition: i32, offset: i64) {
        self.partitions.entry(partition).or_default().ahead.insert(offset);
    }

    /// Notes the source offsets of the next records that will be sent.
    pub fn note_read(&mut self, partition: i32, offsets: &[Range<i64>]) {
        let Some(partition) = self.partitions.get_mut(&partition) else { return };
        for run in offsets {
            while let Some(&offset) = partition.ahead.first()
                && offset < run.end
            {
                partition.ahead.remove(&offset);
                partition.passed.push_back((offset, partition.records_read + (offset - run.start).max(0)));
            }
            partition.records_read += run.end - run.start;
        }
    }

    /// Notes a batch that the target has acknowledged.
    pub fn note_written(&mut self, batch: Written) {
        let Some(partition) = self.partitions.get_mut(&batch.partition) else { return };
        let first_index = partition.records_written;
        partition.records_written += batch.records as i64;
        // A leader that recognizes a very late retry no longer knows its offset, and answers with -1.
        let at = |index: i64| if batch.first_offset < 0 { -1 } else { batch.first_offset + index - first_index };
        while let Some(&(offset, index)) = partition.passed.front()
            && index < partition.records_written
        {
            partition.passed.pop_front();
            partition.translated.insert(offset, at(index));
        }
        partition.end = Some(at(partition.records_written));
    }

    /// Returns the translation of a watched offset, after all records were written. `old_end` is the end of the
    /// target's partition before the copy. Returns `None` if a leader has not told the offset.
    pub fn translate(&self, partition: i32, offset: i64, old_end: i64) -> Option<i64> {
        let partition = self.partitions.get(&partition)?;
        let translated = partition.translated.get(&offset).copied().or(partition.end).unwrap_or(old_end);
        if translated < 0 { None } else { Some(translated) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_becomes_that_of_the_next_copied_record_or_the_end() {
        let offsets = [0, 10, 11, 12, 20, 21, 22, 99];
        let mut ledger = Ledger::default();
        offsets.iter().for_each(|offset| ledger.watch(0, *offset));
        ledger.watch(1, 5);
        ledger.note_read(0, &[10..12, 20..22]);
        // The batch was split, and another producer has written 50 records between the parts.
        for (records, first_offset) in [(3, 100), (1, 153)] {
            ledger.note_written(Written { partition: 0, records, first_offset, max_timestamp: model::Timestamp(0) });
        }
        let translated = offsets.map(|offset| ledger.translate(0, offset, 100).unwrap());
        assert_eq!(translated, [100, 100, 101, 102, 102, 153, 154, 154]);
        assert_eq!(ledger.translate(1, 5, 7), Some(7));
    }
}
