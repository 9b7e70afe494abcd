//! Decides which offset a mirror commits for a group in this cluster.

use std::ops::Range;

/// What is known of a group's offset in one partition.
#[derive(Clone, Copy, Debug)]
pub struct GroupOffset {
    /// The offset at the source.
    pub at_source: i64,
    /// The end of the copy.
    pub end: i64,
    /// The offset in this cluster.
    pub here: Option<i64>,
    /// True if the offset in this cluster is known to have been committed by the mirror. Any other offset may be a
    /// consumer's. It must not be moved back, or the consumer would read records again.
    pub is_copy: bool,
}

/// What to do with a group's offset in this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetStep {
    /// Commit this offset.
    Commit(i64),
    /// The offset already has this value, which is the right one.
    Equal(i64),
    /// Keep the offset. It is not ahead of the source's.
    Keep,
    /// Keep the offset, and warn the operator that it is ahead of the source's.
    KeepAhead,
}

impl GroupOffset {
    /// Decides what to do. The wanted offset is the source's, capped at the end of the copy.
    pub fn step(self) -> OffsetStep {
        if self.at_source < 0 {
            return OffsetStep::Keep;
        }
        let wanted = self.at_source.min(self.end);
        match self.here {
            None => OffsetStep::Commit(wanted),
            Some(here) if here < wanted => OffsetStep::Commit(wanted),
            Some(here) if here == wanted => OffsetStep::Equal(wanted),
            Some(here) if here <= self.at_source => OffsetStep::Keep,
            Some(_) if self.is_copy => OffsetStep::Commit(wanted),
            Some(_) => OffsetStep::KeepAhead,
        }
    }
}

/// Returns the parts of `ranges` that lie within `bounds`, in order, and joined where they touch.
pub fn joined_within(mut ranges: Vec<Range<i64>>, bounds: &Range<i64>) -> Vec<Range<i64>> {
    ranges.sort_by_key(|range| range.start);
    let mut joined = Vec::<Range<i64>>::new();
    for range in ranges {
        let range = range.start.max(bounds.start)..range.end.min(bounds.end);
        if range.is_empty() {
            continue;
        }
        match joined.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => joined.push(range),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::OffsetStep::*;
    use super::*;

    #[test]
    fn ranges_are_cut_to_the_bounds_and_joined() {
        assert_eq!(joined_within(vec![8..20, 0..4, 30..31, 4..6, 9..10, 0..1], &(2..12)), [2..6, 8..12]);
    }

    #[test]
    fn an_offset_stays_within_the_copy_and_only_a_copied_one_is_set_back() {
        for (at_source, here, is_copy, expected) in [
            (5, None, false, Commit(5)),
            (12, None, false, Commit(9)),
            (-1, None, false, Keep),
            (8, Some(7), false, Commit(8)),
            (7, Some(7), false, Equal(7)),
            (12, Some(10), true, Keep),
            (5, Some(7), false, KeepAhead),
            (5, Some(7), true, Commit(5)),
        ] {
            let offset = GroupOffset { at_source, end: 9, here, is_copy };
            assert_eq!(offset.step(), expected, "{offset:?}");
        }
    }
}
