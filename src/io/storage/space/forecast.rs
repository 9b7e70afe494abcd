//! Predicts when a file system will be full, from how its free space has changed. Does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use model::Timestamp;

const SAMPLE_MS: i64 = 10_000;
/// The time spans over which the rate of growth is measured. A short span detects a sudden burst early. A long span
/// covers several runs of retention, so it shows the net growth.
const SPANS_MS: [i64; 4] = [30_000, 300_000, 1_200_000, LONGEST_SPAN_MS];
const LONGEST_SPAN_MS: i64 = 3_600_000;
/// A rate is extrapolated into the future for at most this many times its span.
const REACH: f64 = 12.0;

#[derive(Debug, Default)]
pub(super) struct Forecast {
    /// Uptimes and balances, oldest first.
    samples: VecDeque<(Timestamp, i64)>,
}

impl Forecast {
    /// Notes the balance. Returns the time until it falls to `mark`, unless that is too far off to tell.
    pub fn update(&mut self, now: Timestamp, balance: i64, mark: i64) -> Option<Duration> {
        if self.samples.back().is_none_or(|(at, _)| now.ms_since(*at) >= SAMPLE_MS) {
            self.samples.push_back((now, balance));
        }
        while self.samples.get(1).is_some_and(|(at, _)| now.ms_since(*at) >= LONGEST_SPAN_MS) {
            self.samples.pop_front();
        }
        SPANS_MS.into_iter().filter_map(|span_ms| self.over(span_ms, now, balance, mark)).min()
    }

    fn over(&self, span_ms: i64, now: Timestamp, balance: i64, mark: i64) -> Option<Duration> {
        let (at, earlier) = *self.samples.iter().rev().find(|(at, _)| now.ms_since(*at) >= span_ms)?;
        if earlier <= balance {
            return None;
        }
        let spans_left = (balance - mark).max(0) as f64 / (earlier - balance) as f64;
        if spans_left > REACH {
            return None;
        }
        Some(Duration::from_millis((spans_left * now.ms_since(at) as f64) as u64))
    }
}
