//! Precomputed rates, for dashboards that expect a gauge instead of deriving the rate from a counter.

use std::time::Duration;

use host::clock::{Instant, monotonic};
use parking_lot::Mutex;

/// Shortest time over which a rate is averaged.
const MIN_INTERVAL: Duration = Duration::from_secs(10);

/// The per-second increase of a counter between two scrapes that are at least `MIN_INTERVAL` apart.
#[derive(Default)]
pub struct Rate(Mutex<Option<Measured>>);

#[derive(Clone, Copy)]
struct Measured {
    at: Instant,
    total: f64,
    per_second: f64,
}

/// The rates of a node.
#[derive(Default)]
pub struct Rates {
    /// Busy seconds per second, as a mean of the runtime's worker threads.
    pub busy: Rate,
    /// Metadata log records per second.
    pub metadata_records: Rate,
    /// Metadata log commits per second.
    pub commits: Rate,
    /// Time spent on metadata log commits, in milliseconds per second.
    pub commit_ms: Rate,
}

impl Rate {
    /// Returns the rate over the last complete window, given the counter's current `total`. A window lasts at least 10
    /// seconds. The rate is 0 until the first window ends.
    pub fn update(&self, total: f64) -> f64 {
        self.update_at(monotonic(), total)
    }

    fn update_at(&self, now: Instant, total: f64) -> f64 {
        let mut last = self.0.lock();
        let before = *last.get_or_insert(Measured { at: now, total, per_second: 0.0 });
        let passed = now.duration_since(before.at);
        if passed < MIN_INTERVAL {
            return before.per_second;
        }
        let per_second = (total - before.total).max(0.0) / passed.as_secs_f64();
        *last = Some(Measured { at: now, total, per_second });
        per_second
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_covers_the_last_complete_interval() {
        let (rate, start) = (Rate::default(), monotonic());
        assert_eq!(rate.update_at(start, 100.0), 0.0);
        assert_eq!(rate.update_at(start.plus_ms(5_000), 200.0), 0.0);
        assert_eq!(rate.update_at(start.plus_ms(20_000), 300.0), 10.0);
        assert_eq!(rate.update_at(start.plus_ms(21_000), 900.0), 10.0);
    }
}
