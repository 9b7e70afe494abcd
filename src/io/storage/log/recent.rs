//! Remembers which bytes of a segment were written or verified in the last few minutes.
//!
//! A reader that is too fast to have all its batches verified gets these bytes as they are, and only the others are
//! verified. So a reader near the end of the log costs no checksums, and many readers of one range cost them once.

use std::ops::Range;

use model::Timestamp;

/// For how long bytes count as intact after they were written or verified.
const TRUSTED_MS: i64 = 4 * 60_000;
/// A stretch takes further bytes for this long. They expire with its first ones, so they are trusted for three to four
/// minutes.
const GROWS_MS: i64 = 60_000;
/// The maximum number of stretches per segment. Forgetting a stretch only means that its bytes are verified again.
const MAX_STRETCHES: usize = 32;

/// The recently written or verified parts of one segment, oldest first.
#[derive(Debug, Default)]
pub(super) struct Recent(Vec<Stretch>);

/// Whole batches that follow each other, and were all intact at the time `since` or later.
#[derive(Debug)]
struct Stretch {
    bytes: Range<u64>,
    since: Timestamp,
}

impl Stretch {
    /// Returns false if the clock was set back, because the age is then unknown.
    fn is_younger_than(&self, ms: i64, now: Timestamp) -> bool {
        (0..ms).contains(&now.ms_since(self.since))
    }

    fn touches(&self, bytes: &Range<u64>) -> bool {
        self.bytes.start <= bytes.end && bytes.start <= self.bytes.end
    }
}

impl Recent {
    /// Notes that the batches at these file positions were just written or verified.
    pub(super) fn note(&mut self, bytes: Range<u64>, now: Timestamp) {
        for stretch in self.0.iter_mut().rev() {
            if stretch.touches(&bytes) && stretch.is_younger_than(GROWS_MS, now) {
                stretch.bytes.start = stretch.bytes.start.min(bytes.start);
                stretch.bytes.end = stretch.bytes.end.max(bytes.end);
                return;
            }
        }
        self.0.retain(|stretch| stretch.is_younger_than(TRUSTED_MS, now));
        if self.0.len() == MAX_STRETCHES {
            self.0.remove(0);
        }
        self.0.push(Stretch { bytes, since: now });
    }

    /// Returns the position of the first batch among `bytes` that was not written or verified recently.
    pub(super) fn first_stale(&self, bytes: Range<u64>, now: Timestamp) -> Option<u64> {
        let mut position = bytes.start;
        while position < bytes.end {
            let covers = |it: &&Stretch| it.bytes.contains(&position) && it.is_younger_than(TRUSTED_MS, now);
            match self.0.iter().find(covers) {
                Some(stretch) => position = stretch.bytes.end,
                None => return Some(position),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(number: i64) -> Timestamp {
        Timestamp(number * 60_000)
    }

    #[test]
    fn steady_appends_do_not_keep_old_bytes_trusted() {
        let mut recent = Recent::default();
        for number in 0..10 {
            recent.note(number * 100..number * 100 + 100, minute(number.cast_signed()));
        }
        assert_eq!(recent.first_stale(600..1_000, minute(9)), None);
        assert_eq!(recent.first_stale(500..1_000, minute(9)), Some(500));
        assert_eq!(recent.first_stale(600..1_100, minute(9)), Some(1_000));
        assert_eq!(recent.0.len(), 4);
    }

    #[test]
    fn bytes_between_two_stretches_are_stale() {
        let mut recent = Recent::default();
        recent.note(200..300, minute(0));
        recent.note(0..100, minute(0));
        assert_eq!(recent.first_stale(0..300, minute(0)), Some(100));
        recent.note(100..200, minute(0));
        assert_eq!(recent.first_stale(0..300, minute(0)), None);
    }

    #[test]
    fn nothing_is_trusted_after_the_clock_was_set_back() {
        let mut recent = Recent::default();
        recent.note(0..100, minute(60));
        assert_eq!(recent.first_stale(0..100, minute(59)), Some(0));
    }

    #[test]
    fn scattered_reads_take_bounded_memory() {
        let mut recent = Recent::default();
        for number in 0..1_000 {
            recent.note(number * 100..number * 100 + 50, minute(0));
        }
        assert_eq!(recent.0.len(), MAX_STRETCHES);
    }
}
