//! Log compaction: threads, buffers, throttling.

use crate::key::keys;
use crate::validator::{any, at_least, between};

keys! {
    pub(crate) ROWS;
    "log.cleaner.threads" Int "1" at_least(0), Medium ClusterWide,
        "Threads that compact logs. A dynamic update can at most halve or double the value.";
    "log.cleaner.io.max.bytes.per.second" Double "1.7976931348623157E308" any(), Medium ClusterWide,
        "Maximum combined read and write rate of all cleaner threads, in bytes per second.";
    "log.cleaner.dedupe.buffer.size" Long "134217728" any(), Medium ClusterWide,
        "Total memory for the offset maps of all cleaner threads. Must be more than 1 MiB per thread.";
    "log.cleaner.io.buffer.size" Int "524288" at_least(0), Medium ClusterWide,
        "Total memory for the I/O buffers of all cleaner threads.";
    "log.cleaner.io.buffer.load.factor" Double "0.9" any(), Medium ClusterWide,
        "Maximum fill level of the cleaner's offset map. A fuller map cleans more at once, but has more hash collisions.";
    "log.cleaner.backoff.ms" Long "15000" at_least(0), Medium ClusterWide,
        "Time that a cleaner thread sleeps when no log needs compaction.";
    "log.cleaner.min.cleanable.ratio" Double "0.5" between(0.0, 1.0), Medium ClusterWide,
        "Fraction of a log that must be uncompacted before it is compacted. Topics override it with min.cleanable.dirty.ratio.";
    "log.cleaner.enable" Boolean "true" any(), Medium ReadOnly,
        "Enables the log cleaner. Without it, compacted topics such as __consumer_offsets grow without limit.";
    "log.cleaner.delete.retention.ms" Long "86400000" at_least(0), Medium ClusterWide,
        "Retention of tombstones and transaction markers after compaction. Topics override it with delete.retention.ms.";
    "log.cleaner.min.compaction.lag.ms" Long "0" at_least(0), Medium ClusterWide,
        "Minimum age of a record before it is compacted. Topics override it with min.compaction.lag.ms.";
    "log.cleaner.max.compaction.lag.ms" Long "9223372036854775807" at_least(1), Medium ClusterWide,
        "Maximum time before a record becomes eligible for compaction. Topics override it with max.compaction.lag.ms.";
}
