//! Finds the records of a copy that its source has compacted away.

use std::ops::Range;

use model::Offset;

use crate::Contents;

/// The maximum number of stale offset ranges that are collected before their records are removed. They take 16 MiB.
const MAX_RANGES: usize = 1 << 20;

/// Compares one replica with the source's log, in offset order. A record is *stale* if the replica has it and the
/// source has compacted it away.
#[derive(Debug, Default)]
pub struct Comparison {
    /// The contents of the source's last response.
    source: Contents,
    source_high_watermark: Option<Offset>,
    /// The offsets of the stale records, in ascending order.
    stale: Vec<Range<Offset>>,
    stale_count: u64,
}

impl Comparison {
    /// Sets the batches that were just read from the source.
    pub fn on_source(&mut self, contents: Contents, high_watermark: Offset) {
        self.source = contents;
        self.source_high_watermark = self.source_high_watermark.max(Some(high_watermark));
    }

    /// Compares the replica's next record that has a value. Returns false if the source must first be read from that
    /// offset.
    ///
    /// Only a batch beyond the offset proves that the source has compacted the record away. If the source's log ends
    /// earlier, the source has lost the record instead, and the replica must keep it.
    pub fn try_compare(&mut self, offset: Offset) -> bool {
        if self.source.end <= Some(offset) {
            return false;
        }
        if self.source.values.binary_search(&offset).is_err() {
            self.stale_count += 1;
            match self.stale.last_mut() {
                Some(last) if last.end == offset => last.end = offset.plus(1),
                _ => self.stale.push(offset..offset.plus(1)),
            }
        }
        true
    }

    /// Returns true if the stale records should be removed before the comparison goes on.
    pub fn is_full(&self) -> bool {
        self.stale.len() >= MAX_RANGES
    }

    /// Returns true if the stale records may be removed. The replica must first have copied the newer records that
    /// replaced them at the source.
    pub fn may_remove(&self, high_watermark: Offset) -> bool {
        Some(high_watermark) >= self.source_high_watermark
    }

    /// Forgets the stale records below `offset`, and returns the others.
    pub fn stale_from(&mut self, offset: Offset) -> &[Range<Offset>] {
        self.stale.retain(|offsets| offsets.end > offset);
        if let Some(first) = self.stale.first_mut() {
            first.start = first.start.max(offset);
        }
        &self.stale
    }

    /// Returns the total number of stale records that were found.
    pub fn stale_count(&self) -> u64 {
        self.stale_count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_source(values: &[i64], end: i64) -> Comparison {
        let mut comparison = Comparison::default();
        let values = values.iter().copied().map(Offset).collect();
        comparison.on_source(Contents { values, end: Some(Offset(end)) }, Offset(20));
        comparison
    }

    #[test]
    fn the_records_that_the_source_lacks_are_stale() {
        let mut comparison = with_source(&[0, 4, 6], 7);
        assert!((0..7).all(|offset| comparison.try_compare(Offset(offset))));
        assert_eq!(comparison.stale_from(Offset(2)), [Offset(2)..Offset(4), Offset(5)..Offset(6)]);
        assert_eq!(comparison.stale_from(Offset(6)), []);
        assert_eq!(comparison.stale_count(), 4);
    }

    #[test]
    fn a_record_beyond_what_the_source_has_sent_is_not_stale() {
        for mut comparison in [Comparison::default(), with_source(&[0], 1)] {
            assert!(!comparison.try_compare(Offset(1)));
            assert_eq!(comparison.stale_from(Offset(0)), []);
        }
    }

    #[test]
    fn nothing_is_removed_before_the_replica_has_all_that_the_source_had() {
        let mut comparison = with_source(&[], 5);
        comparison.on_source(Contents::default(), Offset(10));
        assert_eq!([19, 20].map(|end| comparison.may_remove(Offset(end))), [false, true]);
    }
}
