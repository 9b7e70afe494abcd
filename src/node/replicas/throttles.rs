//! Replication throttles (KIP-73, KIP-113): bytes sent to followers, fetched from leaders, and copied between log
//! directories (`ReplicationQuotaManager`).

use config::NodeConfig;
use host::clock::Instant;
use host::sync::Mutex;
use model::{PartitionIndex, Timestamp};
use replication::throttle::{FetcherId, Throttle, Throttled};

/// The throttles of this broker.
pub struct Throttles {
    /// Limit for bytes sent to throttled followers: `leader.replication.throttled.rate`.
    pub leader: Rate,
    /// Limit for bytes that this broker fetches for its own throttled follower replicas:
    /// `follower.replication.throttled.rate`.
    pub follower: Rate,
    /// Limit for bytes copied between log directories: `replica.alter.log.dirs.io.max.bytes.per.second`.
    pub alter_log_dirs: Rate,
    /// Limit for bytes that this broker fetches for replicas that the controller has added.
    pub(crate) added_replicas: Rate,
    pub(crate) read_checks: ReadChecks,
}

/// How much of what consumers read is checked for damage (`ottla.read.check.max.bytes.per.second`).
pub enum ReadChecks {
    All,
    Within(Rate),
    None,
}

impl Throttles {
    /// Creates the throttles, without the limits that are configured dynamically.
    pub fn new(config: &NodeConfig) -> Self {
        let quotas = &config.quotas;
        let new = |num, seconds| Rate(Mutex::new(Throttle::new(num, seconds)));
        let of_replication = || new(quotas.replication_window_num, quotas.replication_window_size_seconds);
        let alter_log_dirs = new(quotas.alter_log_dirs_window_num, quotas.alter_log_dirs_window_size_seconds);
        let added_replicas = Rate::fixed(config.healing.repair_max_bytes_per_second);
        let read_checks = match config.healing.read_check_max_bytes_per_second {
            ..0 => ReadChecks::All,
            0 => ReadChecks::None,
            limit => ReadChecks::Within(Rate::fixed(limit)),
        };
        Self { leader: of_replication(), follower: of_replication(), alter_log_dirs, added_replicas, read_checks }
    }

    /// Applies the dynamically configured limits. A value for this broker overrides the cluster-wide default.
    pub fn apply_config(&self, config: &NodeConfig) {
        let layers = config.layers();
        let bound = |key: &str| {
            let value = layers.broker.get(key).or_else(|| layers.cluster.get(key));
            value.and_then(|value| value.trim().parse().ok()).unwrap_or(i64::MAX)
        };
        self.leader.0.lock().set_bound(bound("leader.replication.throttled.rate"));
        self.follower.0.lock().set_bound(bound("follower.replication.throttled.rate"));
        self.alter_log_dirs.0.lock().set_bound(bound("replica.alter.log.dirs.io.max.bytes.per.second"));
    }
}

/// A byte rate with a limit. Time is measured with [`host::clock::uptime`].
pub struct Rate(Mutex<Throttle>);

impl Rate {
    /// Returns a rate that allows bursts of about a second.
    fn fixed(bytes_per_second: i64) -> Self {
        let mut throttle = Throttle::new(2, 1);
        throttle.set_bound(bytes_per_second);
        Self(Mutex::new(throttle))
    }

    /// Counts the bytes and returns true, unless the rate exceeds its limit.
    pub(crate) fn try_take(&self, bytes: usize) -> bool {
        let is_free = !self.is_exceeded();
        self.record(if is_free { bytes } else { 0 });
        is_free
    }

    /// Returns true if the rate exceeds its limit.
    pub fn is_exceeded(&self) -> bool {
        self.free_at().is_some()
    }

    /// Returns the uptime at which the measured rate will be back within its limit, if no more bytes are transferred.
    /// Returns `None` if the rate is within the limit already.
    pub fn free_at(&self) -> Option<Timestamp> {
        self.0.lock().free_at(host::clock::uptime())
    }

    /// Counts the bytes of throttled replicas in one fetch response.
    pub fn record_response(&self, fetcher: FetcherId, bytes: usize) {
        if bytes > 0 {
            self.0.lock().record_response(fetcher, bytes, host::clock::uptime());
        }
    }

    /// Counts bytes that were copied for throttled replicas.
    pub fn record(&self, bytes: usize) {
        if bytes > 0 {
            self.0.lock().record(bytes, host::clock::uptime());
        }
    }
}

/// The throttled replicas of a topic on this broker.
#[derive(Clone, Debug, Default)]
pub struct ThrottledReplicas {
    /// `leader.replication.throttled.replicas`.
    pub leader: Throttled,
    /// `follower.replication.throttled.replicas`.
    pub follower: Throttled,
}

impl ThrottledReplicas {
    /// Returns two flags for a partition: whether the leader throttle applies, and whether the follower throttle does.
    pub fn of(&self, partition: PartitionIndex) -> (bool, bool) {
        (self.leader.has(partition), self.follower.has(partition))
    }
}

/// Spreads the I/O of background tasks evenly over time.
pub struct Throttler {
    bytes_per_ms: f64,
    /// How far the I/O is ahead of the allowed rate, in milliseconds.
    ahead_ms: f64,
    at: Instant,
}

impl Throttler {
    pub fn new(bytes_per_second: f64, now: Instant) -> Self {
        Self { bytes_per_ms: bytes_per_second.max(1.0) / 1000.0, ahead_ms: 0.0, at: now }
    }

    /// Records bytes that were read or written, and returns the milliseconds to wait.
    pub fn charge(&mut self, bytes: u64, now: Instant) -> u64 {
        let passed = now.ms_since(self.at) as f64;
        self.at = now;
        self.ahead_ms = (self.ahead_ms - passed).max(0.0) + bytes as f64 / self.bytes_per_ms;
        self.ahead_ms as u64
    }
}
