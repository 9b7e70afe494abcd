//! The keys that Ottla has in addition to those of Apache Kafka 4.4. DescribeConfigs does not list them.

use crate::key::keys;
use crate::validator::{any, at_least};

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
    "ottla.remote.storage.url" String null any(), Medium ReadOnly,
        "Where tiered storage keeps segments: s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or file:///PATH. The keys ottla.remote.storage.options.* hold the store's endpoint and credentials.";
    "ottla.remote.storage.cache.bytes" Long "134217728" at_least(16_777_216), Low ReadOnly,
        "Memory for the batches and indexes that are read from remote storage.";
    "ottla.remote.storage.timeout.ms" Int "10000" at_least(1), Low ReadOnly,
        "Time for one attempt of a request to remote storage. A request gets a tenth more for each MiB that it transfers.";
}
