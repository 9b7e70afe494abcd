//! The range of a log that can be compacted, and whether a compaction is due (`LogCleanerManager.cleanableOffsets`,
//! `LogToClean`).

use std::io;
use std::ops::Range;

use model::{Offset, Timestamp};

/// The parts of a log's state that determine what can be compacted.
#[derive(Clone, Debug)]
pub(super) struct LogState {
    /// Base offset and size in bytes of each segment; the last one is the active segment.
    pub(super) segments: Vec<(Offset, u64)>,
    /// The cleaner checkpoint.
    pub(super) checkpoint: Option<Offset>,
    pub(super) start: Offset,
    pub(super) end: Offset,
    pub(super) last_stable: Offset,
    pub(super) min_lag_ms: i64,
    pub(super) max_lag_ms: i64,
    pub(super) now: Timestamp,
}

/// The part of a log that may be compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanableRange {
    /// The first dirty offset. The records below it have already been compacted.
    pub first_dirty: Offset,
    /// The base offset of the first segment that must not be compacted yet.
    pub first_uncleanable: Offset,
    /// Size of the segments that start below the first dirty offset.
    pub clean_bytes: u64,
    /// Size of the dirty segments that can be compacted.
    pub cleanable_bytes: u64,
    /// True if some dirty records are older than `max.compaction.lag.ms`.
    pub is_overdue: bool,
    /// The log's generation when this range was computed. The generation is a counter that is raised to abort
    /// compactions, for example on truncation. The range is valid only while the counter has this value.
    pub(in crate::log) generation: u64,
}

impl CleanableRange {
    /// The dirty ratio, from 0 to 1.
    pub fn ratio(&self) -> f64 {
        match self.clean_bytes + self.cleanable_bytes {
            0 => 0.0,
            total => self.cleanable_bytes as f64 / total as f64,
        }
    }

    /// Returns whether a compaction is due, for this `min.cleanable.dirty.ratio`.
    pub fn is_due(&self, min_ratio: f64) -> bool {
        self.cleanable_bytes > 0 && (self.is_overdue || self.ratio() > min_ratio)
    }
}

impl LogState {
    /// Returns the range that can be compacted. Both callbacks take an index into `segments`, and are called only if
    /// needed. `newest` returns that segment's largest timestamp, and `first` returns the timestamp of its first batch.
    pub(super) fn cleanable_range(
        &self,
        newest: impl Fn(usize) -> io::Result<Timestamp>,
        first: impl Fn(usize) -> io::Result<Option<Timestamp>>,
    ) -> io::Result<CleanableRange> {
        let checkpoint = self.checkpoint.unwrap_or(self.start);
        // Ignore a checkpoint outside of the log: the log was truncated, or its start offset has advanced.
        let first_dirty = if (self.start..=self.end).contains(&checkpoint) { checkpoint } else { self.start };
        let active = self.segments.last().map_or(self.start, |(base, _)| *base);
        let dirty = self.between(first_dirty, active);
        let mut limit = self.last_stable.min(active);
        if self.min_lag_ms > 0 {
            for at in dirty.clone() {
                if newest(at)? > self.now.plus_ms(-self.min_lag_ms) {
                    limit = limit.min(self.base(at));
                    break;
                }
            }
        }
        let limit = limit.max(first_dirty);
        let mut is_overdue = false;
        // Records older than `cutoff` are overdue. By default the maximum lag is unlimited, which makes `cutoff`
        // negative. No record can be overdue then, so skip reading the timestamps.
        let cutoff = self.now.plus_ms(self.max_lag_ms.max(0).saturating_neg());
        if cutoff > Timestamp(0) {
            for at in dirty {
                is_overdue |= first(at)?.is_some_and(|first| first > Timestamp(0) && first < cutoff);
            }
        }
        // Only whole segments are compacted, so the segment that contains `limit` is left out.
        let first_uncleanable = match self.between(limit, active) {
            rest if rest.is_empty() => active,
            rest => self.base(rest.start),
        };
        let bytes =
            |range: Range<usize>| self.segments.get(range).unwrap_or_default().iter().map(|(_, size)| size).sum();
        Ok(CleanableRange {
            first_dirty,
            first_uncleanable,
            clean_bytes: bytes(0..self.segments.partition_point(|(base, _)| *base < first_dirty)),
            cleanable_bytes: bytes(self.between(first_dirty, first_uncleanable)),
            is_overdue,
            generation: 0,
        })
    }

    fn base(&self, at: usize) -> Offset {
        self.segments.get(at).map_or(self.end, |(base, _)| *base)
    }

