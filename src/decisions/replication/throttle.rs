//! Replication throttling (KIP-73, `ReplicationQuotaManager`): the measured rate, and the throttled replicas of a
//! topic.

mod debt;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};

use model::{NodeId, PartitionIndex, Timestamp};
use sorting::Collect as _;

use self::debt::Debt;
pub use self::debt::FetcherId;

/// A rate in bytes per second over the most recent sample windows, and the quota that limits it.
///
/// Bytes are counted after they are sent, so the quota holds on average. One response can exceed one second's quota,
/// and then nothing more is sent until the average is within the quota.
///
/// Before transferring data of throttled replicas, call [`Throttle::free_at`] or [`Throttle::is_exceeded`]. After the
/// transfer, call [`Throttle::record`].
#[derive(Debug)]
pub struct Throttle {
    /// The quota in bytes per second; `i64::MAX` is unlimited.
    bound: i64,
    /// `replication.quota.window.num`.
    samples_max: i64,
    /// `replication.quota.window.size.seconds`, in milliseconds.
    sample_ms: i64,
    samples: VecDeque<Sample>,
    debt: Debt,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    begun: Timestamp,
    last: Timestamp,
    bytes: i64,
}

impl Throttle {
    /// Returns an unlimited throttle that measures over `samples` windows of `sample_seconds` each.
    pub fn new(samples: i32, sample_seconds: i32) -> Self {
        Self {
            bound: i64::MAX,
            samples_max: i64::from(samples.max(1)),
            sample_ms: i64::from(sample_seconds.max(1)) * 1_000,
            samples: VecDeque::new(),
            debt: Debt::default(),
        }
    }

    /// Sets the quota; `i64::MAX` is unlimited.
    pub fn set_bound(&mut self, bytes_per_second: i64) {
        if bytes_per_second != self.bound {
            self.debt = Debt::default();
        }
        self.bound = bytes_per_second;
    }

    /// As [`Throttle::record`], for the bytes of one fetch response. Bytes in excess of the quota are not forgotten
    /// when their sample window expires: they are [carried over](debt), and delay later responses.
    pub fn record_response(&mut self, fetcher: FetcherId, bytes: usize, now: Timestamp) {
        self.record(bytes, now);
        // A quota of 0 would never pay a debt off.
        if (1..i64::MAX).contains(&self.bound) {
            let window_ms = self.samples_max * self.sample_ms;
            self.debt.add(fetcher, self.ms_for(bytes), window_ms, now);
        }
    }

    /// Returns the milliseconds that it takes to send `bytes` at the rate of the quota.
    fn ms_for(&self, bytes: usize) -> f64 {
        bytes as f64 * 1_000.0 / self.bound as f64
    }

    /// Counts transferred bytes. `now` must come from a monotonic clock.
    pub fn record(&mut self, bytes: usize, now: Timestamp) {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        self.forget(now);
        match self.samples.back_mut() {
            Some(sample) if now.ms_since(sample.begun) < self.sample_ms => {
                sample.bytes = sample.bytes.saturating_add(bytes);
                sample.last = now;
            }
            _ => self.samples.push_back(Sample { begun: now, last: now, bytes }),
        }
    }

    /// Returns true if the rate is above the quota.
    pub fn is_exceeded(&mut self, now: Timestamp) -> bool {
        self.free_at(now).is_some()
    }

    /// Returns the time at which the rate will be within the quota again if nothing more is sent, or `None` if it
    /// already is.
    pub fn free_at(&mut self, now: Timestamp) -> Option<Timestamp> {
        if self.bound == i64::MAX {
            return None;
        }
        self.forget(now);
        let mut total: i128 = self.samples.iter().map(|sample| i128::from(sample.bytes)).sum();
        let mut at = now;
        for sample in &self.samples {
            let within_quota_at = self.within(total, sample.begun, at);
            let expiry = self.expiry(sample);
            if within_quota_at < expiry {
                at = within_quota_at;
                break;
            }
            // This sample expires before the average is within the quota. Subtract its bytes and continue from its
            // expiry time.
            total -= i128::from(sample.bytes);
            at = at.max(expiry);
        }
        at = at.max(self.debt.free_at(self.samples_max * self.sample_ms));
        (at > now).then_some(at)
    }

    /// Returns the earliest time, not before `at`, at which the average rate is within the quota, given that `bytes`
    /// were sent since `begun`. The average is taken over at least one sample window.
    fn within(&self, bytes: i128, begun: Timestamp, at: Timestamp) -> Timestamp {
        let bound = i128::from(self.bound);
        if bytes * 1_000 <= bound * i128::from(self.sample_ms) {
            return at;
        }
        let needed_ms = if bound <= 0 { i128::MAX } else { (bytes * 1_000 + bound - 1) / bound };
        at.max(begun.plus_ms(i64::try_from(needed_ms).unwrap_or(i64::MAX)))
    }

    fn forget(&mut self, now: Timestamp) {
        while self.samples.front().is_some_and(|sample| self.expiry(sample) <= now) {
            self.samples.pop_front();
        }
    }

    fn expiry(&self, sample: &Sample) -> Timestamp {
        sample.last.plus_ms(self.samples_max * self.sample_ms)
    }
}

/// The throttled replicas of a topic on one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Throttled {
    /// No replicas.
    #[default]
    Nothing,
    /// All replicas, including those of partitions that are added later.
    All,
    /// The replicas of these partitions.
    Partitions(BTreeSet<i32>),
}

impl Throttled {
    /// Parses a topic's list of throttled replicas, and keeps those on `broker`. The list contains either a single `*`,
    /// or pairs of the form `partition:broker`. Other entries are ignored.
    pub fn of(list: &[String], broker: NodeId) -> Self {
        let mut pairs = list.iter().map(|pair| pair.trim()).filter(|pair| !pair.is_empty()).peekable();
        match pairs.peek() {
            None => Self::Nothing,
            Some(&"*") => Self::All,
            Some(_) => {
                let pairs = pairs.filter_map(|pair| pair.split_once(':'));
                let here = pairs.filter(|(_, broker_id)| broker_id.parse() == Ok(broker.0));
                Self::Partitions(here.filter_map(|(partition, _)| partition.parse().ok()).collect_set())
            }
        }
    }

    /// Returns true if the replica of this partition is throttled.
    pub fn has(&self, partition: PartitionIndex) -> bool {
        match self {
            Self::Nothing => false,
            Self::All => true,
            Self::Partitions(partitions) => partitions.contains(&partition.0),
        }
    }
}
