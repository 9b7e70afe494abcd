//! The metrics.

use telemetry::Naming;

use super::table;

const HEAD: &str = "# Metrics

These are the names with the default `ottla.metrics.naming`. [Monitoring](../monitoring/README.md) says how to serve
them, and has the other schemes.
";

pub(super) fn page() -> String {
    let rows = telemetry::metrics::ALL.iter().map(|metric| {
        let bean = if metric.source.contains(":type=") { format!("`{}`", metric.source) } else { String::new() };
        let (name, kind) = (metric.name(Naming::default()), format!("{:?}", metric.kind).to_lowercase());
        [format!("`{name}`"), kind, metric.help.to_owned(), bean]
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort();
    HEAD.to_owned() + &table(["metric", "type", "meaning", "Apache Kafka's MBean"], rows)
}
