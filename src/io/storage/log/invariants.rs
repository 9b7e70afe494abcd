//! The invariants of a log, as debug assertions.

use super::{Log, Writer};

impl Log {
    /// Checks the log after a change has succeeded, in constant time. The caller holds the writer lock, so only the
    /// high watermark can move meanwhile, and only upwards.
    pub(super) fn assert_invariants(&self, _locked: &Writer) {
        if !cfg!(debug_assertions) {
            return;
        }
        let (start, stable) = (self.start_offset(), self.last_stable_offset());
        let (high_watermark, log_end) = (self.high_watermark(), self.view.end());
        let end = log_end.end;
        debug_assert!(start <= end, "the log start offset {start} should not pass the log end offset {end}");
        debug_assert!(
            high_watermark <= end,
            "the high watermark {high_watermark} should not pass the log end offset {end}"
        );
        let local_start = self.local_start_offset();
        debug_assert!(
            local_start <= high_watermark,
            "the local log start offset {local_start} should not pass the high watermark {high_watermark}"
        );
        debug_assert!(
            (start..=high_watermark).contains(&stable),
            "the last stable offset {stable} should lie between the log start offset {start} and the high watermark \
             {high_watermark}"
        );
        let producers = self.producers.lock();
        debug_assert_eq!(
            self.producers.first_unstable(),
            producers.first_unstable_offset().map_or(i64::MAX, |offset| offset.0),
            "readers should see the first unstable offset of the producer state"
        );
        debug_assert_eq!(
            (self.view.active().base, self.view.active().size()),
            (log_end.base, log_end.size),
            "the log should end where its active segment ends"
        );
    }
}
