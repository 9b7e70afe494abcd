//! The keys that Ottla has in addition to those of Apache Kafka 4.4. DescribeConfigs does not list them.

use crate::key::keys;
use crate::validator::any;

keys! {
    pub(super) ROWS;
    "ottla.metrics.listener" String null any(), Medium ReadOnly,
        "The address of the metrics, the health checks and the console, as HOST:PORT or as a port on 127.0.0.1.";
    "ottla.metrics.naming" String "strimzi" any(), Low ReadOnly,
        "The scheme of the metrics' names: strimzi, confluent, bitnami or strimzi-reporter.";
    "ottla.console.enable" Boolean "false" any(), Medium ReadOnly,
        "Whether the web console is served, on the address of the metrics.";
    "ottla.schema.registry.url" String null any(), Low ReadOnly,
        "The schema registry with which the console decodes records.";
}
