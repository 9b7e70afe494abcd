//! The records between a share partition's start and end offsets, kept as ranges of records in the same state.

use std::collections::BTreeMap;
use std::ops::Range;

use model::Offset;

use super::record::Record;

/// The records in flight. The ranges are contiguous, and adjacent ranges have different states.
#[derive(Clone, Debug)]
pub(super) struct Window {
    /// The end (exclusive) and state of each range, by its first offset.
    ranges: BTreeMap<Offset, (Offset, Record)>,
    end: Offset,
}

impl Window {
    pub fn at(start: Offset) -> Self {
        Self { ranges: BTreeMap::new(), end: start }
    }

    /// Returns the share-partition start offset (SPSO). All records below it are acknowledged or archived.
    pub fn start(&self) -> Offset {
        self.ranges.first_key_value().map_or(self.end, |(first, _)| *first)
    }

    /// Returns the offset of the first record that was never in flight.
    pub fn end(&self) -> Offset {
        self.end
    }

    pub fn range_count(&self) -> usize {
        self.ranges.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Range<Offset>, &Record)> {
        self.ranges.iter().map(|(first, (end, record))| (*first..*end, record))
    }

    /// Returns the ranges that overlap `offsets`. The ranges are returned whole, not trimmed to `offsets`.
    pub fn overlapping(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &Record)> {
        let from = self.ranges.range(..=offsets.start).next_back().map_or(offsets.start, |(first, _)| *first);
        let ranges = self.ranges.range(from..offsets.end).map(|(first, (end, record))| (*first..*end, record));
        ranges.filter(move |(range, _)| range.end > offsets.start)
    }

    /// Extends the window to `end`, with records in the state `record`. Does nothing if the window already reaches
    /// `end`.
    pub fn extend(&mut self, end: Offset, record: Record) {
        if end <= self.end {
            return;
        }
        match self.ranges.values_mut().next_back() {
            Some((last_end, last)) if *last == record => *last_end = end,
            _ => drop(self.ranges.insert(self.end, (end, record))),
        }
        self.end = end;
    }

    /// Changes the records of `offsets` that are in the window.
    pub fn update(&mut self, offsets: Range<Offset>, mut change: impl FnMut(&mut Record)) {
        let (start, end) = (offsets.start.max(self.start()), offsets.end.min(self.end));
        if start >= end {
            return;
        }
        self.split(start);
        self.split(end);
        self.ranges.range_mut(start..end).for_each(|(_, (_, record))| change(record));
        self.join(start, end);
    }

    /// Changes all records. `change` is also told the length of each range.
    pub fn update_all(&mut self, mut change: impl FnMut(i64, &mut Record)) {
        self.ranges.iter_mut().for_each(|(first, (end, record))| change(end.0 - first.0, record));
        self.join(self.start(), self.end);
    }

    /// Moves the start offset past the leading records that are acknowledged or archived.
    pub fn advance(&mut self) {
        while let Some(first) = self.ranges.first_entry().filter(|first| first.get().1.state.is_done()) {
            first.remove();
        }
    }

    fn split(&mut self, at: Offset) {
        if let Some((_, (end, record))) = self.ranges.range_mut(..at).next_back().filter(|(_, (end, _))| *end > at) {
            let tail = (std::mem::replace(end, at), record.clone());
            self.ranges.insert(at, tail);
        }
    }

    /// Merges adjacent ranges that have the same state, if their boundary lies between `start` and `end`.
    fn join(&mut self, start: Offset, end: Offset) {
        let mut at = self.ranges.range(..start).next_back().map_or(start, |(first, _)| *first);
        while let Some((next, record)) = self.ranges.get(&at).filter(|(next, _)| *next <= end) {
            let next = *next;
            match self.ranges.get(&next) {
                Some((next_end, following)) if following == record => {
                    let next_end = *next_end;
                    self.ranges.remove(&next);
                    self.ranges.entry(at).and_modify(|(end, _)| *end = next_end);
                }
                _ => at = next,
            }
        }
    }
}
