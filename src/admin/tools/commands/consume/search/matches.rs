//! The matches that make a page: a limited number, without a gap in any partition.

use std::collections::BTreeMap;

use bytes::Bytes;
use sorting::Order as _;

use super::{FoundHeader, FoundRecord};

/// The most memory that the matches of a page may take. A single match may exceed it.
const MAX_BYTES: usize = 16 << 20;

/// Collects the matches that are nearest to the origin of a search.
pub struct Matches {
    limit: usize,
    /// 1 for a forward search, -1 for a backward one. Multiplying an offset or a timestamp by it gives a *distance*: a
    /// number that grows as the record gets further from where the search starts.
    sign: i64,
    /// The matches of each partition that has any, by distance.
    kept: BTreeMap<i32, BTreeMap<i64, FoundRecord>>,
    count: usize,
    bytes: usize,
    /// For each partition, the position of the first match that did not fit on the page. That match and those beyond it
    /// are left for the next page. A position is an offset multiplied by `sign`.
    dropped: BTreeMap<i32, i64>,
    /// For each partition, the position and the timestamp of the furthest record that was read, match or not.
    edges: BTreeMap<i32, (i64, i64)>,
}

impl Matches {
    pub fn new(limit: usize, is_forward: bool) -> Self {
        Self {
            limit,
            sign: if is_forward { 1 } else { -1 },
            kept: BTreeMap::new(),
            count: 0,
            bytes: 0,
            dropped: BTreeMap::new(),
            edges: BTreeMap::new(),
        }
    }

    fn is_full(&self) -> bool {
        self.count >= self.limit || !self.dropped.is_empty()
    }

    /// Notes how far a partition has been read.
    pub fn note_read(&mut self, partition: i32, offset: i64, timestamp_ms: i64) {
        let read = (offset * self.sign, timestamp_ms);
        let edge = self.edges.entry(partition).or_insert(read);
        *edge = read.max(*edge);
    }

    /// Returns true if reading more of a partition would not change the page. For example, a page is full with
    /// yesterday's matches from partition 1, but partition 0 has been read back only to this morning. Then we are not
    /// done with partition 0, because its next matches would take the place of yesterday's.
    pub fn is_done_with(&self, partition: i32) -> bool {
        if self.dropped.contains_key(&partition) {
            return true;
        }
        let (Some((_, edge_ms)), Some(furthest)) = (self.edges.get(&partition), self.furthest()) else { return false };
        self.is_full() && edge_ms.saturating_mul(self.sign) >= furthest.timestamp_ms.saturating_mul(self.sign)
    }

    /// Returns false if a match between this one and the origin was dropped.
    pub fn may_take(&self, partition: i32, offset: i64) -> bool {
        self.dropped.get(&partition).is_none_or(|dropped| offset * self.sign < *dropped)
    }

    /// Adds a match, unless it is there already.
    pub fn add(&mut self, record: FoundRecord) {
        let bytes = size(&record);
        if self.kept.entry(record.partition).or_default().insert(record.offset * self.sign, record).is_none() {
            self.count += 1;
            self.bytes += bytes;
        }
        while self.count > self.limit || (self.bytes > MAX_BYTES && self.count > 1) {
            self.drop_furthest();
        }
    }

    /// Looks at the last match of each partition, and returns the one whose timestamp is furthest from the origin.
    fn furthest(&self) -> Option<&FoundRecord> {
        let lasts = self.kept.values().filter_map(|records| records.values().next_back());
        lasts.max_by_key(|it| (it.timestamp_ms.saturating_mul(self.sign), it.offset * self.sign))
    }

    fn drop_furthest(&mut self) {
        if let Some((partition, distance)) = self.furthest().map(|it| (it.partition, it.offset * self.sign)) {
            self.dropped.insert(partition, distance);
            self.remove_from(partition, distance);
        }
    }

    /// Decides where the page ends in a partition that was read completely up to the offset `reached`, and drops the
    /// matches beyond that end. Returns the offset at which the next page starts.
    pub fn end_at(&mut self, partition: i32, reached: i64) -> i64 {
        // A backward page starts below its origin, so the record at `reached` belongs to this page.
        let shift = i64::from(self.sign < 0);
        let unread = reached * self.sign + shift;
        let end = self.dropped.get(&partition).map_or(unread, |dropped| unread.min(*dropped));
        self.remove_from(partition, end);
        (end - shift) * self.sign
    }

    fn remove_from(&mut self, partition: i32, distance: i64) {
        let Some(records) = self.kept.get_mut(&partition) else { return };
        let removed = records.split_off(&distance);
        self.count -= removed.len();
        self.bytes -= removed.values().map(size).sum::<usize>();
        if records.is_empty() {
            self.kept.remove(&partition);
        }
    }

    /// Merges the partitions by timestamp. Each stays in the order of its offsets.
    pub fn into_newest_first(self) -> Vec<FoundRecord> {
        let mut partitions: Vec<Vec<FoundRecord>> =
            self.kept.into_values().map(|it| it.into_values().collect()).collect();
        partitions.iter_mut().for_each(|records| records.order_by_key(|record| record.offset));
        let mut merged = Vec::with_capacity(self.count);
        let newest = |records: &&mut Vec<FoundRecord>| records.last().map(|it| (it.timestamp_ms, it.offset));
        while let Some(record) = partitions.iter_mut().max_by_key(newest).and_then(Vec::pop) {
            merged.push(record);
        }
        merged
    }
}

fn size(record: &FoundRecord) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|it| size_of::<FoundHeader>() + it.name.len() + length(&it.value));
    length(&record.key) + length(&record.value) + headers.chain(record.schema_headers.iter().map(length)).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(partition: i32, offset: i64, timestamp_ms: i64) -> FoundRecord {
        FoundRecord { partition, offset, timestamp_ms, ..FoundRecord::default() }
    }

    #[test]
    fn large_records_end_a_page_early_and_count_once() {
        let (mut matches, value) = (Matches::new(50, false), Bytes::from(vec![0; MAX_BYTES / 2]));
        for offset in [0, 1, 2, 1, 2] {
            matches.add(FoundRecord { value: Some(value.clone()), ..record(0, offset, 0) });
        }
        assert!(matches.is_full());
        assert_eq!((matches.end_at(0, 0), matches.into_newest_first().len()), (1, 2));
    }

    #[test]
    fn a_page_has_no_gap_whatever_the_timestamps() {
        // Offset 0 of partition 0 has the newest timestamp, but it is the furthest from the end.
        let mut matches = Matches::new(3, false);
        for found in [record(0, 0, 99), record(0, 1, 1), record(0, 2, 50), record(1, 0, 10), record(1, 1, 60)] {
            if matches.may_take(found.partition, found.offset) {
                matches.add(found);
            }
        }
        assert_eq!([matches.end_at(0, 0), matches.end_at(1, 0)], [0, 2]);
        assert_eq!(matches.into_newest_first(), [record(0, 2, 50), record(0, 1, 1), record(0, 0, 99)]);
    }

    #[test]
    fn matches_of_a_window_that_was_not_read_to_its_end_are_left_for_the_next_page() {
        for (is_forward, reached, kept) in [(false, 10, 10), (true, 10, 9)] {
            let mut matches = Matches::new(5, is_forward);
            [9, 10].into_iter().for_each(|offset| matches.add(record(0, offset, 0)));
            assert_eq!(matches.end_at(0, reached), reached);
            assert_eq!(matches.into_newest_first(), [record(0, kept, 0)]);
        }
    }
}