    /// Returns the indexes of the segments that overlap the offset range `from..to`.
    fn between(&self, from: Offset, to: Offset) -> Range<usize> {
        if from >= to {
            return 0..0;
        }
        let first = self.segments.partition_point(|(base, _)| *base <= from).saturating_sub(1);
        first..self.segments.partition_point(|(base, _)| *base < to).max(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Segments at 0, 10, 20 and 30 with 100 bytes each, the last one active. The timestamps of segment `n` start at
    /// `n` seconds.
    fn state() -> LogState {
        LogState {
            segments: (0..4).map(|n| (Offset(n * 10), 100)).collect(),
            checkpoint: None,
            start: Offset(0),
            end: Offset(35),
            last_stable: Offset(35),
            min_lag_ms: 0,
            max_lag_ms: i64::MAX,
            now: Timestamp(10_000),
        }
    }

    /// Returns the first dirty and first uncleanable offsets, the clean and cleanable bytes, and `is_overdue`.
    fn range_of(state: &LogState) -> (i64, i64, u64, u64, bool) {
        let newest = |at: usize| Ok(Timestamp(at as i64 * 1000 + 999));
        let first = |at: usize| Ok(Some(Timestamp(at as i64 * 1000)));
        let c = state.cleanable_range(newest, first).unwrap();
        (c.first_dirty.0, c.first_uncleanable.0, c.clean_bytes, c.cleanable_bytes, c.is_overdue)
    }

    #[test]
    fn a_new_log_is_dirty_up_to_the_active_segment() {
        assert_eq!(range_of(&state()), (0, 30, 0, 300, false));
        assert_eq!(range_of(&LogState { segments: vec![(Offset(0), 100)], ..state() }), (0, 0, 0, 0, false));
        assert_eq!(range_of(&LogState { start: Offset(12), ..state() }), (12, 30, 200, 200, false));
    }

    #[test]
    fn segments_below_the_cleaner_checkpoint_are_clean() {
        let at = |offset| LogState { checkpoint: Some(Offset(offset)), ..state() };
        assert_eq!(range_of(&at(20)), (20, 30, 200, 100, false));
        assert_eq!(range_of(&at(25)), (25, 30, 300, 100, false), "a partly dirty segment should count in both sizes");
        assert_eq!(range_of(&at(30)), (30, 30, 300, 0, false));
        assert_eq!(range_of(&at(33)), (33, 30, 400, 0, false));
        assert_eq!(range_of(&at(36)), (0, 30, 0, 300, false), "a checkpoint after the log end should be ignored");
        assert_eq!(
            range_of(&LogState { start: Offset(10), ..at(5) }),
            (10, 30, 100, 200, false),
            "a checkpoint before the log start should be ignored"
        );
    }

    #[test]
    fn only_whole_segments_below_the_last_stable_offset_are_cleanable() {
        let stable = |offset| LogState { last_stable: Offset(offset), ..state() };
        assert_eq!(range_of(&stable(29)), (0, 20, 0, 200, false), "only whole segments should be cleanable");
        assert_eq!(range_of(&stable(20)), (0, 20, 0, 200, false));
        assert_eq!(range_of(&stable(3)), (0, 0, 0, 0, false));
        let after_stable = LogState { checkpoint: Some(Offset(20)), ..stable(3) };
        assert_eq!(range_of(&after_stable), (20, 20, 200, 0, false));
    }

    #[test]
    fn the_min_lag_excludes_new_segments_and_the_max_lag_makes_old_ones_overdue() {
        let min = |lag| LogState { min_lag_ms: lag, ..state() };
        assert_eq!(range_of(&min(7_001)), (0, 30, 0, 300, false));
        assert_eq!(range_of(&min(7_002)), (0, 20, 0, 200, false), "the segment with timestamp 2999 should be too new");
        assert_eq!(range_of(&min(20_000)), (0, 0, 0, 0, false));
        let max = |lag| LogState { max_lag_ms: lag, checkpoint: Some(Offset(10)), ..state() };
        assert_eq!(range_of(&max(8_999)), (10, 30, 100, 200, true));
        assert_eq!(range_of(&max(9_000)), (10, 30, 100, 200, false));
    }

    #[test]
    fn a_compaction_is_due_by_dirty_ratio_or_when_overdue() {
        let half_dirty = CleanableRange {
            first_dirty: Offset(10),
            first_uncleanable: Offset(20),
            clean_bytes: 100,
            cleanable_bytes: 100,
            is_overdue: false,
            generation: 0,
        };
        assert!(half_dirty.is_due(0.49) && !half_dirty.is_due(0.5));
        assert!(CleanableRange { is_overdue: true, ..half_dirty }.is_due(0.9));
        assert!(!CleanableRange { cleanable_bytes: 0, is_overdue: true, ..half_dirty }.is_due(0.0));
        assert_eq!(CleanableRange { clean_bytes: 0, cleanable_bytes: 0, ..half_dirty }.ratio(), 0.0);
    }
}
