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
    /// Offsets that replicas have dropped to follow a leader.
    pub truncated_offsets: Counter,
    /// Number of repairs: segments that were repaired locally, and ranges of missing records that were copied back.
    pub repairs: Counter,
    /// The size of the records that repairs have copied back.
    pub repaired_bytes: Counter,
    /// Bytes that the scrubber and `ottla partition verify` have read.
    pub scrubbed_bytes: Counter,
}
