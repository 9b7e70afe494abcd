//! Measures a rate over a window of recent samples (Kafka's `Rate` and `SampledStat`), and computes the throttle time
//! when the rate exceeds a quota (`QuotaUtils`).

use std::collections::VecDeque;

use model::Timestamp;

/// The time window over which rates are measured. It is divided into samples of equal length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// `quota.window.num`.
    samples: i64,
    /// `quota.window.size.seconds`, in milliseconds.
    sample_ms: i64,
}

impl Window {
    /// Creates a window of `samples` samples, each `sample_seconds` long.
    pub fn new(samples: i32, sample_seconds: i32) -> Self {
        Self { samples: samples.max(1).into(), sample_ms: i64::from(sample_seconds.max(1)) * 1_000 }
    }

    /// Returns the length of one sample in milliseconds. Request and connection quotas never throttle for longer.
    pub fn sample_ms(&self) -> i64 {
        self.sample_ms
    }

    /// Returns the length of the whole window in seconds.
    pub(crate) fn seconds(&self) -> f64 {
        (self.samples * self.sample_ms) as f64 / 1_000.0
    }

    /// Returns the length of the window in seconds, excluding the current sample.
    pub(crate) fn complete_seconds(&self) -> f64 {
        ((self.samples - 1) * self.sample_ms) as f64 / 1_000.0
    }
}

/// A measured rate per second.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rate {
    samples: VecDeque<Sample>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Sample {
    begun: Timestamp,
    last: Timestamp,
    value: f64,
}

impl Rate {
    /// Records a value. A negative value undoes an earlier one.
    pub fn record(&mut self, value: f64, window: Window, now: Timestamp) {
        self.purge(window, now);
        match self.samples.back_mut() {
            Some(sample) if now.ms_since(sample.begun) < window.sample_ms => {
                sample.value += value;
                sample.last = now;
            }
            _ => self.samples.push_back(Sample { begun: now, last: now, value }),
        }
    }

    /// Returns how many milliseconds it takes the rate to fall to `quota` if nothing more is recorded; 0 if the quota
    /// is not exceeded.
    pub fn throttle_ms(&mut self, quota: f64, window: Window, now: Timestamp) -> i64 {
        let rate = self.measure(window, now);
        let elapsed_ms = self.elapsed_ms(window, now);
        if rate > quota { ((rate - quota) / quota * elapsed_ms).round() as i64 } else { 0 }
    }

    /// Returns the rate per second.
    pub(crate) fn measure(&mut self, window: Window, now: Timestamp) -> f64 {
        self.purge(window, now);
        self.samples.iter().map(|sample| sample.value).sum::<f64>() / (self.elapsed_ms(window, now) / 1_000.0)
    }

    /// Returns true if the window contains no samples, so that this rate is equivalent to a new one.
    pub fn is_new(&mut self, window: Window, now: Timestamp) -> bool {
        self.purge(window, now);
        self.samples.is_empty()
    }

    /// Returns the period over which the rate is averaged: the time since the oldest sample began. If this period is
    /// shorter than `window.samples - 1` samples, whole samples are added until it is at least that long. Otherwise a
    /// client's first request would be divided by a very short time, and look like a very high rate.
    fn elapsed_ms(&self, window: Window, now: Timestamp) -> f64 {
        let elapsed_ms = self.samples.front().map_or(0, |oldest| now.ms_since(oldest.begun));
        let missing = (window.samples - 1 - elapsed_ms / window.sample_ms).max(0);
        (elapsed_ms + missing * window.sample_ms).max(1) as f64
    }

    fn purge(&mut self, window: Window, now: Timestamp) {
        let is_obsolete = |sample: &Sample| now.ms_since(sample.last) >= window.samples * window.sample_ms;
        while self.samples.front().is_some_and(is_obsolete) {
            self.samples.pop_front();
        }
    }
}
