//! The counters of the replicas.

use telemetry::{BrokerTopicMetrics, Counter};

/// The counters of appends, reads and replication.
#[derive(Default)]
pub struct ReplicaMetrics {
    /// The traffic of each topic.
    pub topics: BrokerTopicMetrics,
    /// Number of ISR shrinks.
    pub isr_shrinks: Counter,
    /// Number of ISR expansions.
    pub isr_expands: Counter,
}
