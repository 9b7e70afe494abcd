//! Checks a cluster's metrics. The exported consumer lag must match the output of `kafka-consumer-groups`. Metrics
//! pushed by a Java client (KIP-714) must be exported too.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::Entry;
use super::harness::Harness;
use crate::kit::{Cluster, Kind, Layout, metrics, programs};
use crate::wait::{self, ready_if};

const TOPIC: &str = "measured";
const GROUP: &str = "billing";
/// Time limit for an event to show up in the metrics.
const TIMEOUT: Duration = Duration::from_secs(30);

pub fn entries() -> Vec<Entry> {
    vec![Entry::isolated("metrics", run)]
}

fn run(harness: &Harness, name: &str) -> Result<String> {
    if harness.options.against == Kind::Kafka {
        return Ok("Apache Kafka has no metrics endpoint".to_owned());
    }
    let layout = Layout::default().with("offsets.topic.num.partitions", "3").with("ottla.metrics.listener", "0");
    let cluster = Cluster::start(Kind::Ottla, &harness.folder(name)?, &layout)?;
    let brokers = cluster.addresses();
    let tool =
        |main: &str, args: &[&str]| harness.tools.run(main, &[&["--bootstrap-server", &brokers], args].concat())?.ok();
    let create = ["--create", "--topic", TOPIC, "--partitions", "3", "--replication-factor", "3"];
    tool("org.apache.kafka.tools.TopicCommand", &create)?;
    for partition in ["0", "1", "2"] {
        let input: String = (0..100).map(|n| format!("record {n}\n")).collect();
        programs::kcat(&brokers, &["-P", "-t", TOPIC, "-p", partition], input.as_bytes())?.ok()?;
    }
    // Consume more records than two partitions hold, so that all three get a committed offset.
    let consume = ["--topic", TOPIC, "--group", GROUP, "--from-beginning", "--max-messages", "220"];
    tool("org.apache.kafka.tools.consumer.ConsoleConsumer", &consume)?;

    let group_command = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
    let expected = lags(&tool(group_command, &["--describe", "--group", GROUP])?);
    ensure!(expected.values().sum::<i64>() == 80, "the lags do not add up to 80: {expected:?}");
    for (partition, lag) in &expected {
        let labels = format!("{{consumergroup=\"{GROUP}\",topic=\"{TOPIC}\",partition=\"{partition}\"}}");
        wait_for(&cluster, &format!("\nkafka_consumergroup_lag{labels} {lag}\n"))?;
    }

    let subscription = ["--entity-type", "client-metrics", "--entity-name", "all", "--alter", "--add-config"];
    tool("org.apache.kafka.tools.ConfigCommand", &[&subscription[..], &["metrics=*,interval.ms=500"]].concat())?;
    let load = ["--topic", TOPIC, "--num-records", "300", "--throughput", "100", "--record-size", "10"];
    tool("org.apache.kafka.tools.ProducerPerformance", &load)?;
    wait_for(&cluster, "\norg_apache_kafka_producer_request_latency_avg{")?;
    Ok(format!("the metrics show a total lag of {} records", expected.values().sum::<i64>()))
}

/// Returns the lag of each partition in the output of `kafka-consumer-groups`.
fn lags(output: &str) -> BTreeMap<i32, i64> {
    let rows = output.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [GROUP, TOPIC, partition, _, _, lag, ..] = fields.as_slice() else { return None };
        Some((partition.parse().ok()?, lag.parse().ok()?))
    });
    rows.collect()
}

/// Waits until the metrics of any node contain this text.
fn wait_for(cluster: &Cluster, text: &str) -> Result<()> {
    wait::until(TIMEOUT, || ready_if!(pages(cluster)?.concat().contains(text), "the metrics lack {text}"))
}

/// Scrapes the metrics of each node.
fn pages(cluster: &Cluster) -> Result<Vec<String>> {
    addresses(cluster)?.iter().map(|address| metrics::scrape(address)).collect()
}

/// Returns the address of the HTTP server of each node.
///
/// # Errors
/// A node has not logged its address.
pub fn addresses(cluster: &Cluster) -> Result<Vec<String>> {
    cluster.running().map(|broker| metrics::address(&broker.node().log(Kind::Ottla))).collect()
}
