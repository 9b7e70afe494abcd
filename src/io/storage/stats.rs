//! What the cleaner and the flushes have done lately, for the metrics.

use std::collections::VecDeque;
use std::time::Duration;

use host::clock::Instant;

const KEPT_FLUSHES: usize = 256;

/// The flushes in a log directory.
#[derive(Clone, Debug, Default)]
pub struct Flushes {
    /// Their number.
    pub count: u64,
    /// The total duration of all flushes.
    pub total: Duration,
    /// The durations of the latest flushes, newest first.
    pub latest: VecDeque<Duration>,
}

impl Flushes {
    pub(crate) fn add(&mut self, time: Duration) {
        self.count += 1;
        self.total += time;
        self.latest.truncate(KEPT_FLUSHES - 1);
        self.latest.push_front(time);
    }
}

/// Statistics of the cleaner's most recent work.
#[derive(Clone, Copy, Debug, Default)]
pub struct LastCleaning {
    /// When the cleaner last looked for a log to compact.
    pub looked_at: Option<Instant>,
    /// The highest dirty ratio then, from 0 to 1.
    pub max_dirty_ratio: f64,
    /// The time that the last compaction took.
    pub took_ms: u64,
    /// The fill level of the last compaction's offset map, from 0 to 1.
    pub map_utilization: f64,
}
