//! Decides when a task that retries logs what it is waiting for.

use std::collections::BTreeSet;

use host::clock::{self, Instant};

/// A wait is reported once it has lasted this long. Shorter waits are normal during an election or a restart.
const PATIENCE_MS: u64 = 3_000;
/// Maximum number of reasons that are reported for one wait.
const MAX_REASONS: usize = 8;

/// A wait that is reported once it has lasted for three seconds, and again whenever it has a new reason.
#[derive(Debug, Default)]
pub struct LastingWait {
    since: Option<Instant>,
    reported: BTreeSet<String>,
}

impl LastingWait {
    /// Records that an attempt has failed. Returns true if the caller should log the reason.
    pub fn should_report(&mut self, reason: &str) -> bool {
        let has_lasted = self.since.get_or_insert_with(clock::monotonic).elapsed_ms() >= PATIENCE_MS;
        has_lasted && self.is_new(reason)
    }

    /// As [`LastingWait::should_report`], but the first failure is reported at once.
    pub fn should_report_at_once(&mut self, reason: &str) -> bool {
        let is_first = self.since.is_none();
        self.should_report(reason) || is_first && self.is_new(reason)
    }

    fn is_new(&mut self, reason: &str) -> bool {
        self.reported.len() < MAX_REASONS && self.reported.insert(reason.to_owned())
    }

    /// Ends the wait. Returns true if it was reported, so that the caller should log its end too.
    pub fn end(&mut self) -> bool {
        !std::mem::take(self).reported.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_reason_of_a_wait_that_lasts_is_reported_once() {
        let mut wait = LastingWait::default();
        assert!(!wait.should_report("refused") && !wait.end());
        assert!(wait.should_report_at_once("refused") && !wait.should_report_at_once("no such name"));
        host::task::sleep_until(clock::monotonic().plus_ms(PATIENCE_MS)).await;
        let reported = ["refused", "no such name", "no such name", "refused"].map(|it| wait.should_report(it));
        assert_eq!(reported, [false, true, false, false]);
        assert!(wait.end() && !wait.should_report("another"));
    }
}
