//! Metrics and their reporters, and client telemetry (KIP-714).

use crate::key::keys;
use crate::validator::{any, at_least, list};

keys! {
    pub(crate) ROWS;
    "metrics.num.samples" Int "2" at_least(1), Low ReadOnly,
        "Number of samples from which rates are computed.";
    "metrics.sample.window.ms" Long "30000" at_least(1), Low ReadOnly,
        "Duration of a sample.";
    "metric.reporters" List "org.apache.kafka.common.metrics.JmxReporter" list(), Low ClusterWide,
        "Java classes of the metrics reporters.";
    "metrics.recording.level" String "INFO" any(), Low ReadOnly,
        "Highest recording level of metrics: INFO, DEBUG or TRACE.";
    "kafka.metrics.reporters" List "" list(), Low ReadOnly,
        "Java classes of the reporters for Yammer metrics.";
    "kafka.metrics.polling.interval.secs" Int "10" at_least(1), Low ReadOnly,
        "Polling interval of the reporters for Yammer metrics, in seconds.";
    "telemetry.max.bytes" Int "1048576" at_least(1), Low ReadOnly,
        "Maximum size of the metrics that a client pushes in one request, after compression.";
}
