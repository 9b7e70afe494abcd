//! A distribution of durations (Kafka's `Histogram`).

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use crate::Counter;

/// The reported quantiles, each with the label that metrics exporters for Apache Kafka give it.
pub const QUANTILES: [(&str, f64); 6] =
    [("0.50", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

/// The number of buckets between one power of two and the next. Quantiles are overestimated by at most 1/16.
const BUCKETS_PER_POWER: u32 = 16;
/// Durations of 2^27 microseconds (134 seconds) or more share one bucket.
const MAX_POWER: u32 = 27;
const BUCKETS: usize = ((MAX_POWER - 3) * BUCKETS_PER_POWER + 1) as usize;

/// A histogram that many threads record into. Count and sum are cumulative. The quantiles cover the current and the
/// previous window; [`Histogram::forget`] starts a new window.
#[derive(Debug)]
pub struct Histogram {
    count: Counter,
    sum_us: Counter,
    /// The buckets of the current and the previous window.
    recent: [Box<[AtomicU32; BUCKETS]>; 2],
    /// The index of the current window in `recent`: false for 0, true for 1.
    current: AtomicBool,
}

/// A snapshot of a histogram, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Summary {
    /// The number of durations recorded since the node started.
    pub count: u64,
    /// Their sum.
    pub sum_ms: f64,
    /// The [`QUANTILES`] over the current and the previous window; 0 if both are empty.
    pub quantiles_ms: [f64; QUANTILES.len()],
}

impl Default for Histogram {
    fn default() -> Self {
        let buckets = || Box::new([const { AtomicU32::new(0) }; BUCKETS]);
        Self {
            count: Counter::default(),
            sum_us: Counter::default(),
            recent: [buckets(), buckets()],
            current: AtomicBool::new(false),
        }
    }
}

impl Histogram {
    /// Records a duration.
    pub fn record(&self, duration: Duration) {
        let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        self.count.increment();
        self.sum_us.add(us);
        self.recent[usize::from(self.current.load(Relaxed))][bucket(us)].fetch_add(1, Relaxed);
    }

    /// Returns the count, the sum and the quantiles.
    pub fn summary(&self) -> Summary {
        let counts: Vec<u64> = (0..BUCKETS)
            .map(|at| self.recent.iter().map(|buckets| u64::from(buckets[at].load(Relaxed))).sum())
            .collect();
        let total: u64 = counts.iter().sum();
        let quantile = |quantile: f64| {
            // Compute the rank of the quantile, counting from 1, and find the bucket that holds that rank.
            let rank = ((total as f64 * quantile).ceil() as u64).max(1);
            let mut seen = 0;
            let at = counts.iter().position(|count| {
                seen += count;
                seen >= rank
            });
            at.map_or(0.0, |at| upper_bound_us(at) as f64 / 1_000.0)
        };
        Summary {
            count: self.count.get(),
            sum_ms: self.sum_us.get() as f64 / 1_000.0,
            quantiles_ms: QUANTILES.map(|(_, it)| if total == 0 { 0.0 } else { quantile(it) }),
        }
    }

    /// Starts a new window, and drops the oldest one from the quantiles.
    pub fn forget(&self) {
        let next = !self.current.load(Relaxed);
        self.recent[usize::from(next)].iter().for_each(|bucket| bucket.store(0, Relaxed));
        self.current.store(next, Relaxed);
    }
}

/// Returns the bucket of a duration. Each value below 16 has its own bucket. For larger values, the range from one
/// power of two to the next is split into 16 buckets.
fn bucket(us: u64) -> usize {
    if us < u64::from(BUCKETS_PER_POWER) {
        return us as usize;
    }
    let power = us.ilog2();
    if power >= MAX_POWER {
        return BUCKETS - 1;
    }
    let within = (us >> (power - 4)) as u32 - BUCKETS_PER_POWER;
    ((power - 3) * BUCKETS_PER_POWER + within) as usize
}

/// Returns the largest duration of a bucket.
fn upper_bound_us(bucket: usize) -> u64 {
    let bucket = bucket as u64;
    let per_power = u64::from(BUCKETS_PER_POWER);
    if bucket < per_power {
        return bucket;
    }
    let (power, within) = (bucket / per_power + 3, bucket % per_power);
    ((per_power + within + 1) << (power - 4)) - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_overestimates_by_at_most_a_sixteenth() {
        let mut last = 0;
        for us in (0..5_000).chain((5_000..200_000_000).step_by(9_973)) {
            let at = bucket(us);
            assert!(at >= last && at < BUCKETS, "{us}");
            last = at;
            if us < 1 << MAX_POWER {
                let bound = upper_bound_us(at);
                assert!(us <= bound && bound - us <= us / 16, "{us} is counted as {bound}");
            }
        }
    }

    #[test]
    fn quantiles_are_those_of_recent_durations() {
        let histogram = Histogram::default();
        assert_eq!(histogram.summary(), Summary::default());
        for ms in 1..=100 {
            histogram.record(Duration::from_millis(ms));
        }
        let summary = histogram.summary();
        assert_eq!((summary.count, summary.sum_ms), (100, 5_050.0));
        let [median, .., p99, p999] = summary.quantiles_ms;
        assert!((50.0..54.0).contains(&median) && (99.0..106.0).contains(&p99) && p999 >= 100.0, "{summary:?}");
        histogram.forget();
        histogram.record(Duration::from_millis(1));
        assert!(histogram.summary().quantiles_ms[0] > 40.0, "the previous window should still count");
        histogram.forget();
        let summary = histogram.summary();
        assert!(summary.quantiles_ms[5] < 1.1, "{summary:?}");
        assert_eq!(summary.count, 101);
    }
}
