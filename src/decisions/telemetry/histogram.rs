//! A distribution of durations (Kafka's `Histogram`).

use std::time::Duration;

/// The reported quantiles and their labels. Metrics exporters for Apache Kafka use the same labels.
pub const QUANTILES: [(&str, f64); 6] =
    [("0.50", 0.5), ("0.75", 0.75), ("0.95", 0.95), ("0.98", 0.98), ("0.99", 0.99), ("0.999", 0.999)];

/// The number of buckets between one power of two and the next. Quantiles are overestimated by at most 1/16.
const BUCKETS_PER_POWER: u32 = 16;
/// Durations of 2^27 microseconds (134 seconds) or more share one bucket.
const MAX_POWER: u32 = 27;
const BUCKETS: usize = ((MAX_POWER - 3) * BUCKETS_PER_POWER + 1) as usize;

/// A histogram of durations. Count and sum are cumulative. The quantiles cover only the current and the previous time
/// window. Each call to [`Histogram::start_window`] begins a new window.
#[derive(Debug)]
pub struct Histogram {
    count: u64,
    sum_us: u64,
    current: Box<[u32; BUCKETS]>,
    previous: Box<[u32; BUCKETS]>,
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
        Self { count: 0, sum_us: 0, current: Box::new([0; BUCKETS]), previous: Box::new([0; BUCKETS]) }
    }
}

impl Histogram {
    /// Records a duration.
    pub fn record(&mut self, duration: Duration) {
        let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        self.count += 1;
        self.sum_us = self.sum_us.wrapping_add(us);
        let count = &mut self.current[bucket(us)];
        *count = count.saturating_add(1);
    }

    /// Returns the count, the sum and the quantiles.
    pub fn summary(&self) -> Summary {
        let counts: Vec<u64> =
            (0..BUCKETS).map(|at| u64::from(self.current[at]) + u64::from(self.previous[at])).collect();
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
            count: self.count,
            sum_ms: self.sum_us as f64 / 1_000.0,
            quantiles_ms: QUANTILES.map(|(_, it)| if total == 0 { 0.0 } else { quantile(it) }),
        }
    }

    /// Starts a new window, and drops the oldest one from the quantiles.
    pub fn start_window(&mut self) {
        std::mem::swap(&mut self.current, &mut self.previous);
        self.current.fill(0);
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
        let mut histogram = Histogram::default();
        assert_eq!(histogram.summary(), Summary::default());
        for ms in 1..=100 {
            histogram.record(Duration::from_millis(ms));
        }
        let summary = histogram.summary();
        assert_eq!((summary.count, summary.sum_ms), (100, 5_050.0));
        let [median, .., p99, p999] = summary.quantiles_ms;
        assert!((50.0..54.0).contains(&median) && (99.0..106.0).contains(&p99) && p999 >= 100.0, "{summary:?}");
        histogram.start_window();
        histogram.record(Duration::from_millis(1));
        assert!(histogram.summary().quantiles_ms[0] > 40.0, "the previous window should still count");
        histogram.start_window();
        let summary = histogram.summary();
        assert!(summary.quantiles_ms[5] < 1.1, "{summary:?}");
        assert_eq!(summary.count, 101);
    }
}
