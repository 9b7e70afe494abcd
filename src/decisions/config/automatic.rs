//! How the cluster's metadata marks a value that the controller has chosen, because nobody has set one.
//!
//! The marks are defaults of all brokers. Apache Kafka keeps unknown keys there, and ignores them. DescribeConfigs lists
//! them only if they are requested by name.

use crate::NodeConfig;

/// The key of the minimum ISR, for topics and for brokers.
pub const MIN_ISR: &str = "min.insync.replicas";
/// The key of the replication factor that a topic gets if its creator names none.
pub const DEFAULT_REPLICATION_FACTOR: &str = "default.replication.factor";

/// The prefix of the keys that only the controller writes.
pub const PREFIX: &str = "ottla.automatic.";
/// Repeats the cluster's [`MIN_ISR`] while that value is automatic: 1 until the third broker registers, and then 2. The
/// mark counts only while the two values agree, because a controller that does not know it may have changed the minimum.
pub const MIN_ISR_MARK: &str = "ottla.automatic.min.insync.replicas";
/// Exists while a new cluster waits for its first three brokers. The value is the time at which the wait ends.
pub const AWAIT_BROKERS_UNTIL: &str = "ottla.automatic.await.brokers.until.ms";

/// A topic's [`MIN_ISR`] of 1, if the controller has set it. Every release of Ottla and of Apache Kafka reads and
/// describes this text as 1, and replaces it when a client sets a value. A separate key could not mark the value
/// reliably, because Kafka drops a topic's unknown keys, and other controllers would leave it behind.
pub const TOPIC_MIN_ISR: &str = "01";

/// The number of replicas that a topic gets by default, if the cluster has that many brokers.
pub const REPLICAS: usize = 3;

impl NodeConfig {
    /// Returns true if the controller chooses the cluster's minimum ISR.
    pub fn has_automatic_min_isr(&self) -> bool {
        let stored = self.layers.cluster.get(MIN_ISR).map_or("1", String::as_str);
        self.layers.cluster.get(MIN_ISR_MARK).is_some_and(|marked| marked == stored)
    }

    /// Returns true if the cluster is new, and waits for its first three brokers.
    pub fn awaits_first_brokers(&self) -> bool {
        self.layers.cluster.contains_key(AWAIT_BROKERS_UNTIL)
    }
}
