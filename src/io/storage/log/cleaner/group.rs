//! Groups neighbouring segments for compaction, so that frequent compactions do not leave many tiny segments
//! (`Cleaner.groupSegmentsBySize`).

use std::ops::Range;

use model::Offset;

/// The base offset of a segment, and the sizes of its files in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentSize {
    pub(super) base: Offset,
    pub(super) log: u64,
    pub(super) offset_index: u64,
    pub(super) time_index: u64,
}

/// Groups neighbouring segments, so that each group fits into one segment. Returns each group as a range of indexes
/// into `segments`. `end` is the offset after the last segment.
pub(super) fn groups(segments: &[SegmentSize], max_log: u64, max_index: u64, end: Offset) -> Vec<Range<usize>> {
    let mut groups = Vec::new();
    let mut current: Option<(Range<usize>, SegmentSize)> = None;
    for (at, segment) in segments.iter().enumerate() {
        let last_offset = segments.get(at + 1).map_or(end, |next| next.base).plus(-1);
        if let Some((range, sum)) = &mut current {
            let fits = sum.log + segment.log <= max_log
                && sum.offset_index + segment.offset_index <= max_index
                && sum.time_index + segment.time_index <= max_index
                // Limit the group's offset range, because indexes store relative offsets in 31 bits. Empty segments are
                // exempt.
                && (segment.log == 0 || last_offset.0 - sum.base.0 <= i64::from(i32::MAX));
            if fits {
                range.end = at + 1;
                sum.log += segment.log;
                sum.offset_index += segment.offset_index;
                sum.time_index += segment.time_index;
                continue;
            }
        }
        groups.extend(current.replace((at..at + 1, *segment)).map(|(range, _)| range));
    }
    groups.extend(current.map(|(range, _)| range));
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(base: i64, log: u64, index: u64, time: u64) -> SegmentSize {
        SegmentSize { base: Offset(base), log, offset_index: index, time_index: time }
    }

    /// Returns the end index of each group, and checks that the next group starts there.
    fn ends(segments: &[SegmentSize], max_log: u64, max_index: u64, end: Offset) -> Vec<usize> {
        let groups = groups(segments, max_log, max_index, end);
        assert!(groups.windows(2).all(|pair| pair[0].end == pair[1].start));
        groups.into_iter().map(|group| group.end).collect()
    }

    #[test]
    fn groups_respect_the_segment_size_and_the_index_size() {
        let small: Vec<SegmentSize> = (0..5).map(|n| size(n * 10, 100, 8, 12)).collect();
        assert_eq!(ends(&small, 1000, 1000, Offset(50)), [5]);
        assert_eq!(ends(&small, 299, 1000, Offset(50)), [2, 4, 5]);
        assert_eq!(ends(&small, 300, 1000, Offset(50)), [3, 5]);
        assert_eq!(ends(&small, 1000, 24, Offset(50)), [2, 4, 5], "the time index size should limit the groups");
        assert_eq!(ends(&small, 1, 1, Offset(50)), [1, 2, 3, 4, 5], "a large segment should form its own group");
        assert!(ends(&[], 1000, 1000, Offset(0)).is_empty());
    }

    #[test]
    fn groups_respect_the_range_of_relative_offsets() {
        let far = i64::from(i32::MAX);
        let two = [size(0, 1, 0, 0), size(100, 1, 0, 0)];
        assert_eq!(ends(&two, 10, 10, Offset(far + 1)), [2]);
        assert_eq!(ends(&two, 10, 10, Offset(far + 2)), [1, 2]);
        let empty = [size(0, 1, 0, 0), size(100, 0, 0, 0)];
        assert_eq!(ends(&empty, 10, 10, Offset(far + 2)), [2], "an empty segment should be exempt from the limit");
        let three = [size(0, 1, 0, 0), size(far, 0, 0, 0), size(far + 5, 1, 0, 0)];
        assert_eq!(ends(&three, 10, 10, Offset(far + 9)), [2, 3]);
    }
}
